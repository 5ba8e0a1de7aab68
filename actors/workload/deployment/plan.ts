// Plans a Deployment from its ReplicaSets: which one to create, how to scale each, which to delete, and its conditions.
// Pure.
//
// Each ReplicaSet is scaled by a numbered request, which is committed here before it is sent. Until the ReplicaSet
// shows that it has applied the last request, it may have as many pods as the largest pending request and as few as the
// smallest. sizes.ts assumes the worst case of both.

import { sameJson } from '../../../schemas/json.ts';
import { REVISION } from '../../../schemas/workload/well-known-keys.ts';
import { type CreateBackoff, retryAt } from '../back-off.ts';
import { type Condition, deploymentConditions, type ReplicaTotals } from './conditions.ts';
import type { DeploymentObserved, ObservedReplicaSet } from './events.ts';
import { compareRevisions, newestRevision, type Revision } from './revision.ts';
import { isEmpty, nextReplicaSetSizes, type ReplicaSetSize, rolloutBounds } from './sizes.ts';
import { podTemplateHash } from './template.ts';
import { trialSizes } from './trial/sizes.ts';
import { isHeldBack, planTrial, type TrialContext, type TrialPlan } from './trial/trial.ts';

export interface ScaleRequest {
  readonly uid: string;
  readonly sequence: number;
  readonly replicas: number;
  /** The desired replicas before this request. */
  readonly from: number;
  /** Set only for the ReplicaSet with the current template. */
  readonly revision?: Revision;
  /** The largest and smallest sizes among the requests that the ReplicaSet may not have applied yet. */
  readonly maxPods: number;
  readonly minPods: number;
  /** The Deployment's desired and maximum replicas when the request was planned. */
  readonly desired: number;
  readonly maxReplicas: number;
}

export interface DeploymentContext extends TrialContext {
  /** Sequence number of the latest scale request. */
  readonly lastSequence: number;
  /** By ReplicaSet name: scale requests that are not yet known to be applied. */
  readonly scaleRequests: Readonly<Record<string, ScaleRequest>>;
  /** The ReplicaSet to create. */
  readonly setToCreate?: { readonly hash: string; readonly revision: Revision };
  /** Set while the API refuses that ReplicaSet. */
  readonly refusal?: CreateBackoff & { readonly message: string };
  /** UIDs, by name, of the ReplicaSets to delete. */
  readonly setsToDelete: Readonly<Record<string, string>>;
  /** Number of ReplicaSet name collisions. */
  readonly collisions: number;
  /** Name of the ReplicaSet with the current template. */
  readonly newest?: string;
  /** Pod counts over all ReplicaSets. */
  readonly totals: ReplicaTotals;
  readonly conditions: readonly Condition[];
  /** View revision and generation at the last reconcile. */
  readonly viewRevision: number;
  readonly generation: number;
}

export interface RolloutPlan {
  readonly context: DeploymentContext;
  /** New scale requests, by ReplicaSet name. */
  readonly scaleRequests: Readonly<Record<string, ScaleRequest>>;
}

export function planRollout(
  before: DeploymentContext,
  observed: DeploymentObserved,
  at: number,
): RolloutPlan {
  const { metadata, spec } = before.object;
  const sets = observed.sets.map((set) => ({ ...set, ...sizeBounds(set, before.scaleRequests[set.name]) }));
  const newSet = sets.find(({ isNew }) => isNew);
  const oldRevisions = sets.filter((set) => set !== newSet).map((set) => set.revision);
  const revision = newestRevision(newSet?.revision ?? 0, oldRevisions);
  const tried = planTrial(before, observed, at);
  const { trial, discarded = [] } = tried;
  const sizes = isHeldBack(trial)
    ? trialSizes(sets, spec!, trial, discarded)
    : nextReplicaSetSizes(sets, spec!);
  const { scaleRequests, lastSequence } = planScaleRequests(before, sets, sizes, revision);
  const hasNewRequest = ({ name }: ObservedReplicaSet) => Object.hasOwn(scaleRequests, name);
  const totals = sumReplicas(sets);
  // A changed spec may be accepted, so it is tried immediately.
  const refusal = newSet || observed.generation !== before.generation ? undefined : before.refusal;
  const rollout = {
    spec: spec!,
    set: newSet?.name,
    isCreated: newSet !== undefined && before.setToCreate !== undefined,
    previousTotals: before.totals,
    totals,
    failure: newSet?.failure ?? sets.find(({ failure }) => failure !== undefined)?.failure,
    refusal: refusal?.message,
    trial,
    at,
  };
  const pending = sets.filter(
    (set) => !isApplied(set, before.scaleRequests[set.name]) && !hasNewRequest(set),
  );
  const mayCreate = !spec!.paused && (spec!.strategy?.type !== 'Recreate' || sets.every(isEmpty));
  // The collision count is part of the hash, so that a taken name is not tried again.
  const attempt = before.collisions > 0 ? String(before.collisions) : '';
  const isBackingOff = refusal !== undefined && at < retryAt(refusal);
  const setToCreate = !newSet &&
    mayCreate &&
    !isBackingOff && { hash: podTemplateHash(spec!.template, attempt), revision };
  const { setToCreate: _setToCreate, newest: _former, refusal: _refused, ...others } = before;
  const { trial: _trial, accepted: _accepted, discarded: _discarded, ...rest } = others;
  const annotations = { ...metadata.annotations, [REVISION]: String(revision) };
  const hasRevision = newSet === undefined || metadata.annotations?.[REVISION] === annotations[REVISION];
  const context: DeploymentContext = {
    ...rest,
    ...tried,
    ...(!hasRevision && { object: { ...before.object, metadata: { ...metadata, annotations } } }),
    lastSequence,
    scaleRequests: {
      ...Object.fromEntries(pending.map(({ name }) => [name, before.scaleRequests[name]!])),
      ...scaleRequests,
    },
    ...(setToCreate && { setToCreate }),
    ...(refusal && { refusal }),
    ...(newSet && { newest: newSet.name }),
    setsToDelete: {
      ...(!isHeldBack(trial) && setsBeyondHistoryLimit(sets, before, tried)),
      ...(newSet?.revision === revision && discardedSets(sets, tried)),
    },
    totals,
    conditions: deploymentConditions(before.conditions, rollout),
    viewRevision: observed.revision,
    generation: observed.generation,
  };
  return { context, scaleRequests };
}

function isApplied(
  { uid, appliedSequence }: Pick<ObservedReplicaSet, 'uid' | 'appliedSequence'>,
  request: ScaleRequest | undefined,
): boolean {
  return !request || request.uid !== uid || appliedSequence >= request.sequence;
}

/** Returns conservative bounds for a ReplicaSet's size, given its pending scale request. */
function sizeBounds(
  set: ObservedReplicaSet,
  request: ScaleRequest | undefined,
): Partial<ReplicaSetSize> & Pick<ReplicaSetSize, 'specReplicas' | 'maxPods'> {
  const { specReplicas, maxPods } = set;
  const available = Math.min(set.available, specReplicas);
  if (isApplied(set, request)) return { specReplicas, maxPods, available };
  const { replicas, desired, maxReplicas } = request!;
  return {
    specReplicas: replicas,
    maxPods: Math.max(maxPods, request!.maxPods),
    available: Math.min(available, request!.minPods),
    desired,
    maxReplicas,
  };
}

/** A ReplicaSet gets a request when its size must change, or when its annotations or settings are out of date. */
function planScaleRequests(
  { object, scaleRequests: before, lastSequence }: DeploymentContext,
  sets: readonly (ObservedReplicaSet & ReplicaSetSize)[],
  sizes: ReadonlyMap<string, number>,
  revision: Revision,
): { scaleRequests: Record<string, ScaleRequest>; lastSequence: number } {
  const { spec } = object;
  const { replicas: desired, surge } = rolloutBounds(spec!);
  const scaleRequests: Record<string, ScaleRequest> = {};
  let next = lastSequence;
  for (const set of sets) {
    const { name, uid, specReplicas, isNew } = set;
    const replicas = sizes.get(name)!;
    const previous = isApplied(set, before[name]) ? undefined : before[name];
    const hasCurrentDesired = (specReplicas === 0 && !isNew) || set.desired === desired;
    const isUpToDate = !isNew || previous !== undefined || (set.isSynced && set.revision === revision);
    if (replicas === specReplicas && hasCurrentDesired && isUpToDate) continue;
    next += 1;
    scaleRequests[name] = {
      uid,
      sequence: next,
      replicas,
      from: specReplicas,
      ...(isNew && { revision }),
      maxPods: Math.max(replicas, previous?.maxPods ?? 0),
      minPods: Math.min(replicas, previous?.minPods ?? replicas),
      desired,
      maxReplicas: desired + surge,
    };
  }
  return { scaleRequests, lastSequence: next };
}

function sumReplicas(sets: readonly (ObservedReplicaSet & ReplicaSetSize)[]): ReplicaTotals {
  const sum = (of: (set: ObservedReplicaSet) => number) => sets.reduce((total, set) => total + of(set), 0);
  return {
    replicas: sum(({ replicas }) => replicas),
    updated: sum(({ isNew, replicas }) => (isNew ? replicas : 0)),
    ready: sum(({ ready }) => ready),
    available: sum(({ available }) => available),
    terminating: sum(({ terminating }) => terminating),
    specReplicas: sum(({ specReplicas }) => specReplicas),
  };
}

/** Returns the empty old ReplicaSets beyond the revision history limit. Returns none while a rollout is in progress. */
function setsBeyondHistoryLimit(
  sets: readonly (ObservedReplicaSet & ReplicaSetSize)[],
  { object }: DeploymentContext,
  { discarded = [] }: TrialPlan,
): Record<string, string> {
  const { replicas = 1, revisionHistoryLimit: kept = 10 } = object.spec!;
  const newSet = sets.find(({ isNew }) => isNew);
  if (!newSet || newSet.replicas !== replicas || newSet.available < replicas) return {};
  const old = sets.filter((set) => set !== newSet && isEmpty(set) && !discarded.includes(set.template));
  const excess = old
    .sort((left, right) => compareRevisions(left.revision, right.revision))
    .slice(0, Math.max(0, old.length - kept));
  return Object.fromEntries(excess.map(({ name, uid }) => [name, uid]));
}

/** A template that never passed its trial leaves the history, so that `rollout undo` finds one that did. */
function discardedSets(
  sets: readonly (ObservedReplicaSet & ReplicaSetSize)[],
  { discarded = [] }: TrialPlan,
): Record<string, string> {
  const empty = sets.filter((set) => discarded.includes(set.template) && isEmpty(set));
  return Object.fromEntries(empty.map(({ name, uid }) => [name, uid]));
}

/** True when the observation is current for this Deployment's UID and generation, and changes its context. */
export function needsDeploymentUpdate(
  context: DeploymentContext,
  observed: DeploymentObserved,
  at: number,
): boolean {
  const { uid, generation } = context.object.metadata;
  if (observed.uid !== uid || observed.generation !== generation || observed.revision < context.viewRevision)
    return false;
  return !sameJson(comparableContext(planRollout(context, observed, at).context), comparableContext(context));
}

function comparableContext({ object, viewRevision: _viewRevision, ...context }: DeploymentContext): object {
  return { ...context, revision: object.metadata.annotations?.[REVISION] };
}
