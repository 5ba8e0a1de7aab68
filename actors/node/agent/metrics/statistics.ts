// Presents a node's counters as kubelet does: in the Summary API, and as resource, probe and cAdvisor metrics. The
// node's metrics port and the API's proxy both serve these. A pod's usage is the sum of its running containers.

import { render } from '../../../../messaging/telemetry/exposition.ts';
import { type Family, type Labels, METRICS_TYPE } from '../../../../messaging/telemetry/metrics.ts';
import type { Node } from '../../../../schemas/node.ts';
import { amountOf } from '../../../../schemas/pod/resource-amounts.ts';
import { timestamp } from '../../../../schemas/time.ts';
import type {
  ContainerCounters,
  CountersRequest,
  DiskCounters,
  InterfaceCounters,
  NodeCounters,
  PodCounters,
  ProbeCount,
  UsageCounters,
} from '../../../../schemas/usage.ts';
import { trafficFamilies } from './traffic-families.ts';

export interface StatisticsSource {
  readonly node: Node;
  counters(request: CountersRequest): Promise<NodeCounters>;
}

/** Each part of the text is rendered when it is taken. */
type Endpoint = (source: StatisticsSource) => Promise<{ type: string; parts: Iterable<string> }>;

/** By kubelet's path. */
export const STATISTICS: Readonly<Record<string, Endpoint>> = {
  'metrics/cadvisor': metricsEndpoint(cadvisorFamilies),
  'metrics/probes': metricsEndpoint(probeFamilies),
  'metrics/resource': metricsEndpoint(resourceFamilies, { traffic: true }),
  'stats/summary': async ({ node, counters }) => ({
    type: 'application/json',
    parts: [JSON.stringify(summaryOf(node, await counters({})))],
  }),
};

type Usage = UsageCounters & Pick<ContainerCounters, 'cpuNanoCores'>;
/** A metric's name, help and value. An undefined value has no series. */
type Metric<T> = readonly [name: string, help: string, value: (from: T) => number | undefined];

const CPU: Metric<Pick<Usage, 'cpuNanos'>> = [
  'cpu_usage_seconds_total',
  'Cumulative CPU time in seconds.',
  ({ cpuNanos }) => cpuNanos / 1e9,
];
const MEMORY: Metric<Pick<Usage, 'workingSetBytes'>> = [
  'memory_working_set_bytes',
  'Current working set in bytes.',
  (one) => one.workingSetBytes,
];
const START: Metric<ContainerCounters> = [
  'start_time_seconds',
  'Start time in seconds since the epoch.',
  ({ startedAt }) => startedAt / 1_000,
];

const CADVISOR: readonly Metric<ContainerCounters>[] = [
  CPU,
  MEMORY,
  START,
  ['memory_usage_bytes', 'Current memory usage in bytes, with the page cache.', (one) => one.usageBytes],
  ['memory_rss', 'Size of the resident set in bytes.', (one) => one.rssBytes],
  ['memory_cache', 'Size of the page cache in bytes.', (one) => one.cacheBytes],
  ['memory_swap', 'Swap usage in bytes.', (one) => one.swapBytes],
  ['fs_usage_bytes', 'Size of the writable layer in bytes.', (one) => one.writableBytes],
  ['spec_cpu_shares', 'CPU shares.', (one) => one.cpuShares],
  ['spec_cpu_period', 'CPU period in microseconds.', (one) => one.cpuPeriodMicros],
  ['spec_cpu_quota', 'CPU quota in microseconds for each period.', (one) => one.cpuQuotaMicros || undefined],
  ['spec_memory_limit_bytes', 'Memory limit in bytes, or 0.', (one) => one.memoryLimitBytes],
];

/** As in cAdvisor, only a container with a CPU limit has these. */
const THROTTLING: readonly Metric<ContainerCounters>[] = [
  ['periods_total', 'Periods of the CPU limit in which the container ran.', (one) => one.periods],
  ['throttled_periods_total', 'Periods in which the container was throttled.', (one) => one.throttledPeriods],
  [
    'throttled_seconds_total',
    'Time for which the container was throttled, in seconds.',
    ({ throttledNanos }) => throttledNanos && throttledNanos / 1e9,
  ],
];

const DISK: readonly Metric<DiskCounters>[] = [
  ['reads_total', 'Reads from the device.', (one) => one.reads],
  ['writes_total', 'Writes to the device.', (one) => one.writes],
  ['reads_bytes_total', 'Bytes read from the device.', (one) => one.readBytes],
  ['writes_bytes_total', 'Bytes written to the device.', (one) => one.writtenBytes],
];

const NETWORK: readonly Metric<InterfaceCounters>[] = [
  ['receive_bytes_total', 'Bytes received.', (one) => one.receivedBytes],
  ['receive_packets_total', 'Packets received.', (one) => one.receivedPackets],
  ['receive_packets_dropped_total', 'Packets dropped while receiving.', (one) => one.receiveDrops],
  ['transmit_bytes_total', 'Bytes sent.', (one) => one.sentBytes],
  ['transmit_packets_total', 'Packets sent.', (one) => one.sentPackets],
  ['transmit_packets_dropped_total', 'Packets dropped while sending.', (one) => one.sendDrops],
];

const PROBES: Metric<ProbeCount> = ['probe_total', 'Probes of a container, by result.', (one) => one.count];

function metricsEndpoint(
  familiesOf: (counters: NodeCounters, node: Node) => Family[],
  request: CountersRequest = {},
): Endpoint {
  function* renderEach(all: readonly Family[]): Iterable<string> {
    for (const family of all) yield render([family]);
  }
  return async ({ node, counters }) => ({
    type: METRICS_TYPE,
    parts: renderEach(familiesOf(await counters({ totals: true, ...request }), node)),
  });
}

function summaryOf(node: Node, counters: NodeCounters): object {
  const time = timestamp(counters.at);
  const stats = (usage: Usage, limitBytes = 0) => {
    const { workingSetBytes, usageBytes, rssBytes } = usage;
    const availableBytes = limitBytes > 0 ? Math.max(0, limitBytes - workingSetBytes) : undefined;
    return {
      cpu: { time, usageNanoCores: usage.cpuNanoCores, usageCoreNanoSeconds: usage.cpuNanos },
      memory: { time, availableBytes, usageBytes, workingSetBytes, rssBytes },
    };
  };
  const { name: nodeName, creationTimestamp: startTime } = node.metadata;
  return {
    node: { nodeName, startTime, ...stats(counters, amountOf(node.status?.capacity, 'memory')) },
    pods: counters.pods.map((pod) => ({
      podRef: { name: pod.name, namespace: pod.namespace, uid: pod.uid },
      startTime: timestamp(pod.startedAt),
      containers: pod.containers.map((container) => ({
        name: container.name,
        startTime: timestamp(container.startedAt),
        ...stats(container, container.memoryLimitBytes),
        rootfs: { time, usedBytes: container.writableBytes },
        logs: { time, usedBytes: container.logBytes },
      })),
      ...stats(usageOf(pod)),
      volume: volumesOf(pod, counters),
    })),
  };
}

function volumesOf(pod: PodCounters, { claims = [] }: NodeCounters): object[] | undefined {
  const volumes = claims.flatMap(({ uid, at, namespace, claim, ...stats }) =>
    uid === pod.uid ? [{ time: timestamp(at), ...stats, pvcRef: { name: claim, namespace } }] : [],
  );
  return volumes.length > 0 ? volumes : undefined;
}

function probeFamilies(counters: NodeCounters): Family[] {
  const probes = labeledContainers(counters, ({ uid }) => ({ pod_uid: uid })).flatMap(
    ([labels, { probes = [] }]) =>
      probes.map((one) => [{ ...labels, probe_type: one.type, result: one.result }, one] as const),
  );
  return families('prober', [PROBES], probes);
}

function resourceFamilies(counters: NodeCounters): Family[] {
  return [
    ...families(
      'container',
      [CPU, MEMORY, START],
      labeledContainers(counters, () => ({})),
    ),
    ...families(
      'pod',
      [CPU, MEMORY],
      counters.pods.map((pod) => [podLabels(pod), usageOf(pod)]),
    ),
    ...families('node', [CPU, MEMORY], [[{}, counters]]),
    ...trafficFamilies(counters.pods),
  ];
}

function cadvisorFamilies(counters: NodeCounters, { status }: Node): Family[] {
  const containers = labeledContainers(counters, ({ cgroup }, { id, image }) => ({
    id: `${cgroup}/${id}`,
    image,
    name: id,
  }));
  const limited = containers.filter(([, { cpuQuotaMicros }]) => cpuQuotaMicros > 0);
  const disks = containers.flatMap(([labels, { disks = [] }]) =>
    disks.map((disk) => [{ ...labels, device: disk.device }, disk] as const),
  );
  // The containers of a pod share its network, so these series name none.
  const interfaces = counters.pods.flatMap((pod) =>
    (pod.interfaces ?? []).map(
      (one) => [{ id: pod.cgroup, interface: one.name, ...podLabels(pod) }, one] as const,
    ),
  );
  const lastSeen: Metric<unknown> = [
    'last_seen',
    'Time of the measurement in seconds since the epoch.',
    () => counters.at / 1_000,
  ];
  const computer: Metric<unknown>[] = [
    ['cpu_cores', 'Number of CPU cores.', () => amountOf(status?.capacity, 'cpu') / 1_000],
    ['memory_bytes', 'Installed memory in bytes.', () => amountOf(status?.capacity, 'memory')],
  ];
  return [
    ...families('container', [...CADVISOR, lastSeen], containers),
    ...families('container_cpu_cfs', THROTTLING, limited),
    ...families('container_fs', DISK, disks),
    ...families('container_network', NETWORK, interfaces),
    ...families('machine', computer, [[{}, undefined]]),
  ];
}

function families<T>(
  prefix: string,
  metrics: readonly Metric<NoInfer<T>>[],
  sources: readonly (readonly [Labels, T])[],
): Family[] {
  return metrics.map(([name, help, read]) => ({
    name: `${prefix}_${name}`,
    help,
    type: name.endsWith('_total') ? 'counter' : 'gauge',
    values: sources.flatMap(([labels, source]) => {
      const value = read(source);
      return value === undefined ? [] : [{ labels, value }];
    }),
  }));
}

function labeledContainers(
  { pods }: NodeCounters,
  more: (pod: PodCounters, container: ContainerCounters) => Labels,
) {
  return pods.flatMap((pod) =>
    pod.containers.map(
      (container) =>
        [{ container: container.name, ...more(pod, container), ...podLabels(pod) }, container] as const,
    ),
  );
}

function podLabels({ name, namespace }: PodCounters): Labels {
  return { namespace, pod: name };
}

function usageOf({ containers }: PodCounters): Usage {
  const sum = (field: keyof Usage) =>
    containers.reduce((total, container) => total + (container[field] ?? 0), 0);
  return {
    cpuNanos: sum('cpuNanos'),
    cpuNanoCores: sum('cpuNanoCores'),
    workingSetBytes: sum('workingSetBytes'),
    usageBytes: sum('usageBytes'),
    rssBytes: sum('rssBytes'),
  };
}
