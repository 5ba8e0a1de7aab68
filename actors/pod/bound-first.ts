// Several hosts place pods at the same time, each by what it has seen so far. The node decides about its own
// room and about pods side by side on it; about wider places nobody does. So a pod looks once more when its
// binding is stored, before its node is told to run it. The revisions of the bucket are one order of all
// bindings, the same for everybody: by the time this host has seen its own binding it has seen every earlier
// one, and if the pod, beside those, breaks a rule, then it is the later one and gives way. Bindings that
// came after it are not its business: their pods look for themselves. So of two that break a rule together
// exactly one leaves, without a lock and without a word between the hosts
// (docs/decisions/0007-scheduling-conflicts.md).

import { keyOf } from '../../messaging/identity.ts';
import type { Bucket, Clock } from '../../messaging/ports.ts';
import { bucketsOf } from '../../messaging/subjects.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import type { EffectScope } from '../kernel/registry/definition.ts';
import { decodeRecord } from '../kernel/store/record.ts';
import { hasVolumes } from './claims-bound.ts';
import { orderOf } from './known.ts';
import type { PodContext } from './machine.ts';
import { type NodeTable, nodeTableOf } from './node-table.ts';
import type { Filter } from './scheduling/plugin.ts';
import { interPodAffinity } from './scheduling/pod-affinity.ts';
import { selects } from './scheduling/pod-set.ts';
import { type Placed, type Scene, without } from './scheduling/scene.ts';
import { topologySpread } from './scheduling/spread.ts';
import { volumePlaces } from './scheduling/volumes.ts';
import { type Wanted, wantedOf } from './scheduling/wanted.ts';

/** A view that shows a binding later than this is asked again with the next order. */
const SEEN_WITHIN_MS = 5_000;
/** So often a pod that waits for its volumes is looked at: until its next order does so. */
const LOOKS = 8;
/** Pods bound at about the same time of which the very order is looked up. */
const LOOKED_UP = 256;

const RULES: readonly Filter[] = [volumePlaces, topologySpread, interPodAffinity];

export type Standing =
  | { readonly verdict: 'stays' }
  /** It breaks this rule about other pods, in Kubernetes' words, and is the later one to do so. */
  | { readonly verdict: 'leaves'; readonly reason: string }
  /** It may stay if those stay that it wants to be near; that is known soon. */
  | { readonly verdict: 'waits' }
  /** It may stay if it gets its volumes there. */
  | { readonly verdict: 'lacks' }
  /** It has been ordered anew since: that order will look. */
  | { readonly verdict: 'overtaken' };

/**
 * Whether a pod that is bound may stay where it is, asked for one of its orders to run. Errors: `TIMEOUT` when this
 * host does not see its binding.
 */
export async function standingOf(
  scope: EffectScope<Pod>,
  nodeName: string,
  order?: string,
): Promise<Standing> {
  await scope.view.reach(scope.fence, SEEN_WITHIN_MS);
  for (let look = 1; ; look += 1) {
    const isComplete = await hasVolumes(scope, nodeName);
    const standing = await byRules(scope, nodeName, order);
    if (standing.verdict !== 'stays' || isComplete) return standing;
    if (look >= LOOKS || scope.signal.aborted) return { verdict: 'lacks' };
  }
}

async function byRules(scope: EffectScope<Pod>, nodeName: string, order?: string): Promise<Standing> {
  const { view, object } = scope;
  const table = nodeTableOf(view);
  if (!hasRules(object) && !isRuled(table)) return { verdict: 'stays' };
  await turnOf(table, scope.world.clock);
  const key = keyOf(scope.self);
  const newest = view.get(key);
  if (order !== undefined && newest && newest.revision > scope.fence) {
    // A host that has much to do must not do the same again and again.
    if (orderOf(newest.record.actor.context as unknown as PodContext) !== order)
      return { verdict: 'overtaken' };
  }
  const self = table.placed.get(key);
  if (self?.uid !== object.metadata.uid || self?.node !== nodeName) return { verdict: 'stays' };
  const wanted = wantedOf(object);
  const isAttracted = (wanted.rules?.attracts.length ?? 0) > 0;
  if (!isAttracted && isRightAnyway(wanted, table, self, nodeName)) return { verdict: 'stays' };
  const away = stillPlaced(table, [self, ...(await absentees(scope, wanted, self))]);
  const reason = broken(wanted, table, away, nodeName);
  if (reason !== undefined) return { verdict: 'leaves', reason };
  return isAttracted && isUncertain(wanted, table, away, nodeName)
    ? { verdict: 'waits' }
    : { verdict: 'stays' };
}

/** A pod can leave while its history is read. Subtracting it then would hide another pod on that node. */
function stillPlaced(table: NodeTable, pods: readonly Placed[]): Placed[] {
  return pods.flatMap(({ key }) => table.placed.get(key) ?? []);
}

const turns = new WeakMap<NodeTable, Promise<void>>();

/**
 * Hundreds see their bindings at the same moment, since the view takes in many changes at once. They look one after
 * another, and whatever else the host has to hear and say comes in between: otherwise it would seem to be away.
 */
function turnOf(table: NodeTable, clock: Clock): Promise<void> {
  const turn = (turns.get(table) ?? Promise.resolve()).then(() => clock.sleep(0));
  turns.set(table, turn);
  return turn;
}

/**
 * True when no rule is broken whoever else leaves. Later pods can make a place worse; but those elsewhere may make it
 * look even, and must not be counted on, least of all those that are only expected.
 */
function isRightAnyway(wanted: Wanted, table: NodeTable, self: Placed, nodeName: string): boolean {
  if (broken(wanted, table, [self], nodeName) !== undefined) return false;
  if (!wanted.spread.some(({ isRequired }) => isRequired)) return true;
  const later = suspects(wanted, table, self, self.boundAt);
  return later.length === 0 || broken(wanted, table, [self, ...later], nodeName) === undefined;
}

function hasRules({ spec }: Pod): boolean {
  const { affinity, topologySpreadConstraints = [], volumes = [] } = spec ?? {};
  const usesClaims = volumes.some((one) => one.persistentVolumeClaim ?? one.ephemeral);
  return affinity !== undefined || topologySpreadConstraints.length > 0 || usesClaims;
}

/** Some pod there has rules about others. */
function isRuled(table: NodeTable): boolean {
  for (const _group of table.ruled()) return true;
  return false;
}

/** Earlier pods that may yet leave are in question, and those that will stay are not company enough. */
function isUncertain(wanted: Wanted, table: NodeTable, away: readonly Placed[], nodeName: string): boolean {
  const labelsOf = (namespace: string) => table.namespaceLabels(namespace);
  const sets = wanted.rules!.attracts.map(({ set }) => set);
  const unsettled = [...table.placed.all()].filter(
    (other) =>
      other.standing !== 'settled' &&
      !away.includes(other) &&
      sets.some((set) => selects(set, other, labelsOf)),
  );
  if (unsettled.length === 0) return false;
  const rules = { ...wanted.rules!, repels: [], prefers: [] };
  // Without labels of its own it is not company for itself.
  const lonely: Wanted = { ...wanted, rules, spread: [], labels: {} };
  return broken(lonely, table, [...away, ...unsettled], nodeName) !== undefined;
}

/** Those that are leaving, and those that were bound later than this pod. */
async function absentees(scope: EffectScope<Pod>, wanted: Wanted, self: Placed): Promise<Placed[]> {
  const table = nodeTableOf(scope.view);
  const bucket = await scope.world.store.bucket(bucketsOf(scope.cluster).objects);
  const mine = await boundAt(bucket, self);
  const found: Placed[] = [];
  for (const other of suspects(wanted, table, self, mine)) {
    const isAway = other.standing === 'yielding' || (await boundAt(bucket, other)) > mine;
    if (isAway) found.push(other);
  }
  return found;
}

/** Whether the pod may be on the node, as if those who are away were nowhere. */
function broken(
  pod: Wanted,
  table: NodeTable,
  away: readonly Placed[],
  nodeName: string,
): string | undefined {
  const node = table.node(nodeName);
  if (!node) return undefined;
  const left: Scene = {
    ...without(table, away),
    // These rules ask who is where, not what a node has left.
    get nodes() {
      return table.nodes;
    },
  };
  for (const rule of RULES) {
    const refusal = rule(pod, left)?.(node);
    if (refusal) return refusal.reasons[0];
  }
  return undefined;
}

/** Pods that a rule between them and this one is about, and that may have been bound after it, or are leaving. */
function suspects(pod: Wanted, table: NodeTable, self: Placed, mine: number): Placed[] {
  const sets = [
    ...pod.spread.map(({ set }) => set),
    ...(pod.rules ? [...pod.rules.attracts, ...pod.rules.repels].map(({ set }) => set) : []),
  ];
  const labelsOf = (namespace: string) => table.namespaceLabels(namespace);
  const sharing = new Set(pod.claims.flatMap(({ key }) => table.usersOf(key)).map(({ key }) => key));
  const found: Placed[] = [];
  for (const other of table.placed.all()) {
    if (other.key === self.key) continue;
    if (other.boundAt <= mine && other.standing !== 'yielding') continue;
    const isMeant = other.rules !== undefined || sets.some((set) => selects(set, other, labelsOf));
    if (isMeant || sharing.has(other.key)) found.push(other);
  }
  return found.sort((left, right) => left.boundAt - right.boundAt).slice(0, LOOKED_UP);
}

/**
 * The revision at which the pod was bound to its node, from the history of its record. What a view knows may
 * be too high: one that began to watch later has seen a later change first.
 */
async function boundAt(bucket: Bucket, { key, uid, node, boundAt: seenAt }: Placed): Promise<number> {
  // Only expected: its binding, should there be one, is later than all that the view shows.
  if (seenAt === Number.POSITIVE_INFINITY) return seenAt;
  let first = seenAt;
  const history = [...(await bucket.history(key))].sort((left, right) => right.revision - left.revision);
  for (const entry of history) {
    if (entry.operation !== 'put') break;
    const object = decodeRecord(entry.value, key).object as Pod;
    const nodeName = object.spec?.nodeName;
    if (object.metadata.uid !== uid || nodeName !== node) break;
    first = Math.min(first, entry.revision);
  }
  return first;
}
