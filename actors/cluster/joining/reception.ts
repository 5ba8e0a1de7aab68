// Sends a request to exactly one of several hosts. The client first pings all hosts, then addresses the request to the
// first that replies. It therefore never waits for a stalled host, and no request is handled twice. An unaddressed
// request, such as one from the NATS CLI, goes to any one host through a queue group.
import { answerOf, decode, encode } from '../../../messaging/envelope.ts';
import type { Bus, Message, Subscription } from '../../../messaging/ports.ts';

const GROUP = 'q';

interface Addressed {
  /** Marks a ping, to which each host replies with its name. */
  readonly who?: boolean;
  /** Name of the host that must handle the request. */
  readonly to?: string;
}

/** Handles requests that are addressed to this host or unaddressed. */
export function receive(
  bus: Bus,
  subject: string,
  host: string,
  act: (message: Message) => Promise<void>,
): Pick<Subscription, 'unsubscribe'> {
  const called = bus.subscribe(subject, (message) => {
    const { who, to } = addressOf(message);
    if (who === true) message.respond(encode({ host }));
    else if (to === host) void act(message);
  });
  const open = bus.subscribe(
    subject,
    (message) => {
      const { who, to } = addressOf(message);
      if (who !== true && to === undefined) void act(message);
    },
    { queue: GROUP },
  );
  return {
    unsubscribe() {
      called.unsubscribe();
      open.unsubscribe();
    },
  };
}

/**
 * Sends a request to the first host that replies to a ping. Errors: `UNAVAILABLE` and `TIMEOUT`, which can be retried,
 * and any error that the host returns.
 */
export async function askOne(bus: Bus, subject: string, body: object, timeoutMs: number): Promise<unknown> {
  const there = await bus.request(subject, encode({ who: true }), { timeoutMs });
  const { host: to } = answerOf(there) as { host: string };
  return answerOf(await bus.request(subject, encode({ ...body, to }), { timeoutMs }));
}

/** Treats a malformed body as unaddressed, so that the handler rejects it. */
function addressOf({ data }: Message): Addressed {
  try {
    return (decode(data) ?? {}) as Addressed;
  } catch {
    return {};
  }
}
