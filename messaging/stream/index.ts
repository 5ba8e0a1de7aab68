// Streams of bytes between two processes over NATS.
export { DIAL_ADDRESS, STREAM_CHANNELS, type StreamVerb } from './channels.ts';
export { acceptStream, type OpenOptions, openStream } from './handshake.ts';
export { FORWARD_LIMITS, STREAM_LIMITS, type StreamLimits } from './limits.ts';
export type { ByteStream } from './stream.ts';
