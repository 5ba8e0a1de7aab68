// The history that an earlier compactor left. Its cursor gives the size and age, so its headers are read only when it
// is due for removal, one page at a time.
import type { Clock } from '../../../../messaging/ports.ts';
import { headersAfter } from '../bucket-reads.ts';
import type { EpochBucket } from '../epoch.ts';
import type { CompactionCursor } from '../index/index-checkpoint.ts';
import { HistoryIndex, logWrite, type ObsoleteEntry } from './history-index.ts';

const PAGE_WRITES = 2_000;

export class EarlierHistory {
  /** The part that has not been read. */
  rest: CompactionCursor;
  private readonly index: HistoryIndex;

  constructor(cursor: CompactionCursor, secretPrefix: string) {
    this.rest = cursor;
    this.index = new HistoryIndex(secretPrefix, false, cursor.after);
    this.index.meanBytes = cursor.bytes / Math.max(1, cursor.entries);
  }

  /** Calls `onPage` in the same turn in which `rest` shrinks. Errors: those of the store. */
  async readPage(
    { bucket, clock, signal }: { bucket: EpochBucket; clock: Clock; signal: AbortSignal },
    onPage: (entries: ObsoleteEntry[], originals: ObsoleteEntry[]) => void,
  ): Promise<void> {
    const { index } = this;
    const { readTo, removedTo } = this.rest;
    let { since } = this.rest;
    let count = 0;
    for await (const event of headersAfter(bucket, index.revision, { signal })) {
      if (event.type === 'current' || event.entry.revision > readTo) index.revision = readTo;
      else {
        index.add(logWrite(event.entry, clock));
        since = event.entry.createdAt;
      }
      if (index.revision >= readTo || ++count === PAGE_WRITES) break;
    }
    signal.throwIfAborted();
    index.urgent.length = 0;
    const page = index.history
      .splice(0)
      .filter(({ revision, obsoletedBy }) => obsoletedBy > removedTo || obsoletedBy === revision);
    const originals = index.originals.splice(0).filter(({ obsoletedBy }) => obsoletedBy > removedTo);
    const bytes = page.reduce((left, { sizeBytes }) => left - sizeBytes, this.rest.bytes);
    const entries = Math.max(0, this.rest.entries - page.length - originals.length);
    this.rest = { after: index.revision, readTo, removedTo, entries, bytes: Math.max(0, bytes), since };
    onPage(page, originals);
  }
}
