// Reads the stream of facts in order, from a revision, a time or a sequence. It creates no consumer.

import { TroupeError } from '../schemas/errors.ts';
import type { Fact } from './fact.ts';
import { type FactLog, NANOS_PER_MS } from './fact-log.ts';
import type { Point } from './history.ts';
import type { StreamInfo } from './nats/stream-api.ts';

/** Reading starts after this. A number is a {@link FactReader.position}. */
export type FactStart = Point | number;

export class FactReader {
  readonly #log: FactLog;
  readonly #filter: string;
  readonly #point: Point | undefined;
  /** The sequence to read next. */
  #cursor: number;
  /** The stream's last sequence before the next read. */
  #end: number;

  /** `filter` is a key filter. Errors: `UNSUPPORTED` if facts are not stored; `GONE`. */
  static async open(log: FactLog, filter: string, start: FactStart, nowMs: number): Promise<FactReader> {
    const info = await infoOf(log);
    const end = info.state.last_seq;
    if (typeof start === 'number') return new FactReader(log, filter, start + 1, end);
    return new FactReader(log, filter, await seek(log, info, start, nowMs), end, start);
  }

  private constructor(log: FactLog, filter: string, cursor: number, end: number, point?: Point) {
    this.#log = log;
    this.#filter = filter;
    this.#cursor = cursor;
    this.#end = end;
    this.#point = point;
  }

  /** The last sequence that was returned or skipped. */
  get position(): number {
    return this.#cursor - 1;
  }

  /** Undefined at the end of the stream. A failed call loses nothing. Errors: `GONE` if unread facts were dropped. */
  async next(): Promise<Fact | undefined> {
    for (;;) {
      const found = await this.#log.next(this.#cursor, this.#filter);
      const next = found ? found.sequence + 1 : Math.max(this.#cursor, this.#end + 1);
      if (found?.sequence !== this.#cursor) {
        const { state } = await infoOf(this.#log);
        if (state.first_seq > this.#cursor || state.last_seq < this.position)
          throw await goneError(this.#log);
        this.#end = state.last_seq;
      }
      this.#cursor = next;
      if (!found || !this.#point || isAfter(found.fact, this.#point)) return found?.fact;
    }
  }
}

/** The sequence of the first fact after `point`, by binary search: the stream is in commit order. */
async function seek(
  log: FactLog,
  { state, config }: StreamInfo,
  point: Point,
  nowMs: number,
): Promise<number> {
  const first = Math.max(1, state.first_seq);
  let [low, high] = [first, state.last_seq + 1];
  while (low < high) {
    const middle = Math.floor((low + high) / 2);
    const found = await log.next(middle);
    if (!found || isAfter(found.fact, point)) high = middle;
    else low = found.sequence + 1;
  }
  // A stream far below its size limit has dropped facts only by age.
  const isRetained =
    point.by === 'createdAt' &&
    point.value >= nowMs - config.max_age / NANOS_PER_MS &&
    state.bytes < Number(config.max_bytes) / 2;
  if (low === first && first > 1 && !isRetained) throw await goneError(log);
  return low;
}

async function infoOf(log: FactLog): Promise<StreamInfo> {
  const info = await log.info();
  if (info) return info;
  throw new TroupeError(
    'UNSUPPORTED',
    'this cluster does not store facts: set the option factRetention, ' +
      'or run "troupe up --detach --fact-retention 24h"',
  );
}

async function goneError(log: FactLog): Promise<TroupeError> {
  const oldest = (await log.next(1))?.fact;
  const details = oldest && { oldestRevision: String(oldest.data.revision), oldestTime: oldest.time };
  const available = details
    ? `the oldest revision available is ${details.oldestRevision} (${details.oldestTime})`
    : 'the stream is empty';
  return new TroupeError('GONE', `the requested facts are no longer retained: ${available}`, { details });
}

function isAfter({ time, data }: Fact, { by, value }: Point): boolean {
  return (by === 'revision' ? data.revision : Date.parse(time)) > value;
}
