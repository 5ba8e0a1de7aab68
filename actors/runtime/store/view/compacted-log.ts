// Wraps a bucket for a view, with a watch that reports every change that it cannot deliver.
//
// NATS silently skips removed entries: versions beyond a key's history limit, old Secret values and compacted history.
// Revisions are consecutive, so each of these leaves a gap. A removed value has a successor, so the reader is
// consistent again once it has read everything that was stored at its last gap. A removed tombstone has no successor,
// but the compactor advances the mark first. The watch then fails with GONE, and the reader reloads the bucket.
import type { Bucket, WatchEvent, WatchOptions } from '../../../../messaging/ports.ts';
import { TroupeError } from '../../../../schemas/errors.ts';
import { type CompactionMark, readMark } from '../compaction/compaction-mark.ts';
import type { IdleSummaryJson } from './idle-totals.ts';

/** Between a `gap` and the next `current`, the entries do not form a consistent state of the bucket. */
export type LogEvent =
  | WatchEvent
  | { readonly type: 'gap' }
  /** During the load of a service's view: the idle records of this kind are left out. */
  | { readonly type: 'omitted'; readonly plural: string; readonly summary: IdleSummaryJson };

export interface LogOptions extends WatchOptions {
  /** @internal Takes the place of a `current` event, for a log that can become current while it waits for an entry. */
  readonly onCurrent?: (revision: number) => void;
}

type Source = Pick<Bucket, 'name' | 'get' | 'lastRevision' | 'watch'>;

export class CompactedLog {
  readonly name: string;
  private readonly bucket: Source;

  constructor(bucket: Source) {
    this.name = bucket.name;
    this.bucket = bucket;
  }

  lastRevision(): Promise<number> {
    return this.bucket.lastRevision();
  }

  async *watch({ fromRevision, signal }: Omit<WatchOptions, 'filter'> = {}): AsyncGenerator<LogEvent> {
    let cursor = fromRevision === undefined ? yield* loadNewest(this.bucket, { signal }) : fromRevision - 1;
    /** While catching up: the last revision before the first gap. A load lacks the keys written during it. */
    let completeTo = fromRevision === undefined ? cursor : undefined;
    let target = cursor;
    let isTargetOutdated = completeTo !== undefined;
    for await (const event of this.bucket.watch({ fromRevision: cursor + 1, signal })) {
      const revision = event.type === 'current' ? event.revision : event.entry.revision;
      if (event.type === 'current' ? revision > cursor : revision !== cursor + 1) {
        if (completeTo === undefined) yield { type: 'gap' };
        completeTo ??= cursor;
        isTargetOutdated = true;
      }
      cursor = Math.max(cursor, revision);
      if (event.type === 'entry' || completeTo === undefined) yield event;
      if (completeTo === undefined || cursor < target) continue;
      if (isTargetOutdated) target = await this.bucket.lastRevision();
      isTargetOutdated = false;
      if (cursor < target) continue;
      if ((await this.mark()).tombstoneRevision > completeTo)
        throw new TroupeError('GONE', `changes after revision ${completeTo} were compacted`);
      completeTo = undefined;
      yield { type: 'current', revision: cursor };
    }
  }

  private mark(): Promise<CompactionMark> {
    return readMark(this.bucket);
  }
}

/**
 * Yields the newest entry of each key and returns the revision after which the log must be replayed. The replay uses a
 * new consumer, because nats-server 2.9 can skip writes made while it creates a last-per-subject consumer.
 */
export async function* loadNewest(bucket: Source, options: WatchOptions): AsyncGenerator<WatchEvent, number> {
  const start = await bucket.lastRevision();
  for await (const event of bucket.watch(options)) {
    if (event.type === 'current' || event.entry.revision > start) break;
    yield event;
  }
  return start;
}
