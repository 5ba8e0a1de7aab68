// One container of a pod in memory: runs the container machine, performs its effects, and tracks the IDs of earlier
// runs. It sends `probe.changed` when a probe's result changes.
import type { AnyEventObject } from 'xstate';
import type { Container } from '../../../../schemas/pod/container.ts';
import type { Pod } from '../../../../schemas/pod/kind.ts';
import { BACK_OFF_ANNOTATIONS, backOffSeconds } from '../../../../schemas/pod/lifecycle-rules.ts';
import { needsRestart } from '../../../../schemas/pod/resize.ts';
import { isSidecar } from '../../../../schemas/pod/resource-amounts.ts';
import type { ProbeCount } from '../../../../schemas/usage.ts';
import type { Effect, State } from '../../../machines/index.ts';
import { Cell } from '../cell.ts';
import { ephemeralOf, isInit } from '../pod/containers.ts';
import { Probes } from '../probes/probes.ts';
import { containerStepper, type NodeScope } from '../scope.ts';
import { performContainer } from './effects.ts';
import { runHook } from './hooks.ts';
import {
  type ContainerContext,
  type ContainerEvent,
  type ContainerSettings,
  CRASH_BACK_OFF_MS,
  MAX_BACK_OFF_MS,
  type Observation,
  type ProbeResults,
  type RestartRule,
} from './run.ts';
import type { ContainerScope, HookName } from './scope.ts';
import { isRunning } from './status.ts';

type UnitOwnedScope = Pick<
  ContainerScope,
  'recordId' | 'forgetId' | 'beginPull' | 'outdated' | 'watch' | 'unwatch' | 'watchReadinessOnly' | 'hook'
> & {
  /** The spec that the current run was pulled for, with the resources that it has now. */
  container: Container;
};

/** The part of the container's scope that the pod supplies. */
export type UnitScope = Omit<ContainerScope, keyof UnitOwnedScope>;

export interface UnitOptions {
  readonly node: NodeScope;
  readonly spec: Container;
  readonly settings: ContainerSettings;
  /** The number of runs in earlier sandboxes. */
  readonly restarts: number;
  readonly last: Observation | undefined;
  /** Returns a new object on each call. */
  scope(): UnitScope;
  /** Called with the current run's probe results when it starts and whenever they change. */
  onHealth(health: ProbeResults): void;
  /** Called when the runtime assigns the container a new ID. */
  onId(id: string): void;
  onChange(): void;
}

export class ContainerUnit {
  readonly name: string;
  spec: Container;
  private readonly cell: Cell<ContainerContext>;
  private readonly probes: Probes;
  private readonly options: UnitOptions;
  private readonly ownHook: ContainerScope['hook'];
  private readonly hooks = new Map<string, Promise<string | undefined>>();
  private readonly own: UnitOwnedScope;
  private runs: string[] = [];
  private pull: AbortController | undefined;

  constructor(options: UnitOptions) {
    const { node, spec, settings, restarts, last } = options;
    this.name = spec.name;
    this.spec = spec;
    this.options = options;
    this.probes = this.createProbes();
    this.ownHook = (...args) => this.hook({ ...options.scope(), ...own }, ...args);
    const own: UnitOwnedScope = {
      container: spec,
      recordId: (id: string) => {
        this.recordRun(id);
        options.onId(id);
      },
      forgetId: (id) => {
        this.runs = this.runs.filter((run) => run !== id);
      },
      beginPull: () => {
        this.endPull();
        this.pull = new AbortController();
        return this.pull.signal;
      },
      outdated: () => this.runs.splice(0, this.runs.length - 2),
      watch: (run) => {
        this.probes.watch(run);
        options.onHealth({ id: run.id, started: run.started, ready: run.ready });
      },
      unwatch: () => this.probes.stop(),
      watchReadinessOnly: () => this.probes.keepOnly('readiness'),
      hook: this.ownHook,
    };
    this.own = own;
    this.cell = new Cell<ContainerContext>({
      stepper: containerStepper,
      context: { settings, restarts, last },
      clock: node.clock,
      trace: node.trace,
      perform: (effect) => {
        if (effect.type === 'ensureImage') own.container = this.spec;
        return this.perform(effect, Object.assign(options.scope(), own));
      },
      onChange: ({ value }) => {
        if (value !== 'pulling' && value !== 'pullBackOff') this.endPull();
        options.onChange();
        this.checkOutdated();
      },
    });
  }

  /** A new image, or a resize whose policy says so, restarts the container or ends its back-off. */
  update(spec: Container): void {
    this.spec = spec;
    const { image = '' } = spec;
    if (image !== this.state.context.settings.image) this.send({ type: 'image.changed', image });
    else this.checkOutdated();
  }

  get probeCounts(): ProbeCount[] {
    return this.probes.counts;
  }

  /** The spec of the current run, or of the last one. */
  get runSpec(): Container {
    return this.own.container;
  }

  /** Records that the current run was resized in place. */
  setRunResources(resources: Container['resources']): void {
    this.own.container = { ...this.own.container, resources };
    this.options.onChange();
  }

  /**
   * Notifies the machine if the current run must be replaced. Called after each step, because only some states
   * handle the event.
   */
  private checkOutdated(): void {
    const { runSpec, spec } = this;
    if (!this.cell || runSpec === spec) return;
    if (runSpec.image !== spec.image || needsRestart(runSpec, spec)) {
      this.send({ type: 'container.outdated', at: this.options.node.clock.now() });
    }
  }

  get state(): State<ContainerContext> {
    return this.cell.state;
  }

  /** The ID of the current run, if any. */
  get id(): string | undefined {
    return this.state.context.current?.id;
  }

  send(event: ContainerEvent): void {
    this.cell.send(event);
  }

  /** Records the ID of a run, oldest first, so that older runs can be removed. */
  recordRun(id: string): void {
    if (!this.runs.includes(id)) this.runs.push(id);
  }

  /** Starts the preStop hook early. The later stop waits for this execution instead of starting another. */
  prepareStop(graceSeconds: number): void {
    const { id } = this;
    if (id === undefined || !isRunning(this.state) || graceSeconds <= 0) return;
    void this.ownHook('preStop', id, graceSeconds);
  }

  stop(): void {
    this.probes.stop();
    this.cell.stop();
    this.endPull();
  }

  private endPull(): void {
    // The default reason is an exception, whose stack trace every start would pay for.
    this.pull?.abort('the image is no longer needed');
    this.pull = undefined;
  }

  /** Performs an effect, and drops its result if another run has started in the meantime. */
  private async perform(effect: Effect, scope: ContainerScope): Promise<AnyEventObject | undefined> {
    const event = await performContainer(effect, scope);
    const { id }: { readonly id?: string } = effect.params ?? {};
    return id === undefined || id === this.id ? event : undefined;
  }

  private createProbes(): Probes {
    const { node, spec, scope, settings } = this.options;
    return new Probes({
      targetOf: (containerId) => {
        const { pod, address } = scope();
        return { node, podUid: pod.metadata.uid!, container: spec, containerId, address };
      },
      recordEvent: (...args) => scope().recordEvent(...args),
      onVerdict: (probe, ok) => {
        const own = probe === 'readiness' ? undefined : spec[`${probe}Probe`]?.terminationGracePeriodSeconds;
        const graceSeconds = own ?? settings.graceSeconds;
        this.send({ type: 'probe.changed', probe, ok, graceSeconds, at: node.clock.now() });
      },
    });
  }

  /** Runs each hook once per run. If the machine re-enters the state, it gets the existing promise. */
  private hook(scope: ContainerScope, name: HookName, id: string, seconds: number) {
    const key = `${name}/${id}`;
    const known = this.hooks.get(key);
    if (known) return known;
    const running = runHook(scope, name, id, seconds);
    for (const old of this.hooks.keys()) if (!old.endsWith(id)) this.hooks.delete(old);
    this.hooks.set(key, running);
    return running;
  }
}

/** Derives the container machine's settings from the pod spec. */
export function containerSettingsOf(node: NodeScope, pod: Pod, container: Container): ContainerSettings {
  const { metadata, spec } = pod;
  const { name, namespace = 'default', uid, annotations } = metadata;
  const { startupProbe, readinessProbe, lifecycle } = container;
  return {
    name: container.name,
    image: container.image ?? '',
    init: isInit(pod, container.name) && !isSidecar(container),
    restartPolicy: ephemeralOf(pod, container.name)
      ? 'Never'
      : (container.restartPolicy as 'Always' | undefined) || spec?.restartPolicy || 'Always',
    restartRules: restartRulesOf(container),
    graceSeconds: spec?.terminationGracePeriodSeconds ?? 30,
    hasPostStart: lifecycle?.postStart !== undefined,
    hasPreStop: lifecycle?.preStop !== undefined,
    hasStartupProbe: startupProbe !== undefined,
    hasReadinessProbe: readinessProbe !== undefined,
    podLabel: `${name}_${namespace}(${uid})`,
    errorDisplayMs: node.limits.errorDisplayMs,
    ...backOffOf(annotations),
  };
}

function restartRulesOf({ restartPolicyRules = [] }: Container): RestartRule[] {
  return restartPolicyRules.map(({ exitCodes }) => ({
    operator: exitCodes?.operator ?? 'In',
    values: exitCodes?.values ?? [],
  }));
}

/** The Kubernetes crash back-off, unless the pod's annotations override it. */
function backOffOf(annotations: Readonly<Record<string, string>> | undefined): {
  backOffBaseMs: number;
  backOffMaxMs: number;
} {
  const base = backOffMs(annotations?.[BACK_OFF_ANNOTATIONS.base]) ?? CRASH_BACK_OFF_MS;
  const max = backOffMs(annotations?.[BACK_OFF_ANNOTATIONS.most]) ?? MAX_BACK_OFF_MS;
  return { backOffBaseMs: base, backOffMaxMs: Math.max(base, max) };
}

function backOffMs(text: string | undefined): number | undefined {
  const seconds = backOffSeconds(text);
  return seconds === undefined ? undefined : seconds * 1_000;
}
