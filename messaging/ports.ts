// The ports through which the message side of Troupe touches the world: time, chance, the bus, the store and the
// trace. Real adapters are in `nats/` and `system/`, their twins in `memory/`; both pass the same conformance specs.
// Code behind these ports never knows which side it runs on.
import type { TroupeError } from '../schemas/errors.ts';
import type { Tracer } from './telemetry/tracer.ts';

/** The source of time and timers. All waiting uses it, so that a simulation can control time. */
export interface Clock {
  /** Milliseconds since the epoch. May jump; use it for stored and displayed timestamps. */
  now(): number;
  /** Monotonic milliseconds; use it to measure durations. */
  monotonic(): number;
  /** Calls `run` once after `ms`. */
  after(ms: number, run: () => void): Timer;
  /** Resolves after `ms`, or at once when `signal` is aborted. Never rejects. */
  sleep(ms: number, signal?: AbortSignal): Promise<void>;
}

export interface Timer {
  cancel(): void;
}

/** The source of randomness, seeded in simulations. Named forks are independent of each other's draws. */
export interface Random {
  /** A number in [0, 1). */
  next(): number;
  /** A whole number in [0, bound). */
  below(bound: number): number;
  /** A version 4 UUID. */
  uuid(): string;
  /** `length` lower-case letters and digits, as in generated names. */
  token(length: number): string;
  fork(name: string): Random;
}

export type Headers = Readonly<Record<string, string>>;

/** One message as it arrives. */
export interface Message {
  readonly subject: string;
  readonly data: Uint8Array;
  readonly headers: Headers;
  /** The subject the sender waits on, when it expects an answer. */
  readonly reply: string | undefined;
  /** Answers the sender; a no-op when it expects none. */
  respond(data: Uint8Array, headers?: Headers): void;
}

export interface Subscription {
  /** Stops delivery at once. */
  unsubscribe(): void;
  /** Takes nothing new, and resolves when what the server had taken before has been delivered. Never rejects. */
  drain(): Promise<void>;
}

export interface RequestOptions {
  /** Bound on the wait for the answer. */
  readonly timeoutMs: number;
  readonly headers?: Headers;
}

export interface StreamOptions {
  readonly headers?: Headers;
  /** The stream fails with TIMEOUT when nothing came for so long; 0 waits for ever. */
  readonly idleMs: number;
  readonly signal?: AbortSignal;
}

/** A request that is answered as often as the other side likes, on a subject of its own. */
export interface AnswerChannel {
  /** The subject the answers come to. */
  readonly reply: string;
  /** Sends the request, or calls the channel's `onFailure`. */
  send(): void;
  /** Stops delivery at once. */
  close(): void;
}

export type BusStatus = 'connected' | 'disconnected' | 'closed';

export interface ServiceDescription {
  /** As in `nats micro ls`: letters, digits, `-` and `_`. */
  readonly name: string;
  readonly version: string;
  readonly description: string;
  readonly metadata?: Record<string, string>;
  readonly endpoints: readonly {
    readonly name: string;
    /** A subject with wildcards. */
    readonly subject: string;
    readonly metadata?: Record<string, string>;
  }[];
}

/**
 * The message bus. Delivery is at most once, and ordered only per sender and subject. The bus never resends. Errors:
 * `TIMEOUT` (possibly delivered, also later). All others prove that the message was not and will not be delivered:
 * `UNAVAILABLE` (no responders or no connection), `FORBIDDEN`, `TOO_LARGE` (over {@link Bus.maxPayloadBytes}).
 */
export interface Bus {
  readonly maxPayloadBytes: number;
  /** Publishes a message. Set `reply` to forward a request with its original reply subject. */
  publish(subject: string, data: Uint8Array, headers?: Headers, reply?: string): void;
  request(subject: string, data: Uint8Array, options: RequestOptions): Promise<Message>;
  /**
   * Sends one request and yields its responses. The responder sends any number of messages to `reply`, then an
   * empty one with the header `Troupe-End`. A value other than `ok` is a JSON Status, which the iterator throws
   * as a TroupeError. Exiting the loop publishes to `<reply>.cancel`.
   */
  stream(subject: string, data: Uint8Array, options: StreamOptions): AsyncIterable<Message>;
  /**
   * The transport for streams: subscribes to a new reply subject for the request that `send` makes. `onFailure`
   * receives UNAVAILABLE if there are no responders or no connection, and TIMEOUT if the connection is lost
   * later.
   */
  channel(
    subject: string,
    data: Uint8Array,
    headers: Headers | undefined,
    onMessage: (message: Message) => void,
    onFailure: (error: TroupeError) => void,
  ): AnswerChannel;
  /** `*` matches a token, a trailing `>` the rest. With `queue` each message reaches one member of the group. */
  subscribe(
    subject: string,
    onMessage: (message: Message) => void,
    options?: { queue?: string },
  ): Subscription;
  /** Serves endpoints as a NATS micro service (`nats micro ls`); members of one service share the load. */
  serve(
    service: ServiceDescription,
    onMessage: (message: Message, endpoint: string) => void,
  ): Promise<Subscription>;
  /** Calls the listener at every status change; returns a function that unsubscribes. */
  onStatus(listener: (status: BusStatus) => void): () => void;
  readonly status: BusStatus;
  /** Resolves when all published messages have reached the server. */
  flush(): Promise<void>;
  close(): Promise<void>;
}

export interface Entry {
  readonly key: string;
  /** For a deletion, the value given to {@link Bucket.delete}. */
  readonly value: Uint8Array;
  readonly revision: number;
  readonly operation: 'put' | 'delete';
  /** The user given to {@link Bucket.delete}. Watches may omit it. */
  readonly deletedBy?: string;
  /** Milliseconds since the epoch, by the store's clock. */
  readonly createdAt: number;
}

/** What a watch yields: an entry, or the mark that everything up to `revision` has been yielded. */
export type WatchEvent =
  | { readonly type: 'entry'; readonly entry: Entry }
  | { readonly type: 'current'; readonly revision: number };

export interface WatchOptions {
  /** A key with `*` and `>` as in subjects. Default: all keys. */
  readonly filter?: string;
  /**
   * First revision to yield, when resuming. Without it the newest entry of each key comes first (deletions left
   * out), then `current`, then every change.
   */
  readonly fromRevision?: number;
  readonly signal?: AbortSignal;
}

export interface ReadOptions {
  /** Has a quorum confirm the leader first. */
  readonly confirmed?: boolean;
}

export interface BucketOptions {
  /** Values kept per key. Default 64. */
  readonly history?: number;
  readonly storage?: 'file' | 'memory';
  /** Entries vanish after so long. Default: never. */
  readonly maxAgeMs?: number;
  /** Copies of each write. Default: what the bucket has; for a new one 3 where NATS is a cluster, else 1. */
  readonly replicas?: number;
  /** False: a missing bucket is an error `NOT_FOUND` and is not created. */
  readonly create?: boolean;
}

export interface BucketUsage {
  readonly entries: number;
  /** Keys with at least one entry, tombstones included. */
  readonly keys: number;
  readonly sizeBytes: number;
  /** The oldest revision that a watch can start from. */
  readonly firstRevision: number;
  /** What the quota of the bucket or its account still allows; undefined without a quota. */
  readonly freeBytes: number | undefined;
  /** False if the bucket's settings prevent overwriting removed values on disk. */
  readonly canErase: boolean;
}

/**
 * A key-value bucket with one revision over all keys. Reads come from the leader, but one that is cut off or deposed
 * answers with old data for a while. Only `lastRevision` and a `confirmed` get see every acknowledged write; without a
 * quorum they fail with `UNAVAILABLE` or `TIMEOUT`.
 * Write errors: `UNSURE` (stored at most once, possibly later). All others prove that the write was not and will not
 * be stored: `STALE_REVISION`, `UNAVAILABLE` (see also `isStoreFull`), `TOO_LARGE`, `FORBIDDEN`, `NOT_FOUND`.
 */
export interface Bucket {
  readonly name: string;
  get(key: string, options?: ReadOptions): Promise<Entry | undefined>;
  /** The value a key had at this very revision, or undefined when it is not kept. */
  getRevision(key: string, revision: number): Promise<Entry | undefined>;
  /**
   * Compare and set: writes when the key's newest revision is `expected`. 0: the key must not exist, or be deleted;
   * `NEVER` (buckets.ts): nor may it have been deleted. Returns the new revision.
   */
  update(key: string, value: Uint8Array, expected: number): Promise<number>;
  /** Writes without comparing. Only for what has one writer by nature, such as a heartbeat. */
  put(key: string, value: Uint8Array): Promise<number>;
  /**
   * Compare and delete; leaves a marker that watchers see. Returns the marker's revision. The marker carries `value`:
   * printable ASCII, of at most `MAX_MARKER_BYTES` (buckets.ts).
   */
  delete(key: string, expected: number, user?: string, value?: Uint8Array): Promise<number>;
  /** Kept entries of one key, oldest first, deletions included. */
  history(key: string): Promise<Entry[]>;
  /**
   * Removes a key's entries up to and including `revision`, oldest first. Does nothing if that would remove the current
   * value. `erase` also overwrites them on disk. Watches skip removed entries without notice.
   */
  trim(key: string, revision: number, options?: { readonly erase?: boolean }): Promise<void>;
  usage(): Promise<BucketUsage>;
  /** The newest revision of the bucket, from a leader that a quorum has confirmed. */
  lastRevision(): Promise<number>;
  /** When the bucket was created, in epoch milliseconds. A memory bucket is created again after a server restart. */
  createdAt?(): Promise<number>;
  /**
   * Every retained entry, in order, each (key, revision) once, over reconnections and server restarts. A reader that
   * lags skips what was removed meanwhile, also by the history limit, and sees only a gap in the revisions.
   * Ends when `signal` is aborted or the bucket is closed; throws `GONE` when `fromRevision` or the place
   * to resume from is no longer kept, and the caller starts anew.
   */
  watch(options?: WatchOptions): AsyncIterable<WatchEvent>;
}

/** One server of NATS, by its own answer. */
export interface ServerFacts {
  readonly name: string;
  readonly version: string;
  /** True when each acknowledged write is on its disk; undefined when it does not tell. */
  readonly syncAlways: boolean | undefined;
  /** How often it syncs otherwise, milliseconds; absent: as it is compiled, every two minutes. */
  readonly syncEveryMs?: number;
}

export interface BucketFacts {
  readonly name: string;
  readonly replicas: number;
  readonly storage: 'file' | 'memory';
}

/** What the servers really promise, read from the servers' own answers. */
export interface Durability {
  /** Those that answer, by name. */
  readonly servers: readonly ServerFacts[];
  readonly buckets: readonly BucketFacts[];
  /** The least of the buckets on disk. */
  readonly replicas: number;
  /** Servers that should keep what is written and are away or behind for the moment. */
  readonly away: readonly string[];
  /** True when each acknowledged write is on the disk of every server; undefined when the servers do not tell. */
  readonly syncAlways: boolean | undefined;
  /** Sentences for the user; empty when nothing is to be warned of. */
  readonly warnings: readonly string[];
}

export interface Store {
  /** Opens a bucket and creates it when missing; a bucket whose settings differ is an error `CONFLICT`. */
  bucket(name: string, options?: BucketOptions): Promise<Bucket>;
  /** Deletes a bucket and its contents; does nothing if it does not exist. */
  destroy(name: string): Promise<void>;
  /** Reports the durability of these buckets without creating them. Default: the buckets this store opened. */
  durability(buckets?: readonly string[]): Promise<Durability>;
  close(): Promise<void>;
}

export type TraceLevel = 'debug' | 'info' | 'warn' | 'error';

/** The operator log. Never log secrets or whole objects. */
export interface Trace {
  log(level: TraceLevel, message: string, fields?: Record<string, unknown>): void;
  /** The same trace with fields added to every line. */
  with(fields: Record<string, unknown>): Trace;
}

/** The dependencies injected into a host or agent. */
export interface World {
  /** Time is virtual, so nothing may wait for a real server. Webhooks are skipped with a warning. */
  readonly isSimulated?: boolean;
  readonly clock: Clock;
  readonly random: Random;
  readonly bus: Bus;
  readonly store: Store;
  readonly trace: Trace;
  /** Absent when distributed tracing is off. */
  readonly tracer?: Tracer;
}
