// The worker of one pod on this node: runs the pod machine and its container machines, routes events between them, and
// reports changes. The machines make all decisions.

import { sharedEnding } from '../../../../messaging/ending.ts';
import type { Container } from '../../../../schemas/pod/container.ts';
import type { Pod } from '../../../../schemas/pod/kind.ts';
import type { PodStatus } from '../../../../schemas/pod/pod-status.ts';
import { Cell } from '../../../kernel/activation/cell.ts';
import type { State } from '../../../kernel/activation/step.ts';
import type { SandboxConfig } from '../../ports/runtime.ts';
import type { Health } from '../container/run.ts';
import type { ContainerUnit, UnitScope } from '../container/unit.ts';
import { RememberedReferences } from '../references/remembered.ts';
import { type NodeScope, podStepper } from '../scope.ts';
import { liveId } from '../streams/targets.ts';
import type { PodVolumes } from '../volumes/pod-volumes.ts';
import { mountedVolumes } from '../volumes/sources.ts';
import { containerOf, ephemeralOf, fieldPathOf, podSettings } from './containers.ts';
import { placeOf } from './downward.ts';
import { performPod } from './effects.ts';
import type { PodContext, PodEvent } from './events.ts';
import type { FoundPod } from './found.ts';
import { KeptFile, type KeptPod } from './kept.ts';
import { logFolderOf, sandboxConfig } from './sandbox.ts';
import { podStatusOf } from './status.ts';
import { PodUnits, type UnitsHome } from './units.ts';
import { mountsFor, volumesOf } from './volumes.ts';

export interface WorkerEvents {
  /** `settled` is true if no transition is in progress, so the status can be reported immediately. */
  changed(settled: boolean): void;
  /** All containers have terminated permanently, so the pod's reservation can be released. */
  released(): void;
  gone(): void;
  /** The runtime has assigned `id` to a container of this pod. */
  containerId(id: string): void;
  sandboxId(id: string): void;
}

export class PodWorker implements UnitsHome {
  readonly node: NodeScope;
  private readonly references: RememberedReferences;
  readonly sandboxes = new Set<string>();
  /** Called after every change. */
  readonly listeners = new Set<() => void>();
  private readonly events: WorkerEvents;
  private ending: AbortController | undefined;
  isOver: boolean;
  hasLeft = false;
  /** The pod has terminated, and its containers and logs are removed. */
  hasRemovedContainers = false;
  /** The pod has terminated, and its sandbox and volumes are released. */
  isReleased = false;
  private readonly units = new PodUnits(this);
  private readonly cell: Cell<PodContext>;
  private before: PodStatus | undefined;
  private config: SandboxConfig | undefined;
  private readonly file: KeptFile;
  readonly volumes: PodVolumes;

  constructor(node: NodeScope, kept: KeptPod, events: WorkerEvents) {
    this.node = node;
    this.references = new RememberedReferences(node.references);
    this.file = new KeptFile(node.files, kept);
    this.events = events;
    this.isOver = kept.ended !== undefined;
    this.volumes = volumesOf(this);
    this.cell = new Cell<PodContext>({
      stepper: podStepper,
      context: { settings: podSettings(kept.pod), failure: kept.ended?.failure },
      clock: node.clock,
      trace: node.trace,
      perform: (effect) => performPod(effect, this),
      onChange: (_state, done) => {
        if (done) this.events.gone();
        this.changed();
      },
    });
  }

  get kept(): KeptPod {
    return this.file.current;
  }

  get pod(): Pod {
    return this.kept.pod;
  }

  get uid(): string {
    return this.pod.metadata.uid!;
  }

  /** Aborted when the agent detaches from the pod. Created lazily, since few pods need it. */
  get signal(): AbortSignal {
    this.ending ??= sharedEnding();
    if (this.hasLeft) this.ending.abort();
    return this.ending.signal;
  }

  get state(): State<PodContext> {
    return this.cell.state;
  }

  get reportedPhase(): string | undefined {
    return this.before?.phase;
  }

  get isGone(): boolean {
    return this.state.value === 'gone';
  }

  run(): void {
    this.cell.send({ type: 'pod.run' });
  }

  /** Applies the fields that can change in a running pod: images, the deadline and ephemeral containers. */
  async update(pod: Pod): Promise<void> {
    const before = this.pod;
    await this.keep({ pod });
    if (this.hasLeft) return;
    this.config = undefined;
    if (mountedVolumes(pod).length > mountedVolumes(before).length) this.volumes.invalidate();
    for (const unit of this.containers) unit.update(containerOf(pod, unit.name));
    if (pod.spec!.activeDeadlineSeconds !== before.spec!.activeDeadlineSeconds)
      this.send({ type: 'deadline.changed' });
    this.send({ type: 'pod.updated' });
  }

  /** Resumes the pod from its state in the runtime. */
  adopt(found: FoundPod): void {
    const containers = new Map(found.containers);
    for (const [name, runs] of Object.entries(this.kept.removedRuns ?? {})) {
      containers.set(name, { runs, strikes: 0 });
    }
    this.units.remember(containers, found.earlier);
    for (const id of found.sandboxes) this.madeSandbox(id);
    const ready = found.ready || this.kept.ended !== undefined;
    // With `restartPolicy: Never`, the sandbox is not replaced once a container has run in it.
    const mustReplace = !ready && (this.pod.spec?.restartPolicy !== 'Never' || found.containers.size === 0);
    this.isOver = this.kept.ended !== undefined || (!ready && !mustReplace);
    if (mustReplace) this.units.forgetFound();
    else if (!this.isOver) void this.volumes.resume();
    // The machine of a failed pod starts no containers, so it would not adopt their statuses.
    if (this.kept.ended?.failure) for (const name of containers.keys()) this.units.start(name);
    const isInitialized = this.pod.spec!.containers.some(({ name }) => containers.has(name));
    this.cell.send({ type: 'pod.adopted', sandbox: found.sandbox, ready, mustReplace, isInitialized });
    if (this.kept.graceSeconds !== undefined) this.stop(this.kept.graceSeconds, this.kept.stopBy);
  }

  /** `by` is the termination deadline from an earlier stop request, if any. */
  stop(graceSeconds: number, by?: number): void {
    const at = this.node.clock.now();
    const latest = at + graceSeconds * 1_000;
    this.cell.send({ type: 'pod.stop', graceSeconds, by: Math.min(latest, by ?? latest), at });
  }

  send(event: PodEvent): void {
    this.cell.send(event);
  }

  /** Stops managing the pod and leaves it running. Called when the agent stops. */
  leave(): void {
    this.hasLeft = true;
    this.ending?.abort();
    this.volumes.leave();
    this.cell.stop();
    this.units.leave();
  }

  unit(name: string): ContainerUnit | undefined {
    return this.units.get(name);
  }

  get containers(): Iterable<ContainerUnit> {
    return this.units.all();
  }

  containerExited(id: string): void {
    this.units.exited(id);
  }

  sandboxExited(id: string): void {
    if (this.state.context.sandbox?.id !== id) return;
    const isUnused = [...this.containers].every((unit) => unit.id === undefined);
    this.cell.send({ type: 'sandbox.lost', at: this.node.clock.now(), isUnused });
  }

  startContainers(names: readonly string[]): void {
    for (const name of names) this.units.start(name);
    this.units.startEphemeral();
  }

  stopContainers(names: readonly string[], by: number, later: readonly string[]): void {
    this.units.prepareStop(later, by);
    this.units.stop([...names, ...(this.pod.spec!.ephemeralContainers ?? []).map(({ name }) => name)], by);
  }

  /** Drops the containers before the sandbox is replaced. */
  forgetContainers(): Promise<void> {
    return this.units.forget();
  }

  madeSandbox(id: string): void {
    this.sandboxes.add(id);
    this.events.sandboxId(id);
  }

  lostSandbox(id: string): void {
    this.sandboxes.delete(id);
  }

  sandboxConfig(attempt: number): SandboxConfig {
    if (this.config?.attempt !== attempt) {
      this.config = sandboxConfig(this.node, this.pod, attempt, this.kept.fence);
    }
    return this.config;
  }

  released(): void {
    this.events.released();
  }

  /** Stores that the pod has terminated, so that a restarted agent does not run it again. */
  async keepEnd(): Promise<void> {
    if (this.kept.ended) return;
    await this.keep({ ended: { failure: this.state.context.failure } });
  }

  keep(change: Partial<KeptPod>): Promise<void> {
    return this.file.change(() => change);
  }

  /** Removes the pod's checkpoint, so that a restarted agent does not adopt it. */
  forget(): Promise<void> {
    return this.file.remove();
  }

  note(type: 'Normal' | 'Warning', reason: string, message: string, container?: string): void {
    const { name, namespace = 'default', uid = '' } = this.pod.metadata;
    const fieldPath = container === undefined ? {} : { fieldPath: fieldPathOf(this.pod, container) };
    this.node.note(
      { kind: 'Pod', apiVersion: 'v1', namespace, name, uid, ...fieldPath },
      { type, reason, message },
    );
  }

  status(): PodStatus {
    const { kept, node, pod, state, before } = this;
    const now = node.clock.now();
    this.before = podStatusOf({
      pod,
      state,
      containers: this.units.states(),
      startedAt: kept.startedAt,
      hostIP: node.hostIP,
      now,
      before,
    });
    return this.before;
  }

  /** Results are only stored for containers with a startup probe, readiness probe or postStart hook. */
  takeHealth({ name, startupProbe, readinessProbe, lifecycle }: Container, health: Health): void {
    if (health.started) this.cell.send({ type: 'container.started', name });
    if (!startupProbe && !readinessProbe && !lifecycle?.postStart) return;
    this.file
      .takeHealth(name, health)
      .catch((error: unknown) =>
        this.node.trace.log('warn', 'failed to save probe results', { pod: this.uid, error: String(error) }),
      );
  }

  ended(name: string, ok: boolean): void {
    if (ephemeralOf(this.pod, name)) return;
    this.cell.send({ type: 'container.ended', name, ok, at: this.node.clock.now() });
  }

  containerId(id: string): void {
    this.events.containerId(id);
  }

  scopeOf(name: string): UnitScope {
    const { sandbox, attempt } = this.state.context;
    const { node, pod } = this;
    return {
      node,
      pod,
      fence: this.kept.fence,
      sandboxId: sandbox?.id ?? '',
      sandbox: this.sandboxConfig(attempt),
      place: placeOf(this.node, this.pod, sandbox?.ips ?? []),
      references: this.references,
      runningId: (other: string) => liveId(this, other),
      address: (pod.spec?.hostNetwork ? undefined : sandbox?.ips[0]) ?? node.hostIP,
      note: (type: 'Normal' | 'Warning', reason: string, message: string) =>
        this.note(type, reason, message, name),
      ended: (ok: boolean) => this.ended(name, ok),
      protect: () => node.protect?.(this),
      folder: () => node.files.makeDirectory(`${logFolderOf(pod)}/${name}`),
      mounts: mountsFor(this, containerOf(pod, name)),
    };
  }

  changed(): void {
    const state = this.cell?.state;
    if (!state) return;
    for (const listener of this.listeners) listener();
    const { value } = state;
    this.events.changed(
      value === 'gone' || ((value === 'running' || value === 'ended') && !this.units.isPassing),
    );
  }
}
