// Sends a message to the host that owns an actor. It uses the bus even for this host, so that nothing works only
// locally. It retries until the sender's timeout. Writes have sequence numbers (their `stamp`), so that a retry is
// recognised.
//
// An attempt without a reply is given up only if it may be lost, so never while it is in a mailbox of this host. It is
// given up once a shard has moved. Otherwise it is more likely slow than lost: it gets `attemptTimeoutMs`, and is then
// replaced only if the retry budget allows.

import { Attempts } from '../../../messaging/attempts.ts';
import { isStoreFull } from '../../../messaging/buckets.ts';
import { asTroupeError, decodeReply, encode, HEADER } from '../../../messaging/envelope.ts';
import { type ActorId, keyOf, shardOf } from '../../../messaging/identity.ts';
import { staleStampRevision } from '../../../messaging/outcome.ts';
import type { Bus, Clock, Headers, Message, Timer } from '../../../messaging/ports.ts';
import { RetryBudget } from '../../../messaging/retry-budget.ts';
import {
  type Identity,
  mayHaveDuplicates,
  Session,
  type Stamp,
  stampHeader,
} from '../../../messaging/session.ts';
import type { Subjects } from '../../../messaging/subjects.ts';
import { asciiJson, type UserInfo, userHeader } from '../../../messaging/user-header.ts';
import { requestsDryRun } from '../../../messaging/verb-options.ts';
import { backOff } from '../../../schemas/back-off.ts';
import { hasCode, TroupeError } from '../../../schemas/errors.ts';
import type { RuntimeLimits } from '../limits.ts';

/** What the router's own host knows about a request. */
export interface LocalState {
  /** Returns a promise only if the shard of the actor with this key is paused. */
  untilResumed(key: string): Promise<void> | undefined;
  hasQueued(messageId: string): boolean;
  /** The current time of a round trip to NATS. */
  roundTripMs(): number;
  /** A number that changes whenever a shard moves. */
  leaseChanges(): number;
}

export interface RouterOptions {
  readonly local?: LocalState;
  readonly bus: Bus;
  /** @internal Sends in place of `bus`. */
  readonly mail?: Pick<Bus, 'request'>;
  /** @internal Ends the retries, whose timers would keep the process of a stopped host alive. */
  readonly stopped?: AbortSignal;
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
  /**
   * Stops the retries once it returns false, such as when the sender has moved to another host. With it, `from` is an
   * actor's key, and no attempt starts while that actor's shard is paused.
   */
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
  readonly isForNode?: boolean;
  readonly stamp?: (isRetry: boolean) => Stamp;
}

/** The reply of an actor. */
export interface ActorResponse {
  readonly value: unknown;
  readonly headers: Headers;
}

/** Messages that the kernel sends to every actor. They are idempotent. */
const LEVEL_TRIGGERED = /^(actor|child)\./;
const FIRST_RETRY_MS = 20;
const MAX_RETRY_MS = 1_000;
/** A request, its read, its commit and its reply each cross the bus. */
const ROUND_TRIPS = 4;
/** A shorter round trip adds nothing to timeouts. */
const USUAL_ROUND_TRIP_MS = 100;
/** The interval at which an unanswered attempt is checked. A stall of this host counts as one interval. */
const RECHECK_MS = 1_000;
/** No attempt starts with less time left than this, because the previous error is more useful than a timeout. */
export const MIN_ATTEMPT_MS = 1_000;

export class Router {
  private readonly options: RouterOptions;
  private readonly session = new Session();
  private readonly budget: RetryBudget;

  constructor(options: RouterOptions) {
    this.options = options;
    this.budget = new RetryBudget(options.clock);
  }

  /** Resolves to the actor's reply after its commit. Errors: its rejection; `TIMEOUT` if the outcome is unknown. */
  async ask(to: ActorId, event: object, sender: Sender): Promise<ActorResponse> {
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
    const state = { attempts: new Attempts(), isForNode: true };
    return (await this.requestWithRetries(subject, encode(body), sender, `node "${node}"`, state)).value;
  }

  private async requestWithRetries(
    subject: string,
    data: Uint8Array,
    sender: Sender,
    recipient: string,
    { attempts, stamp, isForNode }: RequestState,
  ): Promise<ActorResponse> {
    const { bus, clock, limits, newId, local, stopped } = this.options;
    const pauseOfSender = () => sender.shouldContinue && local?.untilResumed(sender.from);
    while (pauseOfSender()) await pauseOfSender();
    const slackMs = ROUND_TRIPS * Math.max(0, (local?.roundTripMs() ?? 0) - USUAL_ROUND_TRIP_MS);
    // A client's timeout cannot be extended.
    const withinMs = (sender.withinMs ?? limits.requestTimeoutMs) + (sender.from === 'api' ? 0 : slackMs);
    const until = clock.monotonic() + withinMs;
    const headers = headersOf(sender, sender.id ?? newId());
    // Not retry(): the time left limits each attempt, and a failure without responders awaits the sender.
    for (let attempt = 0; ; attempt += 1) {
      const pauseMs = backOff(attempt, FIRST_RETRY_MS, MAX_RETRY_MS);
      const isLast = () => clock.monotonic() + pauseMs + MIN_ATTEMPT_MS > until;
      const leftMs = until - clock.monotonic();
      if (sender.shouldContinue?.() === false) {
        throw new TroupeError('UNAVAILABLE', `"${sender.from}" has moved to another host`);
      }
      const lateMs = Math.max(1, Math.min(limits.attemptTimeoutMs + slackMs, leftMs));
      // A sender with its own retries has no deadline: its timeout only detects a lost message.
      const waitMs = Math.max(1, leftMs, sender.callerRetries && !isForNode ? limits.requestTimeoutMs : 0);
      const timeout = String(Math.round(waitMs));
      const isRetry = attempts.begin();
      const stamped = stamp && { [HEADER.session]: stampHeader(stamp(isRetry)) };
      let reply: Message | undefined;
      try {
        const sent = (this.options.mail ?? bus).request(subject, data, {
          timeoutMs: isForNode ? lateMs : waitMs,
          headers: Object.assign({}, headers, stamped, { [HEADER.timeout]: timeout }),
        });
        reply = await (isForNode ? sent : this.replyUnlessLost(sent, subject, headers[HEADER.id]!, lateMs));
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
      await clock.sleep(pauseMs, stopped);
      if (stopped?.aborted) throw new TroupeError('UNAVAILABLE', 'the host is stopping');
      if (!pauseOfSender()) continue;
      while (pauseOfSender()) await pauseOfSender();
      // The actor remembers the earlier attempts only for a limited time.
      if (clock.monotonic() >= until)
        throw noReplyError(new TroupeError('TIMEOUT', 'this host was paused'), recipient, withinMs);
    }
  }

  /** Rejects with `TIMEOUT` as soon as the attempt may be replaced by another. */
  private replyUnlessLost(
    sent: Promise<Message>,
    subject: string,
    id: string,
    lateMs: number,
  ): Promise<Message> {
    const { clock, local } = this.options;
    const leaseChanges = local?.leaseChanges();
    return new Promise((resolve, reject) => {
      const check = (waitedMs: number) => {
        const hasMoved = local?.leaseChanges() !== leaseChanges;
        if (!local?.hasQueued(id) && (hasMoved || (waitedMs >= lateMs && this.budget.take())))
          reject(new TroupeError('TIMEOUT', `${subject}: no response within ${Math.round(waitedMs)} ms`));
        else timer = checkLater(waitedMs);
      };
      const checkLater = (waitedMs: number) => {
        const ms = waitedMs < lateMs ? Math.min(RECHECK_MS, lateMs - waitedMs) : RECHECK_MS;
        return clock.after(ms, () => check(waitedMs + ms));
      };
      let timer: Timer = checkLater(0);
      sent.then(
        (reply) => {
          timer.cancel();
          this.budget.replied();
          resolve(reply);
        },
        (error: unknown) => {
          timer.cancel();
          reject(error);
        },
      );
    });
  }
}

function headersOf(sender: Sender, id: string): Headers {
  const headers: Record<string, string> = { [HEADER.id]: id, [HEADER.from]: sender.from };
  if (typeof sender.identity === 'string') headers[HEADER.session] = sender.identity;
  if (sender.fence !== undefined) headers[HEADER.fence] = String(sender.fence);
  if (sender.epoch !== undefined) headers[HEADER.epoch] = String(sender.epoch);
  if (sender.traceparent) headers[HEADER.traceparent] = sender.traceparent;
  if (sender.user) headers[HEADER.user] = userHeader(sender.user);
  if (sender.options)
    headers[HEADER.options] = (sender.options.caller || sender.options.run ? asciiJson : JSON.stringify)(
      sender.options,
    );
  return headers;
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
