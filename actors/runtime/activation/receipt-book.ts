// The receipts of one activation: decides what each one keeps, and answers repeated requests from them.

import { asTroupeError, HEADER, isReply, type Reply, statusOf } from '../../../messaging/envelope.ts';
import { asFinal, withoutRun } from '../../../messaging/outcome.ts';
import type { WaitTicket } from '../../../messaging/state-wait.ts';
import { busyError, fromStatus, TroupeError } from '../../../schemas/errors.ts';
import type { Decision } from '../behavior.ts';
import type { Result } from '../ledger/ledger.ts';
import {
  type CurrentRequest,
  DEFAULT_KEY_RETENTION,
  type GroupedRequest,
  stopsCopies,
} from '../ledger/outcomes.ts';
import type { Completion } from '../ledger/pending.ts';
import {
  asExtra,
  type KeyRetention,
  MAX_REPLY_BYTES,
  type NewReceipt,
  type Receipt,
  receiptsAfter,
  type StoredReply,
  storedReplyOf,
} from '../ledger/receipts.ts';
import {
  COMPLETED,
  digestOf,
  digestOfJson,
  formOf,
  refusalOfOtherType,
  SENT,
  storedTypeOf,
} from '../ledger/request-shape.ts';
import { type ActorMessage, type ActorReply, REFUSED } from '../message.ts';
import { type AnyObject, objectRevisionOf } from '../store/record.ts';
import type { ActiveActor } from './cached-record.ts';
import { ReceiptPages } from './receipt-pages.ts';
import { completionInVersion, repeatedReply } from './repeated-requests.ts';

/** A kind with the default retention rebuilds a larger object from history, to avoid writing it a second time. */
const MAX_OBJECT_BYTES = 2 * 1024;
/** The share of a NATS message that one reply may take. */
const MAX_REPLY_SHARE = 0.3;

export class ReceiptBook {
  private readonly actor: ActiveActor;
  private readonly retention: KeyRetention;
  /** The kind has chosen its retention, so a request is refused rather than stored without a receipt. */
  private readonly isChosen: boolean;
  private readonly pages: ReceiptPages;
  private hasMoveFailed = false;
  /** By key, the receipts of {@link remember} that the next message adds to the table. */
  private readonly remembered = new Map<string, NewReceipt>();
  private rememberedBytes = 0;
  private addedAtRevision: number | undefined;

  constructor(actor: ActiveActor) {
    const { keyRetention } = actor.kind.behavior;
    this.actor = actor;
    this.retention = keyRetention ?? DEFAULT_KEY_RETENTION;
    this.isChosen = keyRetention !== undefined;
    this.pages = new ReceiptPages(actor);
  }

  /** Precedes each message. Errors, only for one with a key: `UNAVAILABLE`. */
  prepare(hasKey: boolean): Promise<void> | undefined {
    const { pages } = this;
    if (this.remembered.size > 0) this.addRemembered();
    this.hasMoveFailed = false;
    if (!pages.mustMove && (pages.isIndexed || !hasKey)) return undefined;
    return pages.update().catch((cause: unknown) => {
      this.hasMoveFailed = true;
      const text = `the request IDs of "${this.actor.key}" are not available: ${asTroupeError(cause).message}`;
      if (hasKey && (this.isChosen || !pages.isIndexed))
        throw new TroupeError('UNAVAILABLE', text, { cause });
    });
  }

  /** False if the key of the message is certain to have no receipt. It needs no {@link prepare}. */
  mayHave({ id }: ActorMessage): boolean {
    return !this.pages.isIndexed || this.pages.find(digestOf(id)) !== undefined;
  }

  /** Errors: `TOO_MANY_REQUESTS`. No receipt is ever dropped to make room. */
  checkRoom(): void {
    const { maxBytes, retentionMs } = this.retention;
    const { bytes } = this.pages.usage();
    if (bytes < maxBytes) return;
    const text = `"${this.actor.key}" remembers ${bytes} bytes of request IDs and replies`;
    const advice = this.keepsReplies ? ', or raise requestIds.maxBytes' : '';
    throw busyError(`${text} from the last ${retentionMs / 1_000} s; try again later${advice}`);
  }

  private get keepsReplies(): boolean {
    return this.isChosen || this.actor.kind.behavior.keepsReplies === true;
  }

  /** Replaces the key in the entry of a request with its receipt. */
  entryWith(
    entry: CurrentRequest,
    message: ActorMessage,
    result: Result & Partial<Decision>,
  ): CurrentRequest {
    const { cache } = this.actor;
    const type = this.keepsReplies ? storedTypeOf(message.event) : undefined;
    const described =
      type === undefined ? entry : { ...entry, type, body: type ? digestOfJson(message.event) : undefined };
    // The key stays while pages cannot be written, as in a full store.
    if (!this.isChosen && this.hasMoveFailed) return described;
    const head = [entry.key!, this.expiry(this.retention)] as const;
    if (type === undefined) return { ...entry, key: undefined, receipt: [...head, null] };
    const objectRevision = result.record
      ? result.record.actor.objectRevision
      : cache.current && objectRevisionOf(cache.current);
    const [reply, ...extra] = result.isPending
      ? ([null] as const)
      : this.kept(storedReplyOf(result, objectRevision), this.isChosen);
    return { ...described, key: undefined, receipt: [...head, reply, type, formOf(message), ...extra] };
  }

  /** Adds the receipts of a completion to its entry. That of a name needs an entry of its own. */
  completionWith(entry: GroupedRequest, { request, result }: Completion): GroupedRequest[] {
    const { id, name, type, hasKey, stamp, isNameRetained } = request;
    const refusal = 'error' in result ? statusOf(result.error) : undefined;
    const reply = 'value' in result ? result.value : undefined;
    const stored = (key: string, retention: KeyRetention) => {
      const receipt = this.completedReceipt(key, type, { value: reply, refusal }, retention);
      return { receipt, refusal, value: receipt[2] ? undefined : reply?.value };
    };
    const own = hasKey ? [{ ...entry, ...stored(digestOf(id), this.retention) }] : stamp ? [entry] : [];
    if (name === undefined) return own;
    const named = stored(keyOfName(name, type), isNameRetained ? this.retention : DEFAULT_KEY_RETENTION);
    const receipt = asExtra(named.receipt, this.actor.cache.revision);
    return [...own, { id: '', isCompletion: true, ...named, receipt }];
  }

  private completedReceipt(key: string, type: string, result: Result, retention: KeyRetention): NewReceipt {
    const [reply, ...extra] = this.kept(storedReplyOf(result, undefined), false);
    return [key, this.expiry(retention), reply, storedTypeOf({ type }), COMPLETED, ...extra];
  }

  private expiry({ retentionMs }: KeyRetention): number {
    return Math.ceil(this.actor.host.world.clock.now() + retentionMs);
  }

  /** Returns a copy, because the kind's code may modify the reply later; null if there is no room for it. */
  private kept(reply: StoredReply, isCounted: boolean): readonly [StoredReply | null, extraBytes?: number] {
    if (isCounted && isReply(reply.value) && reply.value.isTicket) return this.keptTicket(reply, reply.value);
    const text = JSON.stringify(reply);
    const bytes = Buffer.byteLength(text);
    if (text === '{}' || (isCounted && bytes <= MAX_REPLY_BYTES)) return [JSON.parse(text)];
    const maxBytes = reply.object
      ? MAX_OBJECT_BYTES
      : this.actor.host.world.bus.maxPayloadBytes * MAX_REPLY_SHARE;
    return bytes <= maxBytes && this.hasExtraRoom(bytes) ? [JSON.parse(text), bytes] : [null];
  }

  /** The event in a ticket is extra. Without room, its digest still tells a repeat with another body apart. */
  private keptTicket(reply: StoredReply, value: Reply): readonly [StoredReply, extraBytes: number] {
    const { body, event, ...counted } = value.value as WaitTicket;
    const sizeOf = (json: unknown) => Buffer.byteLength(JSON.stringify(json));
    const ticket = { ...counted, body, ...(event && this.hasExtraRoom(sizeOf(event)) && { event }) };
    const text = JSON.stringify({ ...reply, value: { ...value, value: ticket } });
    return [JSON.parse(text), sizeOf(ticket) - sizeOf(counted)];
  }

  private hasExtraRoom(bytes: number): boolean {
    const usedBytes = this.pages.usage().extraBytes + this.rememberedBytes;
    return usedBytes + bytes <= this.retention.maxBytes && !this.hasMoveFailed;
  }

  /** Returns true if it has taken the reply. A commit may be in flight, so the table cannot change now. */
  remember(name: string, type: string, value: unknown, revision?: number): boolean {
    const key = keyOfName(name, type);
    if (this.remembered.has(key) || this.pages.find(key) !== undefined) return false;
    const [, until, kept, stored, form] = this.completedReceipt(key, type, { value }, this.retention);
    const reply = kept && revision ? { ...kept, revision } : kept;
    const receipt = asExtra([key, until, reply, stored, form], this.actor.cache.revision);
    const bytes = receipt[5]!;
    const maxBytes = isReply(value) || this.isChosen ? MAX_REPLY_BYTES : MAX_OBJECT_BYTES;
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
          refusalOfOtherType(receipt[4], message) ??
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
    // A chosen retention outlasts history, and the answer should not change when history ends.
    if (reply && (suits || signed < 0 || (this.isChosen && form !== SENT)))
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

/** No request ID has a line break, so none has the key of a name. */
function keyOfName(name: string, type: string): string {
  return digestOf(`\n${JSON.stringify([type, name])}`);
}
