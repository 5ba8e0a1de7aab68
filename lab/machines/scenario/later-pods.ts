// Decides which side of a traffic fault a pod joins if it is created while the fault lasts. Each name is judged once,
// so a label that moves in a failover moves no pod across a partition.
import type { Pod } from '../../../schemas/pod/kind.ts';
import { isKind, labelOf, type ObjectIndex, pathOf } from '../../engine/objects.ts';
import { isFinished } from '../../engine/state.ts';
import { countAmong, type TargetedFault, targetMatcher } from '../../engine/targets.ts';
import type { FaultTarget, Injection } from '../../engine/world.ts';
import type { Count, Target } from '../../scenarios/scenario.ts';

const MAX_LATER_PODS = 1_000;

export interface LaterPod {
  readonly side: 'targets' | 'peers';
  /** `namespace/name` */
  readonly name: string;
}

/** Returns an idempotent function that stops following, and reports the pods that a side has missed. */
export function followLaterPods(
  fault: TargetedFault,
  { targets, peers, gap }: Pick<Injection, 'targets' | 'peers' | 'gap'>,
  objects: ObjectIndex,
  add: (pod: LaterPod) => void,
): () => void {
  const sides = new Map<LaterPod['side'], Side>();
  // The scheduler itself waits for further targets in a state.
  if (targets[0]?.kind === 'Pod' && !fault.target.state)
    sides.set('targets', new Side(objects, fault.target, fault.count, targets));
  if (peers?.[0]?.kind === 'Pod' && 'peers' in fault && fault.peers)
    sides.set('peers', new Side(objects, fault.peers, fault.peerCount ?? 'all', peers));
  // A step that lies between each pair of its targets has one fault for each, and a later pod has none of its own.
  const paired = sides.get('targets')?.isBelowCount(fault.roundsUp) ? sides.get('targets') : undefined;
  const seen = new Set(objects.list('Pod').map(pathOf));
  const maxSeen = seen.size + MAX_LATER_PODS;
  const unsubscribe = objects.onChange(({ object: pod }) => {
    const name = pathOf(pod);
    if (!isKind(pod, 'Pod') || seen.has(name) || sides.size === 0) return;
    if (seen.size >= maxSeen)
      return gap(`follows only the first ${MAX_LATER_PODS} new pods. Let it end earlier`);
    seen.add(name);
    for (const [key, side] of sides) {
      if (!side.selects(pod)) continue;
      if (pod.spec?.hostNetwork)
        return gap(`does not affect the new pod ${name}, which uses hostNetwork. Select its Node`);
      if (side === paired)
        gap(`does not have the new pod ${name} among its targets. To include it, set count to all`);
      else if (side.admit(pod)) return add({ side: key, name });
    }
  });
  return () => {
    unsubscribe();
    for (const [key, side] of sides)
      for (const workload of side.missedWorkloads())
        gap(
          `lost one of its ${key} in ${workload}, and does not have the replacement among them. Select all its pods`,
        );
    sides.clear();
  };
}

class Side {
  readonly #objects: ObjectIndex;
  readonly #isMatch: ReturnType<typeof targetMatcher>;
  readonly #count: Count;
  readonly #names: Set<string>;
  /** By workload, how many of its pods were chosen. Infinite if all were. */
  readonly #shares = new Map<string, number>();
  readonly #refused = new Set<string>();

  constructor(objects: ObjectIndex, target: Target, count: Count, chosen: readonly FaultTarget[]) {
    this.#objects = objects;
    this.#isMatch = targetMatcher(target);
    this.#count = count;
    this.#names = new Set(chosen.map(({ name }) => name));
    const pods = this.#activePods();
    for (const workload of new Set(pods.map((pod) => this.#workloadOf(pod)))) {
      const members = this.#membersIn(workload);
      const isWhole = members === pods.filter((pod) => this.#workloadOf(pod) === workload).length;
      this.#shares.set(workload, isWhole ? Number.POSITIVE_INFINITY : members);
    }
  }

  selects(pod: Pod): boolean {
    return [pod, ...this.#objects.controllersOf(pod)].some((object) => this.#isMatch({ key: '', object }));
  }

  isBelowCount(roundsUp?: boolean): boolean {
    const { length } = this.#activePods().filter((pod) => this.selects(pod));
    return this.#names.size < Math.min(length, countAmong(this.#count, length, roundsUp));
  }

  admit(pod: Pod): boolean {
    const workload = this.#workloadOf(pod);
    const isAdmitted = this.#count === 'all' || this.#hasVacancy(workload);
    if (isAdmitted) this.#names.add(pathOf(pod));
    else this.#refused.add(workload);
    return isAdmitted;
  }

  /** A rollout can create a replacement before its place on the side is free. */
  missedWorkloads(): string[] {
    return [...this.#refused].filter((workload) => this.#hasVacancy(workload));
  }

  #hasVacancy(workload: string): boolean {
    return this.#membersIn(workload) < (this.#shares.get(workload) ?? 0);
  }

  #membersIn(workload: string): number {
    return this.#activePods().filter(
      (pod) => this.#names.has(pathOf(pod)) && this.#workloadOf(pod) === workload,
    ).length;
  }

  #activePods(): Pod[] {
    return this.#objects.list('Pod').filter((pod) => !isFinished(pod) && !pod.metadata.deletionTimestamp);
  }

  #workloadOf(pod: Pod): string {
    return labelOf(this.#objects.controllersOf(pod).at(-1) ?? pod);
  }
}
