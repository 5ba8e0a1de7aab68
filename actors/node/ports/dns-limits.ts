// The limits of the cluster DNS server, with their units, defaults and reasons.

export const DNS_LIMITS = {
  port: 53,
  /** After this time without a response, the next upstream server is asked too. */
  nextServerMs: 1_000,
  /** After this time without a response, a datagram is sent once more. */
  resendMs: 2_000,
  /** A slow upstream server that answers nothing for this much longer is down. The next one can still be in time. */
  probeMs: 3_000,
  /** Timeout for all upstream servers together. Resolvers in pods wait 5 s. */
  forwardMs: 4_500,
  /** Maximum upstream requests in flight. Further queries get SERVFAIL. */
  forwards: 1_024,
  /**
   * Maximum number and total size of cached responses, and maximum TTLs of positive and negative ones. The TTLs are
   * short, because a local resolver's answers change without notice when a VPN connects.
   */
  cache: { entries: 4_096, bytes: 4 * 1024 * 1024, maxTtlSeconds: 30, maxNegativeTtlSeconds: 5 },
  /** Maximum encoded responses from the cluster zone that are kept. Each takes at most 512 bytes with its query. */
  zoneResponses: 4_096,
  /** Maximum UDP queries in flight. Further datagrams are dropped, and the client retries. */
  datagrams: 2_048,
  /** Maximum open TCP connections. Further connections are closed. */
  connections: 256,
  /** Maximum queries in flight on one TCP connection. At the limit the server stops reading from it. */
  queriesPerConnection: 32,
  /** An idle TCP connection is closed after this time. */
  idleMs: 10_000,
  /** Maximum response bytes buffered for a TCP client that does not read them. */
  unreadBytes: 256 * 1024,
  /** Initial delay before retrying a failed listen. It doubles up to the maximum below. */
  listenRetryInitialMs: 500,
  listenRetryMaxMs: 30_000,
  process: {
    /** The interval of health checks while no record changes. */
    checkMs: 2_000,
    /** A process that does not reply for this long is killed. */
    silenceMs: 5_000,
    /** Timeout for a new process to accept the agent's connection. */
    startMs: 30_000,
    /** Initial delay before a restart. It doubles up to the maximum below. */
    restartInitialMs: 50,
    restartMaxMs: 10_000,
  },
} as const;

export type DnsLimits = typeof DNS_LIMITS;
