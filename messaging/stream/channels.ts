// The channels of each kind of stream, by direction. The client opens a stream, and the node accepts it.
import { HEADER } from '../envelope.ts';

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
  /** A host accepts this one. Each line on `reports` is one JSON object. */
  images: { up: ['blobs'], down: ['reports'] },
} as const satisfies Record<string, Channels>;

/** The headers of a proxy's or a webhook's `portforward`, which must not reach the pod's loopback. */
export const DIAL_ADDRESS = { [HEADER.dial]: 'address' };

export type StreamVerb = keyof typeof STREAM_CHANNELS;
