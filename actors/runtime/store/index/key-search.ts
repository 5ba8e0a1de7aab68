// Finds the keys that have belonged to an actor, where only a read of all retained entries of a filter can tell.
// The searches that arrive during one read share the next, so erasing many actors does not read it once for each.

import type { Bucket, Entry } from '../../../../messaging/ports.ts';
import { hasCode, orElse, TroupeError } from '../../../../schemas/errors.ts';
import { readEntries, untilCurrent } from '../bucket-reads.ts';

/** Searches with one filter must have the same `headersOnly` and `ownersOf`. */
export interface SearchRange {
  readonly filter: string;
  /** Default: the start of the log. */
  readonly after?: number;
  readonly headersOnly?: boolean;
  ownersOf(entry: Entry): readonly string[];
}

interface SharedRead {
  /** The keys by owner. */
  readonly found: Map<string, Set<string>>;
  readonly done: Promise<void>;
}

export class KeySearch {
  private readonly bucket: Bucket;
  private readonly stopped: AbortSignal;
  /** By filter, the read that has not begun yet, and the end of the last one. */
  private readonly waiting = new Map<string, SharedRead>();
  private readonly last = new Map<string, Promise<unknown>>();

  constructor(bucket: Bucket, stopped: AbortSignal) {
    this.bucket = bucket;
    this.stopped = stopped;
  }

  /** It sees every write that preceded the call. Errors: those of the store. */
  async find(range: SearchRange, owner: string): Promise<string[]> {
    const { found, done } = this.waiting.get(range.filter) ?? this.enqueue(range);
    if (!found.has(owner)) found.set(owner, new Set());
    await done;
    return [...found.get(owner)!];
  }

  private enqueue(range: SearchRange): SharedRead {
    const { waiting, last } = this;
    const { filter } = range;
    const found = new Map<string, Set<string>>();
    const done = (last.get(filter) ?? Promise.resolve()).then(() => {
      waiting.delete(filter);
      return this.read(range, found);
    });
    const ended: Promise<unknown> = done
      .catch(() => {})
      .then(() => last.get(filter) === ended && last.delete(filter));
    last.set(filter, ended);
    waiting.set(filter, { found, done });
    return { found, done };
  }

  private async read(range: SearchRange, found: SharedRead['found']): Promise<void> {
    const { bucket, stopped: signal } = this;
    const { filter, headersOnly, ownersOf } = range;
    const first = await bucket.next?.(filter, (range.after ?? 0) + 1);
    if (bucket.next && !first) return;
    const after = (first?.revision ?? (await bucket.usage()).firstRevision) - 1;
    try {
      await untilCurrent(readEntries(bucket, { filter, headersOnly, after, signal }), (entry) => {
        // Any client can write a key.
        for (const owner of orElse([], () => ownersOf(entry))) found.get(owner)?.add(entry.key);
      });
    } catch (cause) {
      if (!hasCode(cause, 'GONE')) throw cause;
      throw new TroupeError('UNAVAILABLE', `${filter} was compacted while it was read`, { cause });
    }
  }
}
