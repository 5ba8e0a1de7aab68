// Tells from two readings of a stream or consumer whether it has lost data in between. Limits and purges remove
// messages, but never lower the last sequence or use a sequence twice. Pure.
import type { Report } from './machine.ts';

type Position = NonNullable<Report['position']>;

export interface Reading {
  readonly state?: {
    readonly messages?: number;
    readonly first_seq?: number;
    readonly first_ts?: string;
    readonly last_seq?: number;
    readonly last_ts?: string;
  };
  readonly delivered?: { readonly consumer_seq?: number; readonly stream_seq?: number };
  readonly created?: string;
}

/** Sequences are given out by the leader, so their times can go back by the difference between two servers' clocks. */
const CLOCK_SKEW_MS = 2_000;

/**
 * A consumer's position says only when it was created and whether it has delivered anything, so that it does not change
 * with every message.
 */
export function positionOf({ state, delivered, created }: Reading): Position {
  const sequence = state ? (state.last_seq ?? 0) : Math.min(1, delivered?.consumer_seq ?? 0);
  const at = Date.parse((state ? state.last_ts : created) ?? '');
  return { sequence, ...(at > 0 && { at }) };
}

/** Completes a sentence about the stream or consumer. `now` is undefined if it no longer exists. */
export function lossSince(
  before: Position,
  now: Reading | undefined,
  isConsumer: boolean,
): string | undefined {
  const { sequence, at } = positionOf(now ?? {});
  if (isConsumer) {
    // A restore creates some consumers again at their position, and their count of deliveries starts from 0.
    const isRestored = at && before.at && at > before.at + CLOCK_SKEW_MS && now?.delivered?.stream_seq;
    return sequence < before.sequence && !isRestored ? 'has lost its position, and starts again' : undefined;
  }
  if (!now)
    return before.sequence > 0
      ? `has lost its messages, which had reached sequence ${before.sequence}`
      : 'was missing, and has lost any messages that it had';
  if (sequence < before.sequence)
    return `has lost messages: it went back from sequence ${before.sequence} to ${sequence}`;
  const { messages, first_seq = 0, first_ts = '' } = now.state ?? {};
  const isRefilled =
    messages && before.at && first_seq <= before.sequence && Date.parse(first_ts) > before.at + CLOCK_SKEW_MS;
  return isRefilled ? `has lost its messages, which had reached sequence ${before.sequence}` : undefined;
}
