// Streams the snapshots of one actor as server-sent events, whose IDs are revisions of the store. Any replica can
// therefore resume a stream. A stream that might miss a change ends instead, and its client resumes it.
import { keyOf } from '../../messaging/identity.ts';
import type { Clock, Timer } from '../../messaging/ports.ts';
import { KEEP_ALIVE_MS } from '../../schemas/custom/public-snapshot.ts';
import type { Follower, Records } from './records.ts';
import { publicSnapshot, type Target, uidOf, type Version } from './snapshots.ts';

/** The messages that may wait for a slow reader. Beyond it the oldest are dropped, since each is a whole snapshot. */
const MAX_QUEUED_BYTES = 64 * 1024;
/** The changes that may arrive while the first snapshot is read, or while the reader is authorized. */
const MAX_EARLY = 16;

const encoder = new TextEncoder();
/** A comment. The delay applies to `EventSource`, whose default is several seconds. */
const KEEP_ALIVE = encoder.encode(':\nretry: 500\n\n');

interface Message {
  readonly data: Uint8Array;
  /** The snapshot without its revision. */
  readonly content: string;
}

/** The streams of one actor share each version, so its message is built once. */
const messages = new WeakMap<Version, Message>();

export interface StreamOptions {
  readonly target: Target;
  readonly records: Records;
  readonly clock: Clock;
  readonly lifetimeMs: number;
  /** Called before the stream shows another actor that has got the same ID. */
  readonly isAllowed: () => Promise<boolean>;
  /** Called once. */
  readonly onEnd: () => void;
  readonly onError: (error: unknown) => void;
}

export class SnapshotStream implements Follower {
  readonly #options: StreamOptions;
  readonly #queue: Uint8Array[] = [];
  #queuedBytes = 0;
  #early: Version[] | undefined = [];
  #revision = -1;
  /** The actor that the reader is authorized for. Undefined until there is one. */
  #uid: string | undefined;
  #content: string | undefined;
  #isEnded = false;
  #wake = () => {};
  #unfollow = () => {};
  #timer: Timer | undefined;

  constructor(options: StreamOptions) {
    this.#options = options;
  }

  /** Starts with the current snapshot, or with the retained ones after a revision. Errors: `UNAVAILABLE`. */
  async open(after: number | undefined): Promise<ReadableStream<Uint8Array>> {
    const { records, target, clock, lifetimeMs } = this.#options;
    const key = keyOf(target.id);
    try {
      this.#unfollow = records.follow(key, this);
      const current = await records.current(key);
      const mayResume = after !== undefined && after >= records.epoch && after < current.revision;
      const past = mayResume ? await records.before(key, current, after) : [];
      const known = [...past, current].find(({ revision }) => revision === after);
      if (known) [this.#revision, this.#content] = [known.revision, this.#messageOf(known).content];
      const missed = past.filter(({ revision }) => revision > after!);
      for (const version of [...missed, current]) this.#write(version);
      this.#continueWith(current);
    } catch (error) {
      this.end();
      throw error;
    }
    this.#keepAlive(clock.monotonic() + lifetimeMs);
    const source = { pull: this.#pull.bind(this), cancel: () => this.end() };
    return new ReadableStream<Uint8Array>(source, { highWaterMark: 0 });
  }

  next(version: Version): void {
    if (this.#early) {
      if (this.#early.push(version) > MAX_EARLY) this.#early.shift();
      return;
    }
    if (this.#isEnded || version.revision <= this.#revision) return;
    this.#uid ??= uidOf(version);
    try {
      if (version.record && uidOf(version) !== this.#uid) this.#authorize(version);
      else this.#write(version);
    } catch (error) {
      this.#fail(error);
    }
  }

  end(): void {
    if (this.#isEnded) return;
    this.#isEnded = true;
    this.#unfollow();
    this.#timer?.cancel();
    this.#wake();
    this.#options.onEnd();
  }

  #fail(error: unknown): void {
    this.#options.onError(error);
    this.end();
  }

  #authorize(successor: Version): void {
    this.#early = [];
    this.#options.isAllowed().then(
      (isAllowed) => (isAllowed ? this.#continueWith(successor) : this.end()),
      (error: unknown) => this.#fail(error),
    );
  }

  #continueWith(allowed: Version): void {
    const versions = [allowed, ...this.#early!];
    this.#early = undefined;
    this.#uid = uidOf(allowed);
    for (const version of versions) this.next(version);
  }

  async #pull(controller: ReadableStreamDefaultController<Uint8Array>): Promise<void> {
    if (this.#queue.length === 0 && !this.#isEnded) await new Promise<void>((wake) => (this.#wake = wake));
    const data = this.#queue.shift();
    this.#queuedBytes -= data?.length ?? 0;
    // After a cancellation, the stream ignores the error that these calls throw.
    if (data) controller.enqueue(data);
    else controller.close();
  }

  /** A commit that changes nothing public sends nothing. */
  #write(version: Version): void {
    if (version.revision <= this.#revision) return;
    const { data, content } = this.#messageOf(version);
    if (content !== this.#content) this.#enqueue(data);
    [this.#revision, this.#content] = [version.revision, content];
  }

  #messageOf(version: Version): Message {
    const known = messages.get(version);
    if (known) return known;
    const snapshot = publicSnapshot(this.#options.target, version, this.#options.clock.now());
    const message = {
      data: encoder.encode(`id: ${snapshot.revision}\ndata: ${JSON.stringify(snapshot)}\n\n`),
      content: JSON.stringify({ ...snapshot, revision: 0 }),
    };
    messages.set(version, message);
    return message;
  }

  #enqueue(data: Uint8Array): void {
    this.#queue.push(data);
    this.#queuedBytes += data.length;
    while (this.#queuedBytes > MAX_QUEUED_BYTES && this.#queue.length > 1)
      this.#queuedBytes -= this.#queue.shift()!.length;
    this.#wake();
  }

  #keepAlive(endsAt: number): void {
    const { clock, records } = this.#options;
    const leftMs = endsAt - clock.monotonic();
    if (this.#isEnded || leftMs <= 0) {
      this.end();
      return;
    }
    if (this.#queue.length === 0) this.#enqueue(KEEP_ALIVE);
    this.#timer = clock.after(Math.min(KEEP_ALIVE_MS, leftMs), () => {
      // A timer can fire just before `endsAt`.
      if (leftMs <= KEEP_ALIVE_MS) return this.end();
      records.confirm().then(
        () => this.#keepAlive(endsAt),
        () => this.end(),
      );
    });
  }
}
