// The gateway's limits, each with its unit and its reason.
import { MAX_BODY_BYTES } from './bodies/decode.ts';

export const GATEWAY_LIMITS = {
  bodyBytes: MAX_BODY_BYTES,
  /** All headers of a request; a command for a container comes in its path. */
  headerBytes: 64 * 1_024,
  /** A client that needs longer to say what it wants holds a connection for nothing. */
  headersMs: 10_000,
  requestMs: 30_000,
  /** Between two requests of a connection: clients keep theirs for a minute and a half. */
  idleMs: 100_000,
  /** The system asks a connection on which nothing comes for so long whether anybody is there. */
  quietMs: 30_000,
  /** Connections at a time. */
  connections: 2_048,
  /** Answers from this size on are compressed for who can read that. */
  compressBytes: 128 * 1_024,
  /** Who takes nothing of an answer for so long has gone. */
  unreadMs: 30_000,
  /** Changes that a watcher has not read; one that lags further behind is let go, and resumes where it was. */
  unreadBytes: 8 * 1_024 * 1_024,
  /** A watch without a time of its own ends after this, or up to twice as long: so load spreads anew over gateways. */
  watchMs: 1_800_000,
  /** Answers under way when the gateway ends have so long. */
  endMs: 2_000,
  /** Objects of a collection that are deleted at a time. */
  deletionsAtOnce: 20,
} as const;

export type GatewayLimits = { readonly [name in keyof typeof GATEWAY_LIMITS]: number };
