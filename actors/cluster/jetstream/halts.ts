// Tells from a reading of a consumer why it does not deliver some or all of its messages. Pure.
import type { Config } from '../../../schemas/jetstream/config.ts';
import type { Reading } from './loss.ts';
import type { Report } from './machine.ts';

/** A worker that fails for less than this, or retries less often, may only be waiting for something. */
export const FAILING = { ms: 30_000, redeliveries: 3 };

type Unacknowledged = Report['unacknowledged'];

export interface ConsumerReading extends Reading {
  readonly config: Config;
  readonly paused?: boolean;
  readonly ack_floor?: { readonly stream_seq?: number; readonly last_active?: string };
  readonly num_ack_pending?: number;
  readonly num_redelivered?: number;
}

/**
 * The least number of messages that have used up `max_deliver`. JetStream keeps counting such a message as redelivered,
 * but not as unacknowledged. Other unacknowledged messages can hide it, so `known` holds while that many are counted.
 */
export function exhaustedCount(consumer: ConsumerReading, known = 0): number {
  const { config, num_ack_pending = 0, num_redelivered = 0 } = consumer;
  if (!(Number(config.max_deliver) > 0) && known === 0) return 0;
  return Math.max(num_redelivered - num_ack_pending, Math.min(known, num_redelivered));
}

/** The most delivered messages that the stream still has. Older servers keep counting those that it has removed. */
export function deliveredAndStored({ delivered }: Reading, { state }: Reading): number {
  const { messages = 0, first_seq = 0 } = state ?? {};
  return Math.max(0, Math.min(messages, (delivered?.stream_seq ?? 0) - first_seq + 1));
}

export function exhaustedMessage(what: string, count: number): string {
  const messages = count === 1 ? '1 message that has' : `${count} messages that have`;
  return `${what} no longer delivers ${messages} used up max_deliver`;
}

/** While nothing is acknowledged, this rises by one with each redelivery. */
const surplusOf = ({ delivered, num_ack_pending = 0 }: ConsumerReading): number =>
  (delivered?.consumer_seq ?? 0) - num_ack_pending;

/** The acknowledgement floor does not tell: one bad message holds it while all others succeed. */
export function unacknowledgedOf(
  consumer: ConsumerReading,
  last: Unacknowledged,
  nowMs: number,
): Unacknowledged {
  if (!consumer.num_redelivered || !consumer.num_ack_pending) return undefined;
  const lastAck = consumer.ack_floor?.last_active ?? '';
  const surplus = surplusOf(consumer);
  return last?.lastAck === lastAck && last.surplus <= surplus ? last : { since: nowMs, lastAck, surplus };
}

/** Whether the consumer keeps delivering its messages again, and none is acknowledged. */
export function isFailing(consumer: ConsumerReading, known: Unacknowledged, nowMs: number): boolean {
  if (!known) return false;
  return nowMs - known.since >= FAILING.ms && surplusOf(consumer) - known.surplus >= FAILING.redeliveries;
}
