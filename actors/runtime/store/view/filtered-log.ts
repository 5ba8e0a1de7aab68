// The log of some kinds of a bucket, for a view that does not follow the others. Like compacted-log.ts, it reports
// every change that it cannot deliver.
//
// Its revisions are not consecutive, so it has other evidence:
// - It is current up to a confirmed revision if the leader has no matching entry after its cursor.
// - It has missed a value if a later entry names a replaced revision that it did not receive.
// - It may have missed a tombstone if the compaction mark is above its cursor at the previous read of the mark.
import { backgroundOf } from '../../../../messaging/background-clock.ts';
import type { Bucket, Clock, Entry } from '../../../../messaging/ports.ts';
import { hasCode, TroupeError } from '../../../../schemas/errors.ts';
import { readMark } from '../compaction/compaction-mark.ts';
import { type LogEvent, type LogOptions, loadNewest } from './compacted-log.ts';
import { inBatches } from './watch-batches.ts';

/** The interval at which the cursor passes the writes to other kinds, unless a reader asks earlier. */
const ADVANCE_MS = 5_000;
const RETRY_MS = 250;
/** After this long, the mark is read again before anything is reported. Tombstones are kept for much longer. */
const MARK_MS = 30_000;
/** On the background clock, a log that is not stalled has passed a write and read the mark within this time. */
export const COMPLETE_MS = MARK_MS + 2 * ADVANCE_MS;
/** The revisions that are remembered in order to detect a missed one. */
const MAX_RECEIVED = 10_000;

export interface FilteredLogOptions {
  /** It must have `next`. */
  readonly bucket: Bucket & { readonly knownRevision?: number };
  readonly clock: Clock;
  readonly plurals: Iterable<string>;
  /** Without it, the log starts at the bucket's end. With it, the log loads its kinds and checks the epoch there. */
  readonly clusterKey?: string;
}

export class FilteredLog {
  readonly name: string;
  private readonly options: FilteredLogOptions;
  private readonly plurals: Set<string>;
  private readonly revisions = { confirmed: 0, wanted: 0 };
  private reader: Reader | undefined;

  constructor(options: FilteredLogOptions) {
    this.name = options.bucket.name;
    this.options = options;
    this.plurals = new Set(options.plurals);
  }

  async lastRevision(): Promise<number> {
    const revision = await this.options.bucket.lastRevision();
    this.revisions.confirmed = Math.max(this.revisions.confirmed, revision);
    return revision;
  }

  /** Makes the watch report that it is current at this revision, as soon as it is. */
  advanceTo(revision: number): void {
    this.revisions.wanted = Math.max(this.revisions.wanted, revision);
    this.reader?.wake();
  }

  /** Adds the later changes of a kind. */
  add(plural: string): void {
    if (this.plurals.has(plural)) return;
    this.plurals.add(plural);
    this.reader?.end();
  }

  async *watch({ fromRevision, signal, onCurrent }: LogOptions): AsyncGenerator<LogEvent> {
    const { bucket, clusterKey } = this.options;
    const filters = () => Array.from(this.plurals, (plural) => `${plural}.>`);
    let position = this.reader?.position;
    if (fromRevision === undefined || !position) {
      const start = clusterKey
        ? yield* loadNewest(bucket, { filters: filters(), signal })
        : await this.lastRevision();
      position = new Position(start);
    }
    const { options, revisions } = this;
    const lastRevision = () => this.lastRevision();
    do {
      this.reader = new Reader(
        { ...options, revisions, lastRevision, filters: filters(), onCurrent },
        position,
      );
      yield* this.reader.read(signal);
    } while (!signal?.aborted && this.reader.filters.length < this.plurals.size);
  }
}

/** How far the log has been read. It outlives a watch of the bucket. */
class Position {
  cursor: number;
  /** No tombstone up to this revision was missed. */
  complete: number;
  /** Monotonic. */
  markReadAt = Number.NEGATIVE_INFINITY;
  /** The gaps since the log was last current. A load counts, since it lacks the keys that were written during it. */
  gaps = 1;

  constructor(start: number) {
    this.cursor = start;
    this.complete = start;
  }
}

interface ReaderOptions extends FilteredLogOptions, Pick<LogOptions, 'onCurrent'> {
  readonly filters: readonly string[];
  readonly revisions: { readonly confirmed: number; wanted: number };
  lastRevision(): Promise<number>;
}

/** One watch of the bucket, and the loop that moves its cursor past the entries that do not match. */
class Reader {
  readonly position: Position;
  readonly filters: readonly string[];
  private readonly options: ReaderOptions;
  private readonly ending = new AbortController();
  /** Has every revision above `receivedAfter` that this watch has received, unless it was replaced since. */
  private readonly received = new Set<number>();
  private receivedAfter: number;
  private failure: unknown;
  /** Set while the loop sleeps. `revision` is that of the entry that it waits for, if any. */
  private pause: { readonly revision: number | undefined; end(): void } | undefined;

  constructor(options: ReaderOptions, position: Position) {
    this.options = options;
    this.filters = options.filters;
    this.position = position;
    this.receivedAfter = position.cursor;
  }

  wake(): void {
    if (this.pause?.revision === undefined) this.pause?.end();
  }

  readonly end = (): void => {
    this.ending.abort();
    this.pause?.end();
  };

  async *read(stopped: AbortSignal | undefined): AsyncGenerator<LogEvent> {
    const { position, filters } = this;
    const { signal } = this.ending;
    let isAdvancing = false;
    if (stopped?.aborted) return;
    stopped?.addEventListener('abort', this.end);
    const watch = this.options.bucket.watch({ filters, fromRevision: position.cursor + 1, signal });
    try {
      for await (const { entries, isOverflow } of inBatches(watch, this.options.clock)) {
        if (!isAdvancing) void this.keepAdvancing();
        isAdvancing = true;
        if (position.gaps === 0 && this.isMarkDue) await this.checkMark();
        // The cursor passes an entry if a former leader has denied it, or if it was removed on its way here.
        const late = entries.filter(
          (entry) => this.hasMissedBefore(entry) || entry.revision <= position.cursor,
        );
        if (isOverflow || late.length > 0) {
          if (position.gaps++ === 0) yield { type: 'gap' };
          this.wake();
        }
        for (const entry of entries) {
          yield { type: 'entry', entry };
          position.cursor = Math.max(position.cursor, entry.revision);
        }
        if (position.cursor >= (this.pause?.revision ?? Infinity)) this.pause!.end();
      }
    } finally {
      stopped?.removeEventListener('abort', this.end);
      this.end();
    }
    if (this.failure) throw this.failure;
  }

  private hasMissedBefore({ revision, replaced = 0 }: Entry): boolean {
    const hasMissed = !this.received.delete(replaced) && replaced > this.receivedAfter;
    if (this.received.add(revision).size > MAX_RECEIVED) {
      for (const oldest of [...this.received].slice(0, MAX_RECEIVED / 2)) {
        this.received.delete(oldest);
        this.receivedAfter = oldest;
      }
    }
    return hasMissed;
  }

  private async keepAdvancing(): Promise<void> {
    const { clock, revisions } = this.options;
    const { position } = this;
    const { signal } = this.ending;
    const isAwaited = () => position.gaps > 0 || revisions.wanted > position.cursor;
    // Not retry(): it runs as long as the watch, and the view's readers report an outage with their own timeouts.
    while (!signal.aborted) {
      try {
        const isPeriodic = !isAwaited() && (await this.sleep(backgroundOf(clock), ADVANCE_MS));
        if (!signal.aborted) await this.advance(isPeriodic);
      } catch (error) {
        if (hasCode(error, 'UNAVAILABLE', 'TIMEOUT')) await clock.sleep(RETRY_MS, signal);
        else {
          this.failure = error;
          this.end();
        }
      }
    }
  }

  private async advance(isPeriodic: boolean): Promise<void> {
    const { bucket, clock, revisions, clusterKey, lastRevision, onCurrent } = this.options;
    const { position, filters } = this;
    const { gaps } = position;
    const { wanted, confirmed } = revisions;
    const isKnown = !isPeriodic && gaps === 0 && wanted <= confirmed;
    const { knownRevision: own = 0 } = bucket;
    const last = isKnown ? confirmed : await lastRevision();
    // A busy process goes as far as its own last commit, which saves the read below.
    const target = isPeriodic && gaps === 0 && own > position.cursor ? Math.min(own, last) : last;
    const hasMoved = target > position.complete;
    // The bucket remembers the newest entry that it has read, and so notices a store that goes back behind the cursor.
    if (target > Math.max(position.cursor, own)) await bucket.next!('>', target);
    // The consumer does not go back with its stream, so it can miss the record of an epoch that another process began.
    if (hasMoved && clusterKey && (isPeriodic || this.isMarkDue)) await bucket.get(clusterKey);
    while (position.cursor < target && !this.ending.signal.aborted) {
      const found = await Promise.all(filters.map((filter) => bucket.next!(filter, position.cursor + 1)));
      // An entry after the target can be the successor of a missed value, so it is awaited too.
      const due = Math.max(0, ...found.map((one) => one?.revision ?? 0));
      if (due === 0) break;
      if (position.cursor < due) await this.sleep(clock, RETRY_MS, due);
    }
    if (this.ending.signal.aborted) return;
    if (hasMoved && (isPeriodic || gaps > 0 || this.isMarkDue)) await this.checkMark(target);
    if (this.ending.signal.aborted || position.gaps !== gaps) return;
    // A revision that the store has not reached is not asked for again.
    if (revisions.wanted === wanted) revisions.wanted = Math.min(wanted, revisions.confirmed);
    position.cursor = Math.max(position.cursor, target);
    position.gaps = 0;
    onCurrent?.(position.cursor);
  }

  private get isMarkDue(): boolean {
    return this.options.clock.monotonic() - this.position.markReadAt > MARK_MS;
  }

  /** Every retained entry up to `reached` must have been received. Errors: `GONE`, and those of the store. */
  private async checkMark(reached = this.position.cursor): Promise<void> {
    const { position, options } = this;
    const startedAt = options.clock.monotonic();
    if ((await readMark(options.bucket)).tombstoneRevision > position.complete)
      throw new TroupeError('GONE', `changes after revision ${position.complete} were compacted`);
    position.complete = Math.max(position.complete, reached);
    position.markReadAt = startedAt;
  }

  /** Resolves to false if it was ended early. */
  private sleep(clock: Clock, ms: number, revision?: number): Promise<boolean> {
    return new Promise((resolve) => {
      const end = (isOver = false) => {
        timer.cancel();
        this.pause = undefined;
        resolve(isOver);
      };
      const timer = clock.after(ms, () => end(true));
      this.pause = { revision, end };
    });
  }
}
