// Sends a message to the host that owns an actor. It uses the bus even for this host, so that nothing works only
// locally. It retries until the sender's timeout, and each attempt waits at most `attemptTimeoutMs`. Writes have
// sequence numbers (their `stamp`), so that a retry is recognised.

import { Attempts } from '../../../messaging/attempts.ts';
import { isStoreFull } from '../../../messaging/buckets.ts';
import { asTroupeError, decodeReply, encode, HEADER } from '../../../messaging/envelope.ts';
import { type ActorId, keyOf, shardOf } from '../../../messaging/identity.ts';
import { staleStampRevision } from '../../../messaging/outcome.ts';
import type { Bus, Clock, Headers, Message } from '../../../messaging/ports.ts';
import {
  type Identity,
  mayHaveDuplicates,
  Session,
  type Stamp,
  stampHeader,
} from '../../../messaging/session.ts';
import type { Subjects } from '../../../messaging/subjects.ts';
import type { UserInfo } from '../../../messaging/user-header.ts';
import { userHeader } from '../../../messaging/user-header.ts';
import { requestsDryRun } from '../../../messaging/verb-options.ts';
import { backOff } from '../../../schemas/back-off.ts';
import { hasCode, TroupeError } from '../../../schemas/errors.ts';
import type { RuntimeLimits } from '../limits.ts';

export interface RouterOptions {
  readonly bus: Bus;
  readonly clock: Clock;
  readonly subjects: Subjects;
  readonly limits: RuntimeLimits;
  readonly newId: () => string;
  /** The newest revision that this host has seen. */
  readonly view?: { readonly revision: number };
  /** True for a kind that has a shard group. */
  readonly hasShardGroup?: (plural: string) => boolean;
}

export interface Sender {
  readonly from: string;
  readonly user?: UserInfo;
  readonly fence?: number;
  readonly id?: string;
  /** Set if the client can send this write again. Otherwise the router numbers it. */
  readonly identity?: Identity;
  readonly traceparent?: string;
  readonly options?: Readonly<Record<string, unknown>>;
  /** The receiver's kind has a shard group. This process need not know the kind. */
  readonly hasShardGroup?: boolean;
  /** The node's epoch, which selects one of the agents that have used its name. */
  readonly epoch?: number;
  /** Stops the retries once it returns false, such as when the sender has moved to another host. */
  readonly shouldContinue?: () => boolean;
  /** Called when the mailbox has no subscriber. It ends the retries by throwing. */
  readonly onNoResponders?: () => Promise<void>;
  /** Overrides the default timeout of the whole request. */
  readonly withinMs?: number;
  /** The sender retries with its own backoff, so the router does not retry an UNAVAILABLE reply or a timeout. */
  readonly callerRetries?: boolean;
}

/** The state shared by the attempts of one request. */
interface RequestState {
  readonly attempts: Attempts;
  readonly stamp?: (isRetry: boolean) => Stamp;
}

interface Reply {
  readonly value: unknown;
  readonly headers: Headers;
}

/** Messages that the kernel sends to every actor. They are idempotent. */
const LEVEL_TRIGGERED = /^(actor|child)\./;
const FIRST_RETRY_MS = 20;
const MAX_RETRY_MS = 1_000;
/** No attempt starts with less time left than this, because the previous error is more useful than a timeout. */
export const MIN_ATTEMPT_MS = 1_000;

export class Router {
  private readonly options: RouterOptions;
  private readonly session = new Session();

  constructor(options: RouterOptions) {
    this.options = options;
  }

  /** Resolves to the actor's reply after its commit. Errors: its rejection; `TIMEOUT` if the outcome is unknown. */
  async ask(to: ActorId, event: object, sender: Sender): Promise<Reply> {
    const { subjects, limits, newId, view } = this.options;
    const hasShardGroup = sender.hasShardGroup ?? this.options.hasShardGroup?.(to.plural) === true;
    const subject = (hasShardGroup ? subjects.hosted(to.plural).mailbox : subjects.mail)(
      shardOf(to, limits.shards),
      to,
    );
    const { id = newId(), identity } = sender;
    const key = keyOf(to);
    const numbered =
      !identity && isWrite(event, sender, hasShardGroup) ? this.session.begin(key, id) : undefined;
    const since = Math.max(view?.revision ?? 0, this.session.revision);
    const stamp =
      typeof identity === 'object'
        ? (isRetry: boolean) => ({ ...identity, isRetry: isRetry || identity.isRetry })
        : numbered && ((isRetry: boolean) => numbered.stamp(since, isRetry));
    const attempts = new Attempts();
    try {
      const named = Object.assign({}, sender, { id });
      return await this.requestWithRetries(subject, encode(event), named, key, { attempts, stamp });
    } catch (error) {
      if (!(error instanceof TroupeError) || !(mayHaveDuplicates(identity) || stamp)) throw error;
      if (attempts.outcomeOf(error) !== 'notApplied') throw attempts.errorFor(error);
      const revision = numbered && staleStampRevision(error);
      if (revision === undefined || revision <= since) throw error;
      this.session.revision = Math.max(this.session.revision, revision);
      return this.ask(to, event, { ...sender, id });
    } finally {
      numbered?.end();
    }
  }

  /** Sends a request to a node's agent. */
  async askNode(node: string, verb: string, body: unknown, sender: Sender): Promise<unknown> {
    const subject = this.options.subjects.node(node, verb);
    return (await this.requestWithRetries(subject, encode(body), sender, `node "${node}"`)).value;
  }

  private async requestWithRetries(
    subject: string,
    data: Uint8Array,
    sender: Sender,
    recipient: string,
    { attempts, stamp }: RequestState = { attempts: new Attempts() },
  ): Promise<Reply> {
    const { bus, clock, limits, newId } = this.options;
    const withinMs = sender.withinMs ?? limits.requestTimeoutMs;
    const until = clock.monotonic() + withinMs;
    const headers: Record<string, string> = {
      [HEADER.id]: sender.id ?? newId(),
      [HEADER.from]: sender.from,
    };
    if (typeof sender.identity === 'string') headers[HEADER.session] = sender.identity;
    if (sender.fence !== undefined) headers[HEADER.fence] = String(sender.fence);
    if (sender.epoch !== undefined) headers[HEADER.epoch] = String(sender.epoch);
    if (sender.traceparent) headers[HEADER.traceparent] = sender.traceparent;
    if (sender.user) headers[HEADER.user] = userHeader(sender.user);
    if (sender.options) headers[HEADER.options] = JSON.stringify(sender.options);
    // Not retry(): the time left limits each attempt, and a failure without responders awaits the sender.
    for (let attempt = 0; ; attempt += 1) {
      const pauseMs = backOff(attempt, FIRST_RETRY_MS, MAX_RETRY_MS);
      const isLast = () => clock.monotonic() + pauseMs + MIN_ATTEMPT_MS > until;
      const leftMs = until - clock.monotonic();
      if (sender.shouldContinue?.() === false) {
        throw new TroupeError('UNAVAILABLE', `"${sender.from}" has moved to another host`);
      }
      const timeoutMs = Math.max(1, Math.min(limits.attemptTimeoutMs, leftMs));
      const timeout = String(Math.max(1, Math.round(leftMs)));
      const isRetry = attempts.begin();
      const stamped = stamp && { [HEADER.session]: stampHeader(stamp(isRetry)) };
      let reply: Message | undefined;
      try {
        reply = await bus.request(subject, data, {
          timeoutMs,
          headers: Object.assign({}, headers, stamped, { [HEADER.timeout]: timeout }),
        });
        return { value: decodeReply(reply), headers: reply.headers };
      } catch (error) {
        if (!hasMoved(error)) attempts.failed(asTroupeError(error));
        if (reply) {
          const isUnavailable = reply.headers[HEADER.serviceErrorCode] === '503';
          if (!isUnavailable || sender.callerRetries || isLast() || isStoreFull(error)) throw error;
        } else {
          if (!hasCode(error, 'UNAVAILABLE', 'TIMEOUT')) throw error;
          if (error.code === 'UNAVAILABLE' && sender.onNoResponders) await sender.onNoResponders();
          // The receiver may have got a request that timed out, so a sender with its own backoff decides on the retry.
          const isFinalAttempt = isLast() || (sender.callerRetries && hasCode(error, 'TIMEOUT'));
          if (isFinalAttempt) throw noReplyError(error, recipient, withinMs);
        }
      }
      await clock.sleep(pauseMs);
    }
  }
}

function isWrite(
  { type = '' }: { type?: string },
  { from, options }: Sender,
  hasShardGroup: boolean,
): boolean {
  if (requestsDryRun(options)) return false;
  return from === 'api' || type.startsWith('object.') || (hasShardGroup && !LEVEL_TRIGGERED.test(type));
}

/** A former owner can still be subscribed, so its reply does not prove that the new owner missed the attempt. */
function hasMoved(error: unknown): boolean {
  return hasCode(error, 'UNAVAILABLE') && error.details.moved === true;
}

function noReplyError(error: TroupeError, recipient: string, withinMs: number): TroupeError {
  const message = `${recipient} did not answer within ${withinMs} ms: ${error.message}`;
  return new TroupeError(error.code, message, { cause: error });
}
