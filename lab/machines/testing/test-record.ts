// What a test of `startLab` has done, when its lab stops.
import type { RunProblem, RunTimeline, Violation } from '../../engine/result.ts';
import type { NamedCheck } from './named-check.ts';
import type { TestSteps } from './test-steps.ts';
import type { WriteChecker } from './write-checker.ts';

export interface TestRecord {
  readonly seed: number;
  readonly endMs: number;
  readonly steps: Pick<TestSteps, 'scenario' | 'results' | 'warnings' | 'gaps'>;
  readonly checkers: readonly WriteChecker[];
  readonly checks: readonly NamedCheck[];
  /** The calls that were under way, such as `lab.run`. */
  readonly unawaited: readonly string[];
  /** By workload, when its last rollout finished. */
  readonly rolloutEnds: ReadonlyMap<string, number>;
  readonly timeline: RunTimeline;
  /** Those of the setup, the steps and the Jobs. */
  readonly violations: readonly Violation[];
  readonly exits: readonly RunProblem[];
  readonly jobGaps: readonly RunProblem[];
  readonly warnings: readonly string[];
}
