// The two shapes of placement's parts. A filter says why a node is not for a pod, a score how good one is;
// each is made ready once for a pod and its scene, and is left out when it has nothing to say, so that a pod
// pays for no rule but its own.
import type { Refusal } from './refusals.ts';
import type { Candidate, Scene } from './scene.ts';
import type { Wanted } from './wanted.ts';

/** Undefined: nothing to check. */
export type Filter = (pod: Wanted, scene: Scene) => ((node: Candidate) => Refusal | undefined) | undefined;

/** As many as there are nodes. */
export interface Numbers {
  readonly length: number;
  readonly [index: number]: number;
}

/** One number from 0 to 100 for each node; undefined: all nodes are the same to it. */
export type Score = (pod: Wanted, scene: Scene, nodes: readonly Candidate[]) => Numbers | undefined;

/** Stretches what was counted to 0 to 100. */
export function stretched(values: readonly number[]): readonly number[] | undefined {
  let [least, most] = [Number.POSITIVE_INFINITY, Number.NEGATIVE_INFINITY];
  for (const value of values) {
    least = Math.min(least, value);
    most = Math.max(most, value);
  }
  return most > least ? values.map((value) => (100 * (value - least)) / (most - least)) : undefined;
}
