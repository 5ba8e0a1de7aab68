// Reads each actor of a kind from the store once, however long that takes and whatever is written meanwhile.
//
// The headers up to the start name every actor, but also its replaced commits. So an actor is yielded at the header of
// its current commit. One that changes before then is yielded at the end. The store can remove its replaced commit, and
// the header with it, so the later headers are read too: each names the commit that it replaces.
import { type ActorRecord, recordIn, withInputs } from '../../actors/runtime/index.ts';
import { positionOf } from '../../messaging/copies.ts';
import type { Bucket, Entry } from '../../messaging/ports.ts';
import { TroupeError } from '../../schemas/errors.ts';

/** `changed` is the number of actors that may change during the read. */
export const EXPORT_LIMITS = { batch: 128, batchBytes: 8 * 2 ** 20, changed: 1_000_000 };

export interface StoredActor {
  readonly revision: number;
  readonly record: ActorRecord;
}

type Header = Pick<Entry, 'key' | 'revision' | 'sizeBytes'>;

/**
 * Yields each actor that exists from the call to the end, in a state that is not older than the call.
 * Errors: those of the store; `GONE` if it goes back, or has removed changes that were not read; `TOO_LARGE`.
 */
export async function* storedActors(
  bucket: Bucket,
  filter: string,
  signal: AbortSignal,
): AsyncGenerator<StoredActor> {
  const start = await bucket.lastRevision();
  const { firstRevision } = await bucket.usage();
  const ending = new AbortController();
  const end = () => ending.abort();
  signal.addEventListener('abort', end);
  const later = new LaterChanges(bucket, filter, start, ending.signal);
  const earlier = async function* (): AsyncGenerator<Header> {
    const options = { filter, fromRevision: firstRevision, headersOnly: true, signal: ending.signal };
    for await (const event of bucket.watch(options)) {
      if (event.type === 'current' || event.entry.revision > start) return;
      if (event.entry.operation === 'put') yield event.entry;
    }
  };
  try {
    for await (const headers of inBatches(earlier())) {
      await later.moveTo(headers.at(-1)!.revision);
      for (const [index, entry] of (await currentOf(bucket, headers)).entries()) {
        if (entry && positionOf(entry) > start) later.postpone(entry);
        else if (entry && positionOf(entry) === headers[index]!.revision) yield* actorIn(bucket, entry);
      }
    }
    await later.moveTo(start);
    end();
    for await (const headers of inBatches(later.postponed.values())) {
      if (signal.aborted) return;
      for (const entry of await currentOf(bucket, headers)) yield* actorIn(bucket, entry);
    }
  } finally {
    end();
    signal.removeEventListener('abort', end);
  }
}

/** Finds the actors that change before the reader has reached them. */
class LaterChanges {
  readonly postponed = new Map<string, Header>();
  readonly #bucket: Bucket;
  readonly #filter: string;
  readonly #start: number;
  readonly #changed = new Set<string>();
  /** Settles when the headers end. */
  readonly #following: Promise<void>;
  #isFollowing = true;
  /** The reader has the headers up to this revision. */
  #position = 0;
  #seen: number;
  #wake = (): void => {};

  constructor(bucket: Bucket, filter: string, start: number, signal: AbortSignal) {
    this.#bucket = bucket;
    this.#filter = filter;
    this.#start = start;
    this.#seen = start;
    this.#following = this.#follow(signal).finally(() => {
      this.#isFollowing = false;
      this.#wake();
    });
    this.#following.catch(() => {});
  }

  postpone({ key, revision, value, sizeBytes = value.length }: Entry): void {
    this.postponed.set(key, { key, revision, sizeBytes });
  }

  /** First reads the changes so far, since one of them may have removed a header up to `position`. */
  async moveTo(position: number): Promise<void> {
    const last = await this.#bucket.lastRevision();
    while (this.#isFollowing && this.#seen < last) {
      const woken = new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
      const next = await this.#bucket.next!(this.#filter, this.#seen + 1);
      if (!next || next.revision > last) break;
      await woken;
    }
    if (!this.#isFollowing) await this.#following;
    this.#position = position;
  }

  async #follow(signal: AbortSignal): Promise<void> {
    const options = { filter: this.#filter, fromRevision: this.#start + 1, headersOnly: true, signal };
    for await (const event of this.#bucket.watch(options)) {
      if (event.type === 'current') continue;
      const { key, revision, replaced = 0 } = event.entry;
      this.#seen = revision;
      this.#wake();
      if (this.#changed.has(key)) continue;
      if (replaced > this.#start)
        throw new TroupeError('GONE', 'the export fell behind the history of the store; write it to a file');
      if (this.#changed.add(key).size > EXPORT_LIMITS.changed)
        throw new TroupeError('TOO_LARGE', 'too many actors have changed during the export; use app.project');
      if (replaced > this.#position) this.postpone(event.entry);
    }
  }
}

function currentOf(bucket: Bucket, headers: readonly Header[]): Promise<(Entry | undefined)[]> {
  return Promise.all(headers.map(({ key }) => bucket.get(key)));
}

async function* actorIn(bucket: Bucket, entry: Entry | undefined): AsyncGenerator<StoredActor> {
  const record = entry && recordIn(entry);
  if (record) yield { revision: entry.revision, record: await withInputs(bucket, entry.key, record) };
}

async function* inBatches(headers: AsyncIterable<Header> | Iterable<Header>): AsyncGenerator<Header[]> {
  let batch: Header[] = [];
  let bytes = 0;
  for await (const header of headers) {
    batch.push(header);
    bytes += header.sizeBytes ?? 0;
    if (batch.length < EXPORT_LIMITS.batch && bytes < EXPORT_LIMITS.batchBytes) continue;
    yield batch;
    batch = [];
    bytes = 0;
  }
  if (batch.length > 0) yield batch;
}
