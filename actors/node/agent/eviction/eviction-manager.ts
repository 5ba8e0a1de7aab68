// The eviction manager: monitors the computer's resources, reports the node's pressure conditions, and evicts one pod
// per check while a threshold is met. Under disk pressure, the logs of deleted pods, dead containers and unused images
// are removed first. A condition persists for a transition period, so that evicted pods do not return at once.

import { backgroundOf } from '../../../../messaging/background-clock.ts';
import { containersOf } from '../../../../schemas/pod/containers.ts';
import { podRequest, requestOf } from '../../../../schemas/pod/resource-amounts.ts';
import type { ComputerLevels } from '../../ports/computer.ts';
import type { ContainerStats } from '../../ports/runtime.ts';
import { removeDeadContainers, saveRemovedRuns } from '../pod/dead-containers.ts';
import { EVICTION_GRACE_SECONDS, evict, isPodTerminating } from '../pod/eviction.ts';
import type { PodWorkers } from '../pod/pod-workers.ts';
import { cgroupOf } from '../pod/sandbox.ts';
import type { PodWorker } from '../pod/worker.ts';
import { containerDiskUsage } from '../resources/ephemeral-storage.ts';
import { LABEL, type NodeScope, nodeReference } from '../scope.ts';
import { evictionMessage, type PodConsumption, rankForEviction } from './ranking.ts';
import { type Pressure, type Shortage, shortagesOf, type Threshold } from './thresholds.ts';

const POLL_MS = 1_000;
/** Limits how long a pod with very many open files can delay an eviction. */
const DELETED_FILES_MS = 10_000;

export interface PressureOptions {
  readonly node: NodeScope;
  readonly podWorkers: PodWorkers;
  readonly levels: ComputerLevels;
  readonly thresholds: readonly Threshold[];
  /** Measures the deleted files that a cgroup's processes hold, until `signal` is aborted. Only a real node has it. */
  readonly deletedFileBytes?: (cgroup: string, signal: AbortSignal) => Promise<number>;
  /** Removes unused images. Returns true if any space was freed. */
  readonly reclaimImageSpace: () => Promise<boolean>;
  readonly onChange: (pressures: ReadonlySet<Pressure>) => void;
}

export class EvictionManager {
  private readonly options: PressureOptions;
  /** Monotonic time at which each condition's threshold was last met. */
  private readonly seenAt = new Map<Pressure, number>();
  private readonly reported = new Set<Pressure>();

  constructor(options: PressureOptions) {
    this.options = options;
  }

  /** Checks every `pressureCheckMs` until the agent stops. */
  async run(): Promise<void> {
    const { clock, limits, signal, trace } = this.options.node;
    while (!signal.aborted) {
      await this.check().catch((error: unknown) => {
        if (!signal.aborted) trace.log('warn', 'failed to collect node stats', { error: String(error) });
      });
      // A pressure condition ends after a time, even if nothing changes.
      await (this.seenAt.size > 0 ? clock : backgroundOf(clock)).sleep(limits.pressureCheckMs, signal);
    }
  }

  async check(): Promise<void> {
    const [first] = await this.shortages();
    if (!first) return;
    const { node, reclaimImageSpace } = this.options;
    const message = `Attempting to reclaim ${first.resource}`;
    node.recordEvent(nodeReference(node.node), { type: 'Warning', reason: 'EvictionThresholdMet', message });
    let remaining: Shortage | undefined = first;
    const reclaims = [() => node.keptLogs.removeAll(), () => this.removeDeadContainers(), reclaimImageSpace];
    for (const reclaim of reclaims) {
      if (remaining?.pressure === 'DiskPressure' && (await reclaim()))
        remaining = await this.awaitReclaim(remaining);
    }
    if (remaining?.pressure === 'DiskPressure') {
      await this.awaitDiskUsage();
      [remaining] = await this.shortages();
    }
    if (remaining && !node.signal.aborted) await this.evictOnePod(remaining);
  }

  /** Removes the containers of terminated pods. Returns true if there were any. */
  private async removeDeadContainers(): Promise<boolean> {
    const { podWorkers, node } = this.options;
    const terminated = [...podWorkers.workers()].filter(({ state }) => state.value === 'ended');
    const before = terminated.filter((worker) => !worker.hasRemovedContainers);
    for (const worker of terminated) {
      try {
        if (!worker.hasRemovedContainers) await removeDeadContainers(worker);
        await saveRemovedRuns(worker);
      } catch (error) {
        node.trace.log('warn', 'failed to remove dead containers', { pod: worker.uid, error: String(error) });
      }
    }
    return before.some((worker) => worker.hasRemovedContainers);
  }

  /** The runtime deletes layers in the background. Returns the shortage that remains when free space stops growing. */
  private async awaitReclaim(shortage: Shortage): Promise<Shortage | undefined> {
    const { clock, signal } = this.options.node;
    let remaining: Shortage | undefined = shortage;
    await clock.sleep(POLL_MS, signal);
    await this.waitUntil(async () => {
      const before = remaining!;
      [remaining] = await this.shortages();
      return remaining?.signal !== before.signal || remaining.available <= before.available;
    });
    return remaining;
  }

  /** Waits for fresh disk usage, because usage measured before the disk filled up would rank the wrong pod first. */
  private async awaitDiskUsage(): Promise<void> {
    const since = this.options.node.clock.now();
    await this.waitUntil(async () => {
      const uids = new Set<string | undefined>(this.candidates().map(({ uid }) => uid));
      const stats = await this.stats();
      return stats.every(({ labels, writableAt }) => writableAt >= since || !uids.has(labels[LABEL.podUid]));
    });
  }

  /** Gives up after `evictionWaitMs`. */
  private async waitUntil(condition: () => boolean | Promise<boolean>): Promise<void> {
    const { clock, limits, signal } = this.options.node;
    const end = clock.monotonic() + limits.evictionWaitMs;
    while (!signal.aborted && !(await condition()) && clock.monotonic() < end)
      await clock.sleep(POLL_MS, signal);
  }

  /** Running pods, and deleted pods that hold their resources during a long grace period. */
  private candidates(): PodWorker[] {
    const { podWorkers, node } = this.options;
    const soon = node.clock.now() + EVICTION_GRACE_SECONDS * 1_000;
    return [...podWorkers.workers()].filter((worker) => {
      const { graceSeconds, live, graceEndsAt } = worker.state.context;
      return (
        !isPodTerminating(worker) || (graceSeconds !== undefined && live.length > 0 && graceEndsAt > soon)
      );
    });
  }

  private async shortages(): Promise<Shortage[]> {
    const { levels, thresholds, node, onChange } = this.options;
    const shortages = shortagesOf(await levels.read(), thresholds);
    const now = node.clock.monotonic();
    for (const { pressure } of shortages) this.seenAt.set(pressure, now);
    for (const [pressure, at] of this.seenAt) {
      if (now - at >= node.limits.pressureTransitionMs) this.seenAt.delete(pressure);
    }
    const isSame =
      this.seenAt.size === this.reported.size &&
      [...this.seenAt.keys()].every((one) => this.reported.has(one));
    if (!isSame) {
      this.reported.clear();
      for (const pressure of this.seenAt.keys()) this.reported.add(pressure);
      onChange(new Set(this.reported));
    }
    return shortages;
  }

  /** Evicts one pod and waits until its resources are free, so that the next check does not evict another for them. */
  private async evictOnePod(shortage: Shortage): Promise<void> {
    const { node, podWorkers } = this.options;
    const consumption = await this.measure(shortage, this.candidates());
    // A writer that exits during the measurement frees its deleted files, and another pod would rank first.
    if (!(await this.shortages()).some(({ signal }) => signal === shortage.signal)) return;
    const [victim] = rankForEviction(consumption);
    const worker = victim && podWorkers.worker(victim.uid);
    if (!worker) {
      node.trace.log('warn', 'eviction manager: no pods to evict', { signal: shortage.signal });
      return;
    }
    if (worker.state.context.graceSeconds !== undefined) worker.stop(EVICTION_GRACE_SECONDS);
    else evict(worker, evictionMessage(victim, shortage), true);
    await this.waitUntil(() => worker.isReleased || worker.isGone);
    if (shortage.pressure !== 'DiskPressure') return;
    await node.keptLogs.removeAll();
    await this.awaitReclaim(shortage);
  }

  private measure({ pressure }: Shortage, workers: readonly PodWorker[]): Promise<PodConsumption[]> {
    if (pressure === 'MemoryPressure') return this.measureMemory(workers);
    return pressure === 'PIDPressure' ? this.measureProcesses(workers) : this.measureDisk(workers);
  }

  /** Pods have no PID requests, so they are ranked by priority and then by process count. */
  private measureProcesses(workers: readonly PodWorker[]): Promise<PodConsumption[]> {
    const { node } = this.options;
    return Promise.all(
      workers.map(async ({ uid, pod }) => {
        const used = (await node.cgroups.processesOf(cgroupOf(node, uid))) ?? 0;
        return { uid, spec: pod.spec!, used, requested: 0, containers: [] };
      }),
    );
  }

  private async measureMemory(workers: readonly PodWorker[]): Promise<PodConsumption[]> {
    const stats = await this.stats();
    return workers.map((worker) => {
      const used = new Map<string, number>();
      for (const { labels, memoryWorkingSetBytes } of stats) {
        if (labels[LABEL.podUid] === worker.uid)
          used.set(labels[LABEL.container] ?? '', memoryWorkingSetBytes);
      }
      return consumptionOf(worker, 'memory', used, 0);
    });
  }

  private async measureDisk(workers: readonly PodWorker[]): Promise<PodConsumption[]> {
    const stats = await this.stats();
    const consumption: PodConsumption[] = [];
    for (const worker of workers) {
      try {
        const used = await containerDiskUsage(this.options.node.files, worker, stats);
        const volumes = await worker.volumes.usage();
        const volumeBytes = volumes.reduce((sum, { usedBytes }) => sum + usedBytes, 0);
        const deletedBytes = await this.measureDeletedFiles(worker);
        const visible = consumptionOf(worker, 'ephemeral-storage', used, volumeBytes);
        consumption.push({ ...visible, used: visible.used + deletedBytes, deletedBytes });
      } catch (error) {
        // A pod that cannot be measured must not block the eviction of others.
        this.options.node.trace.log('warn', 'failed to collect pod stats', {
          pod: worker.uid,
          error: String(error),
        });
      }
    }
    return consumption;
  }

  private async measureDeletedFiles({ uid }: PodWorker): Promise<number> {
    const { node, deletedFileBytes } = this.options;
    if (!deletedFileBytes) return 0;
    const late = new AbortController();
    const timer = node.clock.after(DELETED_FILES_MS, () => late.abort());
    return deletedFileBytes(cgroupOf(node, uid), late.signal).finally(() => timer.cancel());
  }

  private stats(): Promise<readonly ContainerStats[]> {
    const { runtime, cluster, node } = this.options.node;
    const labels = { [LABEL.cluster]: cluster, [LABEL.node]: node };
    return runtime.call((one) => one.listContainerStats({ labels }));
  }
}

function consumptionOf(
  { uid, pod }: PodWorker,
  resource: 'memory' | 'ephemeral-storage',
  used: ReadonlyMap<string, number>,
  volumeBytes: number,
): PodConsumption {
  const spec = pod.spec!;
  const containers = containersOf(spec).map((container) => ({
    name: container.name,
    used: used.get(container.name) ?? 0,
    requested: requestOf(container, resource),
  }));
  const sum = containers.reduce((total, container) => total + container.used, volumeBytes);
  return { uid, spec, used: sum, requested: podRequest(spec, resource), containers };
}
