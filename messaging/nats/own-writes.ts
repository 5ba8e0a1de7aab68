// Lets a watch take this process's writes from their acknowledgements, so that the server need not send them back.
//
// A bucket has one sequence of revisions. So while the acknowledged revisions are consecutive, no other write lies
// between them, and they are the log. Such a series is a **run**. Another writer or a lost acknowledgement ends it, and
// the watch continues with a consumer. So does a pause, since only a later write would show another writer.

import { ORIGIN_HEADER, withOrigin } from '../copies.ts';
import type { Clock, Entry } from '../ports.ts';
import type { BucketWrite } from './atomic-batches.ts';
import { EXPECTED_HEADER, MARKER_HEADER, TERMS_HEADER } from './stream-api.ts';

export const OWN_WRITE_LIMITS = {
  /** A shorter run does not pay for the consumer that follows it. */
  minRun: 1_024,
  /** A pause of this length ends a run. */
  pauseMs: 250,
  /** A reader that is this far behind ends a run. */
  unreadBytes: 16 * 2 ** 20,
};
/** The writes of this period are read together. */
const COLLECT_MS = 25;
const OVERHEAD_BYTES = 512;

/** The writes for one watch. */
export class OwnWrites {
  readonly #clock: Clock;
  #lastRevision = 0;
  #runLength = 0;
  /** The end of the run, once that is long enough. */
  #unread: Entry[] = [];
  #unreadBytes = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  acknowledged(write: BucketWrite, revision: number): void {
    if (revision !== this.#lastRevision + 1 || this.#unreadBytes > OWN_WRITE_LIMITS.unreadBytes)
      this.#endRun();
    this.#lastRevision = revision;
    this.#runLength += 1;
    if (this.#runLength < OWN_WRITE_LIMITS.minRun) return;
    const entry = entryOf(write, revision, this.#clock.now());
    this.#unread.push(entry);
    this.#unreadBytes += entry.value.length + OVERHEAD_BYTES;
  }

  /** True if the run continues a log that was read up to this revision. */
  continues(revision: number): boolean {
    const [first] = this.#unread;
    return first !== undefined && first.revision <= revision + 1;
  }

  /** Waits for writes that continue the log. Some may precede `revision`. Undefined when the run has ended. */
  async after(revision: number, signal: AbortSignal): Promise<Entry[] | undefined> {
    const { minRun, pauseMs } = OWN_WRITE_LIMITS;
    // Not retry(): it sleeps first, to collect writes, and nothing fails.
    for (let waitedMs = 0; waitedMs < pauseMs && this.#runLength >= minRun; waitedMs += COLLECT_MS) {
      await this.#clock.sleep(COLLECT_MS, signal);
      if (signal.aborted) break;
      if (this.continues(revision)) return this.#take();
    }
    this.#endRun();
    return undefined;
  }

  #take(): Entry[] {
    const entries = this.#unread;
    this.#unread = [];
    this.#unreadBytes = 0;
    return entries;
  }

  #endRun(): void {
    this.#runLength = 0;
    this.#take();
  }
}

function entryOf({ key, value, headers }: BucketWrite, revision: number, createdAt: number): Entry {
  const expected = headers?.[EXPECTED_HEADER];
  const marker = headers?.[MARKER_HEADER];
  const origin = headers?.[ORIGIN_HEADER];
  const entry: Entry = {
    key,
    value: marker ? Buffer.from(marker, 'latin1') : value,
    revision,
    operation: headers?.['KV-Operation'] ? 'delete' : 'put',
    createdAt,
    terms: headers?.[TERMS_HEADER],
    sizeBytes: value.length,
    replaced: expected ? Number(expected) : undefined,
    isOwn: true,
  };
  return origin ? withOrigin(entry, origin) : entry;
}
