// Turns the plan of an experiment into a scenario and runs it.
import { imageReference } from '../../drivers/simulated/runtime-images.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { Container } from '../../schemas/pod/container.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import type { Service } from '../../schemas/service/kind.ts';
import { trialMsOf } from '../../schemas/workload/trial.ts';
import { pathOf } from '../engine/objects.ts';
import type { ClusterSnapshot, ReplayFile, Seed, SimResult } from '../engine/result.ts';
import { parseScenario } from '../scenarios/parse.ts';
import { type ImageBehavior, isListed, type Scenario } from '../scenarios/scenario.ts';
import type { StepSpec } from '../scenarios/spec.ts';
import { behaviorOf } from '../sim/images.ts';
import { type Application, applicationOf, containerFields, isBatch, type Workload } from './application.ts';
import type { CheckConfig } from './config.ts';
import type { Edit, Observation } from './findings.ts';
import { clientPortsOf } from './measure.ts';
import { nodeCountFor, nodesFor } from './nodes.ts';
import { withEdits } from './patch.ts';
import { scopeOf, withoutUnusedSchemas } from './scope.ts';

export const REQUESTS_PER_SECOND = 100;
/** The spec of a Service that is available without pods. */
export const EXTERNAL_SERVICE = { type: 'ExternalName', externalName: 'example.com' };

export type RunSeed = (options: {
  readonly objects: readonly KubeObject[];
  readonly scenario: Scenario;
  readonly seed: Seed;
  readonly snapshot: true;
}) => Promise<SimResult>;

export interface Plan {
  /** What is done, as a sentence without its full stop. */
  readonly description: string;
  readonly steps: readonly StepSpec[];
  /** Limits steps that have no timeout of their own. */
  readonly duration?: string;
  /** Default: the whole application. */
  readonly subjects?: readonly Workload[];
  readonly withQuota?: boolean;
  /** Changes the objects for this run only. */
  readonly edits?: readonly Edit[];
  /** The size of a node pool, unless the configuration sets the nodes. */
  readonly nodes?: number;
  readonly pullTimeMs?: number;
  /** The assumed behaviour of a container of the first subject. The configuration takes precedence. */
  readonly assume?: (container: Container) => Partial<ImageBehavior> | undefined;
  /** The behaviour of a container of any workload. The configuration takes precedence. */
  readonly assumeAll?: (container: Container, workload: Workload) => Partial<ImageBehavior> | undefined;
  /** For a release: the objects to start from, and the Services that have clients. Default: the application's. */
  readonly initial?: { readonly objects: readonly KubeObject[]; readonly services: readonly Service[] };
  /** For a plan that examines a setup that can fail. Without it, such a failure rejects the trial. */
  readonly setupTimeout?: string;
}

export interface Run extends SimResult {
  readonly description: string;
  /** The objects that took part. */
  readonly app: Application;
  readonly snapshot: ClusterSnapshot;
  readonly replay: ReplayFile;
}

export interface Experiment {
  readonly name: string;
  /** It does what users do on purpose, so a patch is verified only if the Services have no gap. */
  readonly isPlanned?: boolean;
  /** Not consulted for the rerun with a patch. */
  appliesTo(workload: Workload, trials: Trials): boolean;
  perform(workload: Workload, trials: Trials): Promise<Observation[]>;
}

/** An experiment on all workloads at once. */
export interface ReleaseExperiment {
  readonly name: string;
  readonly isPlanned?: boolean;
  appliesTo(trials: Trials): boolean;
  perform(trials: Trials): Promise<Observation[]>;
}

/** The objects of a trial did not settle before its first step. */
export class SetupFailedError extends Error {}

export function behaviorFor(
  images: readonly ImageBehavior[],
  { namespace, podLabels }: Workload,
  { image = '', name }: Container,
): ImageBehavior | undefined {
  const pod = { metadata: { namespace, labels: podLabels } } as Pod;
  return behaviorOf(images, imageReference(image) ?? image, pod, name);
}

export class Trials {
  readonly app: Application;
  readonly config: CheckConfig;
  /** The latest run. */
  last: Run | undefined;
  readonly #name: string;
  readonly #seed: Seed;
  readonly #runSeed: RunSeed;

  constructor(
    app: Application,
    options: { config: CheckConfig; name: string; seed: Seed; runSeed: RunSeed },
  ) {
    this.app = app;
    this.config = options.config;
    this.#name = options.name;
    this.#seed = options.seed;
    this.#runSeed = options.runSeed;
  }

  /** What the configuration says about a container. */
  configured(workload: Workload, container: Container): Partial<ImageBehavior> {
    return behaviorFor(this.config.images, workload, container) ?? {};
  }

  async run(plan: Plan): Promise<Run> {
    const { description, subjects, withQuota, edits = [] } = plan;
    const dependenciesOf = (workload: Workload): string[] =>
      containerFields(workload).flatMap(({ container }) => {
        const { dependsOn = [], probes = [] } = this.configured(workload, container);
        return [...dependsOn, ...probes.flatMap((probe) => probe.dependsOn ?? [])];
      });
    const scope = subjects ? scopeOf(this.app, subjects, { withQuota, dependenciesOf }) : this.app;
    const app = applicationOf(withEdits(scope.objects, edits));
    const scenario = this.#scenarioFor(plan, app);
    const objects = withoutUnusedSchemas(plan.initial?.objects ?? app.objects);
    const result = await this.#runSeed({ objects, scenario, seed: this.#seed, snapshot: true });
    if (result.violation?.id === 'setup' && !plan.setupTimeout)
      throw new SetupFailedError(result.violation.message);
    this.last = { ...result, description, app } as Run;
    return this.last;
  }

  #scenarioFor(plan: Plan, app: Application): Scenario {
    const all = plan.initial ? applicationOf([...app.objects, ...plan.initial.objects]) : app;
    const { steps, duration = '24h', setupTimeout = '1h', nodes = nodeCountFor(all), pullTimeMs } = plan;
    const served = app.workloads.flatMap((one) => (one.replicas > 0 && !isBatch(one) ? one.services : []));
    const clients = [...new Set(plan.initial?.services ?? served)].flatMap((service) =>
      clientPortsOf(service).map((port) => ({ service: pathOf(service), port, rate: REQUESTS_PER_SECOND })),
    );
    // The error rate is judged after the run, so it makes a replay show the failure without cutting the run short.
    const invariants = [{ type: 'error-rate' }] as const;
    const spec = { duration, endAfterSteps: true, setupTimeout, steps, clients, invariants };
    const scenario = parseScenario(spec, this.#name);
    const { cluster, hasNodes, images } = this.config;
    const pulls = images.flatMap(({ image, pullTimeMs: ms }) => (ms ? [{ image, pullTimeMs: ms }] : []));
    return {
      ...scenario,
      invariants: scenario.invariants.filter(isListed),
      cluster: hasNodes ? cluster : { ...cluster, nodes: nodesFor(all, nodes) },
      images: [...this.#behaviors(plan, app), ...pulls, ...(pullTimeMs ? [{ image: '*', pullTimeMs }] : [])],
    };
  }

  /** One entry for each container with a behaviour. The first match applies, so longer selectors come first. */
  #behaviors({ subjects, assume, assumeAll }: Plan, { workloads }: Application): ImageBehavior[] {
    const labelCount = ({ podLabels }: Workload): number => Object.keys(podLabels).length;
    return [...workloads]
      .sort((left, right) => labelCount(right) - labelCount(left))
      .flatMap((workload) =>
        containerFields(workload).flatMap(({ container }) => {
          const assumed = workload.label === subjects?.[0]?.label ? assume?.(container) : undefined;
          const { pullTimeMs: _, ...behavior } = {
            ...assumeAll?.(container, workload),
            ...assumed,
            ...this.configured(workload, container),
          };
          if (Object.keys(behavior).length === 0) return [];
          const selector = Object.entries(workload.podLabels).map(([key, value]) => `${key}=${value}`);
          const { namespace } = workload;
          return [
            { ...behavior, image: '*', namespace, selector: selector.join(), container: container.name },
          ];
        }),
      );
  }
}

/** The workload as the `object` of a step, and as the `target` of a fault. */
export const objectName = ({ kind, namespace, name }: Workload): string => `${kind}/${namespace}/${name}`;
export const targetOf = ({ kind, namespace, name }: Workload) => ({ kind, namespace, name });

/** Long enough to replace the workload's pods one by one, after the trial of a release. */
export function patienceFor(workload: Workload, trials: Trials, pods = workload.replicas): string {
  const { object, pod } = workload;
  const delays = containerFields(workload).map(
    ({ container }) =>
      (container.startupProbe?.initialDelaySeconds ?? 0) +
      (container.readinessProbe?.initialDelaySeconds ?? 0) +
      (container.readinessProbe?.periodSeconds ?? 10) * (container.readinessProbe?.successThreshold ?? 1) +
      (trials.configured(workload, container).startTimeMs ?? 0) / 1_000,
  );
  const waitSeconds = Number(object.spec?.minReadySeconds ?? 0) + (pod.terminationGracePeriodSeconds ?? 30);
  const perPod = delays.reduce((sum, delay) => sum + delay, waitSeconds + 60);
  const seconds = (trialMsOf(object) ?? 0) / 1_000 + pods * perPod;
  return `${Math.min(600, 2 + Math.ceil(seconds / 60))}m`;
}
