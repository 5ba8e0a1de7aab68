// Finds the host that holds an actor and speaks to it over the bus, even when that host is this one, so that nothing
// works only locally. Retries for as long as the sender may wait; the message keeps its id, so a repetition is known.
import { answerOf, encode, HEADER } from '../../../messaging/envelope.ts';
import { type ActorId, keyOf, shardOf } from '../../../messaging/identity.ts';
import type { Bus, Clock, Headers, Message } from '../../../messaging/ports.ts';
import type { Subjects } from '../../../messaging/subjects.ts';
import { userHeader } from '../../../messaging/user-header.ts';
import type { UserInfo } from '../../../schemas/access/user.ts';
import { hasCode, TroupeError } from '../../../schemas/errors.ts';
import { asRepeated } from '../activation/retry-errors.ts';
import { backOff, type KernelLimits } from '../limits.ts';

export interface RouterOptions {
  readonly bus: Bus;
  readonly clock: Clock;
  readonly subjects: Subjects;
  readonly limits: KernelLimits;
  readonly newId: () => string;
  /** True for a kind that users' services host. */
  readonly isHosted?: (plural: string) => boolean;
}

export interface Sender {
  readonly from: string;
  readonly user?: UserInfo;
  readonly fence?: number;
  readonly id?: string;
  readonly traceparent?: string;
  readonly options?: Readonly<Record<string, unknown>>;
  /** Which machine of a node's name is spoken to. */
  readonly epoch?: number;
  /** False once who asks may not any more: it is not asked again then. */
  readonly mayAsk?: () => boolean;
  /** Overrides the usual bound on the whole question. */
  readonly withinMs?: number;
  /** It asks again by itself, later each time: an answer that says UNAVAILABLE is one, too. */
  readonly isPatient?: boolean;
}

const FIRST_RETRY_MS = 20;
const MOST_RETRY_MS = 1_000;
/** A try that has less time than this is not begun: what was told before says more than its silence. */
export const LEAST_TRY_MS = 1_000;

export class Router {
  private readonly options: RouterOptions;

  constructor(options: RouterOptions) {
    this.options = options;
  }

  /** Asks an actor; resolves to the answer after its commit, or throws the error it answered with. */
  async ask(id: ActorId, event: object, sender: Sender): Promise<{ value: unknown; headers: Headers }> {
    const { subjects, limits } = this.options;
    const mailbox = this.options.isHosted?.(id.plural) ? subjects.hosted(id.plural).mailbox : subjects.mail;
    const subject = mailbox(shardOf(id, limits.shards), id);
    const attempts = { isUnsure: false };
    const message = await this.repeat(subject, encode(event), sender, keyOf(id), attempts);
    try {
      return { value: answerOf(message), headers: message.headers };
    } catch (error) {
      // An attempt whose reply was lost may have deleted the object.
      throw attempts.isUnsure && hasCode(error, 'NOT_FOUND') ? asRepeated(error) : error;
    }
  }

  /** Asks a node's agent. */
  async askNode(node: string, verb: string, body: unknown, sender: Sender): Promise<unknown> {
    const subject = this.options.subjects.node(node, verb);
    return answerOf(await this.repeat(subject, encode(body), sender, `node "${node}"`));
  }

  private async repeat(
    subject: string,
    data: Uint8Array,
    sender: Sender,
    who: string,
    attempts = { isUnsure: false },
  ): Promise<Message> {
    const { bus, clock, limits, newId } = this.options;
    const withinMs = sender.withinMs ?? limits.askMs;
    const until = clock.monotonic() + withinMs;
    const headers: Record<string, string> = {
      [HEADER.id]: sender.id ?? newId(),
      [HEADER.from]: sender.from,
    };
    if (sender.fence !== undefined) headers[HEADER.fence] = String(sender.fence);
    if (sender.epoch !== undefined) headers[HEADER.epoch] = String(sender.epoch);
    if (sender.traceparent) headers[HEADER.traceparent] = sender.traceparent;
    if (sender.user) headers[HEADER.user] = userHeader(sender.user);
    if (sender.options) headers[HEADER.options] = JSON.stringify(sender.options);
    for (let attempt = 0; ; attempt += 1) {
      const pauseMs = backOff(attempt, FIRST_RETRY_MS, MOST_RETRY_MS);
      const isLast = () => clock.monotonic() + pauseMs + LEAST_TRY_MS > until;
      const leftMs = until - clock.monotonic();
      if (sender.mayAsk?.() === false) {
        throw new TroupeError('UNAVAILABLE', `"${sender.from}" has moved to another host`);
      }
      try {
        const timeoutMs = Math.max(1, Math.min(limits.tryMs, leftMs));
        const timeout = String(Math.max(1, Math.round(leftMs)));
        const message = await bus.request(subject, data, {
          timeoutMs,
          headers: Object.assign({}, headers, { [HEADER.timeout]: timeout }),
        });
        const isAnswered = sender.isPatient || message.headers[HEADER.serviceErrorCode] !== '503';
        if (isAnswered || isLast()) return message;
      } catch (error) {
        if (!hasCode(error, 'UNAVAILABLE', 'TIMEOUT')) throw error;
        attempts.isUnsure ||= error.code === 'TIMEOUT';
        // Who may have heard it is not asked again in its name.
        const isOver = isLast() || (sender.isPatient && hasCode(error, 'TIMEOUT'));
        if (isOver) throw unanswered(error, who, withinMs);
      }
      await clock.sleep(pauseMs);
    }
  }
}

function unanswered(error: TroupeError, who: string, withinMs: number): TroupeError {
  const message = `${who} did not answer within ${withinMs} ms: ${error.message}`;
  return new TroupeError(error.code, message, { cause: error });
}
