// Finds the receipts of one activation, and moves them from its record to pages.
//
// A receipt leaves the record only in a commit that follows the write of its page, so it is always in one of the two.
// Only committed receipts are moved, and a write keeps all that its page has, so a former owner that still moves some
// does no harm. The keys of all pages are in memory, so a new request costs no read.

import { asTroupeError, HEADER } from '../../../messaging/envelope.ts';
import { asFinal } from '../../../messaging/outcome.ts';
import { updateWithRetry } from '../../../messaging/retry.ts';
import { busyError, fromStatus, TroupeError } from '../../../schemas/errors.ts';
import { bytesOf, type KeyRetention, type Receipt, type Receipts } from '../ledger/receipts.ts';
import type { ActorMessage, ActorReply } from '../message.ts';
import { readPlainRecord, writePlainRecord } from '../store/plain-records.ts';
import type { AnyObject } from '../store/record.ts';
import { pageId, pageRecord } from '../store/request-pages.ts';
import type { ActiveActor } from './cached-record.ts';
import { repeatedReply } from './repeated-requests.ts';

/** Receipts are moved when they take more than `recentBytes` in the record. */
export const RECEIPT_LIMITS = { recentBytes: 4 * 1024, pageBytes: 64 * 1024 };
const PARALLEL_READS = 16;

interface PageIndex {
  /** By key, when its receipt expires. */
  readonly keys: ReadonlyMap<string, number>;
  readonly until: number;
  readonly bytes: number;
}

export class ReceiptPages {
  private readonly actor: ActiveActor;
  /** By number, the pages that have not expired. They have every receipt up to `through`. */
  private readonly pages = new Map<number, PageIndex>();
  private through: string | undefined;

  constructor(actor: ActiveActor) {
    this.actor = actor;
  }

  private get receipts(): Receipts | undefined {
    return this.actor.cache.outcomes?.receipts;
  }

  /** True if the keys in memory are those of the cached record's pages. */
  get isIndexed(): boolean {
    return this.through === this.receipts?.pages?.through;
  }

  /** Precedes each message. Errors, only for one with a key: `UNAVAILABLE`. */
  prepare(hasKey: boolean): Promise<void> | undefined {
    const mustMove = (this.receipts?.bytes ?? 0) > RECEIPT_LIMITS.recentBytes;
    if (!mustMove && (this.isIndexed || !hasKey)) return undefined;
    return this.update(mustMove).catch((cause: unknown) => {
      const text = `the request IDs of "${this.actor.key}" are not available: ${asTroupeError(cause).message}`;
      if (hasKey) throw new TroupeError('UNAVAILABLE', text, { cause });
    });
  }

  private async update(mustMove: boolean): Promise<void> {
    if (!this.isIndexed) await this.readAll();
    if (mustMove) await this.move(this.receipts!);
  }

  private async readAll(): Promise<void> {
    const { first = 0, last = -1, through } = this.receipts?.pages ?? {};
    this.pages.clear();
    this.through = '';
    for (let from = first; from <= last; from += PARALLEL_READS) {
      const numbers = Array.from({ length: Math.min(PARALLEL_READS, last - from + 1) }, (_, at) => from + at);
      const pages = await Promise.all(numbers.map((page) => this.read(page)));
      for (const [at, { receipts }] of pages.entries()) this.index(from + at, receipts);
    }
    this.through = through;
  }

  /** The receipts that have not expired. A page is missing only if all of its receipts have. */
  private async read(page: number): Promise<{ receipts: Receipt[]; revision: number }> {
    const { bucket, world } = this.actor.host;
    const stored = await readPlainRecord(bucket, pageId(this.actor.id, page), { confirmed: true });
    const receipts = (stored?.record.object.spec?.receipts ?? []).filter(
      ([, until]) => until > world.clock.now(),
    );
    return { receipts, revision: stored?.revision ?? 0 };
  }

  private index(page: number, receipts: readonly Receipt[]): void {
    const keys = new Map(receipts.map(([key, until]) => [key, until]));
    this.pages.set(page, { keys, until: Math.max(0, ...keys.values()), bytes: bytesOf(receipts) });
  }

  /** The next commit stores the shorter table. If none follows, the next owner moves the same receipts again. */
  private async move({ recent, until, pages }: Receipts): Promise<void> {
    const nowMs = this.actor.host.world.clock.now();
    let last = pages?.last ?? 0;
    let left: readonly Receipt[] = recent.filter(([, expiry]) => expiry > nowMs);
    while (left.length > 0) {
      left = await this.fill(last, left);
      if (left.length > 0) last += 1;
    }
    for (const [page, index] of this.pages) if (index.until <= nowMs) this.pages.delete(page);
    const [key, , revision] = recent.at(-1)!;
    this.through = `${key}:${revision}`;
    const moved = { first: Math.min(last, ...this.pages.keys()), last, through: this.through };
    this.actor.cache.outcomes = {
      ...this.actor.cache.outcomes,
      receipts: { recent: [], bytes: 0, until, pages: moved },
    };
  }

  /** Adds as many receipts as fit, and resolves to the others. */
  private fill(page: number, receipts: readonly Receipt[]): Promise<readonly Receipt[]> {
    const { bucket, limits, world } = this.actor.host;
    const maxBytes = Math.min(RECEIPT_LIMITS.pageBytes, world.bus.maxPayloadBytes / 2);
    const id = pageId(this.actor.id, page);
    return updateWithRetry(
      { maxAttempts: limits.commitAttempts, conflicts: ['STALE_REVISION'] },
      async () => {
        const { receipts: all, revision } = await this.read(page);
        const known = new Set(all.map(([key]) => key));
        const left = receipts.filter(([key]) => !known.has(key));
        let bytes = bytesOf(all);
        while (left.length > 0) {
          bytes += bytesOf([left[0]!]);
          if (bytes > maxBytes && all.length > 0) break;
          all.push(left.shift()!);
        }
        if (all.some(([key]) => !known.has(key)))
          await writePlainRecord(bucket, id, pageRecord(id, all), revision);
        this.index(page, all);
        return left;
      },
    );
  }

  /** The receipt for a key, or the number of its page. It needs {@link isIndexed}. */
  find(key: string): Receipt | number | undefined {
    const nowMs = this.actor.host.world.clock.now();
    const recent = this.receipts?.recent.find(([one, until]) => one === key && until > nowMs);
    if (recent) return recent;
    for (const [page, { keys }] of this.pages) if ((keys.get(key) ?? 0) > nowMs) return page;
    return undefined;
  }

  /** Errors: `TOO_MANY_REQUESTS`. No receipt is ever dropped to make room. */
  checkRoom({ maxBytes, retentionMs }: KeyRetention): void {
    const nowMs = this.actor.host.world.clock.now();
    let bytes = this.receipts?.bytes ?? 0;
    for (const page of this.pages.values()) if (page.until > nowMs) bytes += page.bytes;
    if (bytes < maxBytes) return;
    const text = `"${this.actor.key}" remembers ${bytes} bytes of request IDs and replies`;
    throw busyError(
      `${text} from the last ${retentionMs / 1_000} s; try again later, or raise requestIds.maxBytes`,
    );
  }

  /** The first reply to a request that {@link find} has found. */
  async replyTo(message: ActorMessage, key: string, found: Receipt | number): Promise<ActorReply> {
    const { actor } = this;
    const receipt =
      typeof found === 'number' ? (await this.read(found)).receipts.find(([one]) => one === key) : found;
    if (!receipt) throw new TroupeError('UNAVAILABLE', `this request ID of "${actor.key}" has just expired`);
    const [, , signed, reply] = receipt;
    const revision = Math.abs(signed);
    if (!reply) return repeatedReply(actor, message, { in: 'version', revision, isRefusal: signed < 0 });
    const { object, objectRevision = revision, value = { kind: 'Reply' }, result, warning, refusal } = reply;
    if (refusal) return { ok: false, error: asFinal(fromStatus(refusal)) };
    return {
      ok: true,
      value: object ? (actor.kind.behavior.present?.(object as AnyObject, objectRevision) ?? object) : value,
      headers: { [HEADER.result]: result ?? 'configured', ...(warning && { [HEADER.warning]: warning }) },
    };
  }
}
