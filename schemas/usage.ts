// Resource usage of pods and nodes: the agent's response, and the metrics.k8s.io/v1beta1 objects that users get. CPU
// usage is in nanocores, as Kubernetes writes it: `1500000n`.
import * as t from 'io-ts';
import { meta } from './meta.ts';
import type { PodTraffic } from './protocols/nats-traffic.ts';

const ContainerUse = t.type(
  {
    name: t.string,
    cpuNanoCores: t.number,
    memoryBytes: t.number,
    /** Disk space used by the container's writable layer and its log. */
    storageBytes: t.number,
  },
  'ContainerUse',
);

/** An agent's response: the usage of its node, and of each pod that has measurements. */
export const NodeUse = t.type(
  {
    /** The time of the measurement, in epoch milliseconds. */
    at: t.number,
    /** The interval over which CPU usage was measured. */
    windowMs: t.number,
    cpuNanoCores: t.number,
    memoryBytes: t.number,
    pods: t.array(t.type({ uid: t.string, containers: t.array(ContainerUse) })),
  },
  'NodeUse',
);
export type NodeUse = t.TypeOf<typeof NodeUse>;

export const UsageRequest = t.partial(
  {
    traffic: meta(
      t.array(t.string),
      'Asks for the NATS traffic of the pods with these UIDs, instead of the usage.',
    ),
  },
  'UsageRequest',
);

/** An agent's response to a request for traffic. It has only the pods that the node's proxy counts. */
export interface NodeTraffic {
  readonly at: number;
  readonly pods: readonly { readonly uid: string; readonly nats?: PodTraffic }[];
}

const DiskCounters = t.type(
  { device: t.string, reads: t.number, writes: t.number, readBytes: t.number, writtenBytes: t.number },
  'DiskCounters',
);
export type DiskCounters = t.TypeOf<typeof DiskCounters>;

const InterfaceCounters = t.type(
  {
    name: t.string,
    receivedBytes: t.number,
    receivedPackets: t.number,
    receiveDrops: t.number,
    sentBytes: t.number,
    sentPackets: t.number,
    sendDrops: t.number,
  },
  'InterfaceCounters',
);
export type InterfaceCounters = t.TypeOf<typeof InterfaceCounters>;

/** How often a container's probe of one type had one result. Both are spelled as kubelet's labels. */
const ProbeCount = t.type({ type: t.string, result: t.string, count: t.number }, 'ProbeCount');
export type ProbeCount = t.TypeOf<typeof ProbeCount>;

/** What a container runtime reports. CPU time counts from the container's start. */
const usageFields = {
  cpuNanos: t.number,
  workingSetBytes: t.number,
  usageBytes: t.number,
  rssBytes: t.number,
};
/** What only the container's cgroup has. The periods are those of its CPU limit. */
const cgroupFields = {
  periods: t.number,
  throttledPeriods: t.number,
  throttledNanos: t.number,
  cacheBytes: t.number,
  swapBytes: t.number,
  disks: t.array(DiskCounters),
};
export type UsageCounters = t.TypeOf<t.TypeC<typeof usageFields>>;
export type CgroupCounters = UsageCounters & t.TypeOf<t.TypeC<typeof cgroupFields>>;

const ContainerCounters = t.intersection(
  [
    t.type({
      name: t.string,
      id: t.string,
      image: t.string,
      startedAt: t.number,
      ...usageFields,
      /** The settings of its cgroup. A quota or limit of 0 means none. */
      cpuShares: t.number,
      cpuPeriodMicros: t.number,
      cpuQuotaMicros: t.number,
      memoryLimitBytes: t.number,
    }),
    t.partial({
      cpuNanoCores: t.number,
      writableBytes: t.number,
      logBytes: t.number,
      ...cgroupFields,
      probes: t.array(ProbeCount),
    }),
  ],
  'ContainerCounters',
);
export type ContainerCounters = t.TypeOf<typeof ContainerCounters>;

const PodCounters = t.intersection(
  [
    t.type({
      name: t.string,
      namespace: t.string,
      uid: t.string,
      cgroup: t.string,
      startedAt: t.number,
      containers: t.array(ContainerCounters),
    }),
    t.partial({ interfaces: t.array(InterfaceCounters) }),
  ],
  'PodCounters',
);
export type PodCounters = t.TypeOf<typeof PodCounters> & { readonly nats?: PodTraffic };

/** A claim that the pod `uid` mounts as its volume `name`. */
const ClaimCounters = t.intersection(
  [
    t.type({ uid: t.string, name: t.string, namespace: t.string, claim: t.string, at: t.number }),
    t.partial({
      capacityBytes: t.number,
      availableBytes: t.number,
      usedBytes: t.number,
      inodes: t.number,
      inodesFree: t.number,
      inodesUsed: t.number,
    }),
  ],
  'ClaimCounters',
);
export type ClaimCounters = t.TypeOf<typeof ClaimCounters>;

export const CountersRequest = t.partial(
  {
    totals: meta(
      t.boolean,
      'Asks for the counters of cgroups, networks and probes, instead of CPU rates, log sizes and claims.',
    ),
    traffic: meta(t.boolean, 'With `totals`, adds the NATS traffic of each pod, as `nats`.'),
  },
  'CountersRequest',
);
export type CountersRequest = t.TypeOf<typeof CountersRequest>;

/** An agent's response for kubelet's statistics: its node and its running containers. Times are epoch milliseconds. */
export const NodeCounters = t.intersection(
  [
    t.type({ at: t.number, ...usageFields, pods: t.array(PodCounters) }),
    t.partial({ cpuNanoCores: t.number, claims: t.array(ClaimCounters) }),
  ],
  'NodeCounters',
);
export type NodeCounters = Omit<t.TypeOf<typeof NodeCounters>, 'pods'> & { pods: PodCounters[] };

export const METRICS_VERSION = 'metrics.k8s.io/v1beta1';

/** `{ cpu: '1500000n', memory: '2048Ki' }` */
export interface UsedAmounts {
  readonly cpu: string;
  readonly memory: string;
  /** For containers: the bytes written to the node's disk. */
  readonly 'ephemeral-storage'?: string;
}

interface MetricsBase {
  readonly metadata: {
    readonly name: string;
    readonly namespace?: string;
    readonly labels?: Readonly<Record<string, string>>;
    readonly creationTimestamp?: string;
  };
  /** The time of the measurement, and its interval, such as `1s`. */
  readonly timestamp: string;
  readonly window: string;
}

export interface PodMetrics extends MetricsBase {
  readonly kind: 'PodMetrics';
  readonly apiVersion: typeof METRICS_VERSION;
  readonly containers: readonly { readonly name: string; readonly usage: UsedAmounts }[];
  /** Only in the reply to a request with `traffic`, where `containers` is empty. Absent if the node did not reply. */
  readonly nats?: PodTraffic;
}

export interface NodeMetrics extends MetricsBase {
  readonly kind: 'NodeMetrics';
  readonly apiVersion: typeof METRICS_VERSION;
  readonly usage: UsedAmounts;
}

export interface MetricsList<Item extends PodMetrics | NodeMetrics = PodMetrics | NodeMetrics> {
  readonly kind: 'PodMetricsList' | 'NodeMetricsList';
  readonly apiVersion: typeof METRICS_VERSION;
  readonly metadata: Record<string, never>;
  readonly items: readonly Item[];
}

export function usedAmounts(cpuNanoCores: number, memoryBytes: number, storageBytes?: number): UsedAmounts {
  const kibibytes = (bytes: number) => `${Math.ceil(bytes / 1_024)}Ki`;
  return {
    cpu: `${Math.round(cpuNanoCores)}n`,
    memory: kibibytes(memoryBytes),
    ...(storageBytes === undefined ? {} : { 'ephemeral-storage': kibibytes(storageBytes) }),
  };
}
