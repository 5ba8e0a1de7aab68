// Remembers how often each JetStream message was delivered in a run, and how the program answered.

import type { AckAddress } from '../../messaging/nats/frames.ts';
import { systemClock } from '../../messaging/system/clock.ts';
import { type Journal, RUN_LIMITS } from './journal.ts';
import type { Store } from './store.ts';

export interface MessageHistory {
  /** `STREAM/CONSUMER`. */
  readonly consumer: string;
  /** `STREAM SEQUENCE`. */
  readonly name: string;
  readonly sequence: number;
  /** The monotonic times of its first delivery and its first acknowledgement. */
  readonly deliveredMs: number;
  acknowledgedMs?: number;
  deliveries: number;
  /** The redeliveries that the program asked for. */
  naks: number;
  /** Whether the program has acknowledged or terminated it. */
  isAcknowledged: boolean;
  /** Whether it came again while the program worked on a delivery that it then acknowledged. */
  isOverrun: boolean;
}

export class History {
  /** The steps with a message that the server delivered again, because it had no acknowledgement. */
  readonly redeliveredSteps = new Set<number>();
  /** The steps with a key that a watch got again, as each new watch does. */
  readonly rewatchedSteps = new Set<number>();
  /** Whether a consumer has delivered a message as new that the program had got before. */
  hasReplayed = false;
  readonly #messages = new Map<string, MessageHistory>();
  readonly #firstSteps = new Map<string, number>();
  readonly #journal: Journal;
  readonly #store: Store;

  constructor(journal: Journal, store: Store) {
    this.#journal = journal;
    this.#store = store;
  }

  get messages(): MessageHistory[] {
    return [...this.#messages.values()];
  }

  /** The messages that have used up `max_deliver` without an acknowledgement. */
  get exhausted(): MessageHistory[] {
    return this.messages.filter(({ consumer, deliveries, isAcknowledged }) => {
      const { max_deliver = -1, ack_policy } = this.#store.consumers.get(consumer)?.config ?? {};
      return !isAcknowledged && ack_policy !== 'none' && max_deliver > 0 && deliveries >= max_deliver;
    });
  }

  delivered(address: AckAddress): void {
    if (this.#messages.size >= RUN_LIMITS.operations) return;
    const message = this.#messageAt(address);
    const step = this.#firstSteps.get(message.name);
    message.deliveries = address.deliveries;
    message.isOverrun ||= message.isAcknowledged && address.deliveries > message.naks + 1;
    if (address.deliveries > 1) this.redeliveredSteps.add(step ?? this.#journal.step);
    if (step === undefined) this.#firstSteps.set(message.name, this.#journal.step);
    else if (address.stream.startsWith('KV_')) this.rewatchedSteps.add(step);
    else this.hasReplayed ||= address.deliveries === 1;
  }

  /** Takes what the program sends, also if a fault then drops it. */
  answered(address: AckAddress, body: string): void {
    if (body.startsWith('+WPI') || this.#messages.size >= RUN_LIMITS.operations) return;
    const message = this.#messageAt(address);
    if (body.startsWith('-NAK')) {
      message.naks += 1;
      return;
    }
    const { consumer, sequence, deliveries, naks } = message;
    message.isAcknowledged = true;
    message.acknowledgedMs ??= systemClock().monotonic();
    message.isOverrun ||= deliveries > Math.max(address.deliveries, naks + 1);
    if (this.#store.consumers.get(consumer)?.config.ack_policy !== 'all') return;
    for (const one of this.#messages.values())
      one.isAcknowledged ||= one.consumer === consumer && one.sequence < sequence;
  }

  #messageAt({ stream, consumer, sequence }: AckAddress): MessageHistory {
    const key = `${stream}/${consumer}/${sequence}`;
    const message = this.#messages.get(key) ?? {
      consumer: `${stream}/${consumer}`,
      name: `${stream} ${sequence}`,
      sequence,
      deliveredMs: systemClock().monotonic(),
      deliveries: 0,
      naks: 0,
      isAcknowledged: false,
      isOverrun: false,
    };
    this.#messages.set(key, message);
    return message;
  }
}
