// Opens the streams of a pod for a client: logs, exec, attach and port-forward.

import { HEADER } from '../messaging/envelope.ts';
import type { ActorId } from '../messaging/identity.ts';
import type { Headers } from '../messaging/ports.ts';
import { type ByteStream, FORWARD_LIMITS, type StreamVerb } from '../messaging/stream/index.ts';
import { checkEncodable } from '../messaging/verb-options.ts';
import type { KubeObject } from '../schemas/object.ts';
import { containerNamesOf } from './inputs.ts';
import { takeLogWindow } from './log-windows.ts';
import { callApi, type Requester } from './request.ts';
import { combineSignals } from './signals.ts';
import { openApiStream } from './streams.ts';
import { kindNamed, parseObjectId } from './target.ts';
import type { LogOptions } from './types.ts';

export class PodStreams {
  readonly #requester: Requester;

  constructor(requester: Requester) {
    this.#requester = requester;
  }

  async *logs(id: ActorId, { signal, onOpen, podUid, ...body }: LogOptions, wait?: () => Promise<void>) {
    const container = body.container ?? (await this.#defaultContainer(id));
    if (wait) await wait();
    if (this.#requester.signal.aborted || signal?.aborted) return;
    const headers = podUid === undefined ? undefined : { [HEADER.objectUid]: podUid };
    const stream = await this.open('logs', id, { ...body, container }, signal, headers);
    try {
      onOpen?.();
      yield* stream.read('log');
      await stream.done;
    } finally {
      stream.cancel();
    }
  }

  async stream(
    verb: StreamVerb,
    name: string,
    request: {
      body: object;
      container: string | undefined;
      signal: AbortSignal | undefined;
      headers?: Headers;
    },
  ): Promise<ByteStream> {
    const id = parseObjectId(kindNamed('pods'), name);
    const container = request.container ?? (await this.#defaultContainer(id));
    return this.open(verb, id, { ...request.body, container }, request.signal, request.headers);
  }

  /** The stream ends when the client is closed or `signal` is aborted. */
  async open(
    verb: StreamVerb,
    id: ActorId,
    body: object,
    signal: AbortSignal | undefined,
    headers?: Headers,
  ): Promise<ByteStream> {
    checkEncodable(body);
    const combined = combineSignals(this.#requester.signal, signal);
    const window = verb === 'logs' ? takeLogWindow(this.#requester.bus) : undefined;
    const release = () => {
      combined.release();
      window?.release();
    };
    try {
      const limits = verb === 'portforward' ? FORWARD_LIMITS : window && { windowBytes: window.windowBytes };
      const stream = await openApiStream(this.#requester, verb, id, body, combined.signal, limits, headers);
      if (stream.signal.aborted) release();
      else stream.signal.addEventListener('abort', release);
      return stream;
    } catch (error) {
      release();
      throw error;
    }
  }

  async #defaultContainer(id: ActorId): Promise<string | undefined> {
    const { value } = await callApi(this.#requester, { verb: 'get', id });
    return containerNamesOf(value as KubeObject).default;
  }
}
