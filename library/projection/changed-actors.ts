// The actors of one kind that have changed since they were delivered, the longest waiting first.
//
// It reads only the headers of commits, and holds each actor once. So it keeps up with the store while the user's
// database is slow, and a busy actor neither fills it nor loses its place.
import { followEntries } from '../../actors/runtime/index.ts';
import type { Bucket, Clock, Entry } from '../../messaging/ports.ts';

/** At about 200 bytes each. Further headers wait in the store. */
export const CHANGED_LIMITS = { actors: 50_000, batchBytes: 8 * 2 ** 20 };
/** Under a lower limit of consumers, a projection polls and holds none, because the replicas need them more. */
const ENOUGH_WATCHES = 32;

export interface ChangedActor {
  readonly key: string;
  /** The revisions of its first and its last commit that is known and not delivered. */
  readonly first: number;
  readonly last: number;
  readonly sizeBytes: number;
}

export class ChangedActors {
  /** The commits up to this revision are known. */
  seen: number;
  readonly #bucket: Bucket;
  readonly #filter: string;
  /** In the order of `first`. */
  readonly #waiting = new Map<string, ChangedActor>();
  /** By key, a delivered revision whose header has not been read yet. Without one, the actor is delivered again. */
  readonly #ahead = new Map<string, number>();
  #taken: readonly ChangedActor[] = [];
  #onRoom = (): void => {};

  constructor(bucket: Bucket, plural: string, after: number) {
    this.#bucket = bucket;
    this.#filter = `${plural}.>`;
    this.seen = after;
  }

  /** No commit up to this revision waits. */
  get delivered(): number {
    const oldest = this.#taken[0] ?? this.#waiting.values().next().value;
    return oldest ? oldest.first - 1 : this.seen;
  }

  /** The actors behind the current batch. */
  waiting(): ChangedActor[] {
    return [...this.#waiting.values()];
  }

  /** Reads headers until `signal` is aborted. Errors: `GONE` when the store begins a new epoch. */
  async follow(clock: Clock, signal: AbortSignal, onChange: () => void): Promise<void> {
    signal.addEventListener('abort', () => this.#onRoom());
    const { firstRevision, maxWatches = ENOUGH_WATCHES } = await this.#bucket.usage();
    const fromRevision = Math.max(this.seen + 1, firstRevision);
    const options = { filter: this.#filter, headersOnly: true, signal };
    const events =
      maxWatches < ENOUGH_WATCHES
        ? followEntries(this.#bucket, clock, { ...options, after: fromRevision - 1 })
        : this.#bucket.watch({ ...options, fromRevision });
    for await (const event of events) {
      if (event.type === 'entry' && event.entry.revision > this.seen) {
        const { entry } = event;
        if (entry.origin && (await this.#hasReadOriginal(entry)))
          this.seen = Math.max(this.seen, entry.revision);
        else this.#add(entry);
      }
      onChange();
      while (this.#waiting.size >= CHANGED_LIMITS.actors && !signal.aborted)
        await new Promise<void>((resolve) => {
          this.#onRoom = resolve;
        });
    }
  }

  /** Moves `seen` over the commits of other kinds. */
  async skipOtherKinds(): Promise<void> {
    const last = await this.#bucket.lastRevision();
    if (last <= this.seen) return;
    const next = await this.#bucket.next!(this.#filter, this.seen + 1);
    this.seen = Math.max(this.seen, Math.min(last, (next?.revision ?? Infinity) - 1));
  }

  /** The next batch. It counts as waiting until {@link finish}. */
  take(count: number): readonly ChangedActor[] {
    const taken: ChangedActor[] = [];
    let bytes = 0;
    for (const actor of this.#waiting.values()) {
      if (taken.length >= count || bytes >= CHANGED_LIMITS.batchBytes) break;
      this.#waiting.delete(actor.key);
      taken.push(actor);
      bytes += actor.sizeBytes;
    }
    this.#taken = taken;
    this.#onRoom();
    return taken;
  }

  /** `revisions` has the delivered revision of each actor of the batch. */
  finish(revisions: readonly number[]): void {
    if (this.#ahead.size > CHANGED_LIMITS.actors) this.#ahead.clear();
    for (const [index, { key }] of this.#taken.entries()) {
      const revision = revisions[index]!;
      if (revision > this.seen) this.#ahead.set(key, revision);
      if ((this.#waiting.get(key)?.last ?? Infinity) <= revision) this.#waiting.delete(key);
    }
    this.#taken = [];
    this.#onRoom();
  }

  /** Headers are read in order, so an original that is still stored was read before its copy. */
  async #hasReadOriginal({ key, revision, origin }: Entry): Promise<boolean> {
    const oldest = await this.#bucket.next!(key, origin!.revision);
    return oldest !== undefined && oldest.revision < revision;
  }

  #add({ key, revision, value, sizeBytes = value.length }: Entry): void {
    this.seen = revision;
    const delivered = this.#ahead.get(key) ?? 0;
    if (revision >= delivered) this.#ahead.delete(key);
    if (revision <= delivered) return;
    const first = this.#waiting.get(key)?.first ?? revision;
    this.#waiting.set(key, { key, first, last: revision, sizeBytes });
  }
}
