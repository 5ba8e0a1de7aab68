// Builds the map from items: one row for each ownership tree, with the Services that select its pods and the volumes
// that they use. Unhealthy rows, pods and nodes come first.
import { idOf } from '../../schemas/custom/actor-name.ts';
import { groupBy, groupByEach } from '../../schemas/group-by.ts';
import { matches, type Selector } from '../../schemas/selector.ts';
import type { Health, Item } from './protocol.ts';
import { hasWords } from './search.ts';

export interface Branch {
  /** Absent for a row of objects that have no owner. */
  readonly item?: Item;
  readonly branches: readonly Branch[];
  /** Pods, and other objects that own nothing. */
  readonly leaves: readonly Item[];
}

export interface Row {
  readonly id: string;
  readonly namespace: string;
  readonly health: Health;
  /** Ingresses, Services and autoscalers. */
  readonly entries: readonly Item[];
  readonly tree: Branch;
  /** Claims, each with its volume. */
  readonly volumes: readonly (readonly Item[])[];
}

export interface ClusterMap {
  readonly rows: readonly Row[];
  readonly nodes: readonly { readonly item: Item; readonly pods: readonly Item[] }[];
  /** Everything on the map. */
  readonly items: readonly Item[];
  readonly pods: readonly Item[];
  readonly problems: readonly Item[];
}

export interface Filter {
  /** The items are those of one namespace. */
  readonly isNamespaced?: boolean;
  readonly selector?: Selector;
  readonly search?: string;
}

const RANK: Readonly<Record<Health, number>> = { bad: 0, warn: 1, good: 2, idle: 3 };
const WORKLOAD =
  /^(deployments|(replica|stateful|daemon)sets|replicationcontrollers|(cron)?jobs|natsstreams)\./;

const hasKeyPrefix = (prefix: string) => (item: Item) => item.key.startsWith(prefix);
const [isPod, isNode, isService, isNamespace] = [
  hasKeyPrefix('pods.'),
  hasKeyPrefix('nodes.'),
  hasKeyPrefix('services.'),
  hasKeyPrefix('namespaces.'),
];
const isAttachment = ({ key }: Item): boolean =>
  /^(services|ingresses|horizontalpodautoscalers|persistentvolume(claim)?s)\./.test(key);

function problemsFirst(left: Item, right: Item): number {
  return RANK[left.health] - RANK[right.health] || (left.key < right.key ? -1 : 1);
}

/** An object, and those that it owns directly or indirectly. */
export function familyOf(key: string, items: Iterable<Item>): string[] {
  const children = groupByEach(items, ({ owner }) => (owner ? [owner] : []));
  const family = new Set([key]);
  for (const member of family) for (const child of children.get(member) ?? []) family.add(child.key);
  return [...family];
}

export function buildClusterMap(given: Iterable<Item>, filter: Filter = {}): ClusterMap {
  const { items, servicesOf } = withServices(withStreams([...given].filter((item) => !isNamespace(item))));
  const byKey = new Map(items.map((item) => [item.key, item]));
  const kept = applyFilter(filter, items, byKey, servicesOf).sort(problemsFirst);
  const owning = kept.filter((item) => !isNode(item) && !isAttachment(item));
  const children = groupBy(owning, (item) => ownerOf(item, byKey)?.key ?? '');
  const usersOf = groupByEach(
    items.filter(({ key }) => /^(ingresses|horizontalpodautoscalers)\./.test(key)),
    ({ uses = [] }) => uses,
  );
  const attached = new Set<Item>();
  const rowOf = (id: string, tree: Branch): Row => {
    const members = membersOf(tree);
    const services = [...new Set(members.flatMap((item) => servicesOf.get(item.key) ?? []))];
    const users = ({ key }: Item): readonly Item[] => usersOf.get(key) ?? [];
    const entries = [...new Set(services.flatMap(users)), ...services, ...members.flatMap(users)];
    const used = ({ uses = [] }: Item): Item[] => uses.flatMap((key) => byKey.get(key) ?? []);
    const claims = [...new Set(members.filter(isPod).flatMap(used))].sort(problemsFirst);
    const volumes = claims.map((claim) => [claim, ...used(claim)]);
    const all = [...entries, ...volumes.flat()];
    for (const item of all) attached.add(item);
    const health = [...members, ...all].reduce<Health>(
      (a, b) => (RANK[b.health] < RANK[a] ? b.health : a),
      'idle',
    );
    return { id, namespace: members[0]!.namespace, health, entries, tree, volumes };
  };
  const looseRows = (loose: readonly Item[]): Row[] => {
    const groupOf = (item: Item) => [
      item.namespace,
      item.kind,
      ...(servicesOf.get(item.key) ?? []).map(keyOf),
    ];
    const groups = groupBy(loose, (item) => groupOf(item).join(' '));
    return [...groups].map(([id, leaves]) => rowOf(id, { branches: [], leaves }));
  };
  const top = branchOf(undefined, children);
  const rows = [...top.branches.map((tree) => rowOf(tree.item!.key, tree)), ...looseRows(top.leaves)];
  const unattached = kept.filter((item) => isAttachment(item) && !attached.has(item));
  rows.push(...looseRows(unattached.filter(({ namespace }) => namespace || !filter.isNamespaced)));
  rows.sort((left, right) => RANK[left.health] - RANK[right.health] || (left.id < right.id ? -1 : 1));
  const pods = kept.filter(isPod);
  const podsOn = groupByEach(pods, ({ node }) => (node ? [node] : []));
  const keptNodes = new Set(kept.filter(isNode));
  const nodes = items.filter((item) => isNode(item) && (podsOn.has(item.name) || keptNodes.has(item)));
  const shown = new Set([...nodes, ...attached]);
  for (const { tree } of rows) for (const item of membersOf(tree)) shown.add(item);
  return {
    rows,
    nodes: nodes.sort(problemsFirst).map((item) => ({ item, pods: podsOn.get(item.name) ?? [] })),
    items: [...shown],
    pods,
    problems: [...shown].filter(({ health, cause }) => health === 'bad' && cause !== undefined),
  };
}

const keyOf = ({ key }: Item): string => key;

/** Undefined also if the owner is not on the map, or the owner references form a cycle. */
function ownerOf(item: Item, byKey: ReadonlyMap<string, Item>): Item | undefined {
  const owner = byKey.get(item.owner ?? '');
  if (!owner || isNode(owner) || isAttachment(owner)) return undefined;
  let above: Item | undefined = owner;
  for (let depth = 0; above && depth < 8; depth += 1) above = byKey.get(above.owner ?? '');
  return above ? undefined : owner;
}

function branchOf(item: Item | undefined, children: ReadonlyMap<string, readonly Item[]>): Branch {
  const isBranch = ({ key }: Item): boolean => children.has(key) || WORKLOAD.test(key);
  const isOldRevision = (child: Item): boolean =>
    item !== undefined &&
    hasKeyPrefix('replicasets.')(child) &&
    child.health === 'idle' &&
    !children.has(child.key);
  const matching = (children.get(item?.key ?? '') ?? []).filter((child) => !isOldRevision(child));
  return {
    item,
    branches: matching.filter(isBranch).map((child) => branchOf(child, children)),
    leaves: matching.filter((child) => !isBranch(child)),
  };
}

function membersOf({ item, branches, leaves }: Branch): Item[] {
  return (item ? [item] : []).concat(leaves, ...branches.map(membersOf));
}

/** Places each consumer below the stream that it reads, if that is in its namespace. */
function withStreams(all: readonly Item[]): Item[] {
  const streamOf = ({ namespace, stream }: Item): string => `${namespace} ${stream}`;
  const streams = new Map(all.filter(hasKeyPrefix('natsstreams.')).map((item) => [streamOf(item), item.key]));
  return all.map((item) =>
    item.key.startsWith('natsconsumers.')
      ? { ...item, owner: streams.get(streamOf(item)) ?? item.owner }
      : item,
  );
}

/** Finds the Services of each pod, and counts the endpoints of each Service. */
function withServices(all: readonly Item[]): { items: Item[]; servicesOf: Map<string, Item[]> } {
  const terms = (namespace: string, labels: Item['labels'] = {}): string[] =>
    Object.entries(labels).map(([name, value]) => `${namespace} ${name}=${value}`);
  const pods = groupByEach(all.filter(isPod), ({ namespace, labels }) => terms(namespace, labels));
  const selected = new Map<Item, Item[]>();
  const items = all.map((item) => {
    const candidates = isService(item)
      ? terms(item.namespace, item.selector).map((term) => pods.get(term) ?? [])
      : [];
    if (candidates.length === 0) return item;
    const wanted = Object.entries(item.selector!);
    const [fewest] = candidates.sort((left, right) => left.length - right.length);
    const matching = fewest!.filter(({ labels }) =>
      wanted.every(([name, value]) => labels?.[name] === value),
    );
    const ready = matching.filter(({ isServing }) => isServing).length;
    const status = ready > 0 ? `${ready} endpoint${ready === 1 ? '' : 's'}` : 'No endpoints';
    const isFailing = item.health === 'bad' && ready > 0;
    const service =
      item.status === 'Quarantined' ? item : { ...item, status: isFailing ? 'Failing' : status };
    selected.set(service, matching);
    return service;
  });
  return { items, servicesOf: groupByEach(selected.keys(), (service) => selected.get(service)!.map(keyOf)) };
}

/** The objects that match the filter, the objects that belong to a match, and the owners of both. */
function applyFilter(
  { selector, search = '' }: Filter,
  items: Item[],
  byKey: ReadonlyMap<string, Item>,
  servicesOf: ReadonlyMap<string, readonly Item[]>,
): Item[] {
  if (!selector && !search.trim()) return [...items];
  const ownerChain = (item: Item | undefined): Item[] =>
    item ? [item, ...ownerChain(ownerOf(item, byKey))] : [];
  const isFound = (item: Item): boolean => {
    const related = [...ownerChain(item), ...(servicesOf.get(item.key) ?? [])].map(
      ({ namespace, name }) => `${namespace}/${name}`,
    );
    const id = idOf({ metadata: { name: item.name } });
    return hasWords(search, [item.kind, item.status, item.node, item.cause, item.reason, id, ...related]);
  };
  const found = items.filter((item) => (!selector || matches(selector, item.labels)) && isFound(item));
  return [...new Set(found.flatMap(ownerChain))];
}
