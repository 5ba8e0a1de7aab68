// Groups the entries of a filtered watch, so that a missed value is detected before any later entry is used.
//
// The history limit removes a value only when its key has 64 later ones. So if fewer than that follow an entry, the
// successor of each value that was missed before it has arrived. A batch ends at such an entry.
import { MAX_HISTORY } from '../../../../messaging/buckets.ts';
import type { Clock, Entry, WatchEvent } from '../../../../messaging/ports.ts';
import { succeedsWithin } from './freshness.ts';

/** Leaves a margin, because the server's count is not exact. */
const FEW_PENDING = MAX_HISTORY / 2;
/** A count that is too high must not hold back the last entries. */
const QUIET_MS = 500;
const MAX_BYTES = 16 * 2 ** 20;
const OVERHEAD_BYTES = 512;

export interface WatchBatch {
  readonly entries: readonly Entry[];
  /** The reader is so far behind that it must assume a missed value. */
  readonly isOverflow?: boolean;
}

/** Yields at least one batch once the watch runs. The caller must abort the watch when it stops reading. */
export async function* inBatches(watch: AsyncIterable<WatchEvent>, clock: Clock): AsyncGenerator<WatchBatch> {
  const events = watch[Symbol.asyncIterator]();
  const held: Entry[] = [];
  let bytes = 0;
  try {
    for (;;) {
      const next = events.next();
      if (held.length > 0 && !(await succeedsWithin(clock, QUIET_MS, Promise.allSettled([next]))))
        yield { entries: held.splice(0) };
      const { done, value: event } = await next;
      if (done) return;
      if (held.length === 0) bytes = 0;
      if (event.type === 'entry') {
        held.push(event.entry);
        bytes += event.entry.value.length + OVERHEAD_BYTES;
      }
      const isBehind = (held.at(-1)?.pending ?? 0) >= FEW_PENDING;
      if (!isBehind || bytes > MAX_BYTES) yield { entries: held.splice(0), isOverflow: isBehind };
    }
  } finally {
    events.return?.().catch(() => {});
  }
}
