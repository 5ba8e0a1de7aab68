// Delivers a request to a mailbox of this process without NATS (docs/decisions/0073-local-calls.md).
//
// A request is local exactly while the bus is connected and subscribes to its mailbox, which is when NATS would bring
// it back to this process. Requests arrive in the order of sending, in a later turn of the event loop, so actors that
// message each other cannot keep timers and sockets waiting.
import { type Handler, LocalRequests, overriding } from './local-requests.ts';
import { SubjectTree } from './memory/subject-tree.ts';
import type { Bus, Message, Subscription, World } from './ports.ts';
import { subjectsOf } from './subjects.ts';
import { detached } from './system/detached.ts';

type Ports = Pick<World, 'bus' | 'clock' | 'trace'>;

/** Returns the bus that all hosts of a process must share. */
export function withLocalDelivery(ports: Ports, cluster: string): Bus {
  const { bus, clock } = ports;
  const prefix = `${subjectsOf(cluster).root}.mail.`;
  const requests = new LocalRequests(bus, clock);
  const mailboxes = new LocalMailboxes(ports);
  bus.onStatus((status) => {
    if (status !== 'connected') requests.failAll('the connection was lost before the response arrived');
  });
  return overriding(bus, {
    subscribe(subject, onMessage, options) {
      const subscription = bus.subscribe(subject, onMessage, options);
      return subject.startsWith(prefix) ? mailboxes.add(subject, onMessage, subscription) : subscription;
    },
    request(subject, data, options) {
      const mailbox = bus.status === 'connected' && mailboxes.find(subject);
      return mailbox ? requests.send(mailbox, subject, data, options) : bus.request(subject, data, options);
    },
  });
}

class LocalMailboxes {
  readonly #ports: Ports;
  readonly #subscribers = new SubjectTree<Handler>();
  /** The requests of one turn. The limits of their senders bound it, and those of the mailboxes apply on delivery. */
  #queue: { readonly receive: Handler; readonly message: Message }[] = [];

  constructor(ports: Ports) {
    this.#ports = ports;
  }

  find(subject: string): Handler | undefined {
    return this.#subscribers.matchOnce(subject)[0];
  }

  /** As on NATS, `drain` delivers the requests that are under way, and `unsubscribe` drops them. */
  add(pattern: string, onMessage: Handler, subscription: Subscription): Subscription {
    let isOpen = true;
    const receive: Handler = (message) => {
      if (isOpen) onMessage(message);
    };
    const remove = this.#subscribers.add(pattern, (message) => this.#enqueue(receive, message));
    return {
      unsubscribe() {
        isOpen = false;
        remove();
        subscription.unsubscribe();
      },
      drain: async () => {
        remove();
        await Promise.all([subscription.drain(), this.#ports.clock.sleep(0)]);
      },
    };
  }

  #enqueue(receive: Handler, message: Message): void {
    // A receiver must not inherit the async context of a sender.
    if (this.#queue.length === 0) this.#ports.clock.after(0, () => detached(() => this.#deliver()));
    this.#queue.push({ receive, message });
  }

  #deliver(): void {
    const { bus, trace } = this.#ports;
    const due = this.#queue;
    this.#queue = [];
    if (bus.status !== 'connected') return;
    for (const { receive, message } of due) {
      try {
        receive(message);
      } catch (error) {
        trace.log('error', 'a message handler failed', { subject: message.subject, error });
      }
    }
  }
}
