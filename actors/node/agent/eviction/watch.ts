// The eviction manager: monitors the machine's resources, reports the node's pressure conditions, and evicts one pod
// per check while a threshold is met. Under disk pressure, dead containers and unused images are removed first. A
// condition persists for a transition period, so that evicted pods are not scheduled straight back.
import { podRequest, requestOf } from '../../../../schemas/pod/amounts.ts';
import { containersOf } from '../../../../schemas/pod/containers.ts';
import type { MachineLevels } from '../../ports/machine.ts';
import type { ContainerStats } from '../../ports/runtime.ts';
import { removeDeadContainers, saveRemovedRuns } from '../pod/dead-containers.ts';
import { EVICTION_GRACE_SECONDS, evict, isEnding } from '../pod/eviction.ts';
import type { Roster } from '../pod/roster.ts';
import { cgroupOf } from '../pod/sandbox.ts';
import type { PodWorker } from '../pod/worker.ts';
import { storageOf } from '../resources/storage.ts';
import { LABEL, type NodeScope, nodeReference } from '../scope.ts';
import { messageTo, ranked, type Share } from './ranking.ts';
import { type Pressure, type Shortage, shortagesOf, type Threshold } from './thresholds.ts';

const POLL_MS = 1_000;

export interface PressureOptions {
  readonly node: NodeScope;
  readonly roster: Roster;
  readonly levels: MachineLevels;
  readonly thresholds: readonly Threshold[];
  /** Removes unused images. Returns true if any space was freed. */
  readonly makeRoom: () => Promise<boolean>;
  readonly onChange: (pressures: ReadonlySet<Pressure>) => void;
}

export class PressureWatch {
  private readonly options: PressureOptions;
  /** Monotonic time at which each condition's threshold was last met. */
  private readonly seenAt = new Map<Pressure, number>();
  private readonly told = new Set<Pressure>();

  constructor(options: PressureOptions) {
    this.options = options;
  }

  /** Checks periodically until the agent stops. */
  async run(): Promise<void> {
    const { clock, limits, signal, trace } = this.options.node;
    while (!signal.aborted) {
      await this.look().catch((error: unknown) => {
        if (!signal.aborted) trace.log('warn', 'failed to collect node stats', { error: String(error) });
      });
      await clock.sleep(limits.pressureLookMs, signal);
    }
  }

  async look(): Promise<void> {
    const [first] = await this.shortages();
    if (!first) return;
    const { node, makeRoom } = this.options;
    const message = `Attempting to reclaim ${first.resource}`;
    node.note(nodeReference(node.node), { type: 'Warning', reason: 'EvictionThresholdMet', message });
    let left: Shortage | undefined = first;
    for (const reclaim of [() => this.removeDeadContainers(), makeRoom]) {
      if (left?.pressure === 'DiskPressure' && (await reclaim())) left = await this.settled(left);
    }
    if (left?.pressure === 'DiskPressure') {
      await this.awaitDiskUsage();
      [left] = await this.shortages();
    }
    if (left && !node.signal.aborted) await this.relieve(left);
  }

  /** Removes the containers of terminated pods. Returns true if there were any. */
  private async removeDeadContainers(): Promise<boolean> {
    const { roster, node } = this.options;
    const terminated = [...roster.workers()].filter(({ state }) => state.value === 'ended');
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
  private async settled(shortage: Shortage): Promise<Shortage | undefined> {
    const { clock, signal } = this.options.node;
    let left: Shortage | undefined = shortage;
    await clock.sleep(POLL_MS, signal);
    await this.waitUntil(async () => {
      const before = left!;
      [left] = await this.shortages();
      return left?.signal !== before.signal || left.available <= before.available;
    });
    return left;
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
  private async waitUntil(holds: () => boolean | Promise<boolean>): Promise<void> {
    const { clock, limits, signal } = this.options.node;
    const end = clock.monotonic() + limits.evictionWaitMs;
    while (!signal.aborted && !(await holds()) && clock.monotonic() < end) await clock.sleep(POLL_MS, signal);
  }

  /** Running pods, and deleted pods that hold their resources during a long grace period. */
  private candidates(): PodWorker[] {
    const { roster, node } = this.options;
    const soon = node.clock.now() + EVICTION_GRACE_SECONDS * 1_000;
    return [...roster.workers()].filter((worker) => {
      const { graceSeconds, live, endBy } = worker.state.context;
      return !isEnding(worker) || (graceSeconds !== undefined && live.length > 0 && endBy > soon);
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
      this.seenAt.size === this.told.size && [...this.seenAt.keys()].every((one) => this.told.has(one));
    if (!isSame) {
      this.told.clear();
      for (const pressure of this.seenAt.keys()) this.told.add(pressure);
      onChange(new Set(this.told));
    }
    return shortages;
  }

  /** Evicts one pod and waits until its resources are free, so that the next check does not evict another for them. */
  private async relieve(shortage: Shortage): Promise<void> {
    const { node, roster } = this.options;
    const shares = await this.sharesOf(shortage, this.candidates());
    const [victim] = ranked(shares);
    const worker = victim && roster.worker(victim.uid);
    if (!worker) {
      node.trace.log('warn', 'eviction manager: no pods to evict', { signal: shortage.signal });
      return;
    }
    if (worker.state.context.graceSeconds !== undefined) worker.stop(EVICTION_GRACE_SECONDS);
    else evict(worker, messageTo(victim, shortage), true);
    await this.waitUntil(() => worker.isReleased || worker.isGone);
    if (shortage.pressure === 'DiskPressure') await this.settled(shortage);
  }

  private sharesOf({ pressure }: Shortage, workers: readonly PodWorker[]): Promise<Share[]> {
    if (pressure === 'MemoryPressure') return this.ofMemory(workers);
    return pressure === 'PIDPressure' ? this.ofProcesses(workers) : this.ofDisk(workers);
  }

  /** Pods have no PID requests, so they are ranked by priority and then by process count. */
  private ofProcesses(workers: readonly PodWorker[]): Promise<Share[]> {
    const { node } = this.options;
    return Promise.all(
      workers.map(async ({ uid, pod }) => {
        const used = (await node.cgroups.processesOf(cgroupOf(node, uid))) ?? 0;
        return { uid, spec: pod.spec!, used, requested: 0, containers: [] };
      }),
    );
  }

  private async ofMemory(workers: readonly PodWorker[]): Promise<Share[]> {
    const stats = await this.stats();
    return workers.map((worker) => {
      const used = new Map<string, number>();
      for (const { labels, memoryWorkingSetBytes } of stats) {
        if (labels[LABEL.podUid] === worker.uid)
          used.set(labels[LABEL.container] ?? '', memoryWorkingSetBytes);
      }
      return shareOf(worker, 'memory', used, 0);
    });
  }

  private async ofDisk(workers: readonly PodWorker[]): Promise<Share[]> {
    const stats = await this.stats();
    const shares: Share[] = [];
    for (const worker of workers) {
      try {
        const used = await storageOf(this.options.node.files, worker, stats);
        const volumes = await worker.volumes.usage();
        const more = volumes.reduce((sum, { usedBytes }) => sum + usedBytes, 0);
        shares.push(shareOf(worker, 'ephemeral-storage', used, more));
      } catch (error) {
        // A pod that cannot be measured must not block the eviction of others.
        this.options.node.trace.log('warn', 'failed to collect pod stats', {
          pod: worker.uid,
          error: String(error),
        });
      }
    }
    return shares;
  }

  private stats(): Promise<readonly ContainerStats[]> {
    const { runtime, cluster, node } = this.options.node;
    const labels = { [LABEL.cluster]: cluster, [LABEL.node]: node };
    return runtime.call((one) => one.listContainerStats({ labels }));
  }
}

function shareOf(
  { uid, pod }: PodWorker,
  resource: 'memory' | 'ephemeral-storage',
  used: ReadonlyMap<string, number>,
  more: number,
): Share {
  const spec = pod.spec!;
  const containers = containersOf(spec).map((container) => ({
    name: container.name,
    used: used.get(container.name) ?? 0,
    requested: requestOf(container, resource),
  }));
  const sum = containers.reduce((total, container) => total + container.used, more);
  return { uid, spec, used: sum, requested: podRequest(spec, resource), containers };
}
