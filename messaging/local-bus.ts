// Lets a client call the services of its own process without a round trip through NATS.
//
// Any member of a queue group may receive a message, so choosing the member in this process changes no result. Other
// subscribers of the subject do not see such a request. A local request cannot be lost, so the client sends no
// copy beside it. For a while after one has failed, every request goes through NATS, so that another member can answer.
import { HEADER } from './envelope.ts';
import { type Handler, LocalRequests, overriding } from './local-requests.ts';
import { SubjectTree } from './memory/subject-tree.ts';
import type { Bus, Clock, Message, ReplyChannel, RequestOptions, Subscription, World } from './ports.ts';
import { streamReplies } from './reply-stream.ts';

const BYPASS_MS = 1_000;
/** A larger reply arrives in the next turn of the event loop, so that the pages of a list cannot block the process. */
const LARGE_BYTES = 64 * 1024;

/** Returns the ports of a host, and those of a gateway that calls it directly. */
export function withLocalCalls(world: World): { world: World; gatewayWorld: World } {
  const { services, client } = new LocalBus(world.bus, world.clock);
  return { world: { ...world, bus: services }, gatewayWorld: { ...world, bus: client } };
}

export class LocalBus {
  /** For the services. Their queue subscriptions also receive the requests of `client`. */
  readonly services: Bus;
  readonly client: Bus;
  readonly #bus: Bus;
  readonly #clock: Clock;
  readonly #requests: LocalRequests;
  readonly #members = new SubjectTree<Handler>();
  /** The open streams of local requests, by reply subject. All their messages stay local, to keep their order. */
  readonly #streams = new Map<string, Handler>();
  /** The IDs of the local requests that have no reply yet. */
  readonly #pending = new Set<string>();
  #bypassUntil = Number.NEGATIVE_INFINITY;

  constructor(bus: Bus, clock: Clock) {
    this.#bus = bus;
    this.#clock = clock;
    this.#requests = new LocalRequests(bus, clock);
    this.services = overriding(bus, {
      subscribe: (subject, onMessage, options) => {
        const subscription = bus.subscribe(subject, onMessage, options);
        return options?.queue ? this.#join(subscription, [[subject, onMessage]]) : subscription;
      },
      serve: async (service, onMessage) =>
        this.#join(
          await bus.serve(service, onMessage),
          service.endpoints.map(({ name, subject }) => [subject, (message) => onMessage(message, name)]),
        ),
      request: (subject, data, options) => {
        const stream = this.#streams.get(subject);
        return stream
          ? this.#requests.send(stream, subject, data, options)
          : bus.request(subject, data, options);
      },
    });
    this.client = overriding(bus, {
      request: (subject, data, options) => this.#request(subject, data, options),
      isLocal: (subject) => this.#memberFor(subject) !== undefined,
      channel: (...request) => this.#channel(...request),
      stream: (subject, data, options) => streamReplies(this.client, clock, subject, data, options),
    });
  }

  #join(subscription: Subscription, handlers: readonly (readonly [string, Handler])[]): Subscription {
    const added = handlers.map(([subject, handler]) => this.#members.add(subject, handler));
    const leave = () => {
      for (const remove of added) remove();
    };
    return {
      unsubscribe() {
        leave();
        subscription.unsubscribe();
      },
      drain() {
        leave();
        return subscription.drain();
      },
    };
  }

  #memberFor(subject: string): Handler | undefined {
    const isUsable = this.#bus.status === 'connected' && this.#clock.monotonic() >= this.#bypassUntil;
    return isUsable ? this.#members.matchOnce(subject)[0] : undefined;
  }

  async #request(subject: string, data: Uint8Array, options: RequestOptions): Promise<Message> {
    const id = options.headers?.[HEADER.id];
    const member = id === undefined || this.#pending.has(id) ? undefined : this.#memberFor(subject);
    if (!member) return this.#bus.request(subject, data, options);
    this.#pending.add(id!);
    try {
      const reply = await this.#requests.send(member, subject, data, options);
      if (Number(reply.headers[HEADER.serviceErrorCode]) >= 500) this.#bypass();
      if (reply.data.length >= LARGE_BYTES) await this.#clock.sleep(0);
      return reply;
    } catch (error) {
      this.#bypass();
      throw error;
    } finally {
      this.#pending.delete(id!);
    }
  }

  /** The reply subject is a real one, since a service can forward the request to another process. */
  #channel(...request: Parameters<Bus['channel']>): ReplyChannel {
    const [subject, data, headers, onMessage] = request;
    const channel = this.#bus.channel(...request);
    const { reply } = channel;
    const receive: Handler = (message) => {
      if ((message.headers[HEADER.end] ?? 'ok') !== 'ok') this.#bypass();
      if (this.#streams.has(reply)) onMessage(message);
    };
    return {
      reply,
      send: () => {
        const member = this.#memberFor(subject);
        if (!member) return channel.send();
        this.#streams.set(reply, receive);
        member(this.#requests.message(subject, data, headers, reply, receive));
      },
      close: () => {
        this.#streams.delete(reply);
        channel.close();
      },
    };
  }

  #bypass(): void {
    this.#bypassUntil = this.#clock.monotonic() + BYPASS_MS;
  }
}
