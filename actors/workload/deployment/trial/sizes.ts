// The size of each ReplicaSet while the current template is on trial or rejected. Pure.
import type { DeploymentSpec } from '../../../../schemas/workload/deployment.ts';
import { isEmpty, type ReplicaSetSize, rolloutBounds } from '../sizes.ts';
import type { Trial } from './trial.ts';

type Set = ReplicaSetSize & { readonly template: number };

/**
 * The old ReplicaSets share the replicas. They keep their available pods, and the stable one gets the rest. `maxSurge`
 * and `Recreate` hold, except that a Deployment at zero has the trial's pod.
 */
export function trialSizes(
  sets: readonly Set[],
  spec: DeploymentSpec,
  { stable: stableName, run }: Trial,
  discarded: readonly number[],
): Map<string, number> {
  const { replicas, surge } = rolloutBounds(spec);
  const sizes = new Map(sets.map(({ name }) => [name, 0]));
  const fresh = sets.find(({ isNew }) => isNew);
  const stable = sets.find(({ name }) => name === stableName);
  const others = sets.filter((set) => set !== fresh && set !== stable && !discarded.includes(set.template));
  const reserved = run ? 1 : 0;
  const maxPods = Math.max(replicas + surge, reserved);
  const room = maxPods - sets.reduce((total, set) => total + set.maxPods, 0);
  const isRecreated = spec.strategy?.type === 'Recreate';
  const mayGrow = (set: Set) => !isRecreated || sets.every((other) => other === set || isEmpty(other));
  const unclaimed = Math.max(0, reserved - (fresh?.maxPods ?? 0));
  if (fresh && run) sizes.set(fresh.name, fresh.specReplicas > 0 || (room > 0 && mayGrow(fresh)) ? 1 : 0);
  let left = isRecreated && run ? 0 : Math.min(replicas, maxPods - reserved);
  for (const { name, available } of stable ? [stable, ...others] : others) {
    sizes.set(name, Math.min(available, left));
    left -= sizes.get(name)!;
  }
  if (stable) {
    const growth = mayGrow(stable) ? Math.max(0, room - unclaimed) : 0;
    sizes.set(stable.name, Math.min(sizes.get(stable.name)! + left, stable.specReplicas + growth));
  }
  return sizes;
}
