// The object bucket as a view reads it: a watch that fails with GONE rather than skip compacted changes.
//
// NATS skips removed entries silently, so a view that missed a tombstone would keep its object for ever. Revisions
// are consecutive, and the compactor advances the mark before it removes a tombstone. So at each gap the watch reads
// the mark. A gap above the mark holds only values whose successors are still to come.
import type { Bucket, WatchEvent, WatchOptions } from '../../../messaging/ports.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { type CompactionMark, readMark } from './compaction-mark.ts';

export class CompactedLog {
  readonly name: string;
  private readonly bucket: Bucket;

  constructor(bucket: Bucket) {
    this.name = bucket.name;
    this.bucket = bucket;
  }

  async *watch({ fromRevision, signal }: Omit<WatchOptions, 'filter'> = {}): AsyncGenerator<WatchEvent> {
    let cursor = fromRevision === undefined ? yield* this.load(signal) : fromRevision - 1;
    for await (const event of this.bucket.watch({ fromRevision: cursor + 1, signal })) {
      const passed = event.type === 'current' ? event.revision : event.entry.revision - 1;
      if (passed > cursor && (await this.mark()).compactedRevision > cursor) throw compacted(cursor);
      cursor = Math.max(cursor, event.type === 'current' ? event.revision : event.entry.revision);
      yield event;
    }
  }

  /**
   * Yields the newest entry of each key and returns the revision after which the log must be replayed. The replay uses
   * a new consumer, because nats-server 2.9 can skip writes made while it creates a last-per-subject consumer.
   */
  private async *load(signal: AbortSignal | undefined): AsyncGenerator<WatchEvent, number> {
    const start = await this.bucket.lastRevision();
    let cursor = start;
    for await (const event of this.bucket.watch({ signal })) {
      if (event.type === 'current' || event.entry.revision > start) break;
      yield event;
    }
    // Compaction may overtake a slow load. Catching up is enough while the tombstones are still there.
    while (!signal?.aborted) {
      const { compactedRevision, tombstoneRevision } = await this.mark();
      if (tombstoneRevision > start) throw compacted(start);
      if (compactedRevision <= cursor) break;
      const before = cursor;
      for await (const event of this.bucket.watch({ fromRevision: cursor + 1, signal })) {
        if (event.type === 'current') break;
        cursor = event.entry.revision;
        yield event;
      }
      if (cursor === before) throw compacted(cursor);
    }
    return cursor;
  }

  private mark(): Promise<CompactionMark> {
    return readMark(this.bucket);
  }
}

function compacted(revision: number): TroupeError {
  return new TroupeError('GONE', `changes after revision ${revision} were compacted`);
}
