// The low-level client of the NATS API: any verb with its options, replies with their warnings, and the retained
// changes after a revision. Only the Client's watch relists automatically.

import type { BatchForm } from '../messaging/batch-form.ts';
import type { ActorId } from '../messaging/identity.ts';
import type { Options } from '../messaging/verb-options.ts';
import { eventJson } from '../schemas/custom/tagged-values.ts';
import { hasCode } from '../schemas/errors.ts';
import { patchTypeOf } from '../schemas/patch/apply-patch.ts';
import { type ListBatches, type ListResult, type PageLimiter, readBatches, readList } from './listing.ts';
import { type ApiRequest, type ApiResponse, callApi, clientBackoffMs, type Requester } from './request.ts';
import type { WatchEvent } from './types.ts';
import { batchStream, type WatchBatch, type WatchCriteria, watchStream } from './watch-stream.ts';

export interface ChangesCriteria extends WatchCriteria {
  readonly resourceVersion: string;
}

export interface TypedPatch {
  readonly patch: unknown;
  /** @internal */
  readonly json?: Uint8Array;
  /** A media type, such as `application/json-patch+json`. */
  readonly type: string;
  readonly options?: object;
  /** @internal */
  readonly acceptsBatch?: boolean;
}

export class RawClient {
  readonly #requester: Requester;

  /** @internal */
  constructor(requester: Requester) {
    this.#requester = requester;
  }

  /** @internal */
  get requester(): Requester {
    return this.#requester;
  }

  /** Sends a request, retrying while no host responds. Throws the error that the cluster returns. */
  ask(verb: string, id: ActorId, request: Omit<ApiRequest, 'verb' | 'id'> = {}): Promise<ApiResponse> {
    const { body, json, options, isMinimal, isQuery, isCall, acceptsBatch } = request;
    const send = (value: unknown) =>
      callApi(this.#requester, {
        verb,
        id,
        body: value,
        json,
        options,
        isMinimal,
        isQuery,
        isCall,
        acceptsBatch,
      });
    return send(verb === 'send' || verb === 'ask' ? eventJson(body) : body);
  }

  /** Applies a patch of any media type to the current object, atomically. Errors: `UNSUPPORTED_MEDIA`. */
  async patch(id: ActorId, request: TypedPatch): Promise<ApiResponse> {
    const { patch, json, type, options, acceptsBatch } = request;
    const patchType = patchTypeOf(type);
    if (patchType === 'merge') return this.ask('patch', id, { body: patch, json, options, acceptsBatch });
    return this.ask('patch', id, {
      body: patch,
      json,
      options: Object.assign({}, options, { patchType }),
      acceptsBatch,
    });
  }

  /** All pages of one snapshot; with a `limit`, one page. */
  list(id: ActorId, options: Options, signal?: AbortSignal, limiter?: PageLimiter): Promise<ListResult> {
    return readList(this.#requester, id, options, signal, limiter);
  }

  /** @internal Like {@link list}, for a gateway that forwards the objects without decoding them. */
  listBatches(
    id: ActorId,
    options: Options,
    form: BatchForm,
    signal?: AbortSignal,
    limiter?: PageLimiter,
  ): Promise<ListBatches> {
    return readBatches(this.#requester, id, options, form, signal, limiter);
  }

  /**
   * Yields every change after the revision, and BOOKMARKs, until `signal` is aborted. Resumes after lost hosts.
   * Errors: `GONE` if the changes are no longer retained, `UNAVAILABLE` if no host responds within the request
   * timeout.
   */
  changes(id: ActorId, criteria: ChangesCriteria): AsyncGenerator<WatchEvent> {
    return this.#resumed(watchStream, id, criteria);
  }

  /** @internal Like {@link changes}, for a gateway that forwards events without decoding them. */
  changeBatches(id: ActorId, criteria: ChangesCriteria): AsyncGenerator<WatchEvent | WatchBatch> {
    return this.#resumed(batchStream, id, criteria);
  }

  async *#resumed<T extends WatchEvent | WatchBatch>(
    open: (requester: Requester, id: ActorId, criteria: WatchCriteria) => AsyncGenerator<T>,
    id: ActorId,
    criteria: ChangesCriteria,
  ): AsyncGenerator<T> {
    const { clock, random, signal, requestTimeoutMs } = this.#requester;
    let { resourceVersion } = criteria;
    let failures = 0;
    /** The start of the current run of failures. */
    let failingSince: number | undefined;
    const isStopped = () => signal.aborted || criteria.signal?.aborted === true;
    // Not retry(): it yields events, and each one resets the back-off and the time limit.
    while (!isStopped()) {
      try {
        for await (const event of open(this.#requester, id, { ...criteria, resourceVersion })) {
          failures = 0;
          failingSince = undefined;
          resourceVersion = versionOf(event) ?? resourceVersion;
          yield event;
        }
      } catch (error) {
        if (isStopped()) return;
        const isTransient = hasCode(error, 'UNAVAILABLE', 'TIMEOUT', 'TOO_MANY_REQUESTS');
        failingSince ??= clock.monotonic();
        if (!isTransient || clock.monotonic() - failingSince > requestTimeoutMs) throw error;
      }
      await clock.sleep(clientBackoffMs(failures, random), criteria.signal ?? signal);
      failures += 1;
    }
  }
}

function versionOf(event: WatchEvent | WatchBatch): string | undefined {
  return event.type === 'BATCH' ? event.resourceVersion : event.object.metadata.resourceVersion;
}
