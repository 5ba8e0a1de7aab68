// The receipts of one activation: decides what each one keeps, and answers repeated requests from them.

import { asTroupeError, HEADER, isReply, statusOf } from '../../../messaging/envelope.ts';
import { asFinal, withoutRun } from '../../../messaging/outcome.ts';
import { busyError, fromStatus, TroupeError } from '../../../schemas/errors.ts';
import type { Decision } from '../behavior.ts';
import type { Result } from '../ledger/ledger.ts';
import {
  type CurrentRequest,
  DEFAULT_KEY_RETENTION,
  type GroupedRequest,
  OUTCOME_WINDOW_MS,
  stopsCopies,
} from '../ledger/outcomes.ts';
import type { Completion } from '../ledger/pending.ts';
import {
  asExtra,
  contentOf,
  type KeyRetention,
  MAX_REPLY_BYTES,
  type NewReceipt,
  type Receipt,
  type RememberedReply,
  receiptsAfter,
  type StoredReply,
  storedReplyOf,
} from '../ledger/receipts.ts';
import {
  COMPLETED,
  digestOf,
  digestOfJson,
  formOf,
  refusalOfOtherRequest,
  SENT,
  storedTypeOf,
} from '../ledger/request-shape.ts';
import {
  type ActorMessage,
  type ActorReply,
  DELETE,
  REFUSED,
  type Term,
  termOfKey,
  verbOf,
} from '../message.ts';
import { type AnyObject, objectRevisionOf } from '../store/record/record.ts';
import type { ActiveActor } from './cached-record.ts';
import { ReceiptPages } from './receipt-pages.ts';
import { completionInVersion, repeatedReply } from './repeated-requests.ts';

/** History outlasts a brief key, so a larger object is rebuilt from there, and not written a second time. */
const MAX_OBJECT_BYTES: Readonly<Record<Term, number>> = { brief: 2 * 1024, lasting: MAX_REPLY_BYTES };
/** The share of a NATS message that one reply may take. */
const MAX_REPLY_SHARE = 0.3;

export class ReceiptBook {
  private readonly actor: ActiveActor;
  private readonly retention: KeyRetention;
  private readonly pages: ReceiptPages;
  private hasMoveFailed = false;
  /** By key, the receipts of {@link remember} that the next message adds to the table. */
  private readonly remembered = new Map<string, NewReceipt>();
  private rememberedBytes = 0;
  private addedAtRevision: number | undefined;

  constructor(actor: ActiveActor) {
    this.actor = actor;
    this.retention = actor.kind.behavior.keyRetention ?? DEFAULT_KEY_RETENTION;
    this.pages = new ReceiptPages(actor);
  }

  /** Precedes each message. Errors, only for one with a key: `UNAVAILABLE`. */
  prepare(message?: ActorMessage): Promise<void> | undefined {
    const { pages } = this;
    const term = message && termOfKey(message);
    if (this.remembered.size > 0) this.addRemembered();
    this.hasMoveFailed = false;
    if (!pages.mustMove && (pages.isIndexed || !term)) return undefined;
    return pages.update().catch((cause: unknown) => {
      this.hasMoveFailed = true;
      const text = `the request IDs of "${this.actor.key}" are not available: ${asTroupeError(cause).message}`;
      // Lasting receipts would pile up in the record. A deletion may have to free a full store.
      const needsPage = term === 'lasting' && message!.event.type !== DELETE;
      if (needsPage || (term && !pages.isIndexed)) throw new TroupeError('UNAVAILABLE', text, { cause });
    });
  }

  /** False if the key of the message is certain to have no receipt. It needs no {@link prepare}. */
  mayHave({ id }: ActorMessage): boolean {
    return this.hasMoveFailed || !this.pages.isIndexed || this.pages.find(digestOf(id)) !== undefined;
  }

  /** Errors: `TOO_MANY_REQUESTS`. No receipt is ever dropped to make room. */
  checkRoom(message: ActorMessage): void {
    const term = termOfKey(message)!;
    const { bytes } = this.pages.usage(this.expiry(term));
    const { kind, key, host } = this.actor;
    kind.requestIdUsage.observe(key, bytes / this.retention.maxBytes, this.retentionMs(term), host.world);
    if (bytes < this.retention.maxBytes) return;
    const text = `"${key}" remembers ${bytes} bytes of request IDs`;
    const options = term === 'lasting' ? ', or shorten requestIds.retention' : '';
    const advice = this.keepsReplies ? `, raise requestIds.maxBytes of its kind${options}` : '';
    throw busyError(`${text} from the last ${this.retentionMs(term) / 1_000} s; try again later${advice}`);
  }

  private get keepsReplies(): boolean {
    return this.actor.kind.behavior.keepsReplies === true;
  }

  /** Replaces the key in the entry of a request with its receipt. An unhandled event gets none. */
  entryWith(
    entry: CurrentRequest,
    message: ActorMessage,
    result: Result & Partial<Decision>,
  ): CurrentRequest {
    const { cache } = this.actor;
    const term = termOfKey(message)!;
    const { event, digest } = message;
    if (term === 'lasting' && digest && !verbOf(event) && isUnhandled(result, message))
      return { ...entry, key: undefined };
    const type = this.keepsReplies || digest ? storedTypeOf(event) : undefined;
    // The key stays while pages cannot be written, as in a full store.
    if (this.hasMoveFailed && term === 'brief')
      return { ...entry, type, body: type ? digestOfJson(event) : undefined };
    const head = [entry.key!, this.expiry(term)] as const;
    if (!this.keepsReplies)
      return {
        ...entry,
        key: undefined,
        receipt: [...head, ...contentOf(null, type, '', undefined, digest)],
      };
    const objectRevision = result.record
      ? result.record.actor.objectRevision
      : cache.current && objectRevisionOf(cache.current);
    const [reply, extraBytes] = result.isPending
      ? ([null] as const)
      : this.kept(storedReplyOf(result, objectRevision), term);
    const content = contentOf(reply, type, formOf(message), extraBytes, digest);
    return { ...entry, type, key: undefined, receipt: [...head, ...content] };
  }

  /** Adds the receipts of a completion to its entry. That of a name needs an entry of its own. */
  completionWith(entry: GroupedRequest, { request, result }: Completion): GroupedRequest[] {
    const { id, name, type, hasKey, isKeyBrief, stamp, isNameRetained, digest } = request;
    const refusal = 'error' in result ? statusOf(result.error) : undefined;
    const reply = 'value' in result ? result.value : undefined;
    const stored = (key: string, term: Term) => {
      const receipt = this.completedReceipt(key, type, { value: reply, refusal }, term, digest);
      return { receipt, refusal, value: receipt[2] ? undefined : reply?.value };
    };
    const term = isKeyBrief ? 'brief' : 'lasting';
    const own = hasKey ? [{ ...entry, ...stored(digestOf(id), term) }] : stamp ? [entry] : [];
    if (name === undefined) return own;
    // No request is refused for a name, so only the extra room limits how many there are.
    const isLasting = isNameRetained && this.hasExtraRoom(0, 'lasting');
    const named = stored(keyOfName(name, type), isLasting ? 'lasting' : 'brief');
    const receipt = asExtra(named.receipt, this.actor.cache.revision);
    return [...own, { id: '', isCompletion: true, ...named, receipt }];
  }

  private completedReceipt(
    key: string,
    type: string,
    result: Result,
    term: Term,
    digest?: string,
  ): NewReceipt {
    const [reply, extraBytes] = this.kept(storedReplyOf(result, undefined), term);
    return [
      key,
      this.expiry(term),
      ...contentOf(reply, storedTypeOf({ type }), COMPLETED, extraBytes, digest),
    ];
  }

  private retentionMs(term: Term): number {
    return term === 'lasting' ? this.retention.retentionMs : OUTCOME_WINDOW_MS;
  }

  private expiry(term: Term): number {
    return Math.ceil(this.actor.host.world.clock.now() + this.retentionMs(term));
  }

  /** Returns a copy, because the kind's code may modify the reply later; null if there is no room for it. */
  private kept(reply: StoredReply, term: Term): readonly [StoredReply | null, extraBytes?: number] {
    const text = JSON.stringify(reply);
    if (text === '{}') return [{}];
    const bytes = Buffer.byteLength(text);
    const maxBytes = reply.object
      ? MAX_OBJECT_BYTES[term]
      : this.actor.host.world.bus.maxPayloadBytes * MAX_REPLY_SHARE;
    const fits = bytes <= maxBytes && !this.hasMoveFailed && this.hasExtraRoom(bytes, term);
    return fits ? [JSON.parse(text), bytes] : [null];
  }

  private hasExtraRoom(bytes: number, term: Term): boolean {
    const usedBytes = this.pages.usage(this.expiry(term)).extraBytes + this.rememberedBytes;
    return usedBytes + bytes <= this.retention.maxBytes;
  }

  /** Returns true if it has taken the reply. A commit may be in flight, so the table cannot change now. */
  remember(name: string, type: string, { value, revision, term }: RememberedReply): boolean {
    const key = keyOfName(name, type);
    if (this.remembered.has(key) || this.pages.find(key) !== undefined) return false;
    const [, until, kept, stored, form] = this.completedReceipt(key, type, { value }, term);
    const reply = kept && revision ? { ...kept, revision } : kept;
    const receipt = asExtra([key, until, reply, stored, form], this.actor.cache.revision);
    const bytes = receipt[5]!;
    const maxBytes = isReply(value) ? MAX_REPLY_BYTES : MAX_OBJECT_BYTES[term];
    const roomBytes = this.actor.host.world.bus.maxPayloadBytes * MAX_REPLY_SHARE - this.rememberedBytes;
    if (!reply || bytes > Math.min(maxBytes, roomBytes)) return false;
    this.remembered.set(key, receipt);
    this.rememberedBytes += bytes;
    return true;
  }

  /** True if no commit has followed the last remembered receipt. It needs {@link prepare}. */
  get hasUnstored(): boolean {
    return this.addedAtRevision === this.actor.cache.revision;
  }

  private addRemembered(): void {
    const { cache } = this.actor;
    let receipts = cache.outcomes?.receipts;
    for (const receipt of this.remembered.values())
      receipts = receiptsAfter(receipts, receipt, cache.revision);
    cache.outcomes = { ...cache.outcomes, receipts };
    this.addedAtRevision = cache.revision;
    this.remembered.clear();
    this.rememberedBytes = 0;
  }

  /** See `ActorHandle.outcomeOf`. */
  async outcomeOf(name: string, type: string): Promise<ActorReply | undefined> {
    const key = keyOfName(name, type);
    await this.pages.indexed();
    const [, , signed, reply] = (await this.pages.get(key)) ?? [];
    if (signed === undefined) return undefined;
    return reply ? this.replyIn(reply, signed) : completionInVersion(this.actor, key, Math.abs(signed));
  }

  /** The first outcome of a request with a key; undefined if it has no receipt. Resolves to undefined for a rerun. */
  earlierReply(message: ActorMessage): Promise<ActorReply | undefined> | undefined {
    const key = digestOf(message.id);
    if (this.pages.find(key) === undefined) return undefined;
    return this.pages.get(key).then((receipt) => {
      if (receipt)
        return (
          refusalOfOtherRequest({ type: receipt[4], digest: receipt[7] }, message) ??
          (receipt[2] < 0 ? this.errorFor(message, receipt) : this.replyTo(message, receipt))
        );
      throw new TroupeError('UNAVAILABLE', `this request ID of "${this.actor.key}" has just expired`);
    });
  }

  /** A step that has thrown has done nothing. Work that was pending may have, so its behavior prepares the rerun. */
  private async errorFor(message: ActorMessage, receipt: Receipt): Promise<ActorReply | undefined> {
    const { decider, cache } = this.actor;
    const { identity } = message.origin;
    const reply = await this.replyTo(message, receipt);
    if (reply.ok) return reply;
    const isCopy = typeof identity === 'object' && stopsCopies(cache.outcomes, identity);
    if (
      this.retention.rerunFailed &&
      termOfKey(message) === 'lasting' &&
      reply.error.code === 'STEP_FAILED' &&
      !isCopy &&
      message.event.type !== REFUSED
    ) {
      if (!decider.joins || message.replaces === receipt[2]) return undefined;
      if (message.replaces === undefined && decider.joins(message)) return { ...reply, receipt: receipt[2] };
    }
    return { ok: false, error: withoutRun(reply.error) };
  }

  /** A repeat that wants another sort of reply, such as an ask after a send, needs the version of the first. */
  private async replyTo(message: ActorMessage, [, , signed, reply, , form]: Receipt): Promise<ActorReply> {
    const wanted = formOf(message);
    const suits =
      !form || form === wanted || form === COMPLETED || wanted === SENT || message.event.type === REFUSED;
    // A lasting key outlasts history, and the answer should not change when history ends.
    if (reply && (suits || signed < 0 || (termOfKey(message) === 'lasting' && form !== SENT)))
      return this.replyIn(reply, signed);
    const rebuilt = await repeatedReply(this.actor, message, {
      in: 'version',
      revision: Math.abs(signed),
      isRefusal: signed < 0,
    });
    return rebuilt.ok || !reply || form === SENT ? rebuilt : this.replyIn(reply, signed);
  }

  private replyIn(reply: StoredReply, revision: number): ActorReply {
    const { object, objectRevision = revision, value = { kind: 'Reply' }, result, warning, refusal } = reply;
    if (refusal) return { ok: false, error: asFinal(fromStatus(refusal)) };
    return {
      ok: true,
      value: object
        ? (this.actor.kind.behavior.present?.(object as AnyObject, objectRevision) ?? object)
        : value,
      headers: {
        [HEADER.result]: result ?? 'configured',
        ...((object || reply.revision) && { [HEADER.revision]: `${reply.revision ?? revision}` }),
        ...(warning && { [HEADER.warning]: warning }),
      },
    };
  }
}

/** True for an event that its actor's state did not handle, or whose actor does not exist. */
function isUnhandled({ refusal, headers }: Result, { event, options }: ActorMessage): boolean {
  if (event.type === REFUSED) return false;
  if (refusal) return refusal.details?.isUnhandled === true || fromStatus(refusal).code === 'NOT_FOUND';
  // An `ask` that changes nothing has been answered by a query.
  return !options?.mustHandle && headers?.[HEADER.result] === 'unchanged';
}

/** No request ID has a line break, so none has the key of a name. */
function keyOfName(name: string, type: string): string {
  return digestOf(`\n${JSON.stringify([type, name])}`);
}
