// Plans a ReplicaSet from a count of its pods: which pods to create or delete, and its status counts. Pure.
//
// There are never more pods than desired, despite lost or duplicated messages and host crashes. Each pod's name is
// generated and committed before the pod is requested. The create request has its own ID, so it is applied only once,
// whichever host repeats it. A generated name counts as a pod until a count shows the outcome, and a pod whose deletion
// was requested counts until it is terminating.

import { sameJson } from '../../../schemas/json.ts';
import type { ReplicaSet } from '../../../schemas/workload/replica-set.ts';
import { generatedName } from '../../resources/index.ts';
import { POD_REQUEST_LIMITS, remainingCreations } from '../back-off.ts';
import type { ObservedReplica, SetCounted } from './events.ts';

export interface ReplicaCounts {
  readonly revision: number;
  readonly generation: number;
  /** Pods that are neither finished nor terminating. The next three fields count subsets of them. */
  readonly replicas: number;
  /** Pods that have all of the template's labels. */
  readonly labelled: number;
  readonly ready: number;
  readonly available: number;
  /** Pods that are terminating. */
  readonly terminating: number;
}

export interface SetContext {
  readonly object: ReplicaSet;
  /** Number of pod names generated so far. */
  readonly generatedNames: number;
  /** Names of pods that were requested but that no count has shown yet. */
  readonly podsToCreate: readonly string[];
  /** UIDs, by name, of pods whose deletion was requested but that are not terminating yet. */
  readonly podsToDelete: Readonly<Record<string, string>>;
  /** The pod counts that the status reports. */
  readonly counts: ReplicaCounts;
  /** Why pod creation fails, and since when in epoch milliseconds. */
  readonly failure?: { readonly message: string; readonly at: number };
  /** Consecutive creation failures. */
  readonly attempts: number;
  /** True during the backoff after a failure, when no pods are created. */
  readonly isBackingOff?: true;
  /** The last scale request that was applied. */
  readonly lastScaleRequest?: { readonly deploymentUid: string; readonly sequence: number };
}

export const ZERO_COUNTS: ReplicaCounts = {
  revision: 0,
  generation: 0,
  replicas: 0,
  labelled: 0,
  ready: 0,
  available: 0,
  terminating: 0,
};

export interface ReplicaSetPlan {
  readonly context: SetContext;
  /** Names of the pods to create. */
  readonly toCreate: readonly string[];
  /** UIDs, by name, of the pods to delete. */
  readonly toDelete: Readonly<Record<string, string>>;
}

export function planReplicaSet(
  before: SetContext,
  { members, leaving, terminating, revision, generation, failing }: SetCounted,
): ReplicaSetPlan {
  const { replicas: wanted = 1 } = before.object.spec!;
  const present = new Map(members.map(({ name, uid }) => [name, uid]));
  const gone = new Set(leaving);
  const podsToCreate = before.podsToCreate.filter((name) => !present.has(name) && !gone.has(name));
  const podsToDelete = Object.entries(before.podsToDelete).filter(([name, uid]) => present.get(name) === uid);
  const deleting = new Set(podsToDelete.map(([name]) => name));
  const active = members.filter(({ name }) => !deleting.has(name));
  const surplus = Math.max(0, active.length - wanted);
  const deletable = Math.max(0, POD_REQUEST_LIMITS.outstanding - podsToDelete.length);
  const toDelete = active.slice(0, Math.min(surplus, deletable)).map(({ name, uid }) => [name, uid] as const);
  const missing = Math.max(0, wanted - members.length - podsToCreate.length);
  const { failure: previousFailure, attempts: failed, isBackingOff: wasBackingOff, ...rest } = before;
  // A changed spec may be accepted, so it is tried immediately.
  const isBackingOff = generation === before.counts.generation ? wasBackingOff : undefined;
  const hasRetrySucceeded = podsToCreate.length < before.podsToCreate.length && !wasBackingOff;
  const isRecovered = members.length >= wanted || hasRetrySucceeded;
  const failure = isRecovered ? undefined : previousFailure;
  const maxCreations =
    isBackingOff || failing ? 0 : remainingCreations(podsToCreate.length, failure !== undefined);
  const { names: toCreate, generatedNames } = generatePodNames(
    before,
    Math.min(missing, maxCreations),
    (name) => present.has(name) || gone.has(name),
  );
  const kept = active.slice(toDelete.length);
  const context: SetContext = {
    ...rest,
    generatedNames,
    podsToCreate: [...podsToCreate, ...toCreate],
    podsToDelete: Object.fromEntries([...podsToDelete, ...toDelete]),
    counts: { ...countReplicas(members, kept), terminating, revision, generation },
    ...(failure && { failure }),
    attempts: failure ? failed : 0,
    ...(isBackingOff && failure && { isBackingOff }),
  };
  return { context, toCreate, toDelete: Object.fromEntries(toDelete) };
}

/** A pod whose deletion was requested still counts as a replica, but not as ready or available. */
function countReplicas(members: readonly ObservedReplica[], kept: readonly ObservedReplica[]) {
  return {
    replicas: members.length,
    labelled: members.filter(({ labelled }) => labelled).length,
    ready: kept.filter(({ ready }) => ready).length,
    available: kept.filter(({ available }) => available).length,
  };
}

function generatePodNames(
  { object: { metadata }, generatedNames, podsToCreate }: SetContext,
  count: number,
  isTaken: (name: string) => boolean,
): { names: string[]; generatedNames: number } {
  const names: string[] = [];
  let next = generatedNames;
  while (names.length < count) {
    next += 1;
    const name = generatedName(`${metadata.name}-`, `${metadata.uid}/${next}`);
    if (!isTaken(name) && !podsToCreate.includes(name) && !names.includes(name)) names.push(name);
  }
  return { names, generatedNames: next };
}

/** The plan for a count. Undefined if the count is for another UID or generation, is stale, or changes nothing. */
export function planIfChanged(context: SetContext, count: SetCounted): ReplicaSetPlan | undefined {
  const { metadata } = context.object;
  const isCurrent = count.uid === metadata.uid && count.generation === metadata.generation;
  if (!isCurrent || count.revision < context.counts.revision) return undefined;
  const plan = planReplicaSet(context, count);
  return sameJson(comparableContext(plan.context), comparableContext(context)) ? undefined : plan;
}

function comparableContext({ object: _object, ...context }: SetContext): object {
  return { ...context, counts: { ...context.counts, revision: 0 } };
}
