// The client's types: the options and results of its verbs, watch events and facts.
export type {
  ActorEdit,
  RepairOptions,
  RepairResult,
  StoredActorState,
} from '../messaging/actor-operations.ts';
export type { Fact } from '../messaging/fact.ts';
export type {
  ChangeCause,
  FieldChange,
  ObjectChange,
  ObjectHistory,
  PointInTime,
} from '../messaging/history.ts';

import type { PointInTime } from '../messaging/history.ts';
import type { Bus, Clock, Random } from '../messaging/ports.ts';
import type { Session } from '../messaging/session.ts';
import type { UserInfo } from '../schemas/access/user.ts';
import type { TroupeError } from '../schemas/errors.ts';
import type { KubeObject } from '../schemas/object.ts';
import type { PatchType } from '../schemas/patch/apply-patch.ts';

/** Options of a {@link Client}. */
export interface ClientOptions {
  /** The client sends its requests on this bus, which comes from `connectNats` or `memoryNetwork`. */
  readonly bus: Bus;
  readonly clock: Clock;
  readonly random: Random;
  /** The client uses the subjects of the cluster with this name. */
  readonly cluster: string;
  /** @internal For the gateway: the authorized user that writes are attributed to. */
  readonly onBehalfOf?: UserInfo;
  /** @internal The `Troupe-From` header. Default `client`. */
  readonly sender?: string;
  /** @internal For the gateway: the clients of all users number their writes together. */
  readonly session?: Session;
  /** Returns the W3C `traceparent` to send with a request. Default: none. */
  readonly traceparent?: () => string | undefined;
  /** A request fails after this time, which includes its retries. Default: 30,000. */
  readonly requestTimeoutMs?: number;
  /**
   * A write that a host may be working on, as during a webhook call, fails after this time instead.
   * Default: `requestTimeoutMs`.
   */
  readonly pendingWriteMs?: number;
  /** Gets each warning about an accepted request, such as one about an unknown field. Default: none. */
  readonly onWarning?: (warning: string) => void;
  /** Called for each failed attempt that will be retried. Default: none. */
  readonly onRetry?: (reason: TroupeError) => void;
}

/** How unknown fields are handled: rejected, accepted with a warning or accepted silently. */
export type FieldValidation = 'Strict' | 'Warn' | 'Ignore';

export interface RequestIdOption {
  /**
   * An idempotency key. The object remembers it for 24 hours, or as long as its kind's `requestIds` say, and answers
   * a request with the same key with the first outcome. It is only needed to repeat a call yourself, after a `TIMEOUT`
   * or from another process.
   */
  readonly requestId?: string;
}

export interface EventOptions extends RequestIdOption {
  /**
   * Sends the event as this end user, as if `authorize` had named it. A limited credential must be allowed to host the
   * kind. Default: no caller.
   */
  readonly caller?: string | undefined;
}

export interface AskOptions<State extends string = string> extends EventOptions {
  /** Resolves when the actor reaches this state, or one of these, in the event's step or later. */
  readonly until?: State | readonly State[];
  /** How long to wait for that state, from the commit of the event. Default 60,000. */
  readonly withinMs?: number;
  /** Ends the wait. It does not take the event back. */
  readonly signal?: AbortSignal;
}

export interface WriteOptions extends RequestIdOption {
  /** The name under which `managedFields` records the write. Default `troupe`. */
  readonly fieldManager?: string;
  /** Namespace for objects that specify none. Default `default`. */
  readonly namespace?: string;
  /** Default `Strict`. */
  readonly fieldValidation?: FieldValidation;
  /** If true, validates the request and returns the result without storing it. */
  readonly dryRun?: boolean;
}

export interface PatchOptions extends RequestIdOption {
  /** The name under which `managedFields` records the write. Default `troupe`. */
  readonly fieldManager?: string;
  /** Default `Strict`. */
  readonly fieldValidation?: FieldValidation;
  readonly dryRun?: boolean;
  /** Fail with CONFLICT if the object has changed since this revision. */
  readonly resourceVersion?: string;
  /** `json` is RFC 6902, and `strategic` is for built-in kinds. Default `merge`. */
  readonly patchType?: PatchType;
  /** Patches a subresource: the status, or one that the kind defines. */
  readonly subresource?: 'status' | 'binding' | 'ephemeralcontainers' | 'resize' | 'finalize' | (string & {});
}

export interface DeleteOptions extends RequestIdOption {
  /** If true, validates the request without deleting anything. */
  readonly dryRun?: boolean;
  /** Seconds allowed for graceful termination; 0 deletes immediately. */
  readonly gracePeriodSeconds?: number;
  readonly propagationPolicy?: 'Background' | 'Foreground' | 'Orphan';
  /** Fail with CONFLICT if the stored object does not match. */
  readonly preconditions?: { readonly uid?: string; readonly resourceVersion?: string };
}

export interface EvictOptions
  extends Pick<DeleteOptions, 'gracePeriodSeconds' | 'preconditions' | 'requestId'> {
  /** Only checks whether the eviction would be allowed. */
  readonly dryRun?: boolean;
}

/** The current and desired replicas of a workload. */
export type Scale = KubeObject<{ replicas: number }, { replicas: number; selector: string }>;

export interface ScaleOptions extends RequestIdOption {
  /** If true, validates the request without changing anything. */
  readonly dryRun?: boolean;
  /** Fail with CONFLICT if the object has changed since this revision. */
  readonly resourceVersion?: string;
}

export interface ListOptions {
  /** Default: all namespaces. */
  readonly namespace?: string;
  /** As in `-l`: `app=web,tier in (a,b)`. */
  readonly labelSelector?: string;
  /** As in `--field-selector`: `spec.nodeName=n1`. */
  readonly fieldSelector?: string;
}

/** Selects the snapshot and the page of a list. */
export interface PageOptions {
  /** The objects as they were at this revision or time, within the retention window. */
  readonly asOf?: PointInTime;
  /** Return one page of at most this many objects. Default: all pages, joined. */
  readonly limit?: number;
  /** `metadata.continue` of the previous page. */
  readonly continue?: string;
  readonly resourceVersion?: string;
  /** Default `NotOlderThan`. */
  readonly resourceVersionMatch?: 'NotOlderThan' | 'Exact';
  readonly signal?: AbortSignal;
}

export interface UsageOptions {
  /** Default: all namespaces. */
  readonly namespace?: string;
  /** Selects one object, such as `default/web`. */
  readonly name?: string;
  /** As in `-l`. */
  readonly labelSelector?: string;
  /** Returns the NATS traffic of isolated pods in `nats`, instead of CPU and memory. */
  readonly traffic?: boolean;
}

export interface WatchOptions extends ListOptions {
  /** Start after this revision, without the initial objects. */
  readonly resourceVersion?: string;
  readonly signal?: AbortSignal;
}

export interface LogOptions {
  /** Default: the pod's default container, else its first. */
  readonly container?: string;
  /** If true, keeps streaming new output. */
  readonly follow?: boolean;
  /** If true, waits until the container has started, instead of failing with `BAD_REQUEST`. The pod must exist. */
  readonly waitForStart?: boolean;
  /** If true, reads the log of the previous container instance. */
  readonly previous?: boolean;
  /** If true, prefixes each line with a timestamp. */
  readonly timestamps?: boolean;
  readonly tailLines?: number;
  readonly sinceSeconds?: number;
  /** RFC 3339. */
  readonly sinceTime?: string;
  readonly limitBytes?: number;
  /** @internal Selects a run of the container by its restart count. */
  readonly run?: number;
  /** @internal Reads the kept log of a deleted pod. It needs `container`. */
  readonly kept?: { readonly node: string; readonly uid: string };
  /** @internal Another pod of this name counts as not found. */
  readonly podUid?: string;
  /** Called when the log is opened, even if it is empty. */
  readonly onOpen?: () => void;
  readonly signal?: AbortSignal;
}

export interface ForwardOptions {
  /** Connections go to the port with this number or name. Default: the target's only TCP port. */
  readonly port?: number | string;
}

/** A local TCP port that leads to a pod or a Service. */
export interface Forward {
  readonly host: string;
  readonly port: number;
  /** Stops listening, and closes the connections. */
  close(): Promise<void>;
}

export interface StreamOptions {
  /** Aborts the stream. */
  readonly signal?: AbortSignal;
}

export interface ExecOptions extends StreamOptions {
  /** Default: the pod's default container, else its first. */
  readonly container?: string;
  /** If true, stdin is writable. Otherwise it is empty. */
  readonly stdin?: boolean;
  /** If true, allocates a terminal; all output then goes to `stdout`. */
  readonly tty?: boolean;
}

export interface RunOptions {
  /** Default: the pod's default container, else its first. */
  readonly container?: string;
  /** The command's standard input. Default: empty. */
  readonly input?: string | Uint8Array | AsyncIterable<string | Uint8Array>;
  /** The working directory. The image needs `sh` for it. Default: that of the container. */
  readonly cwd?: string;
  /** Variables that are added to those of the container. The image needs `sh` for them. */
  readonly env?: Readonly<Record<string, string>>;
  /** The command is killed after this time, including any wait for a place. It can be `Infinity`. Default: 60 s. */
  readonly timeoutMs?: number;
  /** The result keeps this much of the start of each output. Default: 1 MiB. */
  readonly maxOutputBytes?: number;
  /**
   * Gets all of the standard output as it arrives, decoded as UTF-8. If it returns a promise, the next call waits for
   * it. If it fails, the command is killed and `run` rejects with that error.
   */
  readonly onStdout?: (text: string) => unknown;
  /** Like `onStdout`, for the standard error. */
  readonly onStderr?: (text: string) => unknown;
  /** Kills the command. The call then rejects with the signal's reason. */
  readonly signal?: AbortSignal;
}

export interface RunResult {
  readonly exitCode: number;
  /** Decoded as UTF-8, as is `stderr`. */
  readonly stdout: string;
  readonly stderr: string;
  /** True if either output was longer than `maxOutputBytes`. */
  readonly truncated: boolean;
}

export interface CopyOptions {
  /** Default: the pod's default container, else its first. */
  readonly container?: string;
  /** Stops the copy. The call then rejects with the signal's reason. */
  readonly signal?: AbortSignal;
}

export interface WriteFileOptions extends CopyOptions {
  /** The file's permissions. Default: `0o644`, or with `atomic` those of the existing file. */
  readonly mode?: number;
  /** Writes a temporary file and renames it, so that the file has its old or its new content, even after a failure. */
  readonly atomic?: boolean;
}

export interface CopyOutOptions extends CopyOptions {
  /** More content fails with `TOO_LARGE`. Default: 64 MiB for `readFile`, and 4 GiB for `copyOut`. */
  readonly maxBytes?: number;
}

export interface ImportImageOptions {
  /** The name for the only image of the archive, such as `app:v1`. Default: its own. */
  readonly tag?: string;
  /** Stops the import. The call then rejects with the signal's reason. */
  readonly signal?: AbortSignal;
}

/** The result of a list request. */
export interface ObjectList<T extends KubeObject<unknown, unknown> = KubeObject> {
  readonly apiVersion: string;
  readonly kind: string;
  /** `resourceVersion`: the revision of the store this list shows. */
  readonly metadata: { readonly resourceVersion: string; readonly continue?: string };
  readonly items: T[];
}

/** A watch event. A BOOKMARK carries only the revision that the watch has reached. */
export interface WatchEvent<T extends KubeObject<unknown, unknown> = KubeObject> {
  readonly type: 'ADDED' | 'MODIFIED' | 'DELETED' | 'BOOKMARK';
  readonly object: T;
}

/** The result of applying one object. */
export interface Applied {
  readonly object: KubeObject;
  readonly result: 'created' | 'configured' | 'unchanged';
  readonly warnings: readonly string[];
}

export interface UntilOptions {
  /** The wait fails with `TIMEOUT` after this time. Default: 60,000. */
  readonly withinMs?: number;
  /** Another name for `withinMs`, as in a pod's `run`. Default: `withinMs`, which wins if both are set. */
  readonly timeoutMs?: number;
  /** The message of a timeout describes the condition with this text. Default: the predicate's source. */
  readonly expected?: string;
  /** Aborting it ends the wait. Default: none. */
  readonly signal?: AbortSignal;
}
