// Lets a client call the services of its own process without a round trip through NATS.
//
// Any member of a queue group may receive a message, so choosing the member in this process changes no result. Other
// subscribers of the subject do not see such a request. A local request cannot be lost, so the client sends no
// copy beside it. For a while after one has failed, every request goes through NATS, so that another member can answer.
import { TroupeError } from '../schemas/errors.ts';
import { checkHeaders, checkSize, checkSubject } from './checks.ts';
import { HEADER } from './envelope.ts';
import { SubjectTree } from './memory/subject-tree.ts';
import type {
  Bus,
  Clock,
  Headers,
  Message,
  ReplyChannel,
  RequestOptions,
  Subscription,
  Timer,
  World,
} from './ports.ts';
import { streamReplies } from './reply-stream.ts';

/** The reply subject of a local request. */
export const LOCAL_REPLY = 'local';
/** A timeout is counted in steps, so that a stall of this process, which also stalls the service, counts as one. */
const STEP_MS = 1_000;
const CANCEL = '.cancel';
const BYPASS_MS = 1_000;
/** A larger reply arrives in the next turn of the event loop, so that the pages of a list cannot block the process. */
const LARGE_BYTES = 64 * 1024;

type Handler = (message: Message) => void;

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
  readonly #members = new SubjectTree<Handler>();
  /** The open streams of local requests, by reply subject. All their messages stay local, to keep their order. */
  readonly #streams = new Map<string, Handler>();
  /** The services' listeners for the cancellation of those streams, by subject. */
  readonly #cancels = new Map<string, Handler>();
  /** The IDs of the local requests that have no reply yet. */
  readonly #pending = new Set<string>();
  /** Each fails a call that waits for its reply. Its timer would keep the process alive after the bus is closed. */
  readonly #waiting = new Set<(why: string) => void>();
  #bypassUntil = Number.NEGATIVE_INFINITY;

  constructor(bus: Bus, clock: Clock) {
    this.#bus = bus;
    this.#clock = clock;
    bus.onStatus((status) => {
      if (status !== 'closed') return;
      for (const fail of this.#waiting) fail('the bus was closed before the response arrived');
    });
    this.services = overriding(bus, {
      subscribe: (subject, onMessage, options) => {
        if (subject.endsWith(CANCEL) && this.#streams.has(subject.slice(0, -CANCEL.length)))
          return this.#onCancel(subject, onMessage);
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
        return stream ? this.#call(stream, subject, data, options) : bus.request(subject, data, options);
      },
    });
    this.client = overriding(bus, {
      request: (subject, data, options) => this.#request(subject, data, options),
      publish: (subject, data, headers, reply) => {
        const cancel = this.#cancels.get(subject);
        if (cancel) cancel({ subject, data, headers: headers ?? {}, reply, respond() {} });
        else bus.publish(subject, data, headers, reply);
      },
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

  #onCancel(subject: string, handler: Handler): Subscription {
    this.#cancels.set(subject, handler);
    const unsubscribe = () => void this.#cancels.delete(subject);
    return { unsubscribe, drain: async () => unsubscribe() };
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
      const reply = await this.#call(member, subject, data, options);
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

  #call(handler: Handler, subject: string, data: Uint8Array, options: RequestOptions): Promise<Message> {
    const { timeoutMs, headers } = options;
    return new Promise((resolve, reject) => {
      const message = this.#message(subject, data, headers, LOCAL_REPLY, (reply) => {
        timer.cancel();
        this.#waiting.delete(fail);
        resolve(reply);
      });
      const fail = (why: string): void => {
        timer.cancel();
        this.#waiting.delete(fail);
        reject(new TroupeError('TIMEOUT', `${subject}: ${why}`));
      };
      const wait = (leftMs: number): Timer =>
        this.#clock.after(Math.min(leftMs, STEP_MS), () => {
          if (leftMs > STEP_MS) timer = wait(leftMs - STEP_MS);
          else fail(`no response within ${Math.round(timeoutMs)} ms`);
        });
      let timer = wait(timeoutMs);
      this.#waiting.add(fail);
      handler(message);
    });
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
        member(this.#message(subject, data, headers, reply, receive));
      },
      close: () => {
        this.#streams.delete(reply);
        channel.close();
      },
    };
  }

  /** Applies the checks of a real bus, so that a request does not succeed only because it stayed local. */
  #message(
    subject: string,
    data: Uint8Array,
    headers: Headers | undefined,
    reply: string,
    onReply: Handler,
  ): Message {
    const checked = (body: Uint8Array, given: Headers | undefined) => {
      if (given) checkHeaders(given);
      checkSize(body, given, this.#bus.maxPayloadBytes, subject);
      return { data: body, headers: given ?? {} };
    };
    checkSubject(subject);
    return {
      subject,
      reply,
      ...checked(data, headers),
      respond: (body, given) =>
        onReply({ subject: reply, reply: undefined, ...checked(body, given), respond() {} }),
    };
  }

  #bypass(): void {
    this.#bypassUntil = this.#clock.monotonic() + BYPASS_MS;
  }
}

function overriding(bus: Bus, methods: Partial<Bus>): Bus {
  return {
    isLimited: bus.isLimited,
    get maxPayloadBytes() {
      return bus.maxPayloadBytes;
    },
    get status() {
      return bus.status;
    },
    publish: bus.publish.bind(bus),
    request: bus.request.bind(bus),
    stream: bus.stream.bind(bus),
    channel: bus.channel.bind(bus),
    subscribe: bus.subscribe.bind(bus),
    serve: bus.serve.bind(bus),
    onStatus: bus.onStatus.bind(bus),
    flush: bus.flush.bind(bus),
    close: bus.close.bind(bus),
    ...methods,
  };
}
