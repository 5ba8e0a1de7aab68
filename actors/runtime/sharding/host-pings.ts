// Finds out whether a host whose heartbeat is late still has a subscription. NATS removes those of a closed connection
// at once, and those of a lost server when its routes time out. Pings overlap, so that moment is noticed promptly.

import type { Bus, Clock } from '../../../messaging/ports.ts';
import { hasCode } from '../../../schemas/errors.ts';

const EMPTY = new Uint8Array(0);
const PINGS_PER_HEARTBEAT = 8;

export interface PingOptions {
  readonly bus: Bus;
  readonly clock: Clock;
  /** The host's ping subject. */
  readonly subject: string;
  readonly heartbeatMs: number;
  /** How long it must have had no subscription, since its connection may be moving to another server. */
  readonly graceMs: number;
  /** The monotonic time after which pings that time out are not repeated. */
  readonly untilMs: number;
  /** False once the answer no longer matters. */
  readonly isLate: () => boolean;
}

/** Resolves to true if the pings of `graceMs` have had no responders. */
export async function isUnsubscribed(options: PingOptions): Promise<boolean> {
  const { bus, clock, subject, heartbeatMs, graceMs } = options;
  const decided = new AbortController();
  let unsubscribedSince: number | undefined;
  let verdict = false;
  const onFailure = (sentAt: number, error: unknown) => {
    if (hasCode(error, 'UNAVAILABLE') && bus.status === 'connected') {
      unsubscribedSince ??= sentAt;
      verdict ||= sentAt - unsubscribedSince >= graceMs;
      if (verdict) decided.abort();
    } else if (sentAt >= (unsubscribedSince ?? Infinity)) unsubscribedSince = undefined;
  };
  // Not retry(): a ping does not wait for the one before it.
  for (let isFirst = true; !decided.signal.aborted && options.isLate(); isFirst = false) {
    const sentAt = clock.monotonic();
    if (!isFirst && unsubscribedSince === undefined && sentAt >= options.untilMs) break;
    bus.request(subject, EMPTY, { timeoutMs: heartbeatMs }).then(
      () => decided.abort(),
      (error) => onFailure(sentAt, error),
    );
    await clock.sleep(heartbeatMs / PINGS_PER_HEARTBEAT, decided.signal);
  }
  return verdict;
}
