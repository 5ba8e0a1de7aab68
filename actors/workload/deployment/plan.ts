// Plans a Deployment from its ReplicaSets: which one to create, how to scale each, which to delete, and its conditions.
// Pure.
//
// Each ReplicaSet is scaled by a numbered request, which is committed here before it is sent. Until the ReplicaSet
// shows that it has applied the last request, it may have as many pods as the largest pending request and as few as the
// smallest. sizes.ts assumes the worst case of both.

import { sameJson } from '../../../schemas/same-json.ts';
import type { Deployment } from '../../../schemas/workload/deployment.ts';
import { REVISION } from '../../../schemas/workload/notes.ts';
import { type Refusal, retryAt } from '../back-off.ts';
import type { RolloutContext } from '../rollout.ts';
import { type Condition, conditionsAfter, type Sums } from './conditions.ts';
import type { DeploymentSeen, SetSeen } from './events.ts';
import { boundsOf, type Sized, sizesOf } from './sizes.ts';
import { hashFor } from './template.ts';

export interface Order {
  readonly uid: string;
  readonly number: number;
  readonly replicas: number;
  /** The desired replicas before this request. */
  readonly from: number;
  /** Set only for the ReplicaSet with the current template. */
  readonly revision?: number;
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
  readonly orders: Readonly<Record<string, Order>>;
  /** The ReplicaSet to create. */
  readonly making?: { readonly hash: string; readonly revision: number };
  /** Set while the API refuses that ReplicaSet. */
  readonly refusal?: Refusal & { readonly message: string };
  /** UIDs, by name, of the ReplicaSets to delete. */
  readonly ending: Readonly<Record<string, string>>;
  /** Number of ReplicaSet name collisions. */
  readonly collisions: number;
  /** Name of the ReplicaSet with the current template. */
  readonly newest?: string;
  readonly sums: Sums;
  readonly conditions: readonly Condition[];
  /** View revision and generation at the last reconcile. */
  readonly seenAt: number;
  readonly generation: number;
}

export interface Plan {
  readonly context: DeploymentContext;
  /** New scale requests, by ReplicaSet name. */
  readonly orders: Readonly<Record<string, Order>>;
}

export function planOf(before: DeploymentContext, seen: DeploymentSeen, at: number): Plan {
  const { metadata, spec } = before.object;
  const sets = seen.sets.map((set) => ({ ...set, ...sizedBy(set, before.orders[set.name]) }));
  const fresh = sets.find(({ isNew }) => isNew);
  const revision = Math.max(
    fresh?.revision ?? 0,
    1 + Math.max(0, ...sets.filter((set) => set !== fresh).map((set) => set.revision)),
  );
  const { orders, number } = ordersFor(before, sets, revision);
  const isOrdered = ({ name }: SetSeen) => Object.hasOwn(orders, name);
  const sums = sumsOf(sets);
  // A changed spec may be accepted, so it is tried immediately.
  const refusal = fresh || seen.generation !== before.generation ? undefined : before.refusal;
  const course = {
    spec: spec!,
    set: fresh?.name,
    isMade: fresh !== undefined && before.making !== undefined,
    was: before.sums,
    is: sums,
    failure: fresh?.failure ?? sets.find(({ failure }) => failure !== undefined)?.failure,
    refusal: refusal?.message,
    at,
  };
  const still = sets.filter((set) => !isObeyed(set, before.orders[set.name]) && !isOrdered(set));
  const mayMake = !spec!.paused && (spec!.strategy?.type !== 'Recreate' || sets.every(isEmpty));
  // The collision count is part of the hash, so that a taken name is not tried again.
  const attempt = before.collisions > 0 ? String(before.collisions) : '';
  const isBackingOff = refusal !== undefined && at < retryAt(refusal);
  const making = !fresh && mayMake && !isBackingOff && { hash: hashFor(spec!.template, attempt), revision };
  const { making: _made, newest: _former, refusal: _refused, ...rest } = before;
  const annotations = { ...metadata.annotations, [REVISION]: String(revision) };
  const isNumbered = fresh === undefined || metadata.annotations?.[REVISION] === annotations[REVISION];
  const context: DeploymentContext = {
    ...rest,
    ...(!isNumbered && { object: { ...before.object, metadata: { ...metadata, annotations } } }),
    number,
    orders: { ...Object.fromEntries(still.map(({ name }) => [name, before.orders[name]!])), ...orders },
    ...(making && { making }),
    ...(refusal && { refusal }),
    ...(fresh && { newest: fresh.name }),
    ending: surplusOf(sets, before),
    sums,
    conditions: conditionsAfter(before.conditions, course),
    seenAt: seen.revision,
    generation: seen.generation,
  };
  return { context, orders };
}

const isEmpty = ({ most, terminating }: Sized) => most + terminating === 0;

function isObeyed({ uid, order }: Pick<SetSeen, 'uid' | 'order'>, ordered: Order | undefined): boolean {
  return !ordered || ordered.uid !== uid || order >= ordered.number;
}

/** Returns conservative bounds for a ReplicaSet's size, given its pending scale request. */
function sizedBy(set: SetSeen, ordered: Order | undefined): Partial<Sized> & Pick<Sized, 'wanted' | 'most'> {
  const { wanted, most } = set;
  const available = Math.min(set.available, wanted);
  if (isObeyed(set, ordered)) return { wanted, most, available };
  const { replicas, desired, allowed } = ordered!;
  return {
    wanted: replicas,
    most: Math.max(most, ordered!.most),
    available: Math.min(available, ordered!.least),
    desired,
    allowed,
  };
}

/** A ReplicaSet gets a request when its size must change, or when its annotations or settings are out of date. */
function ordersFor(
  { object, orders: before, number }: DeploymentContext,
  sets: readonly (SetSeen & Sized)[],
  revision: number,
): { orders: Record<string, Order>; number: number } {
  const { spec } = object;
  const sizes = sizesOf(sets, spec!);
  const { replicas: desired, surge } = boundsOf(spec!);
  const orders: Record<string, Order> = {};
  let next = number;
  for (const set of sets) {
    const { name, uid, wanted, isNew } = set;
    const replicas = sizes.get(name)!;
    const former = isObeyed(set, before[name]) ? undefined : before[name];
    const isTold = (wanted === 0 && !isNew) || set.desired === desired;
    const isMarked = !isNew || former !== undefined || (set.isSynced && set.revision === revision);
    if (replicas === wanted && isTold && isMarked) continue;
    next += 1;
    orders[name] = {
      uid,
      number: next,
      replicas,
      from: wanted,
      ...(isNew && { revision }),
      most: Math.max(replicas, former?.most ?? 0),
      least: Math.min(replicas, former?.least ?? replicas),
      desired,
      allowed: desired + surge,
    };
  }
  return { orders, number: next };
}

function sumsOf(sets: readonly (SetSeen & Sized)[]): Sums {
  const sum = (of: (set: SetSeen) => number) => sets.reduce((total, set) => total + of(set), 0);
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
function surplusOf(
  sets: readonly (SetSeen & Sized)[],
  { object }: DeploymentContext,
): Record<string, string> {
  const { replicas = 1, revisionHistoryLimit: kept = 10 } = object.spec!;
  const fresh = sets.find(({ isNew }) => isNew);
  if (!fresh || fresh.replicas !== replicas || fresh.available < replicas) return {};
  const old = sets.filter((set) => set !== fresh && set.wanted === 0 && isEmpty(set));
  const gone = old
    .sort((left, right) => left.revision - right.revision)
    .slice(0, Math.max(0, old.length - kept));
  return Object.fromEntries(gone.map(({ name, uid }) => [name, uid]));
}

/** True when the observation is current for this Deployment's UID and generation, and changes its context. */
export function isNews(context: DeploymentContext, seen: DeploymentSeen, at: number): boolean {
  const { uid, generation } = context.object.metadata;
  if (seen.uid !== uid || seen.generation !== generation || seen.revision < context.seenAt) return false;
  return !sameJson(shownBy(planOf(context, seen, at).context), shownBy(context));
}

function shownBy({ object, seenAt: _seenAt, ...context }: DeploymentContext): object {
  return { ...context, revision: object.metadata.annotations?.[REVISION] };
}
