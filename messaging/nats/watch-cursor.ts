// The position of a watch in its bucket, from which it resumes after it loses a consumer. It does no I/O.
import { TroupeError } from '../../schemas/errors.ts';
import { hashOf } from '../identity.ts';
import type { WatchEvent, WatchOptions } from '../ports.ts';
import type { StreamInfo } from './stream-api.ts';

export interface WatchCursorInput {
  /** The name of the bucket. */
  readonly name: string;
  readonly options: WatchOptions;
}

/** Tracks the last revision that a watch has yielded, and the stream that it belongs to. */
export class WatchCursor {
  readonly #input: WatchCursorInput;
  /** The creation time of the stream. A different time means that the stream was re-created. */
  #created: string | undefined;
  #startRevision = 0;
  #cursor = 0;
  #isCurrent = false;
  /**
   * Hashes of the keys that the snapshot has yielded. It can have an old value of a deleted key, whose deletion must
   * then be yielded too: a replica may still be catching up, and nats-server 2.9 replaces an entry that is removed
   * before its delivery with the next message. A collision only yields the deletion of an absent key.
   */
  readonly #yielded = new Set<number>();

  constructor(input: WatchCursorInput) {
    this.#input = input;
    if (input.options.fromRevision !== undefined) this.#cursor = input.options.fromRevision - 1;
  }

  /** Returns the revision from which a new consumer must deliver. Throws GONE, or NOT_FOUND for a re-created stream. */
  resume(info: StreamInfo): { fromRevision: number | undefined } {
    const { first_seq: first, last_seq: last } = info.state;
    if (this.#created === undefined) {
      this.#created = info.created;
      this.#startRevision = last;
    } else if (this.#created !== info.created) {
      throw this.#recreatedError(info);
    }
    if (!this.#isCurrent && this.#input.options.fromRevision === undefined)
      return { fromRevision: undefined };
    const from = Math.max(this.#cursor + 1, this.#input.options.headersOnly ? first : 0);
    if (from > last + 1 || (from < first && from <= last)) {
      throw new TroupeError('GONE', `revision ${from} of bucket "${this.#input.name}" is no longer retained`);
    }
    return { fromRevision: from };
  }

  get isCurrent(): boolean {
    return this.#isCurrent;
  }

  get startRevision(): number {
    return this.#startRevision;
  }

  /** Returns a consumer's event if the reader should see it, and advances the cursor. */
  accept(event: WatchEvent): WatchEvent | undefined {
    if (event.type === 'current') {
      if (this.#isCurrent) return undefined;
      this.#isCurrent = true;
      this.#yielded.clear();
      // The cursor does not advance: the consumer's server may lag behind the one that reported the last revision, and
      // the entries that it catches up on must still be yielded.
      return event;
    }
    const { key, revision, operation } = event.entry;
    if (revision <= this.#cursor) return undefined;
    this.#cursor = revision;
    const fresh = this.#input.options.fromRevision === undefined && !this.#isCurrent;
    if (!fresh) return event;
    if (operation === 'put') this.#yielded.add(hashOf(key) | 0);
    else if (revision <= this.#startRevision && !this.#yielded.has(hashOf(key) | 0)) return undefined;
    return event;
  }

  #recreatedError(info: StreamInfo): TroupeError {
    const { name } = this.#input;
    if (info.config.storage === 'memory')
      return new TroupeError('GONE', `in-memory bucket "${name}" starts empty after a restart of NATS`);
    // A stream that is restored from a snapshot has messages that are older than itself.
    const { messages, first_ts: oldest = info.created } = info.state;
    const isCopy = messages > 0 && Date.parse(oldest) < Date.parse(info.created);
    const fate = isCopy
      ? 'was replaced by a copy, as when a cluster grows'
      : 'was lost by the server and re-created';
    return new TroupeError('NOT_FOUND', `bucket "${name}" ${fate}`);
  }
}
