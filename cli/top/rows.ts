// Builds the rows of `troupe top` in kubectl's units: millicores, mebibytes, and percent of a node's allocatable
// resources. The columns of NATS traffic follow if any row has some.
import type { Node } from '../../schemas/node.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { WorkCounts } from '../../schemas/protocols/nats-traffic.ts';
import { bytesOf, cpuMillis } from '../../schemas/quantity.ts';
import { TRAFFIC_FIGURES } from '../../schemas/traffic-figures.ts';
import type { MetricsList, NodeMetrics, PodMetrics, UsedAmounts } from '../../schemas/usage.ts';
import { Table } from '../print/table.ts';

export type SortBy = 'cpu' | 'memory';

export interface TopRow {
  readonly name: string;
  readonly namespace: string;
  readonly container: string;
  readonly cpuMillis: number;
  readonly memoryBytes: number;
  /** Percentage of the node's allocatable amount, or `<unknown>`. */
  readonly cpuShare: string;
  readonly memoryShare: string;
  /** The last minute of each pod that a proxy counts. */
  readonly traffic?: readonly WorkCounts[];
}

export interface TopTableOptions {
  readonly withNamespace: boolean | undefined;
  readonly noHeaders: boolean;
  readonly containers: boolean;
}

const MEBIBYTE = 1024 * 1024;
const UNKNOWN = '<unknown>';

export function podRows(
  { items }: MetricsList<PodMetrics>,
  perContainer: boolean,
  sortBy?: SortBy,
): TopRow[] {
  const rows = items.flatMap((pod) =>
    perContainer
      ? pod.containers.map((one) => ({ ...rowOf(pod, [{ containers: [one] }]), container: one.name }))
      : [rowOf(pod, [pod])],
  );
  return sorted(rows, sortBy);
}

export function workloadRows(
  groups: readonly { readonly workload: KubeObject; readonly pods: readonly PodMetrics[] }[],
  sortBy?: SortBy,
): TopRow[] {
  return sorted(
    groups.map(({ workload, pods }) => rowOf(workload, pods)),
    sortBy,
  );
}

function rowOf(
  { metadata: { name, namespace = '' } }: KubeObject | PodMetrics,
  pods: readonly Pick<PodMetrics, 'containers' | 'nats'>[],
): TopRow {
  return {
    name,
    namespace,
    container: '',
    ...sumOf(pods.flatMap(({ containers }) => containers.map(({ usage }) => usage))),
    cpuShare: '',
    memoryShare: '',
    traffic: pods.flatMap(({ nats }) => nats?.recent ?? []),
  };
}

export function nodeRows(
  { items }: MetricsList<NodeMetrics>,
  nodes: ReadonlyMap<string, Node>,
  sortBy?: SortBy,
): TopRow[] {
  const measured = new Set(items.map(({ metadata }) => metadata.name));
  const rows = items.map(({ metadata, usage }): TopRow => {
    const used = sumOf([usage]);
    const { cpu, memory } = nodes.get(metadata.name)?.status?.allocatable ?? {};
    return {
      name: metadata.name,
      namespace: '',
      container: '',
      ...used,
      cpuShare: share(used.cpuMillis, cpu === undefined ? 0 : cpuMillis(cpu)),
      memoryShare: share(used.memoryBytes, memory === undefined ? 0 : bytesOf(memory)),
    };
  });
  const unmeasured = [...nodes.keys()].filter((name) => !measured.has(name)).sort();
  return [...sorted(rows, sortBy), ...unmeasured.map(unknownRow)];
}

export function topTable(kind: string, rows: readonly TopRow[], options: TopTableOptions): string {
  const known = (row: TopRow, text: string) => (row.cpuShare === UNKNOWN ? UNKNOWN : text);
  const name = {
    header: options.containers && kind === 'pods' ? 'POD' : 'NAME',
    cell: cellOf(({ name }) => name),
  };
  const cpu = { header: 'CPU(cores)', cell: cellOf((row) => known(row, `${row.cpuMillis}m`)) };
  const memory = {
    header: 'MEMORY(bytes)',
    cell: cellOf((row) => known(row, `${Math.floor(row.memoryBytes / MEBIBYTE)}Mi`)),
  };
  const traffic = (rows.some((row) => row.traffic?.length) ? TRAFFIC_FIGURES : []).map(
    ({ title, of }, index) => ({
      header: `${title.toUpperCase()}${index === 0 ? '(1m)' : ''}`,
      cell: cellOf((row) => of(row.traffic ?? []) ?? '-'),
    }),
  );
  const columns =
    kind === 'nodes'
      ? [
          name,
          cpu,
          { header: 'CPU%', cell: cellOf(({ cpuShare }) => cpuShare) },
          memory,
          { header: 'MEMORY%', cell: cellOf(({ memoryShare }) => memoryShare) },
        ]
      : options.containers
        ? [name, { header: 'NAME', cell: cellOf(({ container }) => container) }, cpu, memory]
        : [name, cpu, memory, ...traffic];
  const { withNamespace, noHeaders } = options;
  return new Table({ columns, withNamespace, noHeaders }).rows(rows.map(objectOf), 0);
}

interface RowObject extends KubeObject {
  readonly row: TopRow;
}

function objectOf(row: TopRow): KubeObject {
  const object: RowObject = {
    apiVersion: 'v1',
    kind: 'Row',
    metadata: { name: row.name, namespace: row.namespace },
    row,
  };
  return object;
}

function cellOf(text: (row: TopRow) => string): (object: KubeObject) => string {
  return (object) => text((object as RowObject).row);
}

function sumOf(amounts: readonly UsedAmounts[]): { cpuMillis: number; memoryBytes: number } {
  return {
    cpuMillis: amounts.reduce((sum, { cpu }) => sum + cpuMillis(cpu), 0),
    memoryBytes: amounts.reduce((sum, { memory }) => sum + bytesOf(memory), 0),
  };
}

function share(used: number, all: number): string {
  return all > 0 ? `${Math.floor((used / all) * 100)}%` : UNKNOWN;
}

function unknownRow(name: string): TopRow {
  const empty = { namespace: '', container: '', cpuMillis: 0, memoryBytes: 0 };
  return { name, ...empty, cpuShare: UNKNOWN, memoryShare: UNKNOWN };
}

function sorted(rows: readonly TopRow[], sortBy: SortBy | undefined): TopRow[] {
  const amount = sortBy === 'cpu' ? 'cpuMillis' : 'memoryBytes';
  return sortBy === undefined ? [...rows] : [...rows].sort((left, right) => right[amount] - left[amount]);
}
