// The channels of each kind of stream, by direction. The client opens a stream, and the node accepts it.

interface Channels {
  /** From the client. */
  readonly up: readonly string[];
  /** From the node. */
  readonly down: readonly string[];
}

export const STREAM_CHANNELS = {
  logs: { up: [], down: ['log'] },
  /** Each message on `resize` is one JSON object, such as `{"columns":80,"rows":24}`. */
  exec: { up: ['stdin', 'resize'], down: ['stdout', 'stderr'] },
  attach: { up: ['stdin', 'resize'], down: ['stdout', 'stderr'] },
  portforward: { up: ['data'], down: ['data'] },
  import: { up: ['archive'], down: [] },
} as const satisfies Record<string, Channels>;

export type StreamVerb = keyof typeof STREAM_CHANNELS;
