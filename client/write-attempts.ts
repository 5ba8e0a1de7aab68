// Stamps and sends the attempts of one write, which overlap because of hedging. A reply reaches the caller only if it
// is valid for the whole write: the actor has stored it, or no other attempt may be applied (messaging/attempts.ts).

import { Attempts } from '../messaging/attempts.ts';
import { asTroupeError, decodeReply, HEADER } from '../messaging/envelope.ts';
import {
  isFinal,
  isNotApplied,
  isRefusal,
  predatesRequest,
  staleStampRevision,
  unknownOutcome,
  withoutFinal,
} from '../messaging/outcome.ts';
import type { Bus, Clock, Message } from '../messaging/ports.ts';
import { type NumberedRequest, type Session, stampHeader } from '../messaging/session.ts';
import { hasCode, TroupeError } from '../schemas/errors.ts';
import type { Turn } from './send-order.ts';

export class WriteAttempts {
  /** The rejection of an attempt whose outcome had to be stored, and was not. */
  private unstoredRejection: TroupeError | undefined;
  private readonly clock: Clock;
  /** The wall-clock and the monotonic time before the first attempt. */
  private readonly sentAt: number;
  private readonly startedAt: number;
  private readonly session: Session;
  private readonly numbered: NumberedRequest;
  /** The caller gave the write its ID, so even a first attempt has its outcome stored. */
  private readonly hasKey: boolean;
  readonly turn: Turn | undefined;
  private sinceRevision: number;
  private readonly attempts = new Attempts();

  constructor(
    { session, clock }: { readonly session: Session; readonly clock: Clock },
    numbered: NumberedRequest,
    hasKey: boolean,
    turn?: Turn,
  ) {
    this.turn = turn;
    if (turn) turn.sequence = numbered.sequence;
    this.session = session;
    this.numbered = numbered;
    this.hasKey = hasKey;
    this.sinceRevision = session.revision;
    this.clock = clock;
    this.sentAt = clock.now();
    this.startedAt = clock.monotonic();
  }

  /** True if more attempts cannot lead to a definite outcome. */
  get isUnresolvable(): boolean {
    return this.unstoredRejection !== undefined && this.attempts.mayBeApplied;
  }

  get mayBeApplied(): boolean {
    return this.attempts.mayBeApplied;
  }

  /** Adds a stamp to `headers` and sends one attempt. Resolves only to a reply that is valid for the whole request. */
  async send(
    bus: Pick<Bus, 'request'>,
    subject: string,
    data: Uint8Array,
    headers: Record<string, string>,
    timeoutMs: number,
  ): Promise<Message> {
    const isRetry = this.attempts.begin();
    const mustStore = isRetry || this.turn?.isPipelined === true;
    const stamp = this.numbered.stamp(this.sinceRevision, mustStore);
    headers[HEADER.session] = stampHeader(
      Object.assign(stamp, { hasKey: this.hasKey, after: this.turn?.predecessor() }),
    );
    if (this.turn) this.turn.isBehindGap = false;
    let reply: Message;
    try {
      reply = await bus.request(subject, data, { timeoutMs, headers });
    } catch (error) {
      this.attempts.failed(asTroupeError(error));
      throw error;
    }
    const error = errorIn(reply);
    if (error) return this.classifyError(reply, error, isRetry);
    // A first attempt that changed nothing is not stored, so a second one could still change the object.
    const isStored =
      mustStore || this.hasKey || (reply.headers[HEADER.result] ?? 'unchanged') !== 'unchanged';
    if (isStored || this.attempts.isAlone) return reply;
    this.attempts.changedNothing();
    throw new TroupeError('TIMEOUT', `${subject}: a copy of the request has not been answered`);
  }

  /** Returns the error to report to the caller. */
  toCallerError(error: unknown): unknown {
    if (!(error instanceof TroupeError)) return error;
    const outcome = this.attempts.outcomeOf(error);
    if (outcome === 'rejected') return withoutFinal(error);
    // Of overlapping attempts, `error` is the first failure, which need not be the one that has ended the write.
    if (outcome === 'unknown' && this.unstoredRejection && (isNotApplied(error) || error.code === 'TIMEOUT'))
      return unknownOutcome(this.unstoredRejection);
    if (outcome !== 'notApplied') return this.attempts.errorFor(error);
    // A stale stamp is not a rejection of the request: the caller's next attempt gets a new stamp.
    return staleStampRevision(error) === undefined ? error : new TroupeError('UNAVAILABLE', error.message);
  }

  end(): void {
    this.numbered.end();
  }

  private classifyError(reply: Message, error: TroupeError, isRetry: boolean): Message {
    if (isFinal(error) || !isNotApplied(error)) return reply;
    this.attempts.failed(error);
    const revision = staleStampRevision(error);
    if (revision !== undefined) this.session.revision = Math.max(this.session.revision, revision);
    if (!this.attempts.mayBeApplied) {
      this.sinceRevision = this.session.revision;
      this.unstoredRejection = undefined;
      return reply;
    }
    const elapsedMs = this.clock.monotonic() - this.startedAt;
    if (revision !== undefined && predatesRequest(error, this.sentAt, elapsedMs)) {
      this.sinceRevision = Math.max(this.sinceRevision, revision);
      this.unstoredRejection = undefined;
      return reply;
    }
    const isRejection = isRefusal(error) || revision !== undefined || hasCode(error, 'NO_HOST');
    if (isRejection && (isRetry || this.hasKey)) this.unstoredRejection = error;
    throw isRejection ? unknownOutcome(error) : error;
  }
}

export function errorIn(reply: Message): TroupeError | undefined {
  if (reply.headers[HEADER.serviceErrorCode] === undefined) return undefined;
  try {
    decodeReply(reply);
    return undefined;
  } catch (error) {
    return asTroupeError(error);
  }
}
