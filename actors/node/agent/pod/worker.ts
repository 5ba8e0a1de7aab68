// The worker of one pod on this node: runs the pod machine and its container machines, routes events between them, and
// reports changes. The machines make all decisions.

import { sharedAbortController } from '../../../../messaging/shared-abort.ts';
import type { Container } from '../../../../schemas/pod/container.ts';
import type { Pod } from '../../../../schemas/pod/kind.ts';
import type { PodStatus } from '../../../../schemas/pod/pod-status.ts';
import type { State } from '../../../machines/index.ts';
import type { SandboxConfig } from '../../ports/runtime.ts';
import { Cell } from '../cell.ts';
import type { Observation, ProbeResults } from '../container/run.ts';
import type { ContainerUnit, UnitScope } from '../container/unit.ts';
import { CachedReferences } from '../references/cache.ts';
import { LastKnown } from '../references/last-known.ts';
import { type NodeScope, podStepper } from '../scope.ts';
import type { PodVolumes } from '../volumes/pod-volumes.ts';
import { mountedVolumes } from '../volumes/sources.ts';
import { type PodCheckpoint, PodCheckpointFile } from './checkpoint.ts';
import { containerOf, ephemeralOf, fieldPathOf, podSettings } from './containers.ts';
import { exitedRuns } from './dead-containers.ts';
import { downwardContextOf } from './downward.ts';
import { performPod } from './effects.ts';
import type { PodContext, PodEvent } from './events.ts';
import { lastExit } from './exits.ts';
import { PodResizer, type Reserve, withNewerSpec } from './resizer.ts';
import {
  isStoredRun,
  type LostRuns,
  type RuntimeContainerState,
  type RuntimePodState,
} from './runtime-state.ts';
import { logFolderOf, sandboxConfig } from './sandbox.ts';
import type { PodScope } from './scope.ts';
import { podStatusOf } from './status.ts';
import { subscribedGateOf } from './subscribed-gates.ts';
import { type ContainerOwner, PodUnits } from './units.ts';
import { createPodVolumes, mountsFor } from './volumes.ts';

export interface WorkerEvents {
  /** `settled` is true if no transition is in progress, so the status can be reported immediately. */
  changed(settled: boolean): void;
  /** All containers have terminated permanently, so the pod's reservation can be released. */
  released(): void;
  /** The checkpoint now says that the pod has terminated. */
  ended(): void;
  gone(): void;
  reserve: Reserve;
  /** The runtime has assigned `id` to a container of this pod. */
  containerId(id: string): void;
  sandboxId(id: string): void;
}

export class PodWorker implements ContainerOwner, PodScope {
  readonly node: NodeScope;
  readonly lastKnown: LastKnown;
  private readonly references: CachedReferences;
  readonly sandboxes = new Set<string>();
  /** Called after every change. */
  readonly listeners = new Set<() => void>();
  private readonly events: WorkerEvents;
  private abortController: AbortController | undefined;
  isFinished: boolean;
  isDetached = false;
  private isSuspended = false;
  /** The cluster no longer assigns it to this node. It gets no Events, since its namespace may have a new owner. */
  isUnassigned = false;
  /** The pod has terminated, and its containers and its log folder are removed. */
  hasRemovedContainers = false;
  /** The pod has terminated, and its sandbox and volumes are released. */
  isReleased = false;
  /** While its CPU limit holds back a container: the message of that condition. */
  throttling: string | undefined;
  private readonly units = new PodUnits(this);
  private readonly cell: Cell<PodContext>;
  /** Created for the first resize, since few pods have one. */
  private resizer: PodResizer | undefined;
  private lastStatus: PodStatus | undefined;
  private config: SandboxConfig | undefined;
  private readonly file: PodCheckpointFile;
  readonly volumes: PodVolumes;

  constructor(node: NodeScope, checkpoint: PodCheckpoint, events: WorkerEvents) {
    this.node = node;
    this.lastKnown = new LastKnown(node, checkpoint.pod.metadata.uid!);
    this.references = new CachedReferences(node.references, this.lastKnown);
    this.file = new PodCheckpointFile(node.files, checkpoint);
    this.events = events;
    this.isFinished = checkpoint.ended !== undefined;
    this.volumes = createPodVolumes(this);
    this.cell = new Cell<PodContext>({
      stepper: podStepper,
      context: { settings: podSettings(checkpoint.pod), failure: checkpoint.ended?.failure },
      clock: node.clock,
      trace: node.trace,
      perform: (effect) => performPod(effect, this),
      onChange: (_state, done) => {
        if (done) this.events.gone();
        this.changed();
      },
    });
  }

  get checkpoint(): PodCheckpoint {
    return this.file.current;
  }

  get pod(): Pod {
    return this.file.current.pod;
  }

  get uid(): string {
    return this.pod.metadata.uid!;
  }

  /** Aborted when the agent detaches from the pod. Created lazily, since few pods need it. */
  get signal(): AbortSignal {
    this.abortController ??= sharedAbortController();
    if (this.isDetached) this.abortController.abort();
    return this.abortController.signal;
  }

  get state(): State<PodContext> {
    return this.cell.state;
  }

  get reportedPhase(): string | undefined {
    return this.lastStatus?.phase;
  }

  get isGone(): boolean {
    return this.state.value === 'gone';
  }

  get hasFailedRemoval(): boolean {
    return this.state.value === 'removeBackOff';
  }

  get isActive(): boolean {
    return !this.isGone && !this.isDetached;
  }

  run(lost?: LostRuns): void {
    this.units.countExits();
    this.units.countRuns(lost);
    this.cell.send({ type: 'pod.run' });
    this.resize();
  }

  /** Applies the fields that can change in a running pod: images, resources, the deadline and ephemeral containers. */
  async update(wanted: Pod): Promise<void> {
    const before = this.pod;
    await this.file.change((now) => withNewerSpec(now, wanted));
    if (this.isDetached) return;
    const { pod } = this;
    this.config = undefined;
    if (mountedVolumes(pod).length > mountedVolumes(before).length) this.volumes.invalidate();
    for (const unit of this.containers) unit.update(containerOf(pod, unit.name));
    if (pod.spec!.activeDeadlineSeconds !== before.spec!.activeDeadlineSeconds)
      this.send({ type: 'deadline.changed' });
    this.resize();
    this.send({ type: 'pod.updated' });
  }

  private resize(): void {
    if (!this.checkpoint.desired && !this.checkpoint.applied) return;
    this.resizer ??= new PodResizer(this, this.file, this.events.reserve);
    this.resizer.sync();
  }

  /** Resumes the pod from its state in the runtime. */
  adopt(found: RuntimePodState, lost: LostRuns): void {
    const containers = this.adoptableContainers(found, lost);
    const runsOnce = this.pod.spec?.restartPolicy === 'Never';
    this.units.countExits();
    this.units.setAdoptable(containers, found.earlier);
    for (const id of found.sandboxes) this.addSandbox(id);
    // After a stop that was killed, the pod starts again in a new sandbox.
    const wasSignalled = [...containers.values()].some(({ runs }) =>
      this.checkpoint.signalled?.includes(runs.at(-1)!.id),
    );
    const ready = (found.ready && !wasSignalled) || this.checkpoint.ended !== undefined;
    // With `restartPolicy: Never`, the sandbox is not replaced once a container has run in it.
    const mustReplace = !ready && (!runsOnce || containers.size === 0);
    this.isFinished = this.checkpoint.ended !== undefined || (!ready && !mustReplace);
    if (mustReplace) {
      this.units.discardAdoptable();
      this.units.countRuns(lost);
    } else if (!this.isFinished) {
      // An earlier agent may have created the sandbox, but not yet these containers.
      this.units.countRuns(new Map([...lost].filter(([name]) => !containers.has(name))));
      void this.volumes.resume();
    }
    // The machine of a failed pod starts no containers, so it would not adopt their statuses.
    if (this.checkpoint.ended?.failure) for (const name of containers.keys()) this.units.start(name);
    const isInitialized = this.pod.spec!.containers.some(({ name }) => containers.has(name));
    this.cell.send({ type: 'pod.adopted', sandbox: found.sandbox, ready, mustReplace, isInitialized });
    if (!found.sandbox && !this.checkpoint.ended)
      this.cell.send({ type: 'sandbox.lost', at: this.node.clock.now() });
    if (this.checkpoint.graceSeconds !== undefined)
      this.stop(this.checkpoint.graceSeconds, this.checkpoint.stopBy);
    this.resize();
  }

  /** The containers of the runtime, and those that it no longer has and that must not run again. */
  private adoptableContainers(found: RuntimePodState, lost: LostRuns): Map<string, RuntimeContainerState> {
    const { pod, ended, exits = {}, removedRuns = {} } = this.checkpoint;
    const containers = new Map(found.containers);
    const set = (name: string, runs: readonly Observation[]) => containers.set(name, { runs, crashCount: 0 });
    if (ended || pod.spec?.restartPolicy === 'Never')
      for (const [name, run] of lost) if (isStoredRun(run)) set(name, [run]);
    for (const name of ended ? Object.keys(exits) : []) {
      const exit = lastExit(this.checkpoint, name);
      if (exit) set(name, exit.runs);
    }
    for (const [name, runs] of Object.entries(removedRuns)) set(name, runs);
    return containers;
  }

  /** `deadline` comes from an earlier stop request, if any. */
  stop(graceSeconds: number, deadline?: number): void {
    const at = this.node.clock.now();
    const latest = at + graceSeconds * 1_000;
    this.cell.send({ type: 'pod.stop', graceSeconds, deadline: Math.min(latest, deadline ?? latest), at });
  }

  send(event: PodEvent): void {
    this.cell.send(event);
  }

  /** Stops managing the pod and leaves it running. Called when the agent stops. */
  detach(): void {
    this.isDetached = true;
    this.abortController?.abort();
    this.volumes.stopWatching();
    this.suspend();
  }

  /** Stops the machines, so that no container is probed or restarted. Volumes and credentials are still updated. */
  suspend(): void {
    this.isSuspended = true;
    this.cell.stop();
    this.units.detach();
  }

  unit(name: string): ContainerUnit | undefined {
    return this.units.get(name);
  }

  runningContainerId(name: string): string | undefined {
    const current = this.unit(name)?.state.context.current;
    return current?.state === 'running' && this.isActive ? current.id : undefined;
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

  stopContainers(names: readonly string[], deadline: number, later: readonly string[]): void {
    this.units.prepareStop(later, deadline);
    this.units.stop(
      [...names, ...(this.pod.spec!.ephemeralContainers ?? []).map(({ name }) => name)],
      deadline,
    );
  }

  /** Drops the containers before the sandbox is replaced. */
  forgetContainers(): Promise<void> {
    return this.units.resetForNewSandbox();
  }

  addSandbox(id: string): void {
    this.sandboxes.add(id);
    this.events.sandboxId(id);
  }

  removeSandbox(id: string): void {
    this.sandboxes.delete(id);
  }

  sandboxConfig(attempt: number): SandboxConfig {
    if (this.config?.attempt !== attempt) {
      this.config = sandboxConfig(this.node, this.pod, attempt, this.checkpoint.fence);
    }
    return this.config;
  }

  released(): void {
    this.events.released();
  }

  /** Stores how the pod has ended, so that a restarted agent reports that even if the runtime has lost the pod. */
  async checkpointTermination(): Promise<void> {
    if (this.checkpoint.ended) return;
    const exits = Object.fromEntries(exitedRuns(this).map(([name, runs]) => [name, { runs }]));
    await this.updateCheckpoint({
      ended: { failure: this.state.context.failure },
      exits: { ...this.checkpoint.exits, ...exits },
    });
  }

  updateCheckpoint(change: Partial<PodCheckpoint>): Promise<void> {
    const written = this.file.change(() => change);
    // The caller handles a failed write.
    if (change.ended) written.then(this.events.ended, () => {});
    return written;
  }

  /** Removes the pod's checkpoint, so that a restarted agent does not adopt it. */
  removeCheckpoint(): Promise<void> {
    return this.file.remove();
  }

  recordEvent(type: 'Normal' | 'Warning', reason: string, message: string, container?: string): void {
    if (this.isUnassigned) return;
    const { name, namespace = 'default', uid = '' } = this.pod.metadata;
    const fieldPath = container === undefined ? {} : { fieldPath: fieldPathOf(this.pod, container) };
    this.node.recordEvent(
      { kind: 'Pod', apiVersion: 'v1', namespace, name, uid, ...fieldPath },
      { type, reason, message },
    );
  }

  status(): PodStatus {
    const { checkpoint, node, pod, state, lastStatus: before } = this;
    const now = node.clock.now();
    this.lastStatus = podStatusOf({
      pod,
      state,
      containers: this.units.states(),
      runSpecOf: (name) => this.unit(name)?.runSpec,
      resize: this.resizer?.conditions,
      subscribed: subscribedGateOf(this),
      throttling: this.throttling,
      startedAt: checkpoint.startedAt,
      hostIP: node.hostIP,
      now,
      before,
    });
    return this.lastStatus;
  }

  /** Results are only stored for containers with a startup probe, readiness probe or postStart hook. */
  onProbeResults({ name, startupProbe, readinessProbe, lifecycle }: Container, health: ProbeResults): void {
    const isSidecar = this.state.context.settings.sidecars.includes(name);
    if (health.started && isSidecar) this.cell.send({ type: 'container.started', name });
    if (!startupProbe && !readinessProbe && !lifecycle?.postStart) return;
    this.file
      .saveHealth(name, health)
      .catch((error: unknown) =>
        this.node.trace.log('warn', 'failed to save probe results', { pod: this.uid, error: String(error) }),
      );
  }

  onContainerTerminated(name: string, ok: boolean): void {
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
      fence: this.checkpoint.fence,
      sandboxId: sandbox?.id ?? '',
      sandbox: this.sandboxConfig(attempt),
      downwardContext: () => downwardContextOf(node, pod, sandbox?.ips ?? []),
      references: this.references,
      runningId: (other: string) => this.runningContainerId(other),
      address: (pod.spec?.hostNetwork ? undefined : sandbox?.ips[0]) ?? node.hostIP,
      recordEvent: (type: 'Normal' | 'Warning', reason: string, message: string) =>
        this.recordEvent(type, reason, message, name),
      onTerminated: (ok: boolean) => this.onContainerTerminated(name, ok),
      saveStart: (run) => this.file.saveStart(name, run).then(() => !this.isSuspended),
      awaitNetworkPolicies: () => node.enforcePolicies?.(this),
      ensureFolder: () => node.files.makeDirectory(`${logFolderOf(pod)}/${name}`),
      natsVariables: () => this.volumes.natsIdentity.variables(),
      mounts: mountsFor(this, pod, name),
    };
  }

  changed(): void {
    const state = this.cell?.state;
    if (!state) return;
    for (const listener of this.listeners) listener();
    const { value } = state;
    this.events.changed(
      value === 'gone' || ((value === 'running' || value === 'ended') && !this.units.isInTransition),
    );
  }
}
