// Finds the steps that no check has followed. A run with such a step has not tested it.
import type { StepResult } from './result.ts';

/** These actions can stop pods, so a test needs no fault beside them. */
const REPLACING_STEPS = ['rollout', 'scale', 'delete', 'release', 'node-upgrade'];

/** True for a fault, and for an action that may have stopped pods. */
export function isDisturbance({ isFault, type, hits }: StepResult): boolean {
  return isFault || (hits > 0 && REPLACING_STEPS.includes(type));
}

/** When the last `exec` step that finished had started, or minus infinity. */
export function lastExecMs(steps: readonly StepResult[]): number {
  return Math.max(
    ...steps.flatMap(({ type, hits, spans }) =>
      type === 'exec' && hits > 0 ? spans.map(({ startMs }) => startMs) : [],
    ),
  );
}

/** True if an `exec` step has checked the cluster after the last fault. */
export function endsWithExec(steps: readonly StepResult[]): boolean {
  const checkedAtMs = lastExecMs(steps);
  return checkedAtMs >= 0 && uncheckedSteps(steps, checkedAtMs).length === 0;
}

export function uncheckedSteps(steps: readonly StepResult[], checkedAtMs: number): StepResult[] {
  const isLater = ({ spans, injectedAtMs = checkedAtMs }: StepResult): boolean =>
    injectedAtMs > checkedAtMs || spans.some(({ startMs }) => startMs >= checkedAtMs);
  return steps.filter((step) => isDisturbance(step) && isLater(step));
}
