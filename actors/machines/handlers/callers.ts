// The callers that wait for the handlers of one activation. The runtime holds each until the commit of its outcome.
// This translates that outcome, and gives a caller with `until` its ticket early if the handler takes long.

import { asTroupeError, HEADER, type Reply } from '../../../messaging/envelope.ts';
import { keyOf } from '../../../messaging/identity.ts';
import {
  appliedWithoutResult,
  asFinal,
  letterOf,
  wasApplied,
  withoutRun,
} from '../../../messaging/outcome.ts';
import type { Timer } from '../../../messaging/ports.ts';
import { WAIT, type WaitRequest, type WaitTicket } from '../../../messaging/state-wait.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { type ActorMessage, type ActorReply, hasKey } from '../../runtime/index.ts';
import type { DurableOwner } from '../definition/definition.ts';
import { withdrawReview } from '../failures/reviews.ts';
import { optionsOfRun, READ } from '../outbox/transport.ts';
import { RETURNED, type RunningCall, runningCallOf } from '../record/stored-call.ts';
import { hasOption } from '../record/stored-deferred.ts';
import {
  awaitsHandler,
  isSendPending,
  lostResult,
  nameOfSend,
  outcomeOfTicket,
  ticketReply,
  withErrorAsResult,
} from './call-outcomes.ts';
import {
  Confirmations,
  confirmedBy,
  failureIdOf,
  letterIdOf,
  NEEDS_REVIEW,
  RERUN_OF,
} from './confirmations.ts';

/** A call that ends within this time needs no second request and no receipt. */
const TICKET_DELAY_MS = 100;
/** An option of a message whose reply is translated already. */
const IS_RECEIVED = Symbol('isReceived');
const HEADERS = { [HEADER.result]: 'configured' };

export class Callers {
  private readonly owner: DurableOwner;
  /** The unanswered messages with `until`. Each is also in one of the activation's bounded queues. */
  private readonly unanswered = new Set<ActorMessage>();
  private timer: Timer | undefined;
  /** The ID of the running call's request, if this activation has started it and has issued no ticket. */
  private withoutTicket: string | undefined;
  /** While a commit that may end the call is under way, the ID of its message. */
  private endingId: string | undefined;
  /** Created when a call fails. */
  confirmations: Confirmations | undefined;

  constructor(owner: DurableOwner) {
    this.owner = owner;
  }

  get running(): RunningCall | undefined {
    return runningCallOf(this.owner.actor.current?.record);
  }

  openConfirmations(): Confirmations {
    this.confirmations ??= new Confirmations(this.owner);
    return this.confirmations;
  }

  /** Returns the message to queue. */
  receive(message: ActorMessage): ActorMessage {
    if (mayEndCall(message)) {
      const answer = (reply: ActorReply) => {
        message.answer(reply);
        // A full mailbox refuses other such messages during that commit.
        if (this.endingId === message.id) this.endingId = undefined;
        this.startTimer();
      };
      return { ...message, answer };
    }
    const letter = confirmedBy(message);
    if (letter !== undefined) {
      const answer = () => void this.openConfirmations().confirm(letter).then(message.answer);
      return { ...message, event: { type: READ, isTurn: true }, answer };
    }
    if (message.event.type === WAIT)
      return { ...message, answer: (reply) => this.answerWait(message, reply) };
    if (!awaitsHandler(this.owner.definition, message) || hasOption(message, IS_RECEIVED)) return message;
    const options = { ...message.options, [IS_RECEIVED]: true };
    if (!message.options!.until)
      return this.withReruns({ ...message, options, answer: (reply) => this.answerAsk(message, reply) });
    this.unanswered.add(message);
    if (this.running?.request?.id === message.id) this.startTimer();
    return this.withReruns({
      ...message,
      options,
      answer: (reply) => {
        if (reply.ok || !wasApplied(reply.error) || !hasKey(message.origin)) this.answerUntil(message, reply);
        else void this.replyAfterSend(message).then((found) => this.answerUntil(message, found ?? reply));
      },
    });
  }

  private withReruns(given: ActorMessage): ActorMessage {
    const message = this.withLastOutcome(given);
    if (!hasKey(message.origin)) return message;
    const answer = (reply: ActorReply) =>
      reply.ok || reply.receipt === undefined
        ? message.answer(reply)
        : void this.rerun(message, reply.error, reply.receipt);
    return this.withLastOutcome({ ...message, answer });
  }

  /** If an operator has retried the failed call, and that run has ended, its outcome replaces the stored error. */
  private withLastOutcome(message: ActorMessage): ActorMessage {
    if (!hasKey(message.origin)) return message;
    const { actor } = this.owner;
    const answer = (reply: ActorReply): void => {
      const letter = reply.ok ? undefined : letterOf(reply.error);
      if (reply.ok || letter === undefined) return void message.answer(reply);
      const name = nameOfSend(keyOf(letterIdOf(actor, failureIdOf(letter))));
      actor.outcomeOf(name, message.event.type).then(
        (next) => {
          if (!next) message.answer(reply);
          else answer(next.ok || next.error.code !== 'STEP_FAILED' ? next : { ...reply, error: next.error });
        },
        // The confirmation of this error still finds out whether the call was retried.
        () => message.answer(reply),
      );
    };
    return { ...message, answer };
  }

  /**
   * Delivers a repeat again, with the run that has failed. It first lists the dead letter for review, so that `retry`
   * cannot apply the call as well. If it cannot continue that run, the repeat gets the stored outcome.
   */
  private async rerun(message: ActorMessage, error: TroupeError, receipt: number): Promise<void> {
    const { actor } = this.owner;
    const letter = letterOf(error);
    const { run, callCount } = optionsOfRun(String(error.details.run));
    if (error.details.run === undefined || callCount) return actor.deliver({ ...message, replaces: 0 });
    const withdrawal =
      letter === undefined ? undefined : await this.openConfirmations().confirm(letter, true);
    if (withdrawal && !withdrawal.ok) return message.answer(withdrawal);
    const wasRetried = (withdrawal?.value as Reply | undefined)?.value === false;
    // An entry with calls is deleted by the run that accounts for them.
    const failureId = letter?.endsWith(NEEDS_REVIEW) === false ? failureIdOf(letter) : undefined;
    const answer = (reply: ActorReply) => {
      // A mutation that refuses has no step to delete the entry.
      if (failureId && !reply.ok && reply.error.details.refused) void withdrawReview(this.owner, failureId);
      message.answer(reply);
    };
    const options = { ...message.options, run, [RERUN_OF]: failureId };
    actor.deliver({ ...message, options, answer, replaces: wasRetried ? 0 : receipt });
  }

  /** The outcome of the `send` that this message repeats, or a ticket for it. Never rejects. */
  private async replyAfterSend({ id, event }: ActorMessage): Promise<ActorReply | undefined> {
    const { actor } = this.owner;
    const record = actor.current?.record;
    if (!record || !isSendPending(record, id))
      return actor.outcomeOf(nameOfSend(id), event.type).catch(() => undefined);
    const visits = { [RETURNED]: (record.actor.visits?.[RETURNED]?.count ?? 0) + 1 };
    return { ok: true, value: ticketReply({ uid: record.object.metadata.uid ?? '', visits, sendId: id }) };
  }

  /** False only if no caller can have the ticket of the running call. */
  mayHaveTicket({ request }: RunningCall): boolean {
    return !request || request.id !== this.withoutTicket;
  }

  /** Issues no ticket until the message that may end the call is answered, since its decision relies on that. */
  suspend(messageId = ''): void {
    this.endingId = messageId;
    this.timer?.cancel();
    this.timer = undefined;
  }

  /** `id` is that of the request that this activation has started; undefined after a load. */
  started(id: string | undefined): void {
    this.withoutTicket = id;
    this.endingId = undefined;
    this.startTimer();
  }

  private startTimer(): void {
    if (this.endingId !== undefined || this.unanswered.size === 0 || !this.running?.ticket) return;
    this.timer ??= this.owner.host.world.clock.after(TICKET_DELAY_MS, () => this.issueTickets());
  }

  private issueTickets(): void {
    const { request, ticket } = this.running ?? {};
    this.timer = undefined;
    for (const message of this.unanswered) {
      if (!ticket || message.id !== request?.id || message.event.type !== request.type) continue;
      // Its turn may refuse it.
      if (message.digest !== request.digest && request.digest !== undefined) continue;
      if (this.owner.actor.mayRerun(message)) {
        this.startTimer();
        continue;
      }
      this.withoutTicket = undefined;
      this.answerUntil(message, { ok: true, value: ticketReply({ ...ticket, heldMs: TICKET_DELAY_MS }) });
    }
  }

  /** Passes the reply on. If the caller will not confirm its error, that is done for it first. */
  private whenConfirmed(
    message: ActorMessage,
    confirms: unknown,
    given: ActorReply,
    answer: (reply: ActorReply) => void,
  ): void {
    const reply =
      given.ok || message.origin.type === 'outbox' ? given : { ...given, error: withoutRun(given.error) };
    if (reply.ok || confirms || !letterOf(reply.error)) answer(reply);
    else void this.openConfirmations().confirmFor(message, reply.error).then(answer);
  }

  private answerWait(message: ActorMessage, given: ActorReply): void {
    const { ticket, event = {} } = (message.event.wait ?? {}) as Partial<WaitRequest>;
    const confirms = ticket?.confirms && !withErrorAsResult(given, event).ok;
    this.whenConfirmed(message, confirms, given, (reply) => message.answer(withErrorAsResult(reply, event)));
  }

  private answerUntil(message: ActorMessage, given: ActorReply): void {
    if (!this.unanswered.delete(message)) return;
    const { event, options } = message;
    const confirms = options!.confirms && !withErrorAsResult(given, event).ok;
    this.whenConfirmed(message, confirms, given, (reply) =>
      this.answerWithTicket(message, withErrorAsResult(reply, event)),
    );
  }

  private answerWithTicket(message: ActorMessage, reply: ActorReply): void {
    const result = reply.ok && (reply.value as Reply).value;
    if (!result) return void message.answer(reply);
    const { object, actor } = this.owner.actor.current?.record ?? {};
    const visits = { [RETURNED]: actor?.visits?.[RETURNED]?.count ?? 0 };
    const uid = object?.metadata.uid ?? '';
    const ticket = ticketIn(reply) ?? { uid, visits, result: { ...result, call: message.event.call } };
    message.answer({ ok: true, value: ticketReply(ticket), headers: HEADERS });
  }

  /** The stored reply is a ticket if the first request with this ID had `until`. */
  private answerAsk(message: ActorMessage, reply: ActorReply): void {
    const ticket = ticketIn(reply);
    const answer = (outcome: ActorReply) =>
      this.whenConfirmed(message, message.options!.confirms, outcome, (confirmed) =>
        message.answer(message.origin.type === 'outbox' ? withLossAsError(confirmed) : confirmed),
      );
    if (!ticket) return void answer(reply);
    outcomeOfTicket(this.owner.actor, { ticket, event: message.event }).then(
      (outcome) => answer(outcome ?? lostResult()),
      (error) => message.answer({ ok: false, error: appliedWithoutResult(asTroupeError(error).message) }),
    );
  }
}

/** True for the result of a handler, and for the timeout of an attempt. */
export function mayEndCall({ origin: { type }, event }: ActorMessage): boolean {
  return type === 'report' || type === 'timer' || event.type === 'actor.cancel';
}

/** An outbox takes an applied event for a success, but a handler whose outcome is lost may have thrown. */
function withLossAsError(reply: ActorReply): ActorReply {
  if (reply.ok || !wasApplied(reply.error)) return reply;
  const { message, details } = reply.error;
  return { ok: false, error: asFinal(new TroupeError('UNREACHABLE', message, { details })) };
}

function ticketIn(reply: ActorReply): WaitTicket | undefined {
  const value = reply.ok ? ((reply.value as Reply).value as WaitTicket | undefined) : undefined;
  return value?.visits && value;
}
