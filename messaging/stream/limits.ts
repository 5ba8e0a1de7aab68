// The limits of streams, each with its unit and its reason.

export interface StreamLimits {
  /**
   * The bytes per channel that may be in flight or unread. This bounds the memory that a slow reader costs each side.
   */
  readonly windowBytes: number;
  /** The maximum bytes per message, below any `max_payload` in use. */
  readonly chunkBytes: number;
  /** The interval at which each side sends a keepalive. */
  readonly keepAliveMs: number;
  /** The peer is considered dead after this long without a message. */
  readonly silenceMs: number;
  /** The time to wait for the peer's first message after opening the stream. */
  readonly openMs: number;
}

export const STREAM_LIMITS: StreamLimits = {
  windowBytes: 1024 * 1024,
  chunkBytes: 128 * 1024,
  keepAliveMs: 5_000,
  silenceMs: 15_000,
  openMs: 15_000,
};
