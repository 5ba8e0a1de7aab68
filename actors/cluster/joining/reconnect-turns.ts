// Decides when a node closes the connections that a pod opened with its previous NATS credential. The pods of one
// ServiceAccount take turns, so that the other replicas serve while one reconnects. Pure.
//
// Time is divided into rounds with one turn for each pod, in the order of their UIDs. Hosts that see the same pods
// therefore agree without a lock. If the pods have changed, the stored turns of the others keep a new one apart.

/** With one server, the Go and C clients wait 2 s and up to 1 s of jitter before they reconnect. */
const TURN_MS = 5_000;
/** Troupe's own client moves to new connections in this time. */
const FIRST_TURN_MS = 1_000;
/** The time between the first and the last turn after access was reduced. */
const REDUCED_ROUND_MS = 3_000;
/** A credential with too much access is revoked this long after its node was notified, when all turns are over. */
export const REVOKE_AFTER_MS = FIRST_TURN_MS + REDUCED_ROUND_MS + 2_000;

export interface TurnRequest {
  /** `expiry`: only the expiry time is new. `reduction`: the previous credential is about to be revoked. */
  readonly reason: 'expiry' | 'change' | 'reduction';
  /** The pod's position among the `count` pods of its account. */
  readonly rank: number;
  readonly count: number;
  /** The turns of the other pods, in epoch milliseconds. */
  readonly taken: readonly number[];
  readonly lifetimeMs: number;
  /** How long the previous credential stays valid. Zero if that is unknown. */
  readonly validMs: number;
}

/** Returns epoch milliseconds. Turns are {@link TURN_MS} apart, provided that so long a round fits in the lifetime. */
export function reconnectTurn(request: TurnRequest, now: number): number {
  const { reason, rank, count, taken, lifetimeMs, validMs } = request;
  const leftMs = validMs || lifetimeMs / 2;
  const latestMs = leftMs * 0.8;
  const firstMs = Math.min(FIRST_TURN_MS, leftMs / 5);
  const spreadOver = (spanMs: number) =>
    now + Math.floor(firstMs + (Math.min(spanMs, latestMs - firstMs) * rank) / Math.max(count - 1, 1));
  if (reason === 'reduction') return spreadOver(REDUCED_ROUND_MS);
  const turnMs = Math.max(Math.floor(Math.min(TURN_MS, lifetimeMs / 4 / count)), 1);
  const roundMs = turnMs * count;
  const earliest = now + (reason === 'expiry' ? leftMs / 5 : firstMs);
  let at = Math.ceil((earliest - rank * turnMs) / roundMs) * roundMs + rank * turnMs;
  while (taken.some((other) => Math.abs(other - at) < turnMs)) at += roundMs;
  return at <= now + latestMs ? at : spreadOver(roundMs);
}
