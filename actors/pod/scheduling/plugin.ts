// The two kinds of scheduler plugin. A filter reports why a node is infeasible for a pod, and a score ranks feasible
// nodes. Each is prepared once per pod and snapshot, and is skipped when it does not apply, so a pod pays only for the
// rules that it uses.
import type { Refusal } from './refusals.ts';
import type { Candidate, Scene } from './scene.ts';
import type { Wanted } from './wanted.ts';

/** Returns undefined when the filter does not apply to the pod. */
export type Filter = (pod: Wanted, scene: Scene) => ((node: Candidate) => Refusal | undefined) | undefined;

/** One score per node, in the order of the nodes. */
export interface Numbers {
  readonly length: number;
  readonly [index: number]: number;
}

/** Returns a score from 0 to 100 for each node, or undefined when all nodes score the same. */
export type Score = (pod: Wanted, scene: Scene, nodes: readonly Candidate[]) => Numbers | undefined;

/** Scales the values to the range from 0 to 100. */
export function stretched(values: readonly number[]): readonly number[] | undefined {
  let [least, most] = [Number.POSITIVE_INFINITY, Number.NEGATIVE_INFINITY];
  for (const value of values) {
    least = Math.min(least, value);
    most = Math.max(most, value);
  }
  return most > least ? values.map((value) => (100 * (value - least)) / (most - least)) : undefined;
}
