// The gateway's limits, each with its unit and its reason.
import { MAX_BODY_BYTES } from './bodies/decode.ts';

export const GATEWAY_LIMITS = {
  bodyBytes: MAX_BODY_BYTES,
  /** The total size of a request's headers. An exec command is part of the URL, so it counts too. */
  headerBytes: 64 * 1_024,
  /** The time to receive the headers, so that a slow client cannot hold a connection open. */
  headersMs: 10_000,
  requestMs: 30_000,
  /** The idle time between two requests on a connection. Clients keep idle connections for 90 seconds. */
  idleMs: 100_000,
  /** The idle time before TCP keepalive probes start. */
  quietMs: 30_000,
  /** The maximum number of concurrent connections. */
  connections: 2_048,
  /** Responses of at least this size are compressed if the client accepts gzip. */
  compressBytes: 128 * 1_024,
  /** A client that reads nothing of a response for this long is disconnected. */
  unreadMs: 30_000,
  /**
   * The unread events buffered for a watch. A client that lags further behind is disconnected, and resumes its watch.
   */
  unreadBytes: 8 * 1_024 * 1_024,
  /**
   * A watch without `timeoutSeconds` ends after one to two times this duration, which rebalances load across gateways.
   */
  watchMs: 1_800_000,
  /** The grace period for in-flight responses when the gateway shuts down. */
  endMs: 2_000,
  /** The number of concurrent deletions in a deletecollection. */
  deletionsAtOnce: 20,
} as const;

export type GatewayLimits = { readonly [name in keyof typeof GATEWAY_LIMITS]: number };
