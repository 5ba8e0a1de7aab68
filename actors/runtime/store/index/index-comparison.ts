// Compares writes of the bucket's log with the index, for one step of an audit (index-audit.ts).
//
// The log has both the records and the index entries, so one pass checks both directions: each term of a record has
// its entry, and each entry has its term in the record. A write in the log may have been replaced since. So a mismatch
// counts only if it is still there after that write's key has been read again.
import type { Entry } from '../../../../messaging/ports.ts';
import type { EpochBucket } from '../epoch.ts';
import { recordIn } from '../record/record.ts';
import { pluralOf } from '../view/view-entry.ts';
import { entryKey, faultOf, parseEntryKey } from './index-entries.ts';
import { type IndexRules, indexedOf, isIndexed, type Terms } from './index-terms.ts';
import type { IndexWriter } from './index-writer.ts';

export class IndexComparison {
  /** What it has read from the store so far. */
  readonly cost = { reads: 0, bytes: 0 };
  private readonly bucket: EpochBucket;
  private readonly rules: IndexRules;
  private readonly writer: Pick<IndexWriter, 'suspect'>;

  constructor(bucket: EpochBucket, rules: IndexRules, writer: Pick<IndexWriter, 'suspect'>) {
    this.bucket = bucket;
    this.rules = rules;
    this.writer = writer;
  }

  /** Checks the first write in `(after, until]`. Resolves to its revision, or to `until` if there is none. */
  async checkNext(after: number, until: number): Promise<number> {
    // A crash can bring back entries before the epoch, and a read from there would return the first one for ever.
    const from = Math.max(after, this.bucket.epoch?.revision ?? 0) + 1;
    const write = this.counted(await this.bucket.next?.('>', from));
    if (!write || write.revision > until) return until;
    const entry = parseEntryKey(write.key);
    if (write.operation === 'put' && isIndexed(entry?.actorKey ?? write.key))
      await (entry ? this.checkEntry(write, entry.actorKey, entry.term) : this.checkRecord(write));
    return write.revision;
  }

  private async checkEntry(entry: Entry, actorKey: string, term: string): Promise<void> {
    const terms = this.termsIn(actorKey, await this.get(actorKey));
    if (!terms || agrees(entry, terms, term)) return;
    const currentEntry = await this.get(entry.key);
    if (!agrees(currentEntry, terms, term)) this.writer.suspect(actorKey, term);
  }

  private async checkRecord(record: Entry): Promise<void> {
    const { key } = record;
    const terms = this.termsIn(key, record) ?? {};
    for (const term of Object.keys(terms)) {
      const entry = await this.get(entryKey(term, key));
      if (agrees(entry, terms, term)) continue;
      const currentTerms = this.termsIn(key, await this.get(key));
      if (currentTerms && !agrees(entry, currentTerms, term)) this.writer.suspect(key, term);
    }
  }

  /** Undefined for a record that this release cannot read, whose entries are left as they are. */
  private termsIn(key: string, version: Entry | undefined): Terms | undefined {
    const record = version && recordIn(version);
    if (!record && version?.operation === 'put') return undefined;
    return indexedOf(this.rules, pluralOf(key), record).terms;
  }

  private async get(key: string): Promise<Entry | undefined> {
    return this.counted(await this.bucket.get(key));
  }

  private counted(entry: Entry | undefined): Entry | undefined {
    this.cost.reads += 1;
    this.cost.bytes += entry?.value.length ?? 0;
    return entry;
  }
}

/** True if the index entry for `term`, or its absence, is right for a record with these terms. */
function agrees(entry: Entry | undefined, terms: Terms, term: string): boolean {
  return !faultOf(entry, Object.hasOwn(terms, term) ? terms[term] : undefined);
}
