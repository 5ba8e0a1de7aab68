// What an activation keeps in memory about its pages of receipts: the page of each key, and the size of all pages.
// Neither lookup depends on how many there are. Pure.

import { OUTCOME_WINDOW_MS } from '../ledger/outcomes.ts';
import {
  bytesOf,
  type Rank,
  type Receipt,
  rankOf,
  supersedes,
  type Usage,
  usageOf,
} from '../ledger/receipts.ts';
import type { Term } from '../message.ts';

interface Page extends Readonly<Usage> {
  readonly keys: readonly string[];
  readonly until: number;
  readonly term: Term;
}

/** A receipt does not store its term. The margin is for the clocks of other owners. */
export function termOf(until: number, nowMs: number): Term {
  return until - nowMs <= 2 * OUTCOME_WINDOW_MS ? 'brief' : 'lasting';
}

export class ReceiptIndex {
  private readonly pages = new Map<number, Page>();
  private readonly keys = new Map<string, Rank & { readonly page: number }>();
  private readonly totals: Record<Term, Usage> = {
    brief: { bytes: 0, extraBytes: 0 },
    lasting: { bytes: 0, extraBytes: 0 },
  };
  /** No page expires before this time. */
  private nextExpiry = Infinity;

  /** Replaces what it knows of the page. */
  set(page: number, receipts: readonly Receipt[], nowMs: number): void {
    this.delete(page);
    if (receipts.length === 0) return;
    let until = 0;
    for (const receipt of receipts) {
      const rank = rankOf(receipt);
      const other = this.keys.get(receipt[0]);
      if (!other || other.until <= nowMs || supersedes(rank, other))
        this.keys.set(receipt[0], {
          until: rank.until,
          revision: rank.revision,
          isCompleted: rank.isCompleted,
          page,
        });
      until = Math.max(until, rank.until);
    }
    const term = termOf(until, nowMs);
    const usage = usageOf(receipts, bytesOf(receipts));
    this.pages.set(page, { keys: receipts.map(([key]) => key), until, term, ...usage });
    this.totals[term].bytes += usage.bytes;
    this.totals[term].extraBytes += usage.extraBytes;
    this.nextExpiry = Math.min(this.nextExpiry, until);
  }

  private delete(page: number): void {
    const known = this.pages.get(page);
    if (!known) return;
    this.pages.delete(page);
    for (const key of known.keys) if (this.keys.get(key)?.page === page) this.keys.delete(key);
    this.totals[known.term].bytes -= known.bytes;
    this.totals[known.term].extraBytes -= known.extraBytes;
  }

  /** Forgets the pages whose receipts have all expired. */
  expire(nowMs: number): void {
    if (nowMs < this.nextExpiry) return;
    this.nextExpiry = Infinity;
    for (const [page, { until }] of this.pages) {
      if (until <= nowMs) this.delete(page);
      else this.nextExpiry = Math.min(this.nextExpiry, until);
    }
  }

  pageOf(key: string, nowMs: number): number | undefined {
    const found = this.keys.get(key);
    return found && found.until > nowMs ? found.page : undefined;
  }

  has(page: number): boolean {
    return this.pages.has(page);
  }

  /** The numbers of the pages, or of those with this term. */
  numbers(term?: Term): number[] {
    return [...this.pages.keys()].filter((page) => !term || this.pages.get(page)!.term === term);
  }

  usage(term: Term): Readonly<Usage> {
    return this.totals[term];
  }
}
