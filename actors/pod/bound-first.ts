// Resolves conflicts between pods that different hosts schedule concurrently, each from its own view. A node enforces
// its own capacity and the anti-affinity between its pods, but nothing enforces rules across wider topology domains. A
// pod therefore checks its rules again after its binding is stored, before its node is asked to run it.
//
// Bucket revisions give all bindings a total order. Once this host's view shows the pod's binding, it also shows every
// earlier one. If the pod violates a rule given those earlier bindings, it is unbound. Later bindings are ignored,
// since their pods run the same check. Of two conflicting pods, exactly one therefore moves, without a lock or any
// message between hosts (docs/decisions/0007-bound-first.md).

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

/** Time to wait for the view to show the binding. After a timeout, the next run request repeats the check. */
const SEEN_WITHIN_MS = 5_000;
/** Checks per run request while a pod waits for its volumes. The next run request continues the wait. */
const LOOKS = 8;
/** Limit on concurrently bound pods whose exact binding revision is looked up. */
const LOOKED_UP = 256;

const RULES: readonly Filter[] = [volumePlaces, topologySpread, interPodAffinity];

export type Standing =
  | { readonly verdict: 'stays' }
  /** The pod conflicts with a pod that was bound earlier. `reason` is kube-scheduler's message. */
  | { readonly verdict: 'leaves'; readonly reason: string }
  /** The pod may stay only if the pods that its affinity selects stay, which is decided shortly. */
  | { readonly verdict: 'waits' }
  /** The pod may stay once its volumes are bound on this node. */
  | { readonly verdict: 'lacks' }
  /** A newer run request exists and will repeat the check. */
  | { readonly verdict: 'overtaken' };

/**
 * Checks whether a bound pod may stay on its node, for one run request. Errors: `TIMEOUT` when this host's view does
 * not show the binding.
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
    // Skip superseded requests, so that an overloaded host does not repeat the same check.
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

/** A pod can be removed while its history is read. Subtracting it then would hide another pod on that node. */
function stillPlaced(table: NodeTable, pods: readonly Placed[]): Placed[] {
  return pods.flatMap(({ key }) => table.placed.get(key) ?? []);
}

const turns = new WeakMap<NodeTable, Promise<void>>();

/**
 * Runs the checks one at a time and yields to the event loop between them. The view applies changes in batches, so
 * hundreds of pods can see their bindings at once. Checking them all together would block the host's other messages,
 * and it would appear to be down.
 */
function turnOf(table: NodeTable, clock: Clock): Promise<void> {
  const turn = (turns.get(table) ?? Promise.resolve()).then(() => clock.sleep(0));
  turns.set(table, turn);
  return turn;
}

/**
 * True when the pod violates no rule, whichever other pods are unbound. Pods bound later in other domains can make a
 * spread look even, so the rules must also hold without them, especially without those that are only assumed.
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

/** True when any placed pod has inter-pod affinity or anti-affinity rules. */
function isRuled(table: NodeTable): boolean {
  for (const _group of table.ruled()) return true;
  return false;
}

/** True when the pod's affinity is satisfied only by earlier pods that may still be unbound. */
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
  // Drop the pod's labels, so that it cannot satisfy its own affinity.
  const lonely: Wanted = { ...wanted, rules, spread: [], labels: {} };
  return broken(lonely, table, [...away, ...unsettled], nodeName) !== undefined;
}

/** Returns the pods that are being unbound, and those that were bound later than this pod. */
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

/** Returns the reason why the pod violates a rule on the node, if any, without counting the pods in `ignored`. */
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
    // These rules depend on pod locations, not on free resources, so the nodes need no adjustment.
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

/**
 * Returns the pods that share a rule or claim with this pod, and that may have been bound after it or are being
 * unbound.
 */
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
 * Returns the revision at which the pod was bound to its node, from the history of its record. The view's value can be
 * too high: a view that started later first sees a later change.
 */
async function boundAt(bucket: Bucket, { key, uid, node, boundAt: seenAt }: Placed): Promise<number> {
  // The pod is only assumed, so its binding, if any, is later than everything in the view.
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
