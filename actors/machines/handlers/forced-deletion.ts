// A forced deletion drops a record without a step. This keeps the work in it that has applied calls.
//
// Its dead letter must follow the removal, or `retry` could apply work that is still running. A crash between the two
// would hide the calls, so an entry for review, which nothing applies, names them from before the removal.

import { type ActorId, keyOf } from '../../../messaging/identity.ts';
import { hasCode, TroupeError } from '../../../schemas/errors.ts';
import type { ActorRecord, EventMessage, Runtime } from '../../runtime/index.ts';
import { type FailedMessage, storeDeadLetter, storeUntilStopped } from '../failures/dead-letters.ts';
import { failureMessage, letterOfFailure } from '../failures/failed-calls.ts';
import { withdrawEntry } from '../failures/reviews.ts';
import { fateOf, marksOf } from '../record/fate.ts';
import { HANDLER, runningCallOf } from '../record/stored-call.ts';
import { droppedError } from '../record/stored-deferred.ts';
import { outboxOf } from '../record/stored-machine.ts';
import { isLetter } from '../record/stored-outbox.ts';
import { deletedError, failedRunOf, sentCallOf } from './failed-runs.ts';

/** Longer than a lease, since the owner of an entry may have died. The removal then goes ahead without the entry. */
const ENTRY_MS = 7_000;
/** A list after the reply usually has the dead letters. */
const LETTERS_MS = 1_000;

type Host = Parameters<typeof storeUntilStopped>[0] & Pick<Runtime, 'nextId'>;

/** The work that one request keeps, over all its attempts to remove the record. */
export class PartlyApplied {
  private readonly host: Host;
  private readonly warn: (error: unknown) => void;
  private entries: Promise<FailedMessage[]> | undefined;
  private mayBeRemoved = false;

  constructor(host: Host, warn: (error: unknown) => void) {
    this.host = host;
    this.warn = warn;
  }

  /** Errors: those of `remove`; `UNAVAILABLE` if the host stops first. */
  async keepAround(remove: () => Promise<void>, letters: readonly FailedMessage[]): Promise<void> {
    // Only one attempt waits, or a busy actor could overtake them all.
    if (letters.length > 0 && !this.entries) {
      this.entries = Promise.all(letters.map((letter) => this.list(letter)));
      await this.waitFor(this.entries, ENTRY_MS);
      if (this.host.stopped.aborted) throw new TroupeError('UNAVAILABLE', 'the host has stopped');
    }
    this.mayBeRemoved = true;
    try {
      await remove();
    } catch (error) {
      this.mayBeRemoved = !hasCode(error, 'STALE_REVISION');
      throw error;
    }
    if (this.entries) await this.waitFor(this.replaceWith(letters), LETTERS_MS);
  }

  /** Withdraws the entries of a request that has certainly removed nothing. */
  end(): void {
    if (this.entries && !this.mayBeRemoved) void this.replaceWith([]);
  }

  private async list(letter: FailedMessage): Promise<FailedMessage> {
    const id = `${letter.id} before ${this.host.nextId()}`;
    const entry: FailedMessage = {
      ...letter,
      id,
      run: undefined,
      review: 'PartlyApplied',
      ...marksOf('listed'),
    };
    await storeDeadLetter(this.host, entry).catch(this.warn);
    return entry;
  }

  /** It tries until the host stops, and never rejects. */
  private async replaceWith(letters: readonly FailedMessage[]): Promise<void> {
    for (const letter of letters) await storeUntilStopped(this.host, letter);
    if (this.host.stopped.aborted) return;
    for (const entry of await this.entries!) await withdrawEntry(this.host, entry);
  }

  private waitFor(work: Promise<unknown>, withinMs: number): Promise<void> {
    return new Promise((resolve) => {
      const timer = this.host.world.clock.after(withinMs, resolve);
      void work.then(() => timer.cancel()).then(() => resolve());
    });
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
