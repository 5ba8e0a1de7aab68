// The list of the revisions that were removed from a bucket, stored in that bucket.
//
// nats-server can bring removed messages back when it recovers from a crash (docs/decisions/0082-removal-list.md).
// Readers treat an entry whose revision is listed as absent. The list names runs of revisions, so its size follows the
// number of entries that remain, and not the number of removals.

import { REMOVALS_PREFIX } from '../buckets.ts';
import { decode, encode } from '../envelope.ts';
import type { Bucket, Entry } from '../ports.ts';
import type { Link } from './link.ts';
import { entryOf, type StreamApi } from './stream-api.ts';

const FIRST_PAGE = 'list';
const PAGE_RUNS = 4_096;
/** The most that one run takes in a page, with room for the rest of the record. */
const RUN_BYTES = 64;
/** Far shorter than the grace period of a tombstone, which hides the listed values until every copy is refreshed. */
const REFRESH_MS = 10_000;

interface Page {
  /** Alternating counts of kept and removed revisions, starting at revision 0. */
  readonly runs: string;
  /** The list covers the revisions up to this one. */
  readonly upTo: number;
  /** No listed entry is newer, by the store's clock. A newer one has a reused revision, as in a copy of the bucket. */
  readonly writtenUntil: number;
  readonly pages: number;
  /** Successive lists alternate between two sets of keys, so the stored list stays whole while the next is written. */
  readonly slot: number;
}

export class RemovalList {
  static readonly EMPTY = new RemovalList([], 0, 0);
  /** In ascending order: the first revision of each run, and the revision after it. */
  readonly bounds: readonly number[];
  readonly upTo: number;
  readonly writtenUntil: number;

  constructor(bounds: readonly number[], upTo: number, writtenUntil: number) {
    this.bounds = bounds;
    this.upTo = upTo;
    this.writtenUntil = writtenUntil;
  }

  /** Lists every revision up to `upTo` that is not in `kept`, which may be unordered and have duplicates. */
  static without(kept: readonly number[], upTo: number, writtenUntil: number): RemovalList {
    const bounds: number[] = [];
    let next = 1;
    for (const revision of Float64Array.from(kept).sort()) {
      if (revision > upTo) break;
      if (revision > next) bounds.push(next, revision);
      next = revision + 1;
    }
    if (next <= upTo) bounds.push(next, upTo + 1);
    return new RemovalList(bounds, upTo, writtenUntil);
  }

  has({ revision, createdAt }: Pick<Entry, 'revision' | 'createdAt'>): boolean {
    // One millisecond more, because consumers and reads round the time differently.
    if (revision > this.upTo || createdAt > this.writtenUntil + 1) return false;
    let [low, high] = [0, this.bounds.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.bounds[middle]! <= revision) low = middle + 1;
      else high = middle;
    }
    return low % 2 === 1;
  }
}

/** A list, with the revision, time and slot of its first page. */
export interface StoredList {
  readonly list: RemovalList;
  readonly revision: number;
  readonly createdAt?: number;
  readonly slot: number;
}

const NONE: StoredList = { list: RemovalList.EMPTY, revision: 0, slot: 0 };

/** Reads and writes the list of one bucket. Errors: those of {@link StreamApi}. */
export class RemovalRecords {
  /** True if a reader has skipped a listed entry, which still takes space. */
  hasRevived = false;
  readonly #link: Link;
  readonly #api: StreamApi;
  readonly #bucket: string;
  #stored = NONE;
  #readAt = Number.NEGATIVE_INFINITY;
  #refreshing: Promise<StoredList> | undefined;

  constructor(link: Link, api: StreamApi, bucket: string) {
    this.#link = link;
    this.#api = api;
    this.#bucket = bucket;
  }

  /** The list, if it was read recently. */
  get cached(): RemovalList | undefined {
    return this.#link.clock.monotonic() - this.#readAt < REFRESH_MS ? this.#stored.list : undefined;
  }

  expire(): void {
    this.#readAt = Number.NEGATIVE_INFINITY;
  }

  /** Concurrent callers share one read. */
  read(): Promise<StoredList> {
    this.#refreshing ??= this.#read().finally(() => {
      this.#refreshing = undefined;
    });
    return this.#refreshing;
  }

  /** The first page is written last. Errors: those of the bucket; `STALE_REVISION` if `before` is outdated. */
  async write(bucket: Pick<Bucket, 'put' | 'update'>, list: RemovalList, before: StoredList): Promise<void> {
    const { bounds, upTo, writtenUntil } = list;
    const size = 2 * Math.min(PAGE_RUNS, Math.ceil(this.#link.maxPayloadBytes / RUN_BYTES));
    const pages = Math.max(1, Math.ceil(bounds.length / size));
    const slot = 1 - before.slot;
    const record = (index: number, name: string) => {
      const part = bounds.slice(index * size, (index + 1) * size);
      const runs = part.map((bound, at) => bound - (part[at - 1] ?? 0)).join(' ');
      return encodePage(name, { runs, upTo, writtenUntil, pages, slot });
    };
    for (let index = 1; index < pages; index += 1)
      await bucket.put(REMOVALS_PREFIX + pageName(slot, index), record(index, pageName(slot, index)));
    await bucket.update(REMOVALS_PREFIX + FIRST_PAGE, record(0, FIRST_PAGE), before.revision);
    this.expire();
  }

  async #read(): Promise<StoredList> {
    const startedAt = this.#link.clock.monotonic();
    const entry = await this.#entry(FIRST_PAGE);
    if (entry?.revision !== this.#stored.revision || entry.createdAt !== this.#stored.createdAt)
      this.#stored = entry ? await this.#readPages(entry) : NONE;
    this.#readAt = startedAt;
    return this.#stored;
  }

  /** Each page is true by itself, so a page that is missing or from another list cannot hide a current value. */
  async #readPages(entry: Entry): Promise<StoredList> {
    const { revision, createdAt } = entry;
    const first = decodePage(entry);
    if (!first) return { ...NONE, revision, createdAt };
    const bounds: number[] = [];
    for (let index = 0; index < first.pages; index += 1) {
      const page = index === 0 ? first : decodePage(await this.#entry(pageName(first.slot, index)));
      if (!page) break;
      let bound = 0;
      for (const count of page.runs.match(/\d+/g) ?? []) {
        bound += Number(count);
        bounds.push(Math.max(bound, bounds.at(-1) ?? 0));
      }
    }
    const list = new RemovalList(bounds, first.upTo, first.writtenUntil);
    return { list, revision, createdAt, slot: first.slot };
  }

  async #entry(name: string): Promise<Entry | undefined> {
    const prefix = `$KV.${this.#bucket}.`;
    const query = { last_by_subj: prefix + REMOVALS_PREFIX + name };
    const message = await this.#api.message(`KV_${this.#bucket}`, query);
    return message && entryOf(prefix, message);
  }
}

const pageName = (slot: number, index: number): string => `page-${slot}-${index}`;

/** A page has the form of a plain record, because the views and backups of every release read all keys. */
function encodePage(name: string, status: Page): Uint8Array {
  return encode({
    object: { apiVersion: 'troupe.dev/v1', kind: 'Removals', metadata: { name }, status },
    actor: { value: 'kept', context: {}, deadlines: {}, settled: true, createdBy: '', applied: '' },
  });
}

/** Undefined unless the entry is a page that follows the revisions that it lists. */
function decodePage(entry: Entry | undefined): Page | undefined {
  if (entry?.operation !== 'put') return undefined;
  try {
    const page = (decode(entry.value) as { object: { status: Page } }).object.status;
    const isPage = /^(\d+ \d+( |$))*$/.test(page.runs) && Number.isFinite(page.writtenUntil);
    return isPage && page.upTo < entry.revision ? page : undefined;
  } catch {
    return undefined;
  }
}
