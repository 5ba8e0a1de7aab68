// Counts the pods of a ReplicaSet for its machine.
//
// In the event, `members` are the active pods, and `leaving` names those that are terminating or finished.

import { findCondition } from '../../../schemas/conditions.ts';
import { controllerOf } from '../../../schemas/owner.ts';
import { type Pod, podKind } from '../../../schemas/pod/kind.ts';
import { isTerminalPhase } from '../../../schemas/pod/phase.ts';
import { replicaSetKind } from '../../../schemas/workload/replica-set.ts';
import {
  controlledEntries,
  type DependentsOutdated,
  type ObserveScope,
  summarize,
} from '../../resources/index.ts';
import type { ViewEntry } from '../../runtime/index.ts';
import { Adoption } from '../adoption.ts';
import { retryDelayMs } from '../back-off.ts';
import type { SetCounted } from './events.ts';
import type { SetContext } from './plan.ts';
import { type ReplicaPodSummary, sortForDeletion } from './ranking.ts';

const COST = 'controller.kubernetes.io/pod-deletion-cost';
/** Failed pods older than this do not count toward the backoff. */
const FAILURE_WINDOW_MS = 3_600_000;

const podSummary = summarize(summarizePod);
export const adoption = new Adoption(podKind, podSummary);

/** The fields whose change needs a reconcile. The others only rank pods, so a binding or a restart needs none. */
export function countedFields(entry: ViewEntry): object {
  const { uid, labels, isReady, readySince, isInactive, isTerminating, hasFailed } = podSummary(entry);
  return { uid, labels, isReady, readySince, isInactive, isTerminating, hasFailed };
}

export function observePods(scope: ObserveScope<SetContext>): SetCounted | DependentsOutdated | undefined {
  const owned = scope.owned(podKind);
  return adoption.observe(scope, owned) ?? count(scope, owned.map(podSummary));
}

/**
 * Returns the active pods of all ReplicaSets with the same controller, or undefined when this one has no controller.
 */
function relatedPods({
  context: { object },
  view,
}: ObserveScope<SetContext>): ReplicaPodSummary[] | undefined {
  const uid = controllerOf(object)?.uid;
  if (uid === undefined) return undefined;
  return controlledEntries(view, replicaSetKind, { uid, namespace: object.metadata.namespace })
    .flatMap(({ record }) => controlledEntries(view, podKind, record.object.metadata).map(podSummary))
    .filter(({ isInactive: isLeaving }) => !isLeaving);
}

function count(scope: ObserveScope<SetContext>, ownedPods: readonly ReplicaPodSummary[]): SetCounted {
  const { view, nowMs: now } = scope;
  const { metadata, spec } = scope.context.object;
  const minReadyMs = (spec!.minReadySeconds ?? 0) * 1_000;
  const labels = Object.entries(spec!.template.metadata?.labels ?? {});
  const msUntilAvailable = ({ isReady, readySince }: ReplicaPodSummary) =>
    isReady && minReadyMs > 0 ? Math.max(0, readySince + minReadyMs - now) : 0;
  const isAvailable = (pod: ReplicaPodSummary) => pod.isReady && msUntilAvailable(pod) === 0;
  const { replicas = 1 } = spec!;
  const active = ownedPods.filter(({ isInactive: isLeaving }) => !isLeaving);
  const { podsToDelete } = scope.context;
  // Rank only when more pods must be deleted, since ranking a thousand takes longer than the rest of the reconcile.
  const hasSurplus =
    active.length > replicas &&
    active.filter(({ name, uid }) => podsToDelete[name] !== uid).length > replicas;
  const members = hasSurplus ? sortForDeletion(active, relatedPods(scope), isAvailable) : active;
  const failingMs = members.length < replicas ? failureBackoffMs(ownedPods, replicas, now) : 0;
  for (const ms of [failingMs, ...members.map(msUntilAvailable)]) if (ms > 0) scope.requeueIn(ms);
  return {
    type: 'replicaset.counted',
    uid: metadata.uid ?? '',
    generation: metadata.generation ?? 1,
    revision: view.revision,
    members: members.map((pod) => ({
      name: pod.name,
      uid: pod.uid,
      ready: pod.isReady,
      available: isAvailable(pod),
      labelled: labels.every(([name, value]) => pod.labels[name] === value),
    })),
    leaving: ownedPods.filter(({ isInactive: isLeaving }) => isLeaving).map(({ name }) => name),
    terminating: ownedPods.filter(({ isTerminating }) => isTerminating).length,
    ...(failingMs > 0 && { failing: true }),
  };
}

/**
 * Returns the delay before the next pod is created when pods keep failing, for example because a node rejects them.
 * Without it, failed pods would pile up. Up to `replicas` failed pods are replaced immediately.
 */
function failureBackoffMs(pods: readonly ReplicaPodSummary[], desired: number, now: number): number {
  const failed = pods.filter(({ hasFailed, createdAt }) => hasFailed && now - createdAt < FAILURE_WINDOW_MS);
  if (failed.length <= desired) return 0;
  const waitMs = retryDelayMs(failed.length - desired);
  return Math.max(0, Math.max(...failed.map(({ createdAt }) => createdAt)) + waitMs - now);
}

function summarizePod({ record }: ViewEntry<Pod>): ReplicaPodSummary {
  const { metadata, spec, status } = record.object;
  const { name, uid = '', labels = {}, annotations = {}, creationTimestamp = '' } = metadata;
  const { phase = 'Pending', conditions = [], containerStatuses = [] } = status ?? {};
  const ready = findCondition(conditions, 'Ready', 'True');
  const isFinished = isTerminalPhase(phase);
  const isDeleted = metadata.deletionTimestamp !== undefined;
  return {
    name,
    uid,
    labels,
    node: spec?.nodeName || undefined,
    phase,
    isReady: ready !== undefined,
    readySince: Date.parse(ready?.lastTransitionTime ?? '') || 0,
    createdAt: Date.parse(creationTimestamp) || 0,
    restarts: Math.max(0, ...containerStatuses.map(({ restartCount = 0 }) => restartCount)),
    cost: Number.parseInt(annotations[COST] ?? '', 10) || 0,
    isInactive: isDeleted || isFinished,
    isTerminating: isDeleted && !isFinished,
    hasFailed: phase === 'Failed' && !isDeleted,
  };
}
