// The size and the revision offset of the Events bucket. The writes of one second share one reading of them.
import type { Bucket, Clock } from '../../../messaging/ports.ts';
import { revisionOffset } from './event-reader.ts';

const FRESH_MS = 1_000;

interface Reading {
  readonly atMs: number;
  readonly values: Promise<[offset: number, sizeBytes: number]>;
  writtenBytes: number;
}

const states = new WeakMap<Bucket, BucketState>();

export function bucketStateOf(bucket: Bucket, clock: Clock): BucketState {
  if (!states.has(bucket)) states.set(bucket, new BucketState(bucket, clock));
  return states.get(bucket)!;
}

class BucketState {
  /** The revision of this host's last write. */
  revision = Number.POSITIVE_INFINITY;
  readonly #bucket: Bucket;
  readonly #clock: Clock;
  #reading: Reading | undefined;

  constructor(bucket: Bucket, clock: Clock) {
    this.#bucket = bucket;
    this.#clock = clock;
  }

  /** Includes this host's writes since the reading. */
  async sizeBytes(): Promise<number> {
    const reading = this.#read();
    return (await reading.values)[1] + reading.writtenBytes;
  }

  async offset(): Promise<number> {
    return (await this.#read().values)[0];
  }

  /** `before` is `revision` as the write began. If the write's is not higher, the bucket was created again. */
  wrote(revision: number, bytes: number, before: number): void {
    this.revision = revision;
    if (revision <= before) this.#reading = undefined;
    else if (this.#reading) this.#reading.writtenBytes += bytes;
  }

  #read(): Reading {
    const atMs = this.#clock.monotonic();
    if (this.#reading && atMs - this.#reading.atMs < FRESH_MS) return this.#reading;
    const sizeBytes = this.#bucket.usage().then((usage) => usage.sizeBytes);
    const reading = { atMs, values: Promise.all([revisionOffset(this.#bucket), sizeBytes]), writtenBytes: 0 };
    reading.values.catch(() => {
      if (this.#reading === reading) this.#reading = undefined;
    });
    this.#reading = reading;
    return reading;
  }
}
