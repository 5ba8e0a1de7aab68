// Computes the next size of each ReplicaSet of a Deployment. Pure.
//
// As far as the Deployment can control it, there are never more than `replicas + maxSurge` pods or fewer than `replicas
// - maxUnavailable` available pods. It therefore never relies on a pending request: a ReplicaSet that was scaled down
// keeps its pods until its record shows them terminating, and one that was scaled up gains none until its record shows
// them.
import { resolveIntOrPercent } from '../../../schemas/int-or-percent.ts';
import type { DeploymentSpec } from '../../../schemas/workload/deployment.ts';

/** The fields of a ReplicaSet that sizing needs. */
export interface ReplicaSetSize {
  readonly name: string;
  /** True when it has the current template. */
  readonly isNew: boolean;
  readonly createdAt: number;
  /** The most recently requested size. */
  readonly specReplicas: number;
  /** The most pods that it can have until the next request. */
  readonly maxPods: number;
  /** Available pods that remain, whichever pending request is applied. */
  readonly available: number;
  readonly terminating: number;
  /** The Deployment's desired and maximum replicas when this size was requested. */
  readonly desired?: number;
  readonly maxReplicas?: number;
}

export interface RolloutBounds {
  readonly replicas: number;
  readonly surge: number;
  readonly unavailable: number;
}

type Sizes = Map<string, number>;
type Spec = Pick<DeploymentSpec, 'replicas' | 'strategy' | 'paused'>;

export function rolloutBounds({ replicas = 1, strategy = {} }: Spec): RolloutBounds {
  if (strategy.type === 'Recreate') return { replicas, surge: 0, unavailable: 0 };
  const { maxSurge = '25%', maxUnavailable = '25%' } = strategy.rollingUpdate ?? {};
  const surge = resolveIntOrPercent(maxSurge, replicas, 'up');
  const unavailable = Math.min(resolveIntOrPercent(maxUnavailable, replicas, 'down'), replicas);
  // Rounding can make both zero, which would block the rollout.
  return {
    replicas,
    surge,
    unavailable: surge === 0 && unavailable === 0 ? Math.min(1, replicas) : unavailable,
  };
}

export const isEmpty = ({ maxPods, terminating }: ReplicaSetSize) => maxPods + terminating === 0;

const sum = (sets: readonly ReplicaSetSize[], of: (set: ReplicaSetSize) => number) =>
  sets.reduce((total, set) => total + of(set), 0);
const byAge = (left: ReplicaSetSize, right: ReplicaSetSize) =>
  left.createdAt - right.createdAt || (left.name < right.name ? -1 : 1);

export function nextReplicaSetSizes(sets: readonly ReplicaSetSize[], spec: Spec): Sizes {
  const bounds = rolloutBounds(spec);
  const sizes: Sizes = new Map(sets.map(({ name, specReplicas }) => [name, specReplicas]));
  const active = sets.filter(({ specReplicas }) => specReplicas > 0);
  const isScaled = active.some(({ desired }) => desired !== undefined && desired !== bounds.replicas);
  const newSet = sets.find(({ isNew }) => isNew);
  if (spec.paused || isScaled) {
    const only = active.length > 1 ? undefined : (active[0] ?? newSet ?? [...sets].sort(byAge).at(-1));
    if (only) sizes.set(only.name, scaledUpSize(only, sets, bounds));
    else if (isScaled) scaleProportionally(sizes, sets, bounds);
  } else if (spec.strategy?.type === 'Recreate') {
    const old = sets.filter((set) => set !== newSet);
    for (const { name } of old) sizes.set(name, 0);
    const areOldPodsGone = old.every(isEmpty);
    if (newSet)
      sizes.set(
        newSet.name,
        areOldPodsGone ? bounds.replicas : Math.min(newSet.specReplicas, bounds.replicas),
      );
  } else if (newSet) rollingUpdate(sizes, sets, newSet, bounds);
  return sizes;
}

/** Scales a ReplicaSet up to the desired replicas, as far as `maxSurge` allows. */
function scaledUpSize(
  { specReplicas }: ReplicaSetSize,
  sets: readonly ReplicaSetSize[],
  { replicas, surge }: RolloutBounds,
): number {
  const headroom = Math.max(0, replicas + surge - sum(sets, ({ maxPods }) => maxPods));
  return Math.min(replicas, specReplicas + headroom);
}

function rollingUpdate(
  sizes: Sizes,
  sets: readonly ReplicaSetSize[],
  newSet: ReplicaSetSize,
  bounds: RolloutBounds,
): void {
  sizes.set(newSet.name, scaledUpSize(newSet, sets, bounds));
  const minAvailable = bounds.replicas - bounds.unavailable;
  const old = sets.filter((set) => set !== newSet).sort(byAge);
  const shrink = (set: ReplicaSetSize, by: number) => {
    const cut = Math.max(0, Math.min(by, sizes.get(set.name)!));
    sizes.set(set.name, sizes.get(set.name)! - cut);
    return cut;
  };
  // Remove unavailable pods first. Otherwise old pods that never become available would block the rollout.
  let spare =
    sum(sets, ({ specReplicas }) => specReplicas) - minAvailable - (newSet.specReplicas - newSet.available);
  for (const set of old) spare -= shrink(set, Math.min(spare, set.specReplicas - set.available));
  let free = sum(sets, ({ available }) => available) - minAvailable;
  for (const set of old) free -= shrink(set, free);
}

/** Proportional scaling: when a Deployment is scaled during a rollout, each ReplicaSet keeps its share of the total. */
function scaleProportionally(
  sizes: Sizes,
  sets: readonly ReplicaSetSize[],
  { replicas, surge, unavailable }: RolloutBounds,
): void {
  const active = sets.filter(({ specReplicas }) => specReplicas > 0);
  const maxReplicas = replicas > 0 ? replicas + surge : 0;
  const total = sum(active, ({ specReplicas }) => specReplicas);
  const isGrowing = maxReplicas > total;
  const change = isGrowing
    ? Math.max(0, maxReplicas - sum(sets, ({ maxPods }) => maxPods))
    : maxReplicas - total;
  const sign = isGrowing ? -1 : 1;
  const sorted = [...active].sort(
    (left, right) => right.specReplicas - left.specReplicas || sign * byAge(left, right),
  );
  let left = change;
  for (const { name, specReplicas, maxReplicas: before = total } of sorted) {
    const part = Math.round((specReplicas * maxReplicas) / Math.max(1, before)) - specReplicas;
    const taken = isGrowing
      ? Math.max(0, Math.min(part, left))
      : Math.min(0, Math.max(part, left, -specReplicas));
    sizes.set(name, specReplicas + taken);
    left -= taken;
  }
  const [largest] = sorted;
  sizes.set(largest!.name, Math.max(0, sizes.get(largest!.name)! + left));
  // Proportional scaling must not violate `maxUnavailable`. Excess pods are removed later, as new pods become
  // available.
  let missing = replicas - unavailable - sum(active, (set) => Math.min(set.available, sizes.get(set.name)!));
  for (const { name, available } of sorted) {
    const restored = Math.max(0, Math.min(missing, available - sizes.get(name)!));
    sizes.set(name, sizes.get(name)! + restored);
    missing -= restored;
  }
}
