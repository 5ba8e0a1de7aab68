// Resizes the containers of a running pod in place, in kubelet's two steps. It allocates the desired resources once
// they fit on the node, and then applies them to the containers. The checkpoint records each step, so that a restarted
// agent continues the resize.
//
// A container's limits must stay within those of the pod's cgroup. That cgroup therefore has room for both sizes until
// every container has the new one.
import { backgroundOf } from '../../../../messaging/background-clock.ts';
import { asTroupeError } from '../../../../messaging/envelope.ts';
import { poll } from '../../../../messaging/retry.ts';
import type { Pod } from '../../../../schemas/pod/kind.ts';
import type { PodCondition } from '../../../../schemas/pod/pod-status.ts';
import { oomScoreAdjustOf } from '../../../../schemas/pod/qos.ts';
import {
  isResized,
  needsRestart,
  type PodResources,
  RESIZE_IN_PROGRESS,
  RESIZE_PENDING,
  resizedResources,
  resourcesOf,
  withContainerResources,
} from '../../../../schemas/pod/resize.ts';
import { limitOf } from '../../../../schemas/pod/resource-amounts.ts';
import type { CgroupLimits } from '../../ports/computer.ts';
import { isRunning } from '../container/status.ts';
import type { ContainerUnit } from '../container/unit.ts';
import type { ResizeRefusal } from '../resources/reservations.ts';
import type { NodeScope } from '../scope.ts';
import { containerCgroupLimits, podCgroupLimits } from './cgroup-limits.ts';
import type { PodCheckpoint, PodCheckpointFile } from './checkpoint.ts';
import { containerOf } from './containers.ts';
import { cgroupOf } from './sandbox.ts';

/** The parts of the pod worker that a resize uses. */
export interface ResizedPod {
  readonly node: NodeScope;
  readonly uid: string;
  readonly checkpoint: PodCheckpoint;
  readonly containers: Iterable<ContainerUnit>;
  readonly signal: AbortSignal;
  readonly isActive: boolean;
  readonly volumes: { refresh(): Promise<void> };
  recordEvent(type: 'Normal' | 'Warning', reason: string, message: string): void;
  changed(): void;
}

/** Changes the pod's reservation, or returns why it does not fit. */
export type Reserve = (pod: Pod) => ResizeRefusal | undefined;
export type ResizeCondition = Pick<PodCondition, 'type' | 'reason' | 'message'>;

/** The interval between attempts, while a resize waits for room or for a container, or has failed. */
const RETRY_MS = 2_000;
const BETWEEN_RUNS: readonly unknown[] = [
  'idle',
  'pullBackOff',
  'configBackOff',
  'crashBackOff',
  'refused',
  'terminated',
];

/** The change of a checkpoint for a newer spec. Its resources take effect only when they are allocated. */
export function withNewerSpec({ pod: allocated }: PodCheckpoint, pod: Pod): Partial<PodCheckpoint> {
  if (!isResized(allocated, pod)) return { pod, desired: undefined };
  return { pod: withContainerResources(pod, resourcesOf(allocated)), desired: resourcesOf(pod) };
}

export class PodResizer {
  private readonly owner: ResizedPod;
  private readonly file: PodCheckpointFile;
  private readonly reserve: Reserve;
  private refused: (ResizeRefusal & { readonly desired: PodResources }) | undefined;
  private failure: string | undefined;
  private isSyncing = false;

  constructor(owner: ResizedPod, file: PodCheckpointFile, reserve: Reserve) {
    this.owner = owner;
    this.file = file;
    this.reserve = reserve;
  }

  /** The conditions that are true. */
  get conditions(): ResizeCondition[] {
    const { desired, applied, ended } = this.owner.checkpoint;
    const { refusal, failure } = this;
    if (ended) return [];
    const pending = refusal
      ? [{ type: RESIZE_PENDING, reason: refusal.reason, message: refusal.message }]
      : [];
    if (!applied && (!desired || refusal)) return pending;
    return [...pending, { type: RESIZE_IN_PROGRESS, ...(failure && { reason: 'Error', message: failure }) }];
  }

  /** Starts to work on the resize in the checkpoint, unless that is under way. */
  sync(): void {
    if (this.isSyncing) return;
    this.isSyncing = true;
    void poll(
      { clock: backgroundOf(this.owner.node.clock), delayMs: RETRY_MS },
      this.owner.signal,
      async () => {
        await this.attempt();
        this.isSyncing = !this.isSettled;
        return !this.isSyncing;
      },
    );
  }

  /** Why the resources that are desired now were refused. */
  private get refusal(): ResizeRefusal | undefined {
    return this.refused?.desired === this.owner.checkpoint.desired ? this.refused : undefined;
  }

  /** A pod that is terminating keeps its size. */
  private get isOver(): boolean {
    const { isActive, checkpoint } = this.owner;
    return !isActive || checkpoint.ended !== undefined || checkpoint.graceSeconds !== undefined;
  }

  private get isSettled(): boolean {
    const { desired, applied } = this.owner.checkpoint;
    return this.isOver || (!applied && (!desired || this.refusal?.reason === 'Infeasible'));
  }

  /** Never rejects. */
  private async attempt(): Promise<void> {
    const { owner } = this;
    const shown = () => JSON.stringify([this.conditions, owner.checkpoint.applied]);
    const before = shown();
    try {
      if (!this.isOver) await this.allocate();
      if (!this.isOver && owner.checkpoint.applied) await this.apply();
      this.failure = undefined;
    } catch (error) {
      const { message } = asTroupeError(error);
      if (this.failure === undefined) owner.recordEvent('Warning', 'ResizeError', message);
      this.failure = message;
    }
    if (shown() !== before && owner.isActive) owner.changed();
  }

  private async allocate(): Promise<void> {
    const { owner } = this;
    const { pod: before, desired } = owner.checkpoint;
    if (!desired) return;
    const refusal = this.reserve(withContainerResources(before, desired));
    if (refusal && refusal.reason !== this.refusal?.reason)
      owner.recordEvent('Warning', `Resize${refusal.reason}`, refusal.message);
    this.refused = refusal && { ...refusal, desired };
    if (refusal) return;
    try {
      await this.limitPod(withContainerResources(before, desired), widest);
      // A newer spec may have arrived in the meantime. The next attempt allocates it.
      await this.file.change((now) =>
        now.desired === desired
          ? {
              pod: withContainerResources(now.pod, desired),
              desired: undefined,
              applied: now.applied ?? resourcesOf(now.pod),
            }
          : undefined,
      );
    } finally {
      // The reservation follows the checkpoint, also if that could not be written.
      this.reserve(owner.checkpoint.pod);
    }
    owner.recordEvent('Normal', 'ResizeStarted', 'Pod resize started');
  }

  private async apply(): Promise<void> {
    const { owner } = this;
    const { pod } = owner.checkpoint;
    const units = [...owner.containers];
    for (const unit of units) unit.update(containerOf(pod, unit.name));
    for (const unit of units) await this.applyTo(unit, pod);
    if (units.some(isBehind)) return;
    await this.limitPod(pod, (_current, wanted) => wanted);
    await this.file.change(() => ({ applied: undefined }));
    owner.recordEvent('Normal', 'ResizeCompleted', 'Pod resize completed');
    void owner.volumes.refresh();
  }

  /** A container whose policy requires a restart is left to its unit. */
  private async applyTo(unit: ContainerUnit, pod: Pod): Promise<void> {
    const { runtime, capacity } = this.owner.node;
    const { id, spec, runSpec } = unit;
    if (id === undefined || !isRunning(unit.state) || !isBehind(unit) || needsRestart(runSpec, spec)) return;
    const limit = limitOf(spec, 'memory');
    // The kernel would kill the container, so a lower limit waits until the container uses less.
    if (limit > 0 && limit < (limitOf(runSpec, 'memory') || Number.POSITIVE_INFINITY)) {
      const { memoryWorkingSetBytes: used } = await runtime.call((one) => one.containerStats(id));
      if (used >= limit)
        throw new Error(
          `container "${unit.name}": cannot set the memory limit (${limit}) below current usage (${used})`,
        );
    }
    const resources = containerCgroupLimits(spec, oomScoreAdjustOf(pod.spec!, spec, capacity.memoryBytes));
    await runtime.call((one) => one.updateContainerResources(id, resources));
    if (unit.id === id) unit.setRunResources(spec.resources);
  }

  /** Does nothing before the pod has a cgroup, which is created with the allocated size. */
  private async limitPod(
    pod: Pod,
    choose: (current: CgroupLimits, wanted: CgroupLimits) => CgroupLimits,
  ): Promise<void> {
    const { node, uid } = this.owner;
    const group = cgroupOf(node, uid);
    const current = await node.cgroups.boundsOf(group);
    if (current && !this.isOver)
      await node.cgroups.bound(group, choose(current, podCgroupLimits(pod.spec!, node.limits.podProcesses)));
  }
}

/** A container between two runs is not behind, because its next run gets the allocated resources. */
function isBehind({ runSpec, spec, state }: ContainerUnit): boolean {
  return !BETWEEN_RUNS.includes(state.value) && resizedResources(runSpec, spec).length > 0;
}

function widest(current: CgroupLimits, wanted: CgroupLimits): CgroupLimits {
  const larger = (field: 'cpuQuotaMicros' | 'memoryBytes') =>
    current[field] && wanted[field] && Math.max(current[field], wanted[field]);
  return { ...wanted, cpuQuotaMicros: larger('cpuQuotaMicros'), memoryBytes: larger('memoryBytes') };
}
