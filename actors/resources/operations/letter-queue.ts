// Reads the dead letters of one actor in the order in which `retry` redelivers them, one page at a time.
//
// No queue is stored. Each dead letter is a record of its own, and its order is the revision at which it was first
// stored. `findPage` uses the cheapest of three sources that can answer in bounded memory:
//
//   the view    if the whole cluster has few dead letters
//   the index   if this actor's dead letters fit one page
//   the log     otherwise. The index is not sorted, but the bucket's log is in the order of revisions.
//
// Two things move a dead letter to the end of the log, where a read of its range would miss it. A refused redelivery
// rewrites it, with its order in `spec.order`. The cleaner copies it, with its first revision in a header. Both kinds
// are therefore looked up separately, and sorted in.

import { type ActorId, fromToken } from '../../../messaging/identity.ts';
import { inParallel } from '../../../messaging/parallel.ts';
import { sha256 } from '../../../messaging/system/digest.ts';
import {
  type DeadLetter,
  type DeadLetterSpec,
  deadLetterKind,
  isRetried,
  orderOf,
} from '../../../schemas/dead-letter.ts';
import { hasCode } from '../../../schemas/errors.ts';
import {
  type ActorRecord,
  decodeTerms,
  headersAfter,
  readMark,
  recordIn,
  untilCurrent,
} from '../../runtime/index.ts';
import type { VerbHost } from '../definition/definition.ts';
import { readStorePage } from '../history/store-page.ts';
import { tieOf } from './letter-receiver.ts';

/** A view with up to `inView` dead letters is searched, and up to `page` are read at once. */
export const QUEUE_LIMITS = { inView: 64, page: 512 };
const PAGE_BYTES = 8 * 2 ** 20;
const PARALLEL_READS = 16;

const { plural } = deadLetterKind;
const ALL_KEYS = `${plural}.*.*`;

export interface QueuedLetter {
  readonly id: ActorId;
  readonly order: number;
  readonly isRetried: boolean;
  /** Without its content. */
  readonly object: Pick<DeadLetter, 'metadata' | 'spec'>;
}

/** The dead letters with an order in the range `(after, upTo]`. */
export interface LetterRange {
  readonly after: number;
  readonly upTo: number;
}

/** The first page of the range: all of the actor's dead letters in `(after, end]`. Errors: those of the store. */
export async function nextLetters(
  host: VerbHost,
  to: ActorId,
  range: LetterRange,
): Promise<{ readonly letters: QueuedLetter[]; readonly end: number }> {
  const search = new LetterSearch(host, to);
  const end = await search.findPage(range);
  const letters = [...search.found.values()].filter(({ order }) => order > range.after && order <= end);
  return { letters: letters.sort((left, right) => left.order - right.order), end };
}

class LetterSearch {
  /** By key, since two sources can find the same one. Some may be outside the range. */
  readonly found = new Map<string, QueuedLetter>();
  private readonly host: VerbHost;
  private readonly unchangedTerm: string;
  private readonly rewrittenTerm: string;

  constructor(host: VerbHost, to: ActorId) {
    const receiver = { kind: fromToken(to.plural), namespace: to.namespace, name: to.name };
    this.host = host;
    this.unchangedTerm = termOf(receiver, { isRewritten: false });
    this.rewrittenTerm = termOf(receiver, { isRewritten: true });
  }

  /** Resolves to the order up to which `found` has all dead letters of the range. */
  async findPage(range: LetterRange): Promise<number> {
    const { view } = this.host;
    await view.freshness.confirm();
    if (view.idle.isWhole(plural) && view.count(plural) <= QUEUE_LIMITS.inView) {
      for (const { key, record, revision } of view.all(plural)) this.add(key, record, revision);
      return range.upTo;
    }
    let end = range.upTo;
    try {
      await this.findInIndex(this.unchangedTerm, QUEUE_LIMITS.page);
    } catch (error) {
      if (!hasCode(error, 'TOO_LARGE')) throw error;
      end = await this.findInLog(range);
      end = await this.findCopies({ after: range.after, upTo: end });
    }
    await this.findInIndex(this.rewrittenTerm);
    return end;
  }

  /** Throws `TOO_LARGE` if the term has more than `maxKeys`. */
  private async findInIndex(term: string, maxKeys?: number): Promise<void> {
    const { index, view } = this.host;
    const { keys } = await index.lookUp(term, { plural, maxKeys, signal: view.stopped });
    await this.read([...keys.keys()]);
  }

  /** Reads until a page is full, and resolves to the revision that it has reached. */
  private async findInLog({ after, upTo }: LetterRange): Promise<number> {
    const { entries, end } = await readStorePage(this.host, {
      filter: ALL_KEYS,
      after,
      upTo,
      maxEntries: QUEUE_LIMITS.page,
      maxBytes: PAGE_BYTES,
      accepts: (entry) => this.isForActor(recordIn(entry)),
    });
    for (const entry of entries) this.add(entry.key, recordIn(entry), entry.revision);
    return end;
  }

  /** Finds the copies whose originals were in the range. Resolves to its end, or less if they exceed a page. */
  private async findCopies({ after, upTo }: LetterRange): Promise<number> {
    const { bucket, view } = this.host;
    // The cleaner copies only records from the part of the log that has been compacted.
    if (after >= (await readMark(bucket)).compactedRevision) return upTo;
    const page = new FirstKeys(upTo);
    // A read cannot start at a revision of an earlier epoch, and 0 is the start of the log in any epoch.
    const from = after < view.epoch ? 0 : after;
    const headers = headersAfter(bucket, from, { filter: ALL_KEYS, signal: view.stopped });
    await untilCurrent(headers, ({ key, origin, terms }) => {
      if (!origin || origin.revision <= after) return;
      const named = Object.keys(decodeTerms(terms)?.terms ?? {}).filter(isLetterTerm);
      // An earlier release stored dead letters without terms. Only their values name the receiver.
      if (named.length === 0 || named.includes(this.unchangedTerm)) page.add(origin.revision, key);
    });
    page.trim();
    await this.read([...page.keys.values()]);
    return page.end;
  }

  private async read(keys: readonly string[]): Promise<void> {
    await inParallel(keys, PARALLEL_READS, async (key) => {
      const entry = await this.host.bucket.get(key);
      if (entry) this.add(key, recordIn(entry), entry.revision);
    });
  }

  private add(key: string, record: ActorRecord | undefined, revision: number): void {
    if (!this.isForActor(record) || record.object.metadata.deletionTimestamp) return;
    this.found.set(key, queuedLetterOf(record.object as DeadLetter, revision));
  }

  private isForActor(record: ActorRecord | undefined): record is ActorRecord {
    const terms = record ? letterTerms(record.object as DeadLetter) : {};
    return this.unchangedTerm in terms || this.rewrittenTerm in terms;
  }
}

/** Takes keys in any order, and keeps the page of them with the lowest orders. It holds two pages at most. */
class FirstKeys {
  /** By order. */
  readonly keys = new Map<number, string>();
  /** Every added key up to this order has been kept. */
  end: number;

  constructor(end: number) {
    this.end = end;
  }

  add(order: number, key: string): void {
    if (order <= this.end) this.keys.set(order, key);
    if (this.keys.size >= 2 * QUEUE_LIMITS.page) this.trim();
  }

  trim(): void {
    const dropped = [...this.keys.keys()].sort((left, right) => left - right).slice(QUEUE_LIMITS.page);
    for (const order of dropped) this.keys.delete(order);
    if (dropped.length > 0) this.end = dropped[0]! - 1;
  }
}

function queuedLetterOf(letter: DeadLetter, revision: number): QueuedLetter {
  const { metadata } = letter;
  const { kind, origin, code, sender, release, receiver, callerLeft } = letter.spec!;
  const tie = tieOf(letter.spec!.run);
  return {
    id: { plural, namespace: metadata.namespace ?? '', name: metadata.name },
    order: orderOf({ ...letter, metadata: { ...metadata, resourceVersion: `${revision}` } }),
    isRetried: isRetried(letter),
    object: {
      metadata,
      spec: { kind, origin, code, sender, release, receiver, callerLeft, run: tie && JSON.stringify(tie) },
    },
  };
}

/** A term is a name under which the index lists a record. A dead letter has one of the two terms of its receiver. */
export function letterTerms({ spec }: DeadLetter): Record<string, number> {
  return spec?.receiver ? { [termOf(spec.receiver, { isRewritten: spec.order !== undefined })]: 0 } : {};
}

function termOf(
  { kind, namespace, name }: NonNullable<DeadLetterSpec['receiver']>,
  { isRewritten }: { readonly isRewritten: boolean },
): string {
  return `d${sha256(JSON.stringify([kind, namespace || '', name, isRewritten])).slice(0, 24)}`;
}

function isLetterTerm(term: string): boolean {
  return /^d[\da-f]{24}$/.test(term);
}
