// Tracks the attempts of one write that retries and hedging send. A reply describes only its own attempt, unless the
// actor has stored the outcome. So a rejection reaches the caller only if it is final, or if every other attempt is
// known not to have been applied.

import { asTroupeError, decodeReply, HEADER } from '../messaging/envelope.ts';
import {
  isFinal,
  isNotApplied,
  isRefusal,
  staleStampRevision,
  unknownOutcome,
  wasApplied,
  withoutFinal,
} from '../messaging/outcome.ts';
import type { Bus, Headers, Message } from '../messaging/ports.ts';
import { type NumberedRequest, type Session, stampHeader } from '../messaging/session.ts';
import { hasCode, TroupeError } from '../schemas/errors.ts';
import type { Turn } from './send-order.ts';

export class WriteAttempts {
  /** Set when more attempts cannot lead to a definite outcome. */
  isUnresolvable = false;
  private readonly session: Session;
  private readonly numbered: NumberedRequest;
  /** The caller gave the write its ID, so even a first attempt has its outcome stored. */
  private readonly hasKey: boolean;
  private readonly turn: Turn | undefined;
  private sinceRevision: number;
  /** The number of attempts that have been applied, or may still be. */
  private possiblyApplied = 0;

  constructor(session: Session, numbered: NumberedRequest, hasKey: boolean, turn?: Turn) {
    this.turn = turn;
    if (turn) turn.sequence = numbered.sequence;
    this.session = session;
    this.numbered = numbered;
    this.hasKey = hasKey;
    this.sinceRevision = session.revision;
  }

  /** Sends one attempt. Resolves to its reply if that is valid for the whole request, and rejects otherwise. */
  async send(
    bus: Pick<Bus, 'request'>,
    subject: string,
    data: Uint8Array,
    headers: Headers,
    timeoutMs: number,
  ): Promise<Message> {
    const isRetry = this.possiblyApplied > 0;
    const mustStore = isRetry || this.turn?.isPipelined === true;
    const stamp = {
      [HEADER.session]: stampHeader({
        ...this.numbered.stamp(this.sinceRevision, mustStore),
        hasKey: this.hasKey,
        after: this.turn?.predecessor(),
      }),
    };
    this.possiblyApplied += 1;
    let reply: Message;
    try {
      reply = await bus.request(subject, data, { timeoutMs, headers: Object.assign({}, headers, stamp) });
    } catch (error) {
      if (isNotApplied(asTroupeError(error))) this.possiblyApplied -= 1;
      throw error;
    }
    const error = errorIn(reply);
    if (error) return this.classifyError(reply, error, isRetry);
    // A first attempt that changed nothing is not stored, so a second one could still change the object.
    const isStored =
      mustStore || this.hasKey || (reply.headers[HEADER.result] ?? 'unchanged') !== 'unchanged';
    if (isStored || this.possiblyApplied === 1) return reply;
    this.possiblyApplied -= 1;
    throw new TroupeError('TIMEOUT', `${subject}: a copy of the request has not been answered`);
  }

  /** Returns the error to report to the caller. */
  toCallerError(error: unknown): unknown {
    if (!(error instanceof TroupeError)) return error;
    if (isFinal(error)) return withoutFinal(error);
    if (this.possiblyApplied > 0 && isNotApplied(error)) return unknownOutcome(error);
    // A stale stamp is not a rejection of the request: the caller's next attempt gets a new stamp.
    return staleStampRevision(error) === undefined ? error : new TroupeError('UNAVAILABLE', error.message);
  }

  end(): void {
    this.numbered.end();
  }

  private classifyError(reply: Message, error: TroupeError, isRetry: boolean): Message {
    if (isFinal(error) || wasApplied(error)) return reply;
    if (!isNotApplied(error)) return reply;
    this.possiblyApplied -= 1;
    const revision = staleStampRevision(error);
    if (revision !== undefined) this.session.revision = Math.max(this.session.revision, revision);
    if (this.possiblyApplied === 0) {
      this.sinceRevision = this.session.revision;
      return reply;
    }
    const isRejection = isRefusal(error) || revision !== undefined || hasCode(error, 'NO_HOST');
    if (isRejection && (isRetry || this.hasKey)) this.isUnresolvable = true;
    throw isRejection ? unknownOutcome(error) : error;
  }
}

function errorIn(reply: Message): TroupeError | undefined {
  if (reply.headers[HEADER.serviceErrorCode] === undefined) return undefined;
  try {
    decodeReply(reply);
    return undefined;
  } catch (error) {
    return asTroupeError(error);
  }
}
