// A scripted NATS API with a manual clock. It exposes a client to conditions that a healthy cluster rarely produces:
// lost replies, broken streams and expired revisions.
import { type Client, type ClientOptions, clientOf } from '../../../client/index.ts';
import { decode, encode, HEADER, respondError } from '../../../messaging/envelope.ts';
import { ManualClock, memoryNetwork, seededRandom } from '../../../messaging/memory/index.ts';
import type { Message } from '../../../messaging/ports.ts';
import {
  acceptStream,
  type ByteStream,
  STREAM_CHANNELS,
  type StreamVerb,
} from '../../../messaging/stream/index.ts';
import { parseApi } from '../../../messaging/subjects.ts';
import type { TroupeError } from '../../../schemas/errors.ts';
import type { KubeObject } from '../../../schemas/object.ts';

export interface ScriptedRequest {
  readonly verb: string;
  readonly subject: string;
  readonly id: string | undefined;
  readonly stamp: string | undefined;
  readonly body: any;
  readonly options: any;
  readonly atMs: number;
  /** Replies with a value. */
  readonly respond: (value: unknown, headers?: Record<string, string>) => void;
  /** Replies with an error, or ends the stream with it. */
  readonly fail: (error: TroupeError) => void;
  /** Sends a watch event. `number` is its sequence number, and `id` identifies the responder. */
  readonly event: (type: string, object: unknown, number?: number, id?: string) => void;
  readonly end: () => void;
  readonly cancelled: () => boolean;
  /** Accepts the request as a stream of this kind. */
  stream(verb: StreamVerb): ByteStream;
}

export class ScriptedApi {
  readonly clock = new ManualClock();
  readonly network = memoryNetwork({ clock: this.clock, random: seededRandom('door') });
  readonly warnings: string[] = [];
  readonly client: Client;
  readonly requests: ScriptedRequest[] = [];
  /** Called for each request. The request gets no reply unless the script sends one. */
  script: (request: ScriptedRequest) => void = () => {};
  readonly #bus = this.network.bus('door');

  constructor(options: Partial<ClientOptions> & { readonly absent?: boolean } = {}) {
    const bus = this.network.bus('client');
    const random = seededRandom('client');
    const onWarning = (warning: string) => void this.warnings.push(warning);
    this.client = clientOf({ bus, clock: this.clock, random, cluster: 'dev', onWarning, ...options });
    if (!options.absent) this.open();
  }

  /** Starts serving requests. */
  open(): void {
    this.#bus.subscribe('troupe.dev.api.>', (message) => this.#receive(message));
  }

  #receive(message: Message): void {
    const { headers, subject, reply } = message;
    let cancelled = false;
    this.#bus.subscribe(`${reply}.cancel`, () => {
      cancelled = true;
    });
    const { verb } = parseApi(subject);
    const streamed = verb === 'watch' || verb in STREAM_CHANNELS;
    const request: ScriptedRequest = {
      verb,
      subject,
      id: headers[HEADER.id],
      stamp: headers[HEADER.session],
      body: decode(message.data),
      options: JSON.parse(headers[HEADER.options] ?? '{}'),
      atMs: this.clock.monotonic(),
      respond: (value, more) => message.respond(encode(value), more),
      event: (type, object, number, id = 'one') => {
        const numbered = number && { [HEADER.id]: id, [HEADER.sequence]: String(number) };
        message.respond(encode({ type, object }), numbered || {});
      },
      end: () => message.respond(new Uint8Array(), { [HEADER.end]: 'ok' }),
      fail: (error) => {
        const status = error.toStatus();
        if (streamed) message.respond(new Uint8Array(), { [HEADER.end]: JSON.stringify(status) });
        else respondError(message, error);
      },
      cancelled: () => cancelled,
      stream: (stream) => {
        const { up: incoming, down: outgoing } = STREAM_CHANNELS[stream];
        const end = acceptStream(message, {
          bus: this.#bus,
          clock: this.clock,
          peer: 'the client',
          incoming,
          outgoing,
        })!;
        end.accept();
        return end;
      },
    };
    this.requests.push(request);
    this.script(request);
  }
}

export function podOf(name: string, revision: number, more: object = {}): KubeObject {
  return {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name, namespace: 'default', uid: `uid-${name}`, resourceVersion: String(revision) },
    ...more,
  };
}

export function bookmark(revision: number, initial = true): KubeObject {
  const annotations = initial ? { 'k8s.io/initial-events-end': 'true' } : undefined;
  return {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name: '', resourceVersion: String(revision), annotations },
  };
}

/** Reads the next `count` values of an iterator. */
export async function take<T>(iterator: AsyncIterator<T>, count: number): Promise<T[]> {
  const taken: T[] = [];
  while (taken.length < count) {
    const { done, value } = await iterator.next();
    if (done) break;
    taken.push(value);
  }
  return taken;
}
