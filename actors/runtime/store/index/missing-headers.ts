// Derives the headers that a long stretch of the log lacks, as after a restore or an upgrade from 0.4.0. One consumer
// reads the records in order, where the index writer and the sampler would each send a request for every actor.
import type { Entry, WatchEvent } from '../../../../messaging/ports.ts';
import { type EntryRange, readEntries } from '../bucket-reads.ts';
import type { EpochBucket } from '../epoch.ts';
import { recordIn } from '../record/record.ts';
import { pluralOf } from '../view/view-entry.ts';
import { decodeTerms, encodeTerms, type IndexRules, indexedOf, isIndexed } from './index-terms.ts';

/** Fewer records are cheaper to request one by one. */
export const MISSING_HEADER_LIMITS = { requests: 1_000 };

/**
 * A derived header names no former terms. That loses no entry, provided that the writer distrusts these revisions. It
 * can leave an outdated entry, which costs a read, since readers check each record.
 */
export class MissingHeaders implements AsyncDisposable {
  private readonly bucket: EpochBucket;
  private readonly rules: IndexRules;
  private readonly range: EntryRange;
  private missing = 0;
  private records: AsyncGenerator<WatchEvent> | undefined;
  private last: Entry | undefined;

  constructor(bucket: EpochBucket, rules: IndexRules, range: EntryRange) {
    this.bucket = bucket;
    this.rules = rules;
    this.range = range;
  }

  /** Takes the writes in order. Returns a write unchanged if it needs no header, or if its record was removed. */
  async complete(write: Entry): Promise<Entry> {
    const { key, revision, operation, terms } = write;
    if (operation === 'delete' || !isIndexed(key)) return write;
    const plural = pluralOf(key);
    const absent = indexedOf(this.rules, plural, undefined);
    if (decodeTerms(terms)?.schema === absent.schema || ++this.missing <= MISSING_HEADER_LIMITS.requests)
      return write;
    this.records ??= readEntries(this.bucket, { ...this.range, after: revision - 1 });
    while (!this.last || this.last.revision < revision) {
      const { done, value } = await this.records.next();
      if (done || value.type === 'current') return write;
      this.last = value.entry;
    }
    if (this.last.revision !== revision) return write;
    return { ...write, terms: encodeTerms(indexedOf(this.rules, plural, recordIn(this.last)), absent) };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.records?.return(undefined);
  }
}
