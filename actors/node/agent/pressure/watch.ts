// Watches what is left of the machine: says which conditions of the node hold, and lets go of pods, one at a look,
// while there is too little. For disks, unused images go first. A condition holds on for a while after the last
// shortage, so that pods do not come back to where they were driven from.
import { podRequest, requestOf } from '../../../pod/amounts.ts';
import type { ContainerStats } from '../../drivers/runtime/port.ts';
import { containersOf } from '../pod/containers.ts';
import { evict, isEnding } from '../pod/eviction.ts';
import { cgroupOf } from '../pod/sandbox.ts';
import type { PodWorker } from '../pod/worker.ts';
import type { MachineLevels } from '../ports.ts';
import type { Roster } from '../roster.ts';
import { LABEL, type NodeScope, nodeReference } from '../scope.ts';
import { storageOf } from '../storage.ts';
import { messageTo, ranked, type Share } from './ranking.ts';
import { type Pressure, type Shortage, shortagesOf, type Threshold } from './thresholds.ts';

export interface PressureOptions {
  readonly node: NodeScope;
  readonly roster: Roster;
  readonly levels: MachineLevels;
  readonly thresholds: readonly Threshold[];
  /** Removes unused images; true when that made room. */
  readonly makeRoom: () => Promise<boolean>;
  readonly onChange: (pressures: ReadonlySet<Pressure>) => void;
}

export class PressureWatch {
  private readonly options: PressureOptions;
  /** Monotonic time of the last shortage. */
  private readonly seenAt = new Map<Pressure, number>();
  private readonly told = new Set<Pressure>();

  constructor(options: PressureOptions) {
    this.options = options;
  }

  /** Looks again and again until the agent stops. */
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
    if (first.pressure === 'DiskPressure' && (await makeRoom())) {
      const [left] = await this.shortages();
      if (left) await this.relieve(left);
    } else await this.relieve(first);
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

  /** Lets go of one pod; the next look tells whether that was enough. */
  private async relieve(shortage: Shortage): Promise<void> {
    const { node, roster } = this.options;
    const staying = [...roster.workers()].filter((worker) => !isEnding(worker));
    const shares = await this.sharesOf(shortage, staying);
    const [victim] = ranked(shares);
    const worker = victim && roster.worker(victim.uid);
    if (!worker) {
      node.trace.log('warn', 'eviction manager: no pods to evict', { signal: shortage.signal });
      return;
    }
    evict(worker, messageTo(victim, shortage), true);
  }

  private sharesOf({ pressure }: Shortage, workers: readonly PodWorker[]): Promise<Share[]> {
    if (pressure === 'MemoryPressure') return this.ofMemory(workers);
    return pressure === 'PIDPressure' ? this.ofProcesses(workers) : this.ofDisk(workers);
  }

  /** Nobody asks for process ids: who is less important goes first, then who has the most. */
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
        // One that cannot be measured must not keep the others here.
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
