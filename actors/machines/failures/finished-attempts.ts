// Keeps the `timeoutMs` of `withRetry` from failing an attempt that has finished, while its result is not stored yet.

import type { ActorMessage, ActorRecord, Ref } from '../../runtime/index.ts';

/** The event of the timer that `withRetry` sets for an attempt. */
const ATTEMPT_TIMEOUT = 'xstate.after.timeout.troupe.retry.running';

/**
 * True if the message is a timer that must wait for the result of an attempt. `hasResult` knows the results that wait
 * in this activation. After a crash, the stored cause is the only evidence that the attempt had finished.
 */
export function waitsForResult(
  { origin }: ActorMessage,
  record: ActorRecord | undefined,
  hasResult: (ref: Ref) => boolean,
): boolean {
  if (origin.type !== 'timer' || !record?.actor.machine?.timers) return false;
  const { machine, deadlines, stuck = [] } = record.actor;
  const isStuckOn = (ref: Ref) =>
    stuck.some(({ source }) => source.type === 'invocation' && source.ref === ref);
  // Timers with the same time fire in the order in which they were set, whichever of them the message names.
  const first = Object.keys(deadlines).find((id) => deadlines[id] === deadlines[origin.deadline]);
  return [origin.deadline, first].some((deadline) => {
    const timer = deadline === undefined ? undefined : machine.timers![deadline];
    const attempt =
      timer?.id === ATTEMPT_TIMEOUT ? machine.actors?.[timer.from]?.children?.attempt : undefined;
    return attempt !== undefined && (hasResult(attempt) || isStuckOn(attempt));
  });
}
