// The ports for time, randomness, the bus, the store and logging. The real adapters are in `nats/` and `system/`, and
// the simulated ones in `memory/`. Both pass the same conformance specs, and code that uses a port does not know which
// adapter it has.

import type { TaskCall } from '../schemas/custom/costly.ts';
import type { TroupeError } from '../schemas/errors.ts';
import type { ApplicationLink, LinkRequest } from './application-account.ts';
import type { ErrorHook } from './error-hook.ts';
import type { JetStream } from './jetstream.ts';
import type {
  ObservedMutation,
  SimulatedAction,
  SimulatedInvocation,
  StreamDelivery,
} from './simulated-invocation.ts';
import type { Family } from './telemetry/metrics.ts';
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
  /** Only in a simulation: a clock that stops while idle time is skipped. Use it through `backgroundOf`. */
  readonly background?: Clock;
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

/** A received message. */
export interface Message {
  readonly subject: string;
  readonly data: Uint8Array;
  readonly headers: Headers;
  /** The reply subject, if the sender expects a reply. */
  readonly reply: string | undefined;
  /** Replies to the sender. Does nothing if there is no reply subject. */
  respond(data: Uint8Array, headers?: Headers): void;
}

export interface Subscription {
  /** Stops delivery at once. */
  unsubscribe(): void;
  /**
   * Stops new deliveries, and resolves when the messages that the server had already accepted are delivered. Never
   * rejects.
   */
  drain(): Promise<void>;
}

export interface RequestOptions {
  /** How long to wait for the reply. */
  readonly timeoutMs: number;
  readonly headers?: Headers;
  /** The timeout uses the background clock: for a keep-alive that expects no reply. */
  readonly isBackground?: boolean;
  /** @internal The request ignores the responses that this refuses. By default, it takes the first one. */
  readonly accepts?: ((data: Uint8Array) => boolean) | undefined;
}

export interface StreamOptions {
  readonly headers?: Headers;
  /** The stream fails with TIMEOUT after this long without a message. 0 disables the timeout. */
  readonly idleMs: number;
  readonly signal?: AbortSignal;
}

/** A request with its own reply subject, on which any number of replies can arrive. */
export interface ReplyChannel {
  /** The reply subject. */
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
  /** @internal True if it is connected with a limited credential, which reaches the cluster only through hosts. */
  readonly isLimited?: boolean | undefined;
  /** Publishes a message. Set `reply` to forward a request with its original reply subject. */
  publish(subject: string, data: Uint8Array, headers?: Headers, reply?: string): void;
  request(subject: string, data: Uint8Array, options: RequestOptions): Promise<Message>;
  /** @internal True if a request would now go to a service in this process, so that it cannot be lost. */
  isLocal?(subject: string): boolean;
  /** @internal As that of `JetStream`, for a bus whose messages a host sends. */
  readonly streamOf?: ((subject: string) => Promise<string | undefined>) | undefined;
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
  ): ReplyChannel;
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
  /** @internal The `terms` of the write. A watch with values may omit them. */
  readonly terms?: string;
  /** @internal Only with `headersOnly`: the size of the value. */
  readonly sizeBytes?: number;
  /** Milliseconds since the epoch, by the store's clock. */
  readonly createdAt: number;
  /** @internal In some watches, for a compare-and-set: the key's previous revision, or 0 if it had none. */
  readonly replaced?: number;
  /** @internal In a watch with `filters`, if the store knows it: about how many matching entries follow. */
  readonly pending?: number;
  /** @internal For a copy in the log (copies.ts). It then has `replaced` in every watch. */
  readonly origin?: Origin;
  /** @internal For a version that was copied: its position in the log. */
  readonly copiedTo?: number;
}

/** The write that first stored the value of a copy. */
export type Origin = Pick<Entry, 'revision' | 'createdAt'>;

/** A watch event: an entry, or a marker that all entries up to `revision` have been yielded. */
export type WatchEvent =
  | { readonly type: 'entry'; readonly entry: Entry }
  | { readonly type: 'current'; readonly revision: number };

export interface WatchOptions {
  /** A key with `*` and `>` as in subjects. Default: all keys. */
  readonly filter?: string;
  /** @internal In place of `filter`: one or more that do not overlap. The entries then have `replaced`. */
  readonly filters?: readonly string[];
  /**
   * The first revision to yield, when resuming. Without it, the watch yields the newest entry of each key (except
   * deletions), then `current`, then every change. A key whose entry is replaced and removed before the watch has
   * reached it comes after `current`.
   */
  readonly fromRevision?: number;
  /** @internal Called when the watch continues in a stream that may have been replaced, or have lost its end. */
  readonly onInterrupted?: () => void;
  /** @internal Entries have `replaced` and no values, and a `fromRevision` that is no longer retained is no error. */
  readonly headersOnly?: boolean;
  /** @internal A change may arrive up to two such periods late, so that several are read together. Default: 0. */
  readonly gatherMs?: number;
  readonly signal?: AbortSignal;
}

export interface ReadOptions {
  /** If true, a quorum confirms the leader before the read. */
  readonly confirmed?: boolean;
}

export interface BucketOptions {
  /** Values kept per key. Default 64. */
  readonly history?: number;
  readonly storage?: 'file' | 'memory';
  /** Entries expire after this long. Default: never. */
  readonly maxAgeMs?: number;
  /**
   * The number of replicas. Default: the bucket's current number; for a new bucket, 3 in a NATS cluster and otherwise
   * 1.
   */
  readonly replicas?: number;
  /** False: a missing bucket is an error `NOT_FOUND` and is not created. */
  readonly create?: boolean;
}

export interface ObsoleteRevision {
  readonly key: string;
  /** The entry's revision. If that is unknown, the revision just before `obsoletedBy`. */
  readonly revision: number;
  /** The next revision of the key. For a tombstone that is removed as such, its own revision. */
  readonly obsoletedBy: number;
}

export interface BucketUsage {
  readonly entries: number;
  /** Keys with at least one entry, tombstones included. */
  readonly keys: number;
  readonly sizeBytes: number;
  /** The oldest revision that a watch can start from. */
  readonly firstRevision: number;
  /** @internal The removed entries after the first revision, which a server keeps track of. */
  readonly removed?: number;
  /** @internal The servers that store the bucket. Default: 1. */
  readonly replicas?: number;
  /** The remaining quota of the bucket or its account; undefined without a quota. */
  readonly freeBytes: number | undefined;
  /** False if the bucket's settings prevent overwriting removed values on disk. */
  readonly canErase: boolean;
  /** @internal The number of watches that the bucket or its account allows, if that is limited. */
  readonly maxWatches?: number;
}

/**
 * A key-value bucket with one revision sequence for all keys. Reads come from the leader, but a partitioned or deposed
 * leader returns stale data for a while. Only `lastRevision` and a `confirmed` get see every acknowledged write;
 * without a quorum they fail with `UNAVAILABLE` or `TIMEOUT`.
 * Write errors: `UNSURE` (stored at most once, possibly later). All others prove that the write was not and will not be
 * stored: `STALE_REVISION`, `UNAVAILABLE` (see also `isStoreFull`), `TOO_LARGE`, `FORBIDDEN`, `NOT_FOUND`.
 */
export interface Bucket {
  readonly name: string;
  get(key: string, options?: ReadOptions): Promise<Entry | undefined>;
  /** The key's entry at exactly this revision, or undefined if it is not retained. */
  getRevision(key: string, revision: number): Promise<Entry | undefined>;
  /**
   * Compare-and-set: writes if the key's newest revision is `expected`, and returns the new revision. With 0, the key
   * must be absent or deleted. With `NO_ENTRY` (buckets.ts), it must not have a delete marker either. `terms` is
   * printable ASCII for Troupe's index, which a bucket may store beside the value.
   */
  update(key: string, value: Uint8Array, expected: number, terms?: string): Promise<number>;
  /** Writes unconditionally. Only for keys with a single writer, such as a heartbeat. */
  put(key: string, value: Uint8Array): Promise<number>;
  /**
   * Compare and delete; leaves a marker that watchers see. Returns the marker's revision. The marker carries `value`:
   * printable ASCII, of at most `MAX_MARKER_BYTES` (buckets.ts).
   */
  delete(key: string, expected: number, user?: string, value?: Uint8Array, terms?: string): Promise<number>;
  /**
   * @internal Stores the result of a `get` again, as a copy (copies.ts), if it is still the newest entry of its key.
   * Returns the position of the copy.
   */
  copy?(entry: Entry): Promise<number>;
  /** The retained entries of one key, oldest first, including deletions. */
  history(key: string, fromRevision?: number): Promise<Entry[]>;
  /** @internal The oldest retained entry that matches a filter, starting at a revision. */
  next?(filter: string, fromRevision: number): Promise<Entry | undefined>;
  /**
   * Removes a key's entries up to and including `revision`, oldest first. Does nothing if that would remove the current
   * value. `erase` also overwrites them on disk. Watches skip removed entries without notice.
   */
  trim(key: string, revision: number, options?: { readonly erase?: boolean }): Promise<void>;
  /**
   * @internal A cheaper {@link trim} for many entries, in the order of `obsoletedBy`. The older entries of their keys
   * must be among them, or be removed already.
   */
  trimAll?(entries: readonly ObsoleteRevision[]): Promise<void>;
  /** @internal True while {@link purgeAll} removes many entries of a key at the cost of one. */
  canPurge?(): boolean;
  /**
   * @internal Removes each entry and the older ones of its key, without reading them. The caller has read their
   * successors from the same log as `witness`, which is no older than any of them. Resolves to false if the bucket
   * lacks that write, or refuses purges.
   */
  purgeAll?(entries: readonly ObsoleteRevision[], witness: Entry): Promise<boolean>;
  /**
   * @internal Only in a store that can undo removals in a crash. Makes those up to `revision` permanent, and removes
   * any value that remains before a tombstone of `deletedKeys`. A later revision must exist. Resolves to the number of
   * entries that it had to read.
   */
  recordRemovals?(revision: number, deletedKeys: ReadonlySet<string>): Promise<number>;
  usage(): Promise<BucketUsage>;
  /** @internal The bytes that the server has found damaged and dropped since its start. Errors: `tooManyRemoved`. */
  lostBytes?(): Promise<number>;
  /** The newest revision of the bucket, from a leader that a quorum has confirmed. */
  lastRevision(): Promise<number>;
  /** When the bucket was created, in epoch milliseconds. A memory bucket is created again after a server restart. */
  createdAt?(): Promise<number>;
  /**
   * Yields every retained entry once and in order, across reconnects and server restarts. A lagging reader skips
   * entries that were removed in the meantime, including by the history limit, and sees only a gap in the revisions.
   * Ends when `signal` is aborted or the bucket is closed. Throws `GONE` if `fromRevision` or the revision to resume
   * from is no longer retained; the caller must then start a new watch.
   */
  watch(options?: WatchOptions): AsyncIterable<WatchEvent>;
}

/** The properties that one NATS server reports. */
export interface StoreServerInfo {
  readonly name: string;
  readonly version: string;
  /** True if it syncs each write to disk before acknowledging it; undefined if it does not report this. */
  readonly syncAlways: boolean | undefined;
  /** Otherwise, its sync interval in milliseconds. If absent, the server's default of two minutes applies. */
  readonly syncEveryMs?: number;
}

export interface BucketInfo {
  readonly name: string;
  readonly replicas: number;
  readonly storage: 'file' | 'memory';
}

/** The durability of writes, as the servers report it. */
export interface Durability {
  /** The servers that responded, sorted by name. */
  readonly servers: readonly StoreServerInfo[];
  readonly buckets: readonly BucketInfo[];
  /** The lowest replica count among the file buckets. */
  readonly replicas: number;
  /** The servers whose replicas are currently offline or lagging. */
  readonly away: readonly string[];
  /**
   * True if every server syncs each write to disk before acknowledging it; undefined if the servers do not report this.
   */
  readonly syncAlways: boolean | undefined;
  /** Warnings for the user, as complete sentences. */
  readonly warnings: readonly string[];
  /** By warning, what an operator can do about it. */
  readonly cures?: Readonly<Record<string, string>>;
  /**
   * The warnings that NATS also has when it works as intended: the risks of a store without replicas, and settings that
   * this user cannot read.
   */
  readonly notices?: Readonly<Record<string, 'unreplicated' | 'unverified'>>;
}

export interface Store {
  /** Users' own streams, on the same servers. Only kinds that subscribe need it. */
  readonly jetStream?: JetStream;
  /**
   * Opens a bucket, and creates it if it is missing. Errors: `CONFLICT` if an existing bucket has different settings.
   */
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

/** Runs tasks on another thread. Errors: those of the task, `TOO_MANY_REQUESTS`, `UNAVAILABLE`. */
export interface TaskWorker {
  run(call: TaskCall, tenant: string): Promise<unknown>;
}

/** The dependencies injected into a host or agent. */
export interface World {
  /** Time is virtual, so nothing may wait for a real server. Webhooks are skipped with a warning. */
  readonly isSimulated?: boolean;
  /** In a simulation: the error that a call to this Service would get now, if any. */
  readonly simulatedCallError?: (service: { namespace: string; name: string }) => string | undefined;
  /** @internal In a simulation: takes over each invoked promise. */
  readonly simulateInvocation?: (invocation: SimulatedInvocation) => void;
  /** @internal In a simulation: takes over each action with a body. */
  readonly simulateAction?: (action: SimulatedAction) => Promise<void>;
  /** @internal */
  readonly onMutation?: (mutation: ObservedMutation) => void;
  /** @internal In a simulation: learns what a subscription has done with each stream message. */
  readonly onStreamDelivery?: (delivery: StreamDelivery) => void;
  readonly clock: Clock;
  readonly random: Random;
  readonly bus: Bus;
  readonly store: Store;
  readonly trace: Trace;
  /** @internal */
  readonly onError?: ErrorHook;
  /** @internal Absent if this host cannot have a user of the application account. */
  readonly connectApplication?: (request: LinkRequest) => Promise<ApplicationLink>;
  /** Absent when distributed tracing is off. */
  readonly tracer?: Tracer;
  /** @internal The audit log, if any. The kernel only exports its metrics; writers call `auditLogOf`. */
  readonly audit?: { readonly isEnabled: boolean; families(): Family[] };
  /** @internal Absent in a simulation and in an embedded cluster, which validate on the calling thread. */
  readonly worker?: TaskWorker;
}
