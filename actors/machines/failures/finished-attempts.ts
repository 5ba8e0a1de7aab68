// Keeps the `timeoutMs` of `withRetry` from failing an attempt that has finished, while its result is not stored yet.

import type { ActorRecord, Ref, StuckCause } from '../../runtime/index.ts';
import { ATTEMPT_TIMEOUT } from '../invocations/retry.ts';

/** The causes of an invocation that has no result. */
const UNFINISHED: readonly StuckCause['reason'][] = ['KeepsFailing', 'NoResult'];

/**
 * True if the timer must wait for the result of an attempt. `invocations` knows the results that wait
 * in this activation. After a crash, the stored cause is the only evidence that the attempt had finished.
 */
export function waitsForResult(
  id: string,
  { actor: { machine, deadlines, stuck = [] } }: ActorRecord,
  invocations: { hasResult(ref: Ref): boolean } | undefined,
): boolean {
  if (!machine?.timers) return false;
  const isStuckOn = (ref: Ref) =>
    stuck.some(
      ({ source, reason }) =>
        source.type === 'invocation' && source.ref === ref && !UNFINISHED.includes(reason),
    );
  // Timers with the same time fire in the order in which they were set, whichever of them the message names.
  const first = Object.keys(deadlines).find((one) => deadlines[one] === deadlines[id]);
  return [id, first].some((deadline) => {
    const timer = deadline === undefined ? undefined : machine.timers![deadline];
    const attempt =
      timer?.id === ATTEMPT_TIMEOUT ? machine.actors?.[timer.from]?.children?.attempt : undefined;
    return attempt !== undefined && (invocations?.hasResult(attempt) || isStuckOn(attempt));
  });
}
