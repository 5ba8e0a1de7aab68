// The two kinds of scheduler plugin. A filter reports why a node is infeasible for a pod, and a score ranks feasible
// nodes. Each is prepared once per pod and snapshot, and is skipped when it does not apply, so a pod pays only for the
// rules that it uses.

import type { PodInfo } from './pod-info.ts';
import type { Refusal } from './refusals.ts';
import type { Candidate, SchedulerSnapshot } from './scheduler-snapshot.ts';

/** Returns undefined when the filter does not apply to the pod. */
export type Filter = (
  pod: PodInfo,
  snapshot: SchedulerSnapshot,
) => ((node: Candidate) => Refusal | undefined) | undefined;

/** One score per node, in the order of the nodes. */
export interface NodeScores {
  readonly length: number;
  readonly [index: number]: number;
}

/** Returns a score from 0 to 100 for each node, or undefined when all nodes score the same. */
export type Score = (
  pod: PodInfo,
  snapshot: SchedulerSnapshot,
  nodes: readonly Candidate[],
) => NodeScores | undefined;

/** Scales the values to the range from 0 to 100. */
export function normalizeScores(values: readonly number[]): readonly number[] | undefined {
  let [min, max] = [Number.POSITIVE_INFINITY, Number.NEGATIVE_INFINITY];
  for (const value of values) {
    min = Math.min(min, value);
    max = Math.max(max, value);
  }
  return max > min ? values.map((value) => (100 * (value - min)) / (max - min)) : undefined;
}
