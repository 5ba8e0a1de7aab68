// Reads the recent writes of one kind from the store, for the backlog of a view that started after them. A slow read
// goes on while entries arrive, and one that stalls is resumed after its last entry.
import type { Bucket, Clock, Entry } from '../../../../messaging/ports.ts';
import { hasCode } from '../../../../schemas/errors.ts';
import type { RuntimeLimits } from '../../limits.ts';
import { isErasure } from '../record/record.ts';
import type { Writes } from './backlog.ts';
import { heapBytesOf, type Move, moveOf } from './moves.ts';
import { type Change, readEntry, type ViewEntry } from './view-entry.ts';

/** How long each attempt in a row waits for an entry. */
const STALL_MS = [4_000, 8_000, 16_000];
const RETRY_MS = 1_000;

export interface LogPartOptions {
  readonly bucket: Pick<Bucket, 'watch'>;
  readonly clock: Clock;
  readonly limits: RuntimeLimits;
  readonly stopped: AbortSignal;
  readonly plural: string;
  readonly after: number;
  readonly upTo: number;
  readonly maxMoveBytes: number;
  /** Called for each attempt and each entry. */
  progressed(): void;
}

/** `gone` if the writes are not retained, or exceed the limits of a backlog. */
type Outcome = Writes | 'gone' | 'stalled';

export class LogPart {
  private readonly options: LogPartOptions;
  private readonly changes: Change[] = [];
  private readonly moves: Move[] = [];
  private readonly values = new Map<number | undefined, ViewEntry | undefined>();
  private readTo: number;
  private changeBytes = 0;
  private moveBytes = 0;

  constructor(options: LogPartOptions) {
    this.options = options;
    this.readTo = options.after;
  }

  /** Errors: those of the store. */
  async read(): Promise<Outcome> {
    const { clock, stopped } = this.options;
    // Not retry(): an attempt that has read an entry resets the limit.
    for (let stalls = 0; stalls < STALL_MS.length && !stopped.aborted; ) {
      const { readTo } = this;
      const outcome = await this.attempt(STALL_MS[stalls]!);
      if (outcome !== 'stalled') return outcome;
      stalls = this.readTo > readTo ? 0 : stalls + 1;
      await clock.sleep(RETRY_MS, stopped);
    }
    return 'stalled';
  }

  private async attempt(stallMs: number): Promise<Outcome> {
    const { bucket, clock, plural, upTo, stopped, progressed } = this.options;
    const ended = new AbortController();
    const end = () => ended.abort();
    let timer = clock.after(stallMs, end);
    stopped.addEventListener('abort', end);
    progressed();
    try {
      const options = { filters: [`${plural}.>`], fromRevision: this.readTo + 1, signal: ended.signal };
      for await (const event of bucket.watch(options)) {
        // This server lags behind the view.
        if (event.type === 'current' && event.revision < upTo) break;
        if (event.type === 'current' || event.entry.revision > upTo)
          return { changes: this.changes, moves: this.moves };
        this.add(event.entry);
        if (this.isTooLarge) return 'gone';
        progressed();
        timer.cancel();
        timer = clock.after(stallMs, end);
      }
      return 'stalled';
    } catch (error) {
      if (hasCode(error, 'GONE')) return 'gone';
      throw error;
    } finally {
      timer.cancel();
      stopped.removeEventListener('abort', end);
    }
  }

  private add(entry: Entry): void {
    const { key, revision, replaced, operation, value, origin } = entry;
    const now = operation === 'put' ? readEntry(entry) : undefined;
    this.readTo = revision;
    if (!origin) {
      now?.compact();
      const before = this.values.get(replaced);
      this.changes.push({ key, revision, replaced, now, before, isErased: isErasure(entry) });
      this.values.set(revision, now);
      this.changeBytes += value.length;
    } else if (now) {
      const move = moveOf(entry);
      this.moves.push(move);
      this.moveBytes += heapBytesOf(move);
    }
  }

  private get isTooLarge(): boolean {
    const { limits, maxMoveBytes } = this.options;
    return (
      this.changes.length > limits.watchBacklog ||
      this.changeBytes > limits.watchBacklogBytes ||
      this.moveBytes > maxMoveBytes
    );
  }
}
