// Computes the next size of each ReplicaSet of a Deployment. Pure.
//
// As far as the Deployment can control it, there are never more than `replicas + maxSurge` pods or fewer than `replicas
// - maxUnavailable` available pods. It therefore never relies on a pending request: a ReplicaSet that was scaled down
// keeps its pods until its record shows them terminating, and one that was scaled up gains none until its record shows
// them.
import { shareOf } from '../../../schemas/share.ts';
import type { DeploymentSpec } from '../../../schemas/workload/deployment.ts';

/** The fields of a ReplicaSet that sizing needs. */
export interface Sized {
  readonly name: string;
  /** True when it has the current template. */
  readonly isNew: boolean;
  readonly createdAt: number;
  /** The most recently requested size. */
  readonly wanted: number;
  /** The most pods that it can have until the next request. */
  readonly most: number;
  /** Available pods that remain, whichever pending request is applied. */
  readonly available: number;
  readonly terminating: number;
  /** The Deployment's desired and maximum replicas when this size was requested. */
  readonly desired?: number;
  readonly allowed?: number;
}

export interface Bounds {
  readonly replicas: number;
  readonly surge: number;
  readonly unavailable: number;
}

type Sizes = Map<string, number>;
type Spec = Pick<DeploymentSpec, 'replicas' | 'strategy' | 'paused'>;

export function boundsOf({ replicas = 1, strategy = {} }: Spec): Bounds {
  if (strategy.type === 'Recreate') return { replicas, surge: 0, unavailable: 0 };
  const { maxSurge = '25%', maxUnavailable = '25%' } = strategy.rollingUpdate ?? {};
  const surge = shareOf(maxSurge, replicas, 'up');
  const unavailable = Math.min(shareOf(maxUnavailable, replicas, 'down'), replicas);
  // Rounding can make both zero, which would block the rollout.
  return {
    replicas,
    surge,
    unavailable: surge === 0 && unavailable === 0 ? Math.min(1, replicas) : unavailable,
  };
}

const sum = (sets: readonly Sized[], of: (set: Sized) => number) =>
  sets.reduce((total, set) => total + of(set), 0);
const byAge = (left: Sized, right: Sized) =>
  left.createdAt - right.createdAt || (left.name < right.name ? -1 : 1);

export function sizesOf(sets: readonly Sized[], spec: Spec): Sizes {
  const bounds = boundsOf(spec);
  const sizes: Sizes = new Map(sets.map(({ name, wanted }) => [name, wanted]));
  const active = sets.filter(({ wanted }) => wanted > 0);
  const isScaled = active.some(({ desired }) => desired !== undefined && desired !== bounds.replicas);
  const fresh = sets.find(({ isNew }) => isNew);
  if (spec.paused || isScaled) {
    const only = active.length > 1 ? undefined : (active[0] ?? fresh ?? [...sets].sort(byAge).at(-1));
    if (only) sizes.set(only.name, grown(only, sets, bounds));
    else if (isScaled) share(sizes, sets, bounds);
  } else if (spec.strategy?.type === 'Recreate') {
    const old = sets.filter((set) => set !== fresh);
    for (const { name } of old) sizes.set(name, 0);
    const isAlone = old.every(({ most, terminating }) => most + terminating === 0);
    if (fresh) sizes.set(fresh.name, isAlone ? bounds.replicas : Math.min(fresh.wanted, bounds.replicas));
  } else if (fresh) roll(sizes, sets, fresh, bounds);
  return sizes;
}

/** Scales a ReplicaSet up to the desired replicas, as far as `maxSurge` allows. */
function grown({ wanted }: Sized, sets: readonly Sized[], { replicas, surge }: Bounds): number {
  const room = Math.max(0, replicas + surge - sum(sets, ({ most }) => most));
  return Math.min(replicas, wanted + room);
}

function roll(sizes: Sizes, sets: readonly Sized[], fresh: Sized, bounds: Bounds): void {
  sizes.set(fresh.name, grown(fresh, sets, bounds));
  const least = bounds.replicas - bounds.unavailable;
  const old = sets.filter((set) => set !== fresh).sort(byAge);
  const shrink = (set: Sized, by: number) => {
    const cut = Math.max(0, Math.min(by, sizes.get(set.name)!));
    sizes.set(set.name, sizes.get(set.name)! - cut);
    return cut;
  };
  // Remove unavailable pods first. Otherwise old pods that never become available would block the rollout.
  let spare = sum(sets, ({ wanted }) => wanted) - least - (fresh.wanted - fresh.available);
  for (const set of old) spare -= shrink(set, Math.min(spare, set.wanted - set.available));
  let free = sum(sets, ({ available }) => available) - least;
  for (const set of old) free -= shrink(set, free);
}

/** Proportional scaling: when a Deployment is scaled during a rollout, each ReplicaSet keeps its share of the total. */
function share(sizes: Sizes, sets: readonly Sized[], { replicas, surge, unavailable }: Bounds): void {
  const active = sets.filter(({ wanted }) => wanted > 0);
  const allowed = replicas > 0 ? replicas + surge : 0;
  const total = sum(active, ({ wanted }) => wanted);
  const isGrowing = allowed > total;
  const change = isGrowing ? Math.max(0, allowed - sum(sets, ({ most }) => most)) : allowed - total;
  const sign = isGrowing ? -1 : 1;
  const sorted = [...active].sort((left, right) => right.wanted - left.wanted || sign * byAge(left, right));
  let left = change;
  for (const { name, wanted, allowed: before = total } of sorted) {
    const part = Math.round((wanted * allowed) / Math.max(1, before)) - wanted;
    const taken = isGrowing ? Math.max(0, Math.min(part, left)) : Math.min(0, Math.max(part, left, -wanted));
    sizes.set(name, wanted + taken);
    left -= taken;
  }
  const [largest] = sorted;
  sizes.set(largest!.name, Math.max(0, sizes.get(largest!.name)! + left));
  // Proportional scaling must not violate `maxUnavailable`. Excess pods are removed later, as new pods become
  // available.
  let missing = replicas - unavailable - sum(active, (set) => Math.min(set.available, sizes.get(set.name)!));
  for (const { name, available } of sorted) {
    const back = Math.max(0, Math.min(missing, available - sizes.get(name)!));
    sizes.set(name, sizes.get(name)! + back);
    missing -= back;
  }
}
