// Finds the receipts of one activation, and moves them from its record to pages.
//
// A receipt leaves the record only in a commit that follows the write of its page, so it is always in one of the two.
// Only committed receipts are moved, and a write keeps all that its page has, so a former owner that still moves some
// does no harm. The keys of all pages are in memory, so a new request costs no read.

import { updateWithRetry } from '../../../messaging/retry.ts';
import { bytesOf, type Receipt, type Receipts, supersedes, type Usage, usageOf } from '../ledger/receipts.ts';
import { readPlainRecord, writePlainRecord } from '../store/plain-records.ts';
import { pageId, receiptPage } from '../store/request-pages.ts';
import type { ActiveActor } from './cached-record.ts';

/** Receipts are moved when they take more than `recentBytes` in the record. */
export const RECEIPT_LIMITS = { recentBytes: 4 * 1024, pageBytes: 64 * 1024 };
/** Each move writes its page again. A kind with the default retention has few pages, so they can be smaller. */
const BRIEF_PAGE_SHARE = 0.25;
const PARALLEL_READS = 16;

interface PageIndex extends Readonly<Usage> {
  /** By key, when its receipt expires. */
  readonly keys: ReadonlyMap<string, number>;
  readonly until: number;
}

export class ReceiptPages {
  private readonly actor: ActiveActor;
  /** By number, the pages that have not expired. They have every receipt up to `through`. */
  private readonly pages = new Map<number, PageIndex>();
  private through: string | undefined;
  private reading: Promise<void> | undefined;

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
    this.pages.set(page, {
      keys,
      until: Math.max(0, ...keys.values()),
      ...usageOf(receipts, bytesOf(receipts)),
    });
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
    const share = this.actor.kind.behavior.keyRetention ? 1 : BRIEF_PAGE_SHARE;
    const maxBytes = Math.min(RECEIPT_LIMITS.pageBytes * share, world.bus.maxPayloadBytes / 2);
    const id = pageId(this.actor.id, page);
    return updateWithRetry(
      { maxAttempts: limits.commitAttempts, conflicts: ['STALE_REVISION'] },
      async () => {
        const { receipts: stored, revision } = await this.read(page);
        const byKey = new Map(stored.map((receipt) => [receipt[0], receipt]));
        const left = receipts.filter((one) => !byKey.has(one[0]) || supersedes(one, byKey.get(one[0])!));
        const missing = left.length;
        let bytes = bytesOf(stored);
        while (left.length > 0) {
          bytes += bytesOf([left[0]!]);
          if (bytes > maxBytes && byKey.size > 0) break;
          byKey.set(left[0]![0], left.shift()!);
        }
        const all = [...byKey.values()];
        if (left.length < missing) await writePlainRecord(bucket, id, receiptPage(id, all), revision);
        this.index(page, all);
        return left;
      },
    );
  }

  /** The last receipt for a key, or the number of its page. It needs {@link isIndexed}. */
  find(key: string): Receipt | number | undefined {
    const nowMs = this.actor.host.world.clock.now();
    let recent: Receipt | undefined;
    for (const receipt of this.receipts?.recent ?? [])
      if (receipt[0] === key && receipt[1] > nowMs) recent = receipt;
    if (recent) return recent;
    let last: number | undefined;
    for (const [page, { keys }] of this.pages)
      if ((keys.get(key) ?? 0) > nowMs) last = Math.max(page, last ?? 0);
    return last;
  }

  /** Like {@link find}, and reads the page. */
  async get(key: string): Promise<Receipt | undefined> {
    const found = this.find(key);
    return typeof found === 'number'
      ? (await this.read(found)).receipts.findLast(([one]) => one === key)
      : found;
  }

  usage(): Usage {
    const nowMs = this.actor.host.world.clock.now();
    const total = usageOf(this.receipts?.recent ?? [], this.receipts?.bytes ?? 0);
    for (const page of this.pages.values()) {
      if (page.until <= nowMs) continue;
      total.bytes += page.bytes;
      total.extraBytes += page.extraBytes;
    }
    return total;
  }
}
