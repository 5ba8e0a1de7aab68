// Checks an application: installs it, runs every experiment that applies to each workload, and runs it again with each
// suggested patch. Then it repeats the whole check on the patched manifests, and on the previous release.
import { TroupeError } from '../../schemas/errors.ts';
import { locate } from '../../schemas/manifest.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { isInstalled } from '../engine/hooks.ts';
import { labelOf } from '../engine/objects.ts';
import type { ReplayFile, Seed } from '../engine/result.ts';
import type { Problem } from '../reports/model.ts';
import { parseScenario } from '../scenarios/parse.ts';
import { type Application, applicationOf, type Workload } from './application.ts';
import { type Checked, withConfirmedPatches, withNewMarked } from './comparison.ts';
import type { CheckConfig } from './config.ts';
import { autoscaling } from './experiments/autoscaling.ts';
import { coldStart } from './experiments/cold-start.ts';
import { hooks } from './experiments/hooks.ts';
import { install } from './experiments/install.ts';
import { hungJob, jobSidecar } from './experiments/jobs.ts';
import { dependencyOutage, memoryUse, slowStart } from './experiments/margins.ts';
import { nodeLoss, nodeUpgrade, zoneLoss } from './experiments/node-faults.ts';
import { registryOutage, webhookOutage } from './experiments/restarts.ts';
import {
  fullClusterRollout,
  rollout,
  slowStartRollout,
  smallClusterRollout,
} from './experiments/rollouts.ts';
import { upgrade } from './experiments/upgrade.ts';
import {
  type CheckReport,
  type Edit,
  type Finding,
  isAdvisory,
  keyOf,
  type Observation,
  type Patch,
} from './findings.ts';
import { customWorkloadGaps, imageGaps, notApplicable, notRun, notStarted, workloadGaps } from './gaps.ts';
import { type CheckInput, withNamespaces } from './input.ts';
import { installPrevious } from './installed.ts';
import { withoutDevices } from './nodes.ts';
import { valueAt, withEdits, withFieldEdits } from './patch.ts';
import { patchedTexts } from './patched-text.ts';
import { firstDifference, sideOf, uniqueOf } from './release.ts';
import { RunCache } from './run-cache.ts';
import { withoutUnusedSchemas } from './scope.ts';
import { withSeverity } from './severity.ts';
import { stubsFor } from './stubs.ts';
import { bySeverity, type Result, summarize } from './summary.ts';
import {
  EXTERNAL_SERVICE,
  type Experiment,
  type ReleaseExperiment,
  type RunSeed,
  SetupFailedError,
  Trials,
} from './trial.ts';
import { type Attempt, unverified, verify } from './verification.ts';

const INSTALL = 'install';
/** Each round finds at most one reason for each workload that does not start. */
const MAX_INSTALL_ROUNDS = 8;

const EXPERIMENTS: readonly Experiment[] = [
  rollout,
  smallClusterRollout,
  fullClusterRollout,
  slowStartRollout,
  autoscaling,
  nodeUpgrade,
  nodeLoss,
  zoneLoss,
  slowStart,
  memoryUse,
  dependencyOutage,
  registryOutage,
  webhookOutage,
  hungJob,
  jobSidecar,
];
const RELEASE_EXPERIMENTS: readonly ReleaseExperiment[] = [hooks, upgrade, coldStart];

export const EXPERIMENT_NAMES: readonly string[] = [
  INSTALL,
  ...[...RELEASE_EXPERIMENTS, ...EXPERIMENTS].map(({ name }) => name),
];

export interface CheckOptions {
  readonly input: CheckInput;
  readonly config: CheckConfig;
  readonly seed: Seed;
  /** The names of the experiments to run after the install. Default: all. */
  readonly only?: readonly string[];
  /** False saves the reruns with the patches of advisory findings, for a report that does not show them. */
  readonly verifiesAdvice?: boolean;
  /** The patches will be written, so they are verified on the new text of the files. */
  readonly patchesText?: boolean;
  readonly failOn?: CheckReport['failOn'];
  /** Calls `work` for each item, in parallel or not. Resolves to the results in the order of the items. */
  readonly map: <Item, Out>(
    items: readonly Item[],
    work: (item: Item, run: RunSeed) => Promise<Out>,
  ) => Promise<Out[]>;
  readonly onProgress?: (text: string) => void;
  /** Returns how to repeat the run of a finding, such as a command. */
  readonly replayOf: (finding: Omit<Finding, 'replay'>, file: ReplayFile) => string;
}

interface Task {
  readonly name: string;
  readonly isPlanned?: boolean;
  /** Absent: all. */
  readonly workload?: Workload;
  perform(trials: Trials): Promise<Observation[]>;
}

const titleOf = ({ name, workload }: Task): string => `${name} of ${workload?.label ?? 'all workloads'}`;

/** Errors: those of the API for a manifest, with its file and line. */
export async function checkApplication(options: CheckOptions): Promise<CheckReport> {
  const { config, seed, failOn, patchesText, verifiesAdvice = true } = options;
  const input = await options.input.withLookups(async () => {
    const [installed] = await options.map([options.input], (given, runSeed) =>
      installPrevious(given, { config, name: INSTALL, seed, runSeed }),
    );
    return installed!;
  });
  const cache = new RunCache();
  const map: CheckOptions['map'] = (items, work) =>
    options.map(items, (item, run) => work(item, cache.around(run)));
  const first = await new Check(
    { ...options, input, map },
    (one) => verifiesAdvice || !isAdvisory(one),
  ).run();
  let { runs } = first.report;
  const repeat = async (subject: string, changes: Partial<CheckOptions>): Promise<Checked> => {
    const onProgress = (text: string): void => options.onProgress?.(`${subject}: ${text}`);
    const checked = await new Check(
      { ...options, ...changes, map, onProgress, replayOf: () => '' },
      () => false,
    ).run();
    runs += checked.report.runs;
    return checked;
  };
  const patched = (findings: readonly Finding[]): CheckInput =>
    patchesText
      ? input.withTexts(patchedTexts(input, findings))
      : input.withEdits(findings.flatMap(({ patch }) => patch!.edits));
  let report = await withConfirmedPatches(first, async (findings) =>
    repeat('with the patches', { input: patched(findings) }),
  );
  const { previous } = input;
  if (previous)
    report = await withNewMarked({ ...first, report }, async (only) =>
      repeat('previous release', { input: previous(), only }),
    );
  return { ...report, runs, ...(failOn && { failOn }) };
}

class Check {
  readonly #options: CheckOptions;
  readonly #triesPatchOf: (observation: Observation) => boolean;
  readonly #gaps: Problem[] = [];
  #runs = 0;

  constructor(options: CheckOptions, triesPatchOf: (observation: Observation) => boolean) {
    this.#options = options;
    this.#triesPatchOf = triesPatchOf;
  }

  async run(): Promise<Checked> {
    const { input, config, only = [], map, onProgress } = this.#options;
    onProgress?.('installing');
    const [first] = await map([input], (_, runSeed) => this.#prepare(runSeed));
    const { given, devices, upgrades } = first!;
    const [installed] = await map([given], (app, runSeed) => this.#install(app, runSeed));
    const { app } = installed!;
    const applicable = this.#tasksFor(app);
    const tasks = applicable.filter(({ name }) => upgrades || name !== upgrade.name);
    let done = 0;
    const outcomes = await map(tasks, async (task, runSeed) => {
      onProgress?.(`${done}/${tasks.length} experiments: ${titleOf(task)}`);
      const outcome = await this.#perform(task, app, runSeed);
      done += 1;
      return outcome;
    });
    const ran = tasks.filter((_, index) => Array.isArray(outcomes[index]));
    const isIdle = (name: string): boolean =>
      name !== INSTALL && !applicable.some((one) => one.name === name);
    const report = summarize(this.#options, {
      results: [...installed!.results, ...outcomes.flatMap((one) => (Array.isArray(one) ? one : []))],
      experiments: [
        ...given.workloads.map(({ label }) => ({ name: INSTALL, workload: label })),
        ...ran.flatMap(({ name, workload }) =>
          (workload ? [workload] : app.workloads).map(({ label }) => ({ name, workload: label })),
        ),
      ],
      assumptions: [
        ...new Set(devices.map(({ object }) => `The nodes have the devices that ${object} requests`)),
      ],
      gaps: [
        ...workloadGaps(given.workloads),
        ...customWorkloadGaps(given.objects),
        ...imageGaps([...given.workloads, ...sideOf(given.release.before).workloads], config.images),
        ...this.#gaps,
        ...outcomes.flatMap((one) => (Array.isArray(one) ? [] : one)),
        // With no workload left, the gaps above already say why.
        ...(app.workloads[0] ? [...new Set(only)].filter(isIdle).map(notApplicable) : []),
      ],
      runs: this.#runs,
    });
    const startsFromInput = ({ name }: Task): boolean => !input.previous || name !== upgrade.name;
    const skipped = tasks.filter((task) => !ran.includes(task) && startsFromInput(task)).map(titleOf);
    return { input, report, skipped };
  }

  #tasksFor(app: Application): Task[] {
    const { only } = this.#options;
    const probe = this.#trials(app, INSTALL, () => Promise.reject(new Error('planning runs nothing')));
    const isSelected = ({ name }: { name: string }): boolean => only?.includes(name) ?? true;
    const ofWorkloads = app.workloads.flatMap((workload) =>
      EXPERIMENTS.filter((one) => isSelected(one) && one.appliesTo(workload, probe)).map((experiment) => ({
        ...experiment,
        workload,
        perform: (trials: Trials) =>
          experiment.perform(trials.app.workloads.find(({ label }) => label === workload.label)!, trials),
      })),
    );
    return [...RELEASE_EXPERIMENTS.filter((one) => isSelected(one) && one.appliesTo(probe)), ...ofWorkloads];
  }

  /** A previous release that is invalid does not end the check, since the new one may be its correction. */
  async #prepare(runSeed: RunSeed) {
    const { objects, sources, previousSources, release } = this.#options.input;
    await this.#validate(objects, sources, runSeed);
    let upgrades = true;
    if (previousSources) {
      const old = release.before.filter(isInstalled);
      const all = withNamespaces(uniqueOf([...old, ...stubsFor(old).map(({ object }) => object)]));
      await this.#validate(all, previousSources, runSeed).catch((error: unknown) => {
        if (!(error instanceof TroupeError)) throw error;
        if (this.#options.only?.includes(upgrade.name) ?? true)
          this.#gaps.push(
            notRun(upgrade.name, undefined, `the previous release is invalid: ${error.message}`),
          );
        upgrades = false;
      });
    }
    const plain = (side: readonly KubeObject[]): KubeObject[] =>
      withFieldEdits(side, sideOf(side).workloads.flatMap(withoutDevices));
    const devices = applicationOf(objects).workloads.flatMap(withoutDevices);
    const sides = {
      installed: plain(release.installed),
      before: upgrades ? plain(release.before) : [],
      after: plain(release.after),
    };
    const given = { ...applicationOf(withEdits(objects, devices)), release: { ...release, ...sides } };
    return { given, devices, upgrades };
  }

  /** Lets the API judge the manifests before anything reads their fields. */
  async #validate(
    objects: readonly KubeObject[],
    sources: CheckInput['sources'],
    runSeed: RunSeed,
  ): Promise<void> {
    const { config, seed } = this.#options;
    const spec = { cluster: { nodes: 1, hosts: 1, profile: config.cluster.profile }, setupTimeout: '1s' };
    const scenario = {
      ...parseScenario({ ...spec, duration: '1s', invariants: [] }),
      images: sources === this.#options.input.sources ? config.images : [],
    };
    try {
      await runSeed({ objects: withoutUnusedSchemas(objects), scenario, seed, snapshot: true });
    } catch (error) {
      if (!(error instanceof TroupeError)) throw error;
      const object = objects[error.details.objectIndex as number];
      const source = object ? sources.get(labelOf(object)) : config.document;
      throw source ? locate(error, source) : error;
    }
  }

  /**
   * Installs until nothing new is found. Each round has the patches of the last, and lacks the objects that no patch
   * repaired. The other experiments use the resulting application. A patch is verified if the last round finds nothing
   * wrong with its object or workload.
   */
  async #install(given: Application, runSeed: RunSeed): Promise<{ app: Application; results: Result[] }> {
    const found = new Map<string, Observation>();
    const removed: Observation[] = [];
    let app = given;
    for (let round = 1; ; round += 1) {
      const observations = (await install(this.#trials(app, INSTALL, runSeed))).sort(bySeverity);
      const known = new Set(found.keys());
      const edits = observations.flatMap((observation) => {
        const isNew = !known.has(keyOf(observation));
        if (!found.has(keyOf(observation)))
          found.set(keyOf(observation), { ...observation, run: slim(observation) });
        if (observation.edits && isNew && round < MAX_INSTALL_ROUNDS) return observation.edits;
        if (observation.isBlocking) removed.push(observation);
        return observation.isBlocking ? this.#removal(app, observation) : [];
      });
      if (edits.length === 0) {
        const left = [...removed, ...observations];
        const results = [...found.values()].map((observation) => ({
          experiment: INSTALL,
          observation,
          patch: observation.edits && installPatch(observation, left),
        }));
        return { app, results };
      }
      app = edited(app, edits, inheritedEdits(app, edits));
    }
  }

  /** Removes a workload that does not start, with what refers to it. */
  #removal({ workloads }: Application, { object, workload: label = object }: Observation): Edit[] {
    const workload = workloads.find((one) => one.label === label);
    if (!workload) return [];
    if (this.#options.only?.some((name) => name !== INSTALL) ?? true) this.#gaps.push(notStarted(label));
    const others = workloads.filter((one) => one !== workload).flatMap(({ services }) => services);
    const services = workload.services.filter((service) => !others.includes(service));
    // Its Services stay as external ones, since other workloads may depend on them.
    return [
      ...[workload.object, workload.autoscaler ?? []]
        .flat()
        .map((one) => ({ object: labelOf(one), path: '' })),
      ...services.map((service) => ({ object: labelOf(service), path: 'spec', value: EXTERNAL_SERVICE })),
    ];
  }

  /** Resolves to a gap if the experiment could not start. */
  async #perform(task: Task, app: Application, runSeed: RunSeed): Promise<Result[] | Problem> {
    const { name, workload, isPlanned } = task;
    const attempt = async (edits: readonly Edit[]): Promise<Attempt> => {
      const trials = this.#trials(edits.length > 0 ? edited(app, edits) : app, name, runSeed);
      return { observations: await task.perform(trials), last: trials.last };
    };
    const first = await attempt([]).catch((error: unknown) => {
      if (!(error instanceof SetupFailedError)) throw error;
      return notRun(name, workload?.label, error.message);
    });
    if (!('observations' in first)) return first;
    const results: Result[] = [];
    for (const one of first.observations) {
      const subject = workload ?? app.workloads.find(({ label }) => label === (one.workload ?? one.object));
      const observation = { ...(subject ? withSeverity(one, app, subject) : one), run: slim(one) };
      const isSkipped = !this.#triesPatchOf(observation);
      const reason = one.unverifiable ?? (isSkipped ? 'The patch was not tried' : undefined);
      const patch =
        one.edits &&
        (reason
          ? unverified(one.edits, reason)
          : await verify(one, { known: first.observations, isPlanned }, attempt));
      results.push({ experiment: name, observation, patch });
    }
    return results;
  }

  #trials(app: Application, name: string, runSeed: RunSeed): Trials {
    const { config, seed } = this.#options;
    const counted: RunSeed = (options) => {
      this.#runs += 1;
      return runSeed(options);
    };
    return new Trials(app, { config, name, seed, runSeed: counted });
  }
}

/** The edits of fields that both releases have alike. On one side only, they would be a change that nobody made. */
function inheritedEdits({ release }: Application, edits: readonly Edit[]): Edit[] {
  return edits.filter(({ object, path }) => {
    const [was, is] = [release!.before, release!.after].map((side) =>
      side.find((one) => labelOf(one) === object),
    );
    const item = /^.*\[\d+\]/.exec(path)?.[0] ?? '';
    return valueAt(was, item) && is && !firstDifference(was, is, path);
  });
}

/** A given previous release is history, so it gets only `inherited` and the edits that take a workload out. */
function edited(
  { objects, release }: Application,
  edits: readonly Edit[],
  inherited: readonly Edit[] = [],
): Application {
  const { installed, before, after, origin } = release!;
  const removals = edits.filter(({ path, value }) => value === EXTERNAL_SERVICE || (path === '' && !value));
  const sides = {
    installed: withFieldEdits(installed, edits),
    before: withFieldEdits(before, origin === 'given' ? [...inherited, ...removals] : edits),
    after: withFieldEdits(after, edits),
  };
  return { ...applicationOf(withEdits(objects, edits)), release: { ...release!, ...sides } };
}

function installPatch(observation: Observation, left: readonly Observation[]): Patch {
  const { edits = [], unverifiable, object, workload = object } = observation;
  const isRelated = (one: Observation): boolean =>
    keyOf(one) === keyOf(observation) ||
    (!isAdvisory(one) &&
      (one.object === object || (one.severity === 'error' && (one.workload ?? one.object) === workload)));
  const remaining = left.find(isRelated);
  const reason = remaining ? `The rerun with this patch has the finding ${remaining.id}` : unverifiable;
  return reason ? unverified(edits, reason) : { edits, fixed: true };
}

/** Drops the snapshot and the timeline, which are large. */
const slim = ({ run: { description, replay } }: Observation): Observation['run'] => ({ description, replay });
