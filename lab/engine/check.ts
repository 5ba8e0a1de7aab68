// The common interface through which the monitor evaluates built-in and user-defined invariants.
import type { ViolationDetails } from './result.ts';
import type { ClusterState } from './state.ts';

export interface Problem {
  /** Problems of one check with the same subject count as one gap: a period in which the invariant does not hold. */
  readonly subject: string;
  readonly message: string;
  /** Labels of the objects involved. */
  readonly related: readonly string[];
  readonly details?: ViolationDetails;
  /** What the option `accept` calls it. */
  readonly name?: string;
  /** The check gave no verdict, so the run goes on and has a gap. */
  readonly isGap?: boolean;
}

export interface Check {
  readonly id: string;
  readonly name: string;
  readonly mode: 'always' | 'eventually';
  /** `always`: how long a problem may last. `eventually`: the time allowed after the fault phase. */
  readonly limitMs: number;
  /** True if the check depends on more than the cluster's state, so that it must also run every second. */
  readonly isPolled?: boolean;
  problems(state: ClusterState): readonly Problem[];
}
