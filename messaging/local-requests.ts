// Sends requests to subscribers in this process, with the checks and the timeout of a request on the bus.
import { TroupeError } from '../schemas/errors.ts';
import { checkHeaders, checkSize, checkSubject } from './checks.ts';
import type { Bus, Clock, Headers, Message, RequestOptions, Timer } from './ports.ts';

/** The reply subject of a local request. */
export const LOCAL_REPLY = 'local';
/** A timeout is counted in steps, so that a stall of this process, which also stalls the service, counts as one. */
const STEP_MS = 1_000;

export type Handler = (message: Message) => void;

export class LocalRequests {
  readonly #bus: Bus;
  readonly #clock: Clock;
  /** Each fails a call that waits for its reply. Its timer would keep the process alive after the bus is closed. */
  readonly #waiting = new Set<(why: string) => void>();

  constructor(bus: Bus, clock: Clock) {
    this.#bus = bus;
    this.#clock = clock;
    bus.onStatus((status) => {
      if (status === 'closed') this.failAll('the bus was closed before the response arrived');
    });
  }

  /** Rejects each request that has no reply with `TIMEOUT`, because its outcome is unknown. */
  failAll(why: string): void {
    for (const fail of this.#waiting) fail(why);
  }

  send(handler: Handler, subject: string, data: Uint8Array, options: RequestOptions): Promise<Message> {
    const { timeoutMs, headers } = options;
    return new Promise((resolve, reject) => {
      const message = this.message(subject, data, headers, LOCAL_REPLY, (reply) => {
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
          else fail(`no response within ${timeoutMs} ms`);
        });
      let timer = wait(timeoutMs);
      this.#waiting.add(fail);
      handler(message);
    });
  }

  /** Applies the checks of a real bus, so that a request does not succeed only because it stayed local. */
  message(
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
}

export function overriding(bus: Bus, methods: Partial<Bus>): Bus {
  return {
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
