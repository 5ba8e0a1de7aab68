// Reads the counters behind kubelet's metrics. Unlike the usage, they have no rates, so one reading of the kernel's
// files is enough. The container runtime is asked once a minute for the sizes of writable layers, and at each reading
// only while the kernel does not count some container. Concurrent and recent requests share a reading.
import type { ContainerCounters, NodeCounters, PodCounters } from '../../../../schemas/usage.ts';
import type { MeteredPod, PodMeter, PodReading } from '../../ports/metrics.ts';
import type { ContainerStats } from '../../ports/runtime.ts';
import type { PodWorkers } from '../pod/pod-workers.ts';
import { cgroupOf } from '../pod/sandbox.ts';
import type { PodWorker } from '../pod/worker.ts';
import { type ComputerUse, describeContainer, describePod, runtimeCounters } from '../resources/usage.ts';
import { LABEL, type NodeScope } from '../scope.ts';

/** cAdvisor's period for the usage of file systems. */
const SIZES_REUSE_MS = 60_000;
/** How long a reading waits for the runtime, before it takes the previous answer. */
const RUNTIME_WAIT_MS = 2_000;

export interface TotalsOptions {
  readonly node: NodeScope;
  readonly podWorkers: PodWorkers;
  readonly meter: PodMeter | undefined;
  readonly machineUse: () => Promise<ComputerUse | undefined>;
}

interface RunningPod extends MeteredPod {
  readonly worker: PodWorker;
}

export class TotalsReader {
  private readonly options: TotalsOptions;
  private cached: { readonly totals: NodeCounters; readonly until: number } | undefined;
  private reading: Promise<NodeCounters> | undefined;
  /** The runtime's last answer, by container ID. */
  private listed: ReadonlyMap<string, ContainerStats> = new Map();
  private listedAt = Number.NEGATIVE_INFINITY;
  private listing: Promise<void> | undefined;

  constructor(options: TotalsOptions) {
    this.options = options;
  }

  async read(): Promise<NodeCounters> {
    if (this.cached && this.cached.until > this.options.node.clock.monotonic()) return this.cached.totals;
    this.reading ??= this.measure().finally(() => {
      this.reading = undefined;
    });
    return this.reading;
  }

  private async measure(): Promise<NodeCounters> {
    const { node, meter, machineUse } = this.options;
    const { clock, limits } = node;
    const running = this.runningPods();
    const [readings = [], computer] = await Promise.all([meter?.(running), machineUse()]);
    const at = clock.now();
    const isCounted = ({ containerIds }: RunningPod, index: number) =>
      readings[index]?.containers.size === containerIds.length;
    if (!meter) await this.list();
    else if (!running.every(isCounted) || clock.monotonic() - this.listedAt >= SIZES_REUSE_MS)
      await this.listBriefly();
    const pods = running.flatMap((pod, index) => this.countersOf(pod, readings[index]) ?? []);
    const all = pods.flatMap(({ containers }) => containers);
    const sum = (field: 'cpuNanos' | 'workingSetBytes' | 'usageBytes' | 'rssBytes') =>
      all.reduce((total, container) => total + container[field], 0);
    const totals = {
      at,
      cpuNanos: computer?.cpuNanos ?? sum('cpuNanos'),
      workingSetBytes: computer?.memoryBytes ?? sum('workingSetBytes'),
      usageBytes: computer?.usageBytes ?? sum('usageBytes'),
      rssBytes: computer?.rssBytes ?? sum('rssBytes'),
      pods,
    };
    this.cached = { totals, until: clock.monotonic() + limits.usageCacheMs };
    return totals;
  }

  private runningPods(): RunningPod[] {
    const { node, podWorkers } = this.options;
    return [...podWorkers.workers()].flatMap((worker) => {
      const containerIds = [...worker.containers].flatMap(
        ({ name }) => worker.runningContainerId(name) ?? [],
      );
      const networkPid = worker.pod.spec?.hostNetwork ? undefined : worker.state.context.sandbox?.pid;
      const cgroup = cgroupOf(node, worker.uid);
      return containerIds.length > 0 ? [{ worker, cgroup, containerIds, networkPid }] : [];
    });
  }

  private countersOf({ worker }: RunningPod, reading: PodReading | undefined): PodCounters | undefined {
    const containers = [...worker.containers].flatMap((unit): ContainerCounters[] => {
      const id = worker.runningContainerId(unit.name) ?? '';
      const stats = this.listed.get(id);
      // For an exited container, a runtime may report only its disk usage.
      const used = reading?.containers.get(id) ?? (stats?.at ? runtimeCounters(stats) : undefined);
      if (!used) return [];
      return [
        {
          ...describeContainer(unit),
          ...used,
          writableBytes: stats?.writableBytes,
          probes: unit.probeCounts,
        },
      ];
    });
    if (containers.length === 0) return undefined;
    return { ...describePod(this.options.node, worker), containers, interfaces: reading?.interfaces };
  }

  /** A runtime that is slow or down does not hold up the kernel's counters. */
  private async listBriefly(): Promise<void> {
    const { clock, trace } = this.options.node;
    if (this.listing) return;
    const listing = this.list().catch((error: unknown) =>
      trace.log('warn', 'failed to read the statistics of the container runtime', { error: String(error) }),
    );
    const finished = new AbortController();
    await Promise.race([listing, clock.sleep(RUNTIME_WAIT_MS, finished.signal)]);
    finished.abort();
  }

  private list(): Promise<void> {
    const { runtime, clock, cluster, node } = this.options.node;
    const labels = { [LABEL.cluster]: cluster, [LABEL.node]: node };
    this.listing ??= runtime
      .call((one) => one.listContainerStats({ labels }))
      .then((all) => {
        this.listed = new Map(all.map((stats) => [stats.id, stats]));
      })
      .finally(() => {
        this.listedAt = clock.monotonic();
        this.listing = undefined;
      });
    return this.listing;
  }
}
