// Measures the resource usage of this node and its containers on demand. CPU usage is the difference between two
// samples. Results are cached briefly, and concurrent requests share one measurement.
import type {
  ContainerCounters,
  NodeCounters,
  NodeUse,
  PodCounters,
  UsageCounters,
} from '../../../../schemas/usage.ts';
import type { ContainerStats } from '../../ports/runtime.ts';
import type { ContainerUnit } from '../container/unit.ts';
import { CPU_PERIOD_MICROS, containerCgroupLimits } from '../pod/cgroup-limits.ts';
import type { PodWorkers } from '../pod/pod-workers.ts';
import { cgroupOf } from '../pod/sandbox.ts';
import type { PodWorker } from '../pod/worker.ts';
import { LABEL, type NodeScope } from '../scope.ts';
import { containerDiskUsage } from './ephemeral-storage.ts';

/** Usage counters of the whole computer. */
export interface ComputerUse {
  /** Total CPU time of all cores since boot. */
  readonly cpuNanos: number;
  /** Memory that is in use and cannot be reclaimed. */
  readonly memoryBytes: number;
  /** All memory in use, including the page cache. */
  readonly usageBytes?: number;
  readonly rssBytes?: number;
}

interface Sample {
  readonly at: number;
  readonly containers: ReadonlyMap<string, ContainerStats>;
  readonly computer: ComputerUse | undefined;
}

type Storage = ReadonlyMap<string, ReadonlyMap<string, number>>;

const NANOS_PER_MS = 1_000_000;

export class UsageSampler {
  private readonly node: NodeScope;
  private readonly podWorkers: PodWorkers;
  private readonly machineUse: () => Promise<ComputerUse | undefined>;
  private newest: Sample | undefined;
  private cached: { readonly use: NodeUse; readonly until: number } | undefined;
  private inFlight: Promise<NodeUse> | undefined;

  constructor(node: NodeScope, podWorkers: PodWorkers, machineUse: () => Promise<ComputerUse | undefined>) {
    this.node = node;
    this.podWorkers = podWorkers;
    this.machineUse = machineUse;
  }

  /** The current usage, which may be cached for a few seconds. */
  async now(): Promise<NodeUse> {
    const { clock } = this.node;
    if (this.cached && this.cached.until > clock.monotonic()) return this.cached.use;
    this.inFlight ??= this.measure().finally(() => {
      this.inFlight = undefined;
    });
    return this.inFlight;
  }

  /** The counters behind the current usage. */
  async counters(): Promise<NodeCounters> {
    const use = await this.now();
    const { containers, computer } = this.newest!;
    const pods = use.pods.flatMap(({ uid, containers: used }): PodCounters[] => {
      const worker = this.podWorkers.worker(uid);
      if (!worker) return [];
      const running = used.flatMap((one) => {
        const stats = containers.get(worker.runningContainerId(one.name) ?? '');
        return stats ? [countersOf(worker.unit(one.name)!, stats, one)] : [];
      });
      return running.length > 0 ? [{ ...describePod(this.node, worker), containers: running }] : [];
    });
    const cpuNanos =
      computer?.cpuNanos ?? [...containers.values()].reduce((sum, stats) => sum + stats.cpuNanos, 0);
    const total = (field: 'usageBytes' | 'rssBytes') =>
      computer?.[field] ?? pods.flatMap((pod) => pod.containers).reduce((sum, one) => sum + one[field], 0);
    return {
      at: use.at,
      cpuNanos,
      cpuNanoCores: use.cpuNanoCores,
      workingSetBytes: use.memoryBytes,
      usageBytes: total('usageBytes'),
      rssBytes: total('rssBytes'),
      pods,
    };
  }

  private async measure(): Promise<NodeUse> {
    const { clock, limits, signal } = this.node;
    const known = this.newest;
    const isRecent = known !== undefined && clock.now() - known.at <= limits.usageRecentMs;
    const first = isRecent ? known : await this.sample();
    const waitMs = first.at + limits.usageWindowMs - clock.now();
    if (waitMs > 0) await clock.sleep(waitMs, signal);
    const second = await this.sample();
    this.newest = second;
    const use = usageBetween(first, second, await this.storage(second));
    this.cached = { use, until: clock.monotonic() + limits.usageCacheMs };
    return use;
  }

  /** Disk usage in bytes, by pod UID and container name. */
  private async storage({ containers }: Sample): Promise<Storage> {
    const stats = [...containers.values()];
    const storage = new Map<string, ReadonlyMap<string, number>>();
    for (const worker of this.podWorkers.workers()) {
      storage.set(worker.uid, await containerDiskUsage(this.node.files, worker, stats));
    }
    return storage;
  }

  private async sample(): Promise<Sample> {
    const { runtime, clock, cluster, node } = this.node;
    const labels = { [LABEL.cluster]: cluster, [LABEL.node]: node };
    const [all, computer] = await Promise.all([
      runtime.call((one) => one.listContainerStats({ labels })),
      this.machineUse(),
    ]);
    return { at: clock.now(), containers: new Map(all.map((stats) => [stats.id, stats])), computer };
  }
}

export function describePod(
  node: NodeScope,
  { pod, uid, checkpoint }: PodWorker,
): Omit<PodCounters, 'containers'> {
  const { name, namespace = 'default' } = pod.metadata;
  return { name, namespace, uid, cgroup: cgroupOf(node, uid), startedAt: checkpoint.startedAt };
}

/** The container must be running. */
export function describeContainer({
  name,
  runSpec,
  state,
}: ContainerUnit): Omit<ContainerCounters, keyof UsageCounters> {
  const { id, image, startedAt } = state.context.current!;
  const { cpuShares = 0, cpuQuotaMicros = 0, memoryLimitBytes = 0 } = containerCgroupLimits(runSpec, 0);
  return {
    name,
    id,
    image,
    startedAt,
    cpuShares,
    cpuPeriodMicros: CPU_PERIOD_MICROS,
    cpuQuotaMicros,
    memoryLimitBytes,
  };
}

export function runtimeCounters(stats: ContainerStats): UsageCounters {
  return {
    cpuNanos: stats.cpuNanos,
    workingSetBytes: stats.memoryWorkingSetBytes,
    usageBytes: stats.memoryUsageBytes,
    rssBytes: stats.memoryRssBytes,
  };
}

function countersOf(
  unit: ContainerUnit,
  stats: ContainerStats,
  { cpuNanoCores, storageBytes }: NodeUse['pods'][number]['containers'][number],
): ContainerCounters {
  const { writableBytes } = stats;
  const logBytes = Math.max(0, storageBytes - writableBytes);
  return { ...describeContainer(unit), ...runtimeCounters(stats), cpuNanoCores, writableBytes, logBytes };
}

function usageBetween(first: Sample, second: Sample, storage: Storage): NodeUse {
  const windowMs = Math.max(1, second.at - first.at);
  const pods = new Map<string, NodeUse['pods'][number]['containers']>();
  let cpuNanoCores = 0;
  let memoryBytes = 0;
  for (const [id, stats] of second.containers) {
    const uid = stats.labels[LABEL.podUid];
    const name = stats.labels[LABEL.container];
    // For an exited container, a runtime may report only its disk usage.
    if (uid === undefined || name === undefined || stats.at === 0) continue;
    const cpu = cpuRate(first.containers.get(id), stats);
    const storageBytes = storage.get(uid)?.get(name) ?? stats.writableBytes;
    const use = { name, cpuNanoCores: cpu, memoryBytes: stats.memoryWorkingSetBytes, storageBytes };
    pods.set(uid, [...(pods.get(uid) ?? []), use]);
    cpuNanoCores += cpu;
    memoryBytes += stats.memoryWorkingSetBytes;
  }
  if (first.computer && second.computer) {
    const nanos = Math.max(0, second.computer.cpuNanos - first.computer.cpuNanos);
    cpuNanoCores = Math.round((nanos / windowMs) * 1_000);
    memoryBytes = second.computer.memoryBytes;
  }
  return {
    at: second.at,
    windowMs,
    cpuNanoCores,
    memoryBytes,
    pods: [...pods].map(([uid, containers]) => ({ uid, containers: containers.sort(byName) })),
  };
}

/** Uses the runtime's own estimate for a container that is missing from the first sample. */
function cpuRate(before: ContainerStats | undefined, now: ContainerStats): number {
  if (!before || now.at <= before.at) return now.cpuNanoCores;
  const nanos = Math.max(0, now.cpuNanos - before.cpuNanos);
  return Math.round((nanos / ((now.at - before.at) * NANOS_PER_MS)) * 1e9);
}

function byName(left: { name: string }, right: { name: string }): number {
  return left.name < right.name ? -1 : 1;
}
