// Resolves conflicts between pods that different hosts schedule concurrently, each from its own view. A node enforces
// its own capacity and the anti-affinity between its pods, but nothing enforces rules across wider topology domains. A
// pod therefore checks its rules again after its binding is stored, before its node is asked to run it.
//
// Bucket revisions give all bindings a total order. Once this host's view shows the pod's binding, it also shows every
// earlier one. If the pod violates a rule given those earlier bindings, it is unbound. Later bindings are ignored,
// since their pods run the same check. Of two conflicting pods, exactly one therefore moves, without a lock or any
// message between hosts (docs/decisions/0007-scheduling-conflicts.md).

import { keyOf } from '../../messaging/identity.ts';
import type { Bucket, Clock } from '../../messaging/ports.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import type { EffectScope } from '../machines/index.ts';
import { decodeRecord, objectBucket } from '../runtime/index.ts';
import { waitForBoundClaims } from './claims-bound.ts';
import type { PodContext } from './context.ts';
import { runRequestId } from './context-updates.ts';
import { type NodeTable, nodeTableOf } from './node-table.ts';
import { podInfoOf } from './scheduling/parse-pod.ts';
import type { Filter } from './scheduling/plugin.ts';
import { interPodAffinity } from './scheduling/pod-affinity.ts';
import type { PodInfo } from './scheduling/pod-info.ts';
import { selects } from './scheduling/pod-set.ts';
import { type PlacedPod, type SchedulerSnapshot, withoutPods } from './scheduling/scheduler-snapshot.ts';
import { topologySpread } from './scheduling/spread.ts';
import { volumeBinding } from './scheduling/volumes.ts';

/** Time to wait for the view to show the binding. After a timeout, the next run request repeats the check. */
const VIEW_TIMEOUT_MS = 5_000;
/** Checks per run request while a pod waits for its volumes. The next run request continues the wait. */
const MAX_VOLUME_CHECKS = 8;
/** Limit on concurrently bound pods whose exact binding revision is looked up. */
const MAX_HISTORY_LOOKUPS = 256;

const RULES: readonly Filter[] = [volumeBinding, topologySpread, interPodAffinity];

export type BindingVerdict =
  | { readonly verdict: 'valid' }
  /** The pod conflicts with a pod that was bound earlier. `reason` is kube-scheduler's message. */
  | { readonly verdict: 'conflict'; readonly reason: string }
  /** The pod may stay only if the pods that its affinity selects stay, which is decided shortly. */
  | { readonly verdict: 'awaitingAffinity' }
  /** The pod may stay once its volumes are bound on this node. */
  | { readonly verdict: 'awaitingVolumes' }
  /** A newer run request exists and will repeat the check. */
  | { readonly verdict: 'superseded' };

/**
 * Checks whether a bound pod may stay on its node, for one run request. Errors: `TIMEOUT` when this host's view does
 * not show the binding.
 */
export async function verifyBinding(
  scope: EffectScope<Pod>,
  nodeName: string,
  requestId?: string,
): Promise<BindingVerdict> {
  await scope.view.reach(scope.fence, VIEW_TIMEOUT_MS);
  // Not retry(): each attempt waits for the view itself, and the last one returns a verdict.
  for (let attempt = 1; ; attempt += 1) {
    const isComplete = await waitForBoundClaims(scope, nodeName);
    const result = await checkRules(scope, nodeName, requestId);
    if (result.verdict !== 'valid' || isComplete) return result;
    if (attempt >= MAX_VOLUME_CHECKS || scope.signal.aborted) return { verdict: 'awaitingVolumes' };
  }
}

async function checkRules(
  scope: EffectScope<Pod>,
  nodeName: string,
  requestId?: string,
): Promise<BindingVerdict> {
  const { view, object } = scope;
  const table = nodeTableOf(view);
  if (!hasRules(object) && !hasAffinityPods(table)) return { verdict: 'valid' };
  await waitForTurn(table, scope.world.clock);
  const key = keyOf(scope.self);
  const newest = view.get(key);
  if (requestId !== undefined && newest && newest.revision > scope.fence) {
    // Skip superseded requests, so that an overloaded host does not repeat the same check.
    if (runRequestId(newest.record.actor.context as Omit<PodContext, 'object'>) !== requestId)
      return { verdict: 'superseded' };
  }
  const self = table.placed.get(key);
  if (self?.uid !== object.metadata.uid || self?.node !== nodeName) return { verdict: 'valid' };
  const podInfo = podInfoOf(object);
  const hasAffinity = (podInfo.affinityRules?.requiredTerms.length ?? 0) > 0;
  if (!hasAffinity && isUnconditionallyValid(podInfo, table, self, nodeName)) return { verdict: 'valid' };
  const ignored = stillPlaced(table, [self, ...(await podsToIgnore(scope, podInfo, self))]);
  const reason = findViolation(podInfo, table, ignored, nodeName);
  if (reason !== undefined) return { verdict: 'conflict', reason };
  return hasAffinity && dependsOnUnverifiedPods(podInfo, table, ignored, nodeName)
    ? { verdict: 'awaitingAffinity' }
    : { verdict: 'valid' };
}

/** A pod can be removed while its history is read. Subtracting it then would hide another pod on that node. */
function stillPlaced(table: NodeTable, pods: readonly PlacedPod[]): PlacedPod[] {
  return pods.flatMap(({ key }) => table.placed.get(key) ?? []);
}

const checkQueues = new WeakMap<NodeTable, Promise<void>>();

/**
 * Runs the checks one at a time and yields to the event loop between them. The view applies changes in batches, so
 * hundreds of pods can see their bindings at once. Checking them all together would block the host's other messages,
 * and it would appear to be down.
 */
function waitForTurn(table: NodeTable, clock: Clock): Promise<void> {
  const turn = (checkQueues.get(table) ?? Promise.resolve()).then(() => clock.sleep(0));
  checkQueues.set(table, turn);
  return turn;
}

/**
 * True when the pod violates no rule, whichever other pods are unbound. Pods bound later in other domains can make a
 * spread look even, so the rules must also hold without them, especially without those that are only assumed.
 */
function isUnconditionallyValid(
  podInfo: PodInfo,
  table: NodeTable,
  self: PlacedPod,
  nodeName: string,
): boolean {
  if (findViolation(podInfo, table, [self], nodeName) !== undefined) return false;
  if (!podInfo.spreadConstraints.some(({ isRequired }) => isRequired)) return true;
  const later = possibleConflicts(podInfo, table, self, self.boundAt);
  return later.length === 0 || findViolation(podInfo, table, [self, ...later], nodeName) === undefined;
}

function hasRules({ spec }: Pod): boolean {
  const { affinity, topologySpreadConstraints = [], volumes = [] } = spec ?? {};
  const usesClaims = volumes.some((one) => one.persistentVolumeClaim ?? one.ephemeral);
  return affinity !== undefined || topologySpreadConstraints.length > 0 || usesClaims;
}

/** True when any placed pod has inter-pod affinity or anti-affinity rules. */
function hasAffinityPods(table: NodeTable): boolean {
  for (const _group of table.affinityGroups()) return true;
  return false;
}

/** True when the pod's affinity is satisfied only by earlier pods that may still be unbound. */
function dependsOnUnverifiedPods(
  podInfo: PodInfo,
  table: NodeTable,
  ignored: readonly PlacedPod[],
  nodeName: string,
): boolean {
  const labelsOf = (namespace: string) => table.namespaceLabels(namespace);
  const sets = podInfo.affinityRules!.requiredTerms.map(({ set }) => set);
  const unsettled = [...table.placed.all()].filter(
    (other) =>
      other.bindingState !== 'verified' &&
      !ignored.includes(other) &&
      sets.some((set) => selects(set, other, labelsOf)),
  );
  if (unsettled.length === 0) return false;
  const affinityRules = { ...podInfo.affinityRules!, requiredAntiTerms: [], preferredTerms: [] };
  // Drop the pod's labels, so that it cannot satisfy its own affinity.
  const affinityOnly: PodInfo = { ...podInfo, affinityRules, spreadConstraints: [], labels: {} };
  return findViolation(affinityOnly, table, [...ignored, ...unsettled], nodeName) !== undefined;
}

/** Returns the pods that are being unbound, and those that were bound later than this pod. */
async function podsToIgnore(
  scope: EffectScope<Pod>,
  podInfo: PodInfo,
  self: PlacedPod,
): Promise<PlacedPod[]> {
  const table = nodeTableOf(scope.view);
  const bucket = await objectBucket(scope);
  const ownRevision = await boundAt(bucket, self);
  const found: PlacedPod[] = [];
  for (const other of possibleConflicts(podInfo, table, self, ownRevision)) {
    const isIgnored = other.bindingState === 'yielding' || (await boundAt(bucket, other)) > ownRevision;
    if (isIgnored) found.push(other);
  }
  return found;
}

/** Returns the reason why the pod violates a rule on the node, if any, without counting the pods in `ignored`. */
function findViolation(
  pod: PodInfo,
  table: NodeTable,
  ignored: readonly PlacedPod[],
  nodeName: string,
): string | undefined {
  const node = table.node(nodeName);
  if (!node) return undefined;
  const left: SchedulerSnapshot = {
    ...withoutPods(table, ignored),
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
function possibleConflicts(
  pod: PodInfo,
  table: NodeTable,
  self: PlacedPod,
  ownRevision: number,
): PlacedPod[] {
  const sets = [
    ...pod.spreadConstraints.map(({ set }) => set),
    ...(pod.affinityRules
      ? [...pod.affinityRules.requiredTerms, ...pod.affinityRules.requiredAntiTerms].map(({ set }) => set)
      : []),
  ];
  const labelsOf = (namespace: string) => table.namespaceLabels(namespace);
  const sharing = new Set(pod.claims.flatMap(({ key }) => table.usersOf(key)).map(({ key }) => key));
  const found: PlacedPod[] = [];
  for (const other of table.placed.all()) {
    if (other.key === self.key) continue;
    if (other.boundAt <= ownRevision && other.bindingState !== 'yielding') continue;
    const isRelated = other.affinityRules !== undefined || sets.some((set) => selects(set, other, labelsOf));
    if (isRelated || sharing.has(other.key)) found.push(other);
  }
  return found.sort((left, right) => left.boundAt - right.boundAt).slice(0, MAX_HISTORY_LOOKUPS);
}

/**
 * Returns the revision at which the pod was bound to its node, from the history of its record. The view's value can be
 * too high: a view that started later first sees a later change.
 */
async function boundAt(bucket: Bucket, { key, uid, node, boundAt: seenAt }: PlacedPod): Promise<number> {
  // The pod is only assumed, so its binding, if any, is later than everything in the view.
  if (seenAt === Number.POSITIVE_INFINITY) return seenAt;
  let first = seenAt;
  const history = [...(await bucket.history(key))].sort((left, right) => right.revision - left.revision);
  for (const entry of history) {
    if (entry.operation !== 'put') break;
    const { object } = decodeRecord<'pods'>(entry.value, key);
    const nodeName = object.spec?.nodeName;
    if (object.metadata.uid !== uid || nodeName !== node) break;
    first = Math.min(first, entry.revision);
  }
  return first;
}
