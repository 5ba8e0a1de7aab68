// The place of a watch in its bucket, by which it goes on after a consumer was lost. It speaks to no server.
import { TroupeError } from '../../schemas/errors.ts';
import type { WatchEvent, WatchOptions } from '../ports.ts';
import type { StreamInfo } from './stream-api.ts';

export interface PlaceInput {
  /** The bucket. */
  readonly name: string;
  readonly options: WatchOptions;
}

/** Where a watch is: what it has yielded, and in which bucket. */
export class Place {
  readonly #input: PlaceInput;
  /** When the stream was made; another time means another stream. */
  #created: string | undefined;
  #startRevision = 0;
  #cursor = 0;
  #isCurrent = false;

  constructor(input: PlaceInput) {
    this.#input = input;
    if (input.options.fromRevision !== undefined) this.#cursor = input.options.fromRevision - 1;
  }

  /** Begins or resumes in this stream: what a consumer must deliver. Throws GONE, or NOT_FOUND for a new stream. */
  resume(info: StreamInfo): { fromRevision: number | undefined } {
    const { first_seq: first, last_seq: last } = info.state;
    if (this.#created === undefined) {
      this.#created = info.created;
      this.#startRevision = last;
    } else if (this.#created !== info.created) {
      throw this.#replaced(info);
    }
    if (!this.#isCurrent && this.#input.options.fromRevision === undefined)
      return { fromRevision: undefined };
    const from = this.#cursor + 1;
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

  /** What of an attachment's events the reader sees. */
  pass(event: WatchEvent): WatchEvent | undefined {
    if (event.type === 'current') {
      if (this.#isCurrent) return undefined;
      this.#isCurrent = true;
      // The cursor stays: the server of the consumer may be behind the one that said how new the bucket is, and what
      // it catches up with is still to be passed on.
      return event;
    }
    const { revision, operation } = event.entry;
    if (revision <= this.#cursor) return undefined;
    this.#cursor = revision;
    const fresh = this.#input.options.fromRevision === undefined && !this.#isCurrent;
    if (fresh && operation === 'delete' && revision <= this.#startRevision) return undefined;
    return event;
  }

  #replaced(info: StreamInfo): TroupeError {
    const code = info.config.storage === 'memory' ? 'GONE' : 'NOT_FOUND';
    return new TroupeError(code, `bucket "${this.#input.name}" was lost by the server and re-created`);
  }
}
