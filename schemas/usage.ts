// What pods and nodes use: what a node's agent answers, and Kubernetes' metrics.k8s.io/v1beta1 shapes that users get.
// Processor time is in billionths of a core, as Kubernetes writes it: `1500000n`.
import * as t from 'io-ts';

const ContainerUse = t.type(
  {
    name: t.string,
    cpuNanoCores: t.number,
    memoryBytes: t.number,
    /** On the node's disk: what it wrote to its own layer and to its log. */
    storageBytes: t.number,
  },
  'ContainerUse',
);

/** Answer of a node: its own use, and that of each pod of which something is known. */
export const NodeUse = t.type(
  {
    /** When it was measured: epoch milliseconds. */
    at: t.number,
    /** Over how long processor time was measured. */
    windowMs: t.number,
    cpuNanoCores: t.number,
    memoryBytes: t.number,
    pods: t.array(t.type({ uid: t.string, containers: t.array(ContainerUse) })),
  },
  'NodeUse',
);
export type NodeUse = t.TypeOf<typeof NodeUse>;

export const METRICS_VERSION = 'metrics.k8s.io/v1beta1';

/** `{ cpu: '1500000n', memory: '2048Ki' }` */
export interface UsedAmounts {
  readonly cpu: string;
  readonly memory: string;
  /** For containers: the bytes written to the node's disk. */
  readonly 'ephemeral-storage'?: string;
}

interface Measured {
  readonly metadata: {
    readonly name: string;
    readonly namespace?: string;
    readonly labels?: Readonly<Record<string, string>>;
    readonly creationTimestamp?: string;
  };
  /** When it was measured, and over how long: `1s`. */
  readonly timestamp: string;
  readonly window: string;
}

export interface PodMetrics extends Measured {
  readonly kind: 'PodMetrics';
  readonly apiVersion: typeof METRICS_VERSION;
  readonly containers: readonly { readonly name: string; readonly usage: UsedAmounts }[];
}

export interface NodeMetrics extends Measured {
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
