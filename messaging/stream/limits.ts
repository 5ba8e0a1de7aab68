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

/**
 * Both ends of a forwarded connection. nats-server reads 64 KiB at a time, and allocates a buffer for each message that
 * two reads share. With smaller messages, it collects a quarter of the garbage.
 */
export const FORWARD_LIMITS: Partial<StreamLimits> = { chunkBytes: 16 * 1024 };
