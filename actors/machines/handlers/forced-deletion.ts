// A forced deletion drops a record without a step. This keeps the work in it that has applied calls.
//
// Its dead letter must follow the removal, or `retry` could apply work that is still running. A crash between the two
// would hide the calls, so an entry for review, which nothing applies, names them from before the removal.

import { type ActorId, keyOf } from '../../../messaging/identity.ts';
import { NO_RUN } from '../../../schemas/dead-letter.ts';
import type { ActorRecord, EventMessage } from '../../runtime/index.ts';
import { type FailedMessage, storeDeadLetter, storeUntilStopped } from '../failures/dead-letters.ts';
import { failureMessage, letterOfFailure } from '../failures/failed-calls.ts';
import { withdrawEntry } from '../failures/reviews.ts';
import { fateOf, marksOf } from '../record/fate.ts';
import { HANDLER, runningCallOf } from '../record/stored-call.ts';
import { droppedError } from '../record/stored-deferred.ts';
import { outboxOf } from '../record/stored-machine.ts';
import { isLetter } from '../record/stored-outbox.ts';
import { deletedError, failedRunOf, sentCallOf } from './failed-runs.ts';

type Host = Parameters<typeof storeUntilStopped>[0];

/** The work that one request keeps, over all its attempts to remove the record. */
export class PartlyApplied {
  private readonly host: Host;
  private readonly requestId: string;
  private readonly entries = new Map<string, FailedMessage>();

  constructor(host: Host, requestId: string) {
    this.host = host;
    this.requestId = requestId;
  }

  /** Precedes the removal. Each entry is stored once, so that a busy actor cannot overtake every attempt. */
  async list(letters: readonly FailedMessage[]): Promise<void> {
    const unlisted = letters.filter(({ id }) => !this.entries.has(id));
    await Promise.all(
      unlisted.map((letter) => {
        const id = `${letter.id} before ${this.requestId}`;
        const entry: FailedMessage = {
          ...letter,
          id,
          run: NO_RUN,
          review: 'PartlyApplied',
          ...marksOf('listed'),
        };
        this.entries.set(letter.id, entry);
        return storeDeadLetter(this.host, entry);
      }),
    );
  }

  /** Replaces the entries with the dead letters of a removed record. It tries until the host stops. */
  async replaceWith(letters: readonly FailedMessage[]): Promise<void> {
    for (const letter of letters) await storeUntilStopped(this.host, letter);
    if (this.host.stopped.aborted) return;
    for (const entry of this.entries.values()) await withdrawEntry(this.host, entry);
  }
}

/** The dead letters of the work that has applied calls. `record` is that of an actor from `defineHandlers`. */
export function partlyAppliedIn(id: ActorId, record: ActorRecord): FailedMessage[] {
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
    const error = droppedError();
    failures.push(failureMessage({ key: keyOf(id) }, { id: sent, from, caller, event, run, notes, error }));
  }
  return failures.flatMap((message) => {
    // Its caller may get the error, so `retry` must not apply it.
    const event = fateOf(message.failure!) === 'awaited' ? 'confirmed' : 'callerLeft';
    const letter = letterOfFailure(id, message, uid, event);
    return letter.calls ? letter : [];
  });
}
