// The form in which the monitor evaluates built-in and users' invariants.
import type { ClusterState } from './state.ts';

export interface Problem {
  /** Problems of one check with the same subject count as one gap. */
  readonly subject: string;
  readonly message: string;
  /** Labels of the objects involved. */
  readonly related: readonly string[];
}

export interface Check {
  readonly id: string;
  readonly name: string;
  readonly mode: 'always' | 'eventually';
  /** `always`: how long a problem may last. `eventually`: the time allowed after the fault phase. */
  readonly limitMs: number;
  /** It depends on more than the cluster, so it also runs every second. */
  readonly isPolled?: boolean;
  problems(state: ClusterState): readonly Problem[];
}
