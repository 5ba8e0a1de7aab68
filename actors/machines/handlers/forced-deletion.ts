// A forced deletion drops a record without a step. This keeps the work in it that has applied calls.

import { type ActorId, keyOf } from '../../../messaging/identity.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import type { ActorRecord, EventMessage } from '../../runtime/index.ts';
import { storeUntilStopped } from '../failures/dead-letters.ts';
import { failureMessage, letterOfFailure } from '../failures/failed-calls.ts';
import { fateOf } from '../record/fate.ts';
import { HANDLER, runningCallOf } from '../record/stored-call.ts';
import { outboxOf } from '../record/stored-machine.ts';
import { isLetter } from '../record/stored-outbox.ts';
import { deletedError, failedRunOf, sentCallOf } from './failed-runs.ts';

/** `record` is that of an actor from `defineHandlers`. It tries until the host stops. */
export async function keepPartlyApplied(
  host: Parameters<typeof storeUntilStopped>[0],
  id: ActorId,
  record: ActorRecord,
): Promise<void> {
  const uid = record.object.metadata.uid!;
  const failures = (outboxOf(record)?.messages ?? []).filter(isLetter) as EventMessage[];
  const running = runningCallOf(record);
  if (running && record.actor.machine?.children?.[HANDLER] !== undefined) {
    const run = JSON.stringify(failedRunOf(record));
    const call = {
      ...sentCallOf(record, running),
      id: `deletion of ${uid}`,
      error: deletedError(running),
      run,
    };
    failures.push(failureMessage({ key: keyOf(id) }, call));
  }
  // A redelivery that waits for its turn has the only record of its failed run.
  for (const { id: sent, from, caller, event, run, notes } of record.actor.deferred ?? []) {
    if (run === undefined) continue;
    const error = new TroupeError('NOT_FOUND', 'the actor was deleted while it deferred the event');
    failures.push(failureMessage({ key: keyOf(id) }, { id: sent, from, caller, event, run, notes, error }));
  }
  for (const message of failures) {
    // Its caller may get the error, so `retry` must not apply it.
    const event = fateOf(message.failure!) === 'awaited' ? 'confirmed' : 'callerLeft';
    const letter = letterOfFailure(id, message, uid, event);
    if (letter.calls) await storeUntilStopped(host, letter);
  }
}
