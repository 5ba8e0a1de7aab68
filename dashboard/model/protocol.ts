// The JSON that the dashboard's server sends to its page. Objects are identified by their keys, such as
// `pods.default.web`. Times are epoch milliseconds in a cluster, and milliseconds since the start of the faults in a
// replay.
import type { ActorProblem } from '../../client/actor-problems.ts';
import type { BulkProgress } from '../../client/bulk-operations.ts';
import type { Failure } from '../../client/failures.ts';
import type { ChangeCause } from '../../messaging/history.ts';
import type { LoggedMessage } from '../../messaging/inspection.ts';
import type { CommittedCall, StateChange } from '../../messaging/recorded-call.ts';
import type { FailureCause } from '../../schemas/custom/failures.ts';
import type { LaneGroup } from './lanes.ts';

/** The maximum number of actors in one request for messages or history. */
export const MAX_KEYS = 40;

export type Health = 'bad' | 'warn' | 'good' | 'idle';

/** The fields of an object that the map needs. */
export interface Item {
  readonly key: string;
  readonly kind: string;
  readonly namespace: string;
  readonly name: string;
  readonly revision: number;
  readonly labels?: Readonly<Record<string, string>>;
  readonly health: Health;
  readonly status: string;
  /** Why it is not healthy. */
  readonly reason?: string;
  /** The reason of its root cause, such as `OOMKilled`, if that is a failure. */
  readonly cause?: string;
  /** The `reason` of the object that has the root cause, if that is another. */
  readonly rootReason?: string;
  /** A pod that is an endpoint of its Services. */
  readonly isServing?: true;
  /** The name of a stream in JetStream, which a consumer also has. */
  readonly stream?: string;
  readonly owner?: string;
  /** The name of a pod's node. */
  readonly node?: string;
  /** A Service's selector. */
  readonly selector?: Readonly<Record<string, string>>;
  /** A pod's claims, a claim's volume, an Ingress's Services or an autoscaler's target. */
  readonly uses?: readonly string[];
}

export interface Problem {
  readonly code: string;
  readonly message: string;
}

export interface SessionInfo {
  /** The name of the cluster, or of the scenario and seed. */
  readonly title: string;
  /** The namespace to show first; empty for all. */
  readonly namespace: string;
  /** The store has actors of users' kinds, and no cluster. */
  readonly isApplication?: boolean;
  /** The page may send events. */
  readonly allowsSend?: boolean;
  /** The page may repair actors, and start and stop the retry of a cause. */
  readonly allowsRepair?: boolean;
  /** Present for a replay. */
  readonly run?: {
    readonly groups: readonly LaneGroup[];
    readonly violation?: { readonly atMs: number; readonly invariant: string; readonly message: string };
    readonly explanation: readonly string[];
    readonly warnings: readonly string[];
  };
}

/** A kind from `defineKind`. `plural` is the first token of its keys. */
export interface ActorKind {
  readonly kind: string;
  readonly plural: string;
  readonly namespaced: boolean;
  /** For a kind that is too large to watch. The items are then only a few of its actors. */
  readonly census?: { readonly states: readonly StateCount[]; readonly isComplete: boolean };
}

export interface StateCount extends Pick<Item, 'status' | 'health'> {
  readonly count: number;
}

export interface TableQuery {
  /** The `plural` of an {@link ActorKind}. */
  readonly kind: string;
  readonly namespace: string;
  /** A field selector, or words that the ID or the cells must contain. */
  readonly filter: string;
  /** A label selector. */
  readonly selector?: string;
  /** Only the actors whose work has failed with this cause. */
  readonly cause?: string;
  /** The `next` of the previous page. */
  readonly after?: string;
}

export interface TableRow extends Pick<Item, 'key' | 'namespace' | 'health' | 'status' | 'reason'> {
  readonly id: string;
  readonly cells: readonly string[];
}

export interface TablePage {
  readonly columns: readonly string[];
  /** It can be empty although more follow. */
  readonly rows: readonly TableRow[];
  /** What a field selector can name. */
  readonly fields: readonly string[];
  /** The number of actors that the dashboard has read for this page. */
  readonly examined: number;
  readonly next?: string;
}

export interface FailureReport {
  /** When the search began. */
  readonly atMs: number;
  readonly failures: readonly Failure[];
  /** The error for each kind that the user may not list. */
  readonly hidden: readonly string[];
}

/** What is wrong with an actor that its inspection does not show. */
export interface ActorFailures {
  /** That of one of its dead letters. */
  readonly cause?: FailureCause;
  readonly cycle?: ActorProblem;
}

/** A bulk operation that is running, or has just ended. */
export interface OperationRow extends Pick<BulkProgress, 'name' | 'phase' | 'actors' | 'failed'> {
  readonly namespace: string;
  readonly kind: string;
  readonly verb: string;
  readonly cause?: string;
  readonly startMs: number;
  readonly endMs?: number;
  /** The number of actors whose turn is over. */
  readonly done: number;
  /** Why it waits, or its first failure. */
  readonly message?: string;
}

/** `read` returns the stored state and context for an edit. */
export type Repair =
  | 'retry'
  | 'cancel'
  | 'pause'
  | 'resume'
  | 'read'
  | 'edit'
  | 'delete'
  | 'forcedelete'
  | 'erase';

/** One line of the stream of changes. The first line starts from no items. */
export interface Update {
  readonly nowMs: number;
  readonly changed: readonly Item[];
  readonly removed: readonly string[];
  /** True once every readable kind has been listed. */
  readonly isLoaded: boolean;
  /** By kind: why it cannot be read. */
  readonly unreadable: Readonly<Record<string, Problem>>;
  readonly actorKinds?: readonly ActorKind[];
  /** Why the cluster does not respond. */
  readonly problem?: Problem;
}

export interface Snapshot extends Pick<Update, 'unreadable'> {
  readonly items: readonly Item[];
}

export interface ContainerRow extends Pick<Item, 'name' | 'health' | 'status'> {
  readonly image?: string;
  readonly role?: 'init' | 'ephemeral';
  readonly restarts: number;
  /** Its latest exit, such as `137 (OOMKilled)`. */
  readonly exit?: string;
  readonly limits?: Readonly<Record<string, string>>;
}

export interface EventList {
  /** Newest first. */
  readonly rows: readonly (EventRow & { readonly object: string; readonly key?: string })[];
  /** The number of Events that were read, and whether there are no others. */
  readonly examined: number;
  readonly isComplete: boolean;
}

export interface ObjectDetails {
  readonly item: Item;
  readonly yaml: string;
  readonly isPaused?: boolean;
  /** For an actor of handlers. */
  readonly state?: object;
  readonly containers: readonly ContainerRow[];
  /** The keys of the objects that it references. */
  readonly references: readonly string[];
}

export interface ActorLog {
  readonly key: string;
  readonly messages: readonly LoggedMessage[];
  /** Absent if nothing was recorded. */
  readonly recordedSinceMs?: number;
}

export interface Commit {
  readonly atMs: number;
  readonly revision: number;
  /** Absent for a deletion. */
  readonly state?: unknown;
  /** For a pod whose containers are not all ready, such as `ImagePullBackOff`. */
  readonly containers?: { readonly health: Health; readonly status: string };
  readonly cause: ChangeCause;
  /** For an actor of handlers: the first changes of its state, and the number of the others. */
  readonly changes?: readonly StateChange[];
  readonly moreChanges?: number;
  readonly call?: CommittedCall;
}

export interface ActorHistory {
  readonly key: string;
  /** Oldest first. */
  readonly commits: readonly Commit[];
}

export interface EventRow {
  readonly atMs: number;
  readonly type: string;
  readonly reason: string;
  readonly message: string;
  readonly count: number;
}

/** The filter of a table is a field selector if it matches this, and otherwise a list of words. */
export const FIELD_SELECTOR = /^(state|recordVersion|(metadata|spec|status)\.[^\s=!]+)\s*!?=/;

/** The deleted pods of a workload whose logs are kept, newest first. */
export interface DeletedPods {
  readonly pods: readonly {
    readonly name: string;
    readonly uid: string;
    readonly deletedAtMs: number;
    readonly container: string;
    /** Set if the container has failed. */
    readonly exitCode?: number;
  }[];
  /** The last lines of one of them. */
  readonly shown?: { readonly uid: string; readonly text: string };
  /** Names the nodes that could not be asked. */
  readonly unread?: string;
}
