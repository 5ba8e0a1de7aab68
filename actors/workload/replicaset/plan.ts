// Plans a ReplicaSet from a count of its pods: which pods to create or delete, and its status counts. Pure.
//
// There are never more pods than desired, despite lost or duplicated messages and host crashes. Each pod's name is
// generated and committed before the pod is requested. The create request has its own ID, so it is applied only once,
// whichever host repeats it. A generated name counts as a pod until a count shows the outcome, and a pod whose deletion
// was requested counts until it is terminating.
//
// In a count, `members` are the active pods, and `leaving` names those that are terminating or finished. The stored
// `tally` holds the status counts.

import { sameJson } from '../../../schemas/json.ts';
import type { ReplicaSet } from '../../../schemas/workload/replica-set.ts';
import { generatedName } from '../../resources/index.ts';
import { MAX_OUTSTANDING, remainingCreations } from '../back-off.ts';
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
  readonly drawn: number;
  /** Names of pods that were requested but that no count has shown yet. */
  readonly making: readonly string[];
  /** UIDs, by name, of pods whose deletion was requested but that are not terminating yet. */
  readonly ending: Readonly<Record<string, string>>;
  /** The pod counts that the status reports. */
  readonly tally: ReplicaCounts;
  /** Why pod creation fails, and since when in epoch milliseconds. */
  readonly failure?: { readonly message: string; readonly at: number };
  /** Consecutive creation failures. */
  readonly attempts: number;
  /** True during the backoff after a failure, when no pods are created. */
  readonly isHeldBack?: true;
  /** The last scale request that was applied: the Deployment's UID (`by`) and the request's sequence number. */
  readonly order?: { readonly by: string; readonly number: number };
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
  const making = before.making.filter((name) => !present.has(name) && !gone.has(name));
  const ending = Object.entries(before.ending).filter(([name, uid]) => present.get(name) === uid);
  const deleting = new Set(ending.map(([name]) => name));
  const active = members.filter(({ name }) => !deleting.has(name));
  const surplus = Math.max(0, active.length - wanted);
  const deletable = Math.max(0, MAX_OUTSTANDING - ending.length);
  const toDelete = active.slice(0, Math.min(surplus, deletable)).map(({ name, uid }) => [name, uid] as const);
  const missing = Math.max(0, wanted - members.length - making.length);
  const { failure: previousFailure, attempts: failed, isHeldBack: wasHeldBack, ...rest } = before;
  // A changed spec may be accepted, so it is tried immediately.
  const isHeldBack = generation === before.tally.generation ? wasHeldBack : undefined;
  const hasRetrySucceeded = making.length < before.making.length && !wasHeldBack;
  const isRecovered = members.length >= wanted || hasRetrySucceeded;
  const failure = isRecovered ? undefined : previousFailure;
  const maxCreations = isHeldBack || failing ? 0 : remainingCreations(making.length, failure !== undefined);
  const { names: toCreate, drawn } = generatePodNames(
    before,
    Math.min(missing, maxCreations),
    (name) => present.has(name) || gone.has(name),
  );
  const kept = active.slice(toDelete.length);
  const context: SetContext = {
    ...rest,
    drawn,
    making: [...making, ...toCreate],
    ending: Object.fromEntries([...ending, ...toDelete]),
    tally: { ...countReplicas(members, kept), terminating, revision, generation },
    ...(failure && { failure }),
    attempts: failure ? failed : 0,
    ...(isHeldBack && failure && { isHeldBack }),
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
  { object: { metadata }, drawn, making }: SetContext,
  count: number,
  isTaken: (name: string) => boolean,
): { names: string[]; drawn: number } {
  const names: string[] = [];
  let next = drawn;
  while (names.length < count) {
    next += 1;
    const name = generatedName(`${metadata.name}-`, `${metadata.uid}/${next}`);
    if (!isTaken(name) && !making.includes(name) && !names.includes(name)) names.push(name);
  }
  return { names, drawn: next };
}

/** True when the count is for this ReplicaSet's UID and generation, is not stale, and changes its context. */
export function needsReplicaSetUpdate(context: SetContext, count: SetCounted): boolean {
  const { metadata } = context.object;
  const isCurrent = count.uid === metadata.uid && count.generation === metadata.generation;
  if (!isCurrent || count.revision < context.tally.revision) return false;
  const next = planReplicaSet(context, count).context;
  return !sameJson(comparableContext(next), comparableContext(context));
}

function comparableContext({ object: _object, ...context }: SetContext): object {
  return { ...context, tally: { ...context.tally, revision: 0 } };
}
