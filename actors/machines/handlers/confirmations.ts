// Decides who gets the error of a failed call: its caller, or the list of failures. It is never both.
//
// An actor cannot see that a caller has left. So the commit of the failure always puts a dead letter in the outbox, and
// the stored error names it in `details.letter`. A caller confirms the error before it passes it on, and that withdraws
// the dead letter. The outbox waits a moment for this, so normally none is stored. A later confirmation deletes it,
// and is refused if it has been redelivered. If another owner of the actor may be storing it, it is stored and then
// deleted, so that its request ID stops that late copy.
//
// The dead letter of a run with applied calls is not deleted. It becomes an entry for review, which `retry` skips.
// So does that of a run which a deletion has stopped, and that of a call whose rerun the actor has not accepted yet.

import { asTroupeError } from '../../../messaging/envelope.ts';
import { type ActorId, idOfKey } from '../../../messaging/identity.ts';
import { letterOf, redeliveredError, withoutLetter } from '../../../messaging/outcome.ts';
import { WAIT, type WaitRequest } from '../../../messaging/state-wait.ts';
import { LIST_FOR_REVIEW } from '../../../schemas/dead-letter.ts';
import { hasCode, TroupeError } from '../../../schemas/errors.ts';
import {
  type ActorMessage,
  type ActorRecord,
  type ActorReply,
  type Completion,
  DELETE,
  type EventMessage,
  hostMessage,
} from '../../runtime/index.ts';
import type { DurableOwner } from '../definition/definition.ts';
import { deadLetterIdOf } from '../failures/dead-letters.ts';
import { storeFailedCall } from '../failures/failed-calls.ts';
import { finishStoring } from '../failures/letters-under-way.ts';
import { READ } from '../outbox/transport.ts';
import { type Fate, fateAfter } from '../record/fate.ts';
import { outboxOf } from '../record/stored-machine.ts';
import { isRedelivery } from '../xstate/causes.ts';

/** How long the outbox waits for a confirmation. */
const CONFIRM_MS = 1_000;
/** Only a redelivery that has read its dead letter before the deletion can still arrive. */
const MAX_DELETED = 256;
const REDELIVERED = 'troupe.redelivered';
/** Ends the `details.letter` of a failure that stays listed once it is confirmed. No digest has this character. */
export const NEEDS_REVIEW = '+';

/** An option of a rerun: the ID of the failure whose entry is deleted once the rerun is accepted. */
export const RERUN_OF = Symbol('rerunOf');

/** A dead letter that is still in the outbox. */
interface Queued {
  readonly confirmed: AbortController;
  readonly left: Promise<void>;
  leave(): void;
  /** Set if this activation has committed it: the monotonic time until which no owner stores it. */
  unstoredUntilMs?: number;
}

/** The ID of the failure that `details.letter` names. The prefix keeps a caller from naming any other. */
export function failureIdOf(letter: string): string {
  return `call of ${letter}`;
}

/** Records that a dead letter was accepted again, for as long as its caller can ask for the first outcome. */
export function redeliveryMark(from: string): Completion {
  const request = { id: '', type: REDELIVERED, name: idOfKey(from).name, isNameRetained: true } as const;
  return { request, result: { value: { kind: 'Reply', value: true } } };
}

/** The dead letter of the failure with this ID. */
export function letterIdOf({ id, key }: DurableOwner['actor'], failureId: string): ActorId {
  return deadLetterIdOf({ owner: id, id: `${key} ${failureId}` });
}

/** The `details.letter` that the message confirms. A client sends a `wait`, and an outbox a read. */
export function confirmedBy({ event }: ActorMessage): string | undefined {
  const letter =
    event.type === WAIT ? (event.wait as WaitRequest)?.ticket?.letter : event.type === READ && event.letter;
  return typeof letter === 'string' ? letter : undefined;
}

export class Confirmations {
  private readonly owner: DurableOwner;
  /** By the ID of the failure. */
  private readonly queued = new Map<string, Queued>();
  /** The names of the latest dead letters that a confirmation has deleted. */
  private deleted: readonly string[] = [];

  constructor(owner: DurableOwner) {
    this.owner = owner;
  }

  observe(record: ActorRecord | undefined): void {
    if (this.queued.size === 0) return;
    const ids = new Set(failuresIn(record));
    for (const [id, { leave }] of this.queued) if (!ids.has(id)) leave();
  }

  /** `decidedAtMs` is a monotonic time before the commit. */
  committed(id: string, decidedAtMs: number): void {
    this.open(id).unstoredUntilMs = decidedAtMs + CONFIRM_MS;
  }

  /** Resolves to false if the caller has not confirmed the error in time. */
  async isConfirmed(id: string): Promise<boolean> {
    const queued = this.open(id);
    const { signal } = queued.confirmed;
    await this.owner.host.world.clock.sleep(CONFIRM_MS, signal);
    return signal.aborted && this.isUnstored(queued);
  }

  private isUnstored({ unstoredUntilMs = -Infinity }: Queued): boolean {
    return this.owner.host.world.clock.monotonic() < unstoredUntilMs;
  }

  /** Errors: `CONFLICT` for the redelivery of a dead letter that has just been withdrawn. */
  checkTurn(message: ActorMessage): void {
    if (isRedelivery(message) && this.deleted.includes(idOfKey(message.from!).name))
      throw new TroupeError('CONFLICT', 'its caller has got the error meanwhile');
  }

  /** The value of the reply is false if the dead letter was redelivered. Never rejects. */
  confirm(letter: string, isRerun = false): Promise<ActorReply> {
    return this.withdraw(failureIdOf(letter), isRerun).then(
      (fate) => ({ ok: true, value: { kind: 'Reply', value: fate !== 'redelivered' } }),
      (error) => unconfirmed(asTroupeError(error).message),
    );
  }

  /** The reply for a caller that does not confirm errors. It counts as waiting until its request times out. */
  async confirmFor({ untilMs = Infinity }: ActorMessage, error: TroupeError): Promise<ActorReply> {
    if (untilMs < this.owner.host.world.clock.monotonic()) return unconfirmed('the request has expired');
    return this.withdraw(failureIdOf(letterOf(error)!)).then(
      (fate) => ({ ok: false, error: fate === 'redelivered' ? redeliveredError() : withoutLetter(error) }),
      (fault) => unconfirmed(asTroupeError(fault).message),
    );
  }

  private async withdraw(id: string, isRerun = false): Promise<Fate> {
    const { actor, host } = this.owner;
    const isQueued = () => failuresIn(actor.current?.record).includes(id);
    await this.takeTurn();
    const queued = isQueued() && !actor.current!.record.actor.isPaused ? this.open(id) : undefined;
    const { record } = actor.current ?? {};
    if (!isRerun) queued?.confirmed.abort();
    await queued?.left;
    if (actor.closed || isQueued()) throw new TroupeError('UNAVAILABLE', 'its actor is paused or has moved');
    if (queued?.confirmed.signal.aborted && this.isUnstored(queued)) return fateAfter('awaited', 'confirmed');
    const message = outboxOf(record)?.messages?.find((one) => 'to' in one && one.failure?.id === id);
    if (message) await storeFailedCall(this.owner, message as EventMessage, record!.object.metadata.uid!);
    else await finishStoring(host, id);
    const letter = letterIdOf(actor, id);
    const event = isRerun || id.endsWith(NEEDS_REVIEW) ? LIST_FOR_REVIEW : { type: DELETE, body: {} };
    try {
      await host.router.ask(letter, { ...event, isWithdrawal: true }, { from: actor.key });
    } catch (error) {
      if (!hasCode(error, 'NOT_FOUND')) throw error;
    }
    this.deleted = [...this.deleted, letter.name].slice(-MAX_DELETED);
    await this.takeTurn();
    const mark = await actor.outcomeOf(letter.name, REDELIVERED);
    return fateAfter('kept', mark && 'retried', 'confirmed');
  }

  /** Resolves when the record is loaded, and the earlier messages are committed. */
  private async takeTurn(): Promise<void> {
    const { actor, host } = this.owner;
    const reply = await new Promise<ActorReply>((answer) =>
      actor.deliver(hostMessage(host.nextId(), { type: READ, isTurn: true }, answer)),
    );
    if (!reply.ok) throw reply.error;
  }

  private open(id: string): Queued {
    if (!this.queued.has(id)) {
      let leave!: () => void;
      const left = new Promise<void>((resolve) => {
        leave = () => resolve(void this.queued.delete(id));
      });
      this.queued.set(id, { confirmed: new AbortController(), left, leave });
    }
    return this.queued.get(id)!;
  }
}

function failuresIn(record: ActorRecord | undefined): string[] {
  return outboxOf(record)?.messages?.flatMap((one) => ('to' in one && one.failure?.id) || []) ?? [];
}

function unconfirmed(why: string): ActorReply {
  const text = `the outcome of the call cannot be confirmed: ${why}; repeat it with the same ID`;
  return { ok: false, error: new TroupeError('TIMEOUT', text) };
}
