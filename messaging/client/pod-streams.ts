// Opens the streams of a pod for a client: logs, exec, attach and port-forward.
import type { KubeObject } from '../../schemas/object.ts';
import type { ActorId } from '../identity.ts';
import type { ByteStream, StreamVerb } from '../stream/index.ts';
import { ask, type Requester } from './request.ts';
import { containerNamesOf } from './shapes.ts';
import { anyOf } from './signals.ts';
import { openVerb } from './streams.ts';
import { kindNamed, targetOf } from './target.ts';
import type { LogOptions } from './types.ts';

export class PodStreams {
  readonly #requester: Requester;

  constructor(requester: Requester) {
    this.#requester = requester;
  }

  async *logs(id: ActorId, { signal, onOpen, ...body }: LogOptions) {
    const container = body.container ?? (await this.#defaultContainer(id));
    if (this.#requester.signal.aborted || signal?.aborted) return;
    const stream = await this.open('logs', id, { ...body, container }, signal);
    try {
      onOpen?.();
      yield* stream.read('log');
      await stream.done;
    } finally {
      stream.leave();
    }
  }

  async stream(
    verb: StreamVerb,
    name: string,
    asked: { body: object; container: string | undefined; signal: AbortSignal | undefined },
  ): Promise<ByteStream> {
    const id = targetOf(kindNamed('pods'), name);
    const container = asked.container ?? (await this.#defaultContainer(id));
    return this.open(verb, id, { ...asked.body, container }, asked.signal);
  }

  /** The stream ends when the client is closed or `signal` is aborted. */
  async open(
    verb: StreamVerb,
    id: ActorId,
    body: object,
    signal: AbortSignal | undefined,
  ): Promise<ByteStream> {
    const either = anyOf(this.#requester.signal, signal);
    try {
      const stream = await openVerb(this.#requester, verb, id, body, either.signal);
      stream.signal.addEventListener('abort', either.release);
      return stream;
    } catch (error) {
      either.release();
      throw error;
    }
  }

  async #defaultContainer(id: ActorId): Promise<string | undefined> {
    const { value } = await ask(this.#requester, { verb: 'get', id });
    return containerNamesOf(value as KubeObject).default;
  }
}
