// Plans a Deployment from its ReplicaSets: which one to create, how to scale each, which to delete, and its conditions.
// Pure.
//
// Each ReplicaSet is scaled by a numbered request, which is committed here before it is sent. Until the ReplicaSet
// shows that it has applied the last request, it may have as many pods as the largest pending request and as few as the
// smallest. sizes.ts assumes the worst case of both.
//
// In an observed ReplicaSet, `order` is the number of the last request that it applied, `wanted` is its desired
// replicas, and `most` is the most pods that it can have now. The stored `sums` are the pod counts over all
// ReplicaSets.

import { sameJson } from '../../../schemas/json.ts';
import type { Deployment } from '../../../schemas/workload/deployment.ts';
import { REVISION } from '../../../schemas/workload/well-known-keys.ts';
import { type CreateBackoff, retryAt } from '../back-off.ts';
import type { RolloutContext } from '../rollout.ts';
import { type Condition, deploymentConditions, type ReplicaTotals } from './conditions.ts';
import type { DeploymentObserved, ObservedReplicaSet } from './events.ts';
import { compareRevisions, newestRevision, type Revision } from './revision.ts';
import { nextReplicaSetSizes, type ReplicaSetSize, rolloutBounds } from './sizes.ts';
import { podTemplateHash } from './template.ts';

export interface ScaleRequest {
  readonly uid: string;
  /** Sequence number of the request. */
  readonly number: number;
  readonly replicas: number;
  /** The desired replicas before this request. */
  readonly from: number;
  /** Set only for the ReplicaSet with the current template. */
  readonly revision?: Revision;
  /** The largest and smallest sizes among the requests that the ReplicaSet may not have applied yet. */
  readonly most: number;
  readonly least: number;
  /** The Deployment's desired and maximum replicas when the request was planned. */
  readonly desired: number;
  readonly allowed: number;
}

export interface DeploymentContext extends RolloutContext {
  readonly object: Deployment;
  /** Sequence number of the latest scale request. */
  readonly number: number;
  /** By ReplicaSet name: scale requests that are not yet known to be applied. */
  readonly orders: Readonly<Record<string, ScaleRequest>>;
  /** The ReplicaSet to create. */
  readonly making?: { readonly hash: string; readonly revision: Revision };
  /** Set while the API refuses that ReplicaSet. */
  readonly refusal?: CreateBackoff & { readonly message: string };
  /** UIDs, by name, of the ReplicaSets to delete. */
  readonly ending: Readonly<Record<string, string>>;
  /** Number of ReplicaSet name collisions. */
  readonly collisions: number;
  /** Name of the ReplicaSet with the current template. */
  readonly newest?: string;
  /** Pod counts over all ReplicaSets. */
  readonly sums: ReplicaTotals;
  readonly conditions: readonly Condition[];
  /** View revision and generation at the last reconcile. */
  readonly seenAt: number;
  readonly generation: number;
}

export interface RolloutPlan {
  readonly context: DeploymentContext;
  /** New scale requests, by ReplicaSet name. */
  readonly orders: Readonly<Record<string, ScaleRequest>>;
}

export function planRollout(
  before: DeploymentContext,
  observed: DeploymentObserved,
  at: number,
): RolloutPlan {
  const { metadata, spec } = before.object;
  const sets = observed.sets.map((set) => ({ ...set, ...sizeBounds(set, before.orders[set.name]) }));
  const newSet = sets.find(({ isNew }) => isNew);
  const oldRevisions = sets.filter((set) => set !== newSet).map((set) => set.revision);
  const revision = newestRevision(newSet?.revision ?? 0, oldRevisions);
  const { orders, number } = planScaleRequests(before, sets, revision);
  const hasNewRequest = ({ name }: ObservedReplicaSet) => Object.hasOwn(orders, name);
  const sums = sumReplicas(sets);
  // A changed spec may be accepted, so it is tried immediately.
  const refusal = newSet || observed.generation !== before.generation ? undefined : before.refusal;
  const rollout = {
    spec: spec!,
    set: newSet?.name,
    isCreated: newSet !== undefined && before.making !== undefined,
    previousTotals: before.sums,
    totals: sums,
    failure: newSet?.failure ?? sets.find(({ failure }) => failure !== undefined)?.failure,
    refusal: refusal?.message,
    at,
  };
  const pending = sets.filter((set) => !isApplied(set, before.orders[set.name]) && !hasNewRequest(set));
  const mayCreate = !spec!.paused && (spec!.strategy?.type !== 'Recreate' || sets.every(isEmpty));
  // The collision count is part of the hash, so that a taken name is not tried again.
  const attempt = before.collisions > 0 ? String(before.collisions) : '';
  const isBackingOff = refusal !== undefined && at < retryAt(refusal);
  const making = !newSet &&
    mayCreate &&
    !isBackingOff && { hash: podTemplateHash(spec!.template, attempt), revision };
  const { making: _making, newest: _former, refusal: _refused, ...rest } = before;
  const annotations = { ...metadata.annotations, [REVISION]: String(revision) };
  const hasRevision = newSet === undefined || metadata.annotations?.[REVISION] === annotations[REVISION];
  const context: DeploymentContext = {
    ...rest,
    ...(!hasRevision && { object: { ...before.object, metadata: { ...metadata, annotations } } }),
    number,
    orders: { ...Object.fromEntries(pending.map(({ name }) => [name, before.orders[name]!])), ...orders },
    ...(making && { making }),
    ...(refusal && { refusal }),
    ...(newSet && { newest: newSet.name }),
    ending: setsBeyondHistoryLimit(sets, before),
    sums,
    conditions: deploymentConditions(before.conditions, rollout),
    seenAt: observed.revision,
    generation: observed.generation,
  };
  return { context, orders };
}

const isEmpty = ({ most, terminating }: ReplicaSetSize) => most + terminating === 0;

function isApplied(
  { uid, order }: Pick<ObservedReplicaSet, 'uid' | 'order'>,
  request: ScaleRequest | undefined,
): boolean {
  return !request || request.uid !== uid || order >= request.number;
}

/** Returns conservative bounds for a ReplicaSet's size, given its pending scale request. */
function sizeBounds(
  set: ObservedReplicaSet,
  request: ScaleRequest | undefined,
): Partial<ReplicaSetSize> & Pick<ReplicaSetSize, 'wanted' | 'most'> {
  const { wanted, most } = set;
  const available = Math.min(set.available, wanted);
  if (isApplied(set, request)) return { wanted, most, available };
  const { replicas, desired, allowed } = request!;
  return {
    wanted: replicas,
    most: Math.max(most, request!.most),
    available: Math.min(available, request!.least),
    desired,
    allowed,
  };
}

/** A ReplicaSet gets a request when its size must change, or when its annotations or settings are out of date. */
function planScaleRequests(
  { object, orders: before, number }: DeploymentContext,
  sets: readonly (ObservedReplicaSet & ReplicaSetSize)[],
  revision: Revision,
): { orders: Record<string, ScaleRequest>; number: number } {
  const { spec } = object;
  const sizes = nextReplicaSetSizes(sets, spec!);
  const { replicas: desired, surge } = rolloutBounds(spec!);
  const orders: Record<string, ScaleRequest> = {};
  let next = number;
  for (const set of sets) {
    const { name, uid, wanted, isNew } = set;
    const replicas = sizes.get(name)!;
    const previous = isApplied(set, before[name]) ? undefined : before[name];
    const hasCurrentDesired = (wanted === 0 && !isNew) || set.desired === desired;
    const isUpToDate = !isNew || previous !== undefined || (set.isSynced && set.revision === revision);
    if (replicas === wanted && hasCurrentDesired && isUpToDate) continue;
    next += 1;
    orders[name] = {
      uid,
      number: next,
      replicas,
      from: wanted,
      ...(isNew && { revision }),
      most: Math.max(replicas, previous?.most ?? 0),
      least: Math.min(replicas, previous?.least ?? replicas),
      desired,
      allowed: desired + surge,
    };
  }
  return { orders, number: next };
}

function sumReplicas(sets: readonly (ObservedReplicaSet & ReplicaSetSize)[]): ReplicaTotals {
  const sum = (of: (set: ObservedReplicaSet) => number) => sets.reduce((total, set) => total + of(set), 0);
  return {
    replicas: sum(({ replicas }) => replicas),
    updated: sum(({ isNew, replicas }) => (isNew ? replicas : 0)),
    ready: sum(({ ready }) => ready),
    available: sum(({ available }) => available),
    terminating: sum(({ terminating }) => terminating),
    wanted: sum(({ wanted }) => wanted),
  };
}

/** Returns the empty old ReplicaSets beyond the revision history limit. Returns none while a rollout is in progress. */
function setsBeyondHistoryLimit(
  sets: readonly (ObservedReplicaSet & ReplicaSetSize)[],
  { object }: DeploymentContext,
): Record<string, string> {
  const { replicas = 1, revisionHistoryLimit: kept = 10 } = object.spec!;
  const newSet = sets.find(({ isNew }) => isNew);
  if (!newSet || newSet.replicas !== replicas || newSet.available < replicas) return {};
  const old = sets.filter((set) => set !== newSet && set.wanted === 0 && isEmpty(set));
  const excess = old
    .sort((left, right) => compareRevisions(left.revision, right.revision))
    .slice(0, Math.max(0, old.length - kept));
  return Object.fromEntries(excess.map(({ name, uid }) => [name, uid]));
}

/** True when the observation is current for this Deployment's UID and generation, and changes its context. */
export function needsDeploymentUpdate(
  context: DeploymentContext,
  observed: DeploymentObserved,
  at: number,
): boolean {
  const { uid, generation } = context.object.metadata;
  if (observed.uid !== uid || observed.generation !== generation || observed.revision < context.seenAt)
    return false;
  return !sameJson(comparableContext(planRollout(context, observed, at).context), comparableContext(context));
}

function comparableContext({ object, seenAt: _seenAt, ...context }: DeploymentContext): object {
  return { ...context, revision: object.metadata.annotations?.[REVISION] };
}
