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
  /** All connections; see connections.ts. */
  connections: 8_192,
  /** The concurrent HTTP/2 streams of one connection. A client opens another connection for more. */
  connectionStreams: 100,
  /** The open HTTP/2 requests of all connections, without the first of each; see server-http2.ts. */
  multiplexedRequests: 8_192,
  /** Those of them whose body can have 64 KiB or more. Each can hold a window of unread bytes. */
  multiplexedUploads: 1_024,
  /** The bytes of a body that an HTTP/2 client can send in one round trip, as with kube-apiserver. */
  streamWindowBytes: 256 * 1_024,
  /** The longest wait of a connection for its TLS handshake; see handshakes.ts. */
  handshakeQueueMs: 30_000,
  /** The watches and other streams of limited users. Of this and the next three, one user gets half of what is free. */
  streams: 4_096,
  /** The lists in progress, which hold a page of up to 1 MiB each. */
  lists: 64,
  /** The lists in progress that have several pages, all of which are in memory until the response is sent. */
  longLists: 4,
  /** The pages of lists that have been requested from hosts and have not arrived. */
  pageReads: 8,
  /** The longest wait in a queue, as in Kubernetes. */
  queueMs: 15_000,
  /**
   * The unread bytes of one user's responses and watches together, except for long lists. The events that wait in the
   * user's shared watches have a limit of the same size.
   */
  userUnreadBytes: 64 * 1_024 * 1_024,
  /** Responses of at least this size are compressed if the client accepts gzip. */
  compressBytes: 128 * 1_024,
  /** A client that reads nothing of a response for this long is disconnected. */
  unreadMs: 30_000,
  /**
   * The unread events buffered for a watch. A client that lags further behind is disconnected, and resumes its watch.
   */
  unreadBytes: 8 * 1_024 * 1_024,
  /**
   * A watch without `timeoutSeconds` ends after one to two times this duration, as in Kubernetes, so that a forgotten
   * watch does not stay open. The client's next watch uses the same connection.
   */
  watchMs: 1_800_000,
  /** The grace period for in-flight responses when the gateway shuts down. */
  endMs: 2_000,
  /** The number of concurrent deletions in a deletecollection. */
  deletionsAtOnce: 20,
} as const;

export type GatewayLimits = { readonly [name in keyof typeof GATEWAY_LIMITS]: number };
