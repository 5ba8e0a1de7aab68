// Every bound of the name server, in one place: name, unit, default and why.

export const DNS_LIMITS = {
  port: 53,
  /** One question to one server; resolvers in pods wait 5 s for all of it. */
  serverMs: 1_500,
  /** All servers together. */
  forwardMs: 4_500,
  /** Questions under way to other servers; one more is SERVFAIL. */
  forwards: 1_024,
  /** Answers kept, and their bytes together. */
  cache: { entries: 10_000, bytes: 16 * 1024 * 1024, longestSeconds: 3_600, longestDenialSeconds: 1_800 },
  /** Datagrams being answered; one more is dropped, and asked again by who waits. */
  datagrams: 2_048,
  /** Connections open at a time; one more is closed. */
  connections: 256,
  /** Questions under way on one connection; then nothing more is read from it. */
  questionsEach: 32,
  /** A connection on which nothing happens ends. */
  idleMs: 10_000,
  /** Bytes that a connection may have waiting to be read by its other side. */
  unreadBytes: 256 * 1024,
  /** A server that cannot listen tries again after so long, doubled up to the second. */
  listenFirstMs: 500,
  listenMostMs: 30_000,
} as const;

export type DnsLimits = typeof DNS_LIMITS;
