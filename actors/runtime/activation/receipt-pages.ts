// Finds the receipts of one activation, and moves them from its record to pages.
//
// A receipt leaves the record only in a commit that follows the write of its page, so it is always in one of the two.
// Only committed receipts are moved, and a write keeps all that its page has, so a former owner that still moves some
// does no harm. The keys of all pages are in memory, so a new request costs no read.
//
// Brief and lasting receipts have separate pages, since a page stays until its last receipt expires. Lasting ones are
// appended. Brief ones reuse the numbers of expired pages, so the range that the next owner reads stays short.

import { updateWithRetry } from '../../../messaging/retry.ts';
import {
  bytesOf,
  type Receipt,
  type Receipts,
  rankOf,
  supersedes,
  type Usage,
  usageOf,
} from '../ledger/receipts.ts';
import type { Term } from '../message.ts';
import { pageId, receiptPage } from '../store/pages/request-pages.ts';
import { readPlainRecord, writePlainRecord } from '../store/record/plain-records.ts';
import type { ActiveActor } from './cached-record.ts';
import { ReceiptIndex, termOf } from './receipt-index.ts';

/** Receipts are moved when they take more than `recentBytes` in the record. */
export const RECEIPT_LIMITS = { recentBytes: 4 * 1024, pageBytes: 64 * 1024 };
/** Each move writes its page again. Brief receipts need few pages, so those can be smaller. */
const PAGE_SHARES: Readonly<Record<Term, number>> = { lasting: 1, brief: 0.25 };
const PARALLEL_READS = 16;

export class ReceiptPages {
  private readonly actor: ActiveActor;
  /** Of the pages that have not expired. They have every receipt up to `through`. */
  private index = new ReceiptIndex();
  /** The last page that brief receipts were added to. */
  private briefPage = -1;
  private through: string | undefined;
  private reading: Promise<void> | undefined;

  constructor(actor: ActiveActor) {
    this.actor = actor;
  }

  private get receipts(): Receipts | undefined {
    return this.actor.cache.outcomes?.receipts;
  }

  private get nowMs(): number {
    return this.actor.host.world.clock.now();
  }

  /** True if the keys in memory are those of the cached record's pages. */
  get isIndexed(): boolean {
    return this.through === this.receipts?.pages?.through;
  }

  get mustMove(): boolean {
    return (this.receipts?.bytes ?? 0) > RECEIPT_LIMITS.recentBytes;
  }

  /** Call it only in the turn of a message, since it changes the cached table. */
  async update(): Promise<void> {
    await this.indexed();
    if (this.mustMove) await this.move(this.receipts!);
  }

  /** Reads the pages unless their keys are in memory. Concurrent callers share one read. */
  async indexed(): Promise<void> {
    while (!this.isIndexed) {
      this.reading ??= this.readAll().finally(() => {
        this.reading = undefined;
      });
      await this.reading;
    }
  }

  private async readAll(): Promise<void> {
    const { first = 0, last = -1, through } = this.receipts?.pages ?? {};
    this.index = new ReceiptIndex();
    this.through = '';
    for (let from = first; from <= last; from += PARALLEL_READS) {
      const numbers = Array.from({ length: Math.min(PARALLEL_READS, last - from + 1) }, (_, at) => from + at);
      const pages = await Promise.all(numbers.map((page) => this.read(page)));
      for (const [at, { receipts }] of pages.entries()) this.index.set(from + at, receipts, this.nowMs);
    }
    this.briefPage = Math.max(-1, ...this.index.numbers('brief'));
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

  /** The next commit stores the shorter table. If none follows, the next owner moves the same receipts again. */
  private async move({ recent, until, pages }: Receipts): Promise<void> {
    const { nowMs } = this;
    const withTerm = (term: Term) =>
      recent.filter(([, expiry]) => expiry > nowMs && termOf(expiry, nowMs) === term);
    this.index.expire(nowMs);
    const range = { first: pages?.first ?? 0, last: pages?.last ?? -1 };
    range.last = await this.moveLasting(withTerm('lasting'), range.last);
    const last = Math.max(0, await this.moveBrief(withTerm('brief'), range));
    const [key, , revision] = recent.at(-1)!;
    this.through = `${key}:${revision}`;
    const moved = { first: Math.min(last, ...this.index.numbers()), last, through: this.through };
    this.actor.cache.outcomes = {
      ...this.actor.cache.outcomes,
      receipts: { recent: [], bytes: 0, until, pages: moved },
    };
  }

  /** Resolves to the new end of the range. */
  private async moveLasting(receipts: readonly Receipt[], last: number): Promise<number> {
    let page = Math.max(-1, ...this.index.numbers('lasting'));
    for (let left = receipts; left.length > 0; page = -1) {
      if (page < 0) page = ++last;
      left = await this.fill(page, 'lasting', left);
    }
    return last;
  }

  /** The same. It leaves the pages before the first lasting one, so that the start of the range can advance. */
  private async moveBrief(
    receipts: readonly Receipt[],
    { first, last }: { first: number; last: number },
  ): Promise<number> {
    const lasting = this.index.numbers('lasting');
    const lowest = lasting.length > 0 ? Math.min(...lasting) : first;
    let isOpen =
      this.briefPage >= lowest && this.index.has(this.briefPage) && !lasting.includes(this.briefPage);
    for (let left = receipts; left.length > 0; isOpen = false) {
      if (!isOpen) {
        let free = last;
        while (free >= lowest && this.index.has(free)) free -= 1;
        this.briefPage = free >= lowest ? free : ++last;
      }
      left = await this.fill(this.briefPage, 'brief', left);
    }
    return last;
  }

  /** Adds as many receipts as fit, and resolves to the others. */
  private fill(page: number, term: Term, receipts: readonly Receipt[]): Promise<readonly Receipt[]> {
    const { bucket, limits, world } = this.actor.host;
    const maxBytes = Math.min(RECEIPT_LIMITS.pageBytes * PAGE_SHARES[term], world.bus.maxPayloadBytes / 2);
    const id = pageId(this.actor.id, page);
    return updateWithRetry(
      { maxAttempts: limits.commitAttempts, conflicts: ['STALE_REVISION'] },
      async () => {
        const { receipts: stored, revision } = await this.read(page);
        const byKey = new Map(stored.map((receipt) => [receipt[0], receipt]));
        const left = receipts.filter(
          (one) => !byKey.has(one[0]) || supersedes(rankOf(one), rankOf(byKey.get(one[0])!)),
        );
        const missing = left.length;
        let bytes = bytesOf(stored);
        while (left.length > 0) {
          bytes += bytesOf([left[0]!]);
          if (bytes > maxBytes && byKey.size > 0) break;
          byKey.set(left[0]![0], left.shift()!);
        }
        const all = [...byKey.values()];
        if (left.length < missing) await writePlainRecord(bucket, id, receiptPage(id, all), revision);
        this.index.set(page, all, this.nowMs);
        return left;
      },
    );
  }

  /** The last receipt for a key, or the number of its page. It needs {@link isIndexed}. */
  find(key: string): Receipt | number | undefined {
    const { nowMs } = this;
    let recent: Receipt | undefined;
    for (const receipt of this.receipts?.recent ?? [])
      if (receipt[0] === key && receipt[1] > nowMs) recent = receipt;
    return recent ?? this.index.pageOf(key, nowMs);
  }

  /** Like {@link find}, and reads the page. */
  async get(key: string): Promise<Receipt | undefined> {
    const found = this.find(key);
    return typeof found === 'number'
      ? (await this.read(found)).receipts.findLast(([one]) => one === key)
      : found;
  }

  /** Of the receipts that have the same term as one with this expiry. Those in the record count for both terms. */
  usage(until: number): Usage {
    const { nowMs } = this;
    this.index.expire(nowMs);
    const paged = this.index.usage(termOf(until, nowMs));
    const recent = usageOf(this.receipts?.recent ?? [], this.receipts?.bytes ?? 0);
    return { bytes: paged.bytes + recent.bytes, extraBytes: paged.extraBytes + recent.extraBytes };
  }
}
