// Groups of simulated nodes, for `startCluster` and for scenarios: their fields, names and capacities.
import type { NodeCapacity } from '../actors/node/agent/resources/reservations.ts';
import { isPlainObject } from '../schemas/json.ts';
import { labelValueErrors, qualifiedNameErrors, subdomainErrors } from '../schemas/names.ts';
import { closedObject, integer, oneOf, optional, required, scalar } from '../schemas/options.ts';
import { bytesOf, cpuMillis, parseQuantity } from '../schemas/quantity.ts';
import type { Read } from '../schemas/shape.ts';
import { SIMULATED_CAPACITY } from './simulated-node.ts';

export interface NodeGroup {
  /** With `count`, the nodes are NAME-1, NAME-2, … Default: `n` and the node's position in the cluster. */
  readonly name?: string;
  /** Default 1. */
  readonly count?: number;
  readonly labels?: Readonly<Record<string, string>>;
  readonly taints?: readonly { readonly key: string; readonly value?: string; readonly effect: string }[];
  /** Quantities of `cpu`, `memory`, `pods`, `ephemeral-storage`, huge pages and extended resources. */
  readonly capacity?: Readonly<Record<string, string | number>>;
}

export interface NodeLayout extends Omit<NodeGroup, 'name' | 'count' | 'capacity'> {
  readonly name: string;
  readonly capacity?: Readonly<Record<string, string>>;
}

const MAX_COUNT = 5_000;
const STANDARD = ['cpu', 'memory', 'pods', 'ephemeral-storage'];

const named = (expected: string, errorsOf: (text: string) => readonly string[]) =>
  scalar(expected, (value) =>
    typeof value === 'string' && errorsOf(value).length === 0 ? value : undefined,
  );
const qualifiedName = named('a name with an optional prefix, such as example.com/pool', qualifiedNameErrors);
const labelValue = named('a label value', labelValueErrors);
const resourceName = named(`${STANDARD.join(', ')}, hugepages-SIZE or a name with a domain`, (name) =>
  STANDARD.includes(name) || /^hugepages-|\//.test(name) ? qualifiedNameErrors(name) : [name],
);
const amount = scalar('a quantity that is not negative, such as 4 or 16Gi', (value) =>
  /^(string|number)$/.test(typeof value) && !`${value}`.startsWith('-') && parseQuantity(`${value}`).ok
    ? `${value}`
    : undefined,
);

function mapOf(key: Read<unknown>, item: Read<unknown>): Read<unknown> {
  return (value, path, findings) => {
    if (!isPlainObject(value)) return findings.wrongType(path, value, 'must be an object');
    const read = ([name, one]: [string, unknown]) => [
      key(name, path, findings),
      item(one, `${path}.${name}`, findings),
    ];
    return Object.fromEntries(Object.entries(value).map(read));
  };
}

function listOf<T>(item: Read<T>): Read<T[]> {
  return (value, path, findings) => {
    if (Array.isArray(value)) return value.map((one, index) => item(one, `${path}[${index}]`, findings));
    findings.wrongType(path, value, 'must be a list');
    return [];
  };
}

const taint = closedObject({
  key: required(qualifiedName),
  value: optional(labelValue),
  effect: required(oneOf('NoSchedule', 'PreferNoSchedule', 'NoExecute')),
});

const groups = listOf(
  closedObject<Partial<NodeLayout> & Pick<NodeGroup, 'count'>>({
    name: optional(named('a lowercase RFC 1123 subdomain', subdomainErrors)),
    count: optional(integer(0, MAX_COUNT)),
    labels: optional(mapOf(qualifiedName, labelValue)),
    taints: optional(listOf(taint)),
    capacity: optional(mapOf(resourceName, amount)),
  }),
);

/** Reads a list of groups, and returns their nodes. */
export const readNodeGroups: Read<NodeLayout[]> = (value, path, findings) => {
  const nodes = new Map<string, NodeLayout>();
  const read = groups(value, path, findings);
  for (const [group, { name: prefix, count, ...rest }] of findings.clean ? read.entries() : []) {
    for (let index = 1; index <= (count ?? 1); index += 1) {
      const name = prefix ? (count === undefined ? prefix : `${prefix}-${index}`) : `n${nodes.size + 1}`;
      if (nodes.has(name)) findings.duplicate(`${path}[${group}].name`, name);
      nodes.set(name, { name, ...rest });
    }
  }
  return [...nodes.values()];
};

export function numberedNodes(length: number): NodeLayout[] {
  return Array.from({ length }, (_, index) => ({ name: `n${index + 1}` }));
}

export function capacityOf({ capacity = {} }: NodeLayout): NodeCapacity {
  const { cpu, memory, pods, 'ephemeral-storage': storage, ...others } = capacity;
  const extended = Object.entries(others).map(([name, quantity]) => [name, bytesOf(quantity)]);
  return {
    cpuMillis: cpu ? cpuMillis(cpu) : SIMULATED_CAPACITY.cpuMillis,
    memoryBytes: memory ? bytesOf(memory) : SIMULATED_CAPACITY.memoryBytes,
    pods: pods ? bytesOf(pods) : SIMULATED_CAPACITY.pods,
    ...(storage && { storageBytes: bytesOf(storage) }),
    ...(extended.length > 0 && { extended: Object.fromEntries(extended) }),
  };
}
