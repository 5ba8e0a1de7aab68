// The reply of the `inspect` verb: an actor's statechart, state, timers, supervision state and recent messages. It
// holds neither the actor's context nor message bodies, because both can quote a Secret. Only `calls` has values.

import type { MethodSort, RecordedCalls } from './recorded-call.ts';

/** Hosts record messages for this long after an `inspect` request. */
export const RECORDING_MS = 120_000;

export interface ChartState {
  /** The path from the root, such as `open.paying`. */
  readonly id: string;
  readonly name: string;
  /** Absent for a top-level state. */
  readonly parent?: string;
  readonly type: 'atomic' | 'compound' | 'parallel' | 'final' | 'history';
  readonly isInitial: boolean;
}

export interface ChartTransition {
  /** Empty for a transition from any state. */
  readonly from: string;
  readonly to: string;
  /** Event types and delays. Empty if only the context triggers it. */
  readonly events: readonly string[];
  /** The named guards that trigger it without an event. */
  readonly guards?: readonly string[];
}

export interface Statechart {
  readonly states: readonly ChartState[];
  readonly transitions: readonly ChartTransition[];
}

export interface LoggedMessage {
  /** Epoch milliseconds by the host's clock. The fraction orders the messages of one host. */
  readonly atMs: number;
  /** `request`: from an actor to a node's agent. */
  readonly type: 'message' | 'timer' | 'request' | 'fact';
  /**
   * An actor's key, `node/<name>`, `api` or `host`; empty for the subscribers of a fact. An actor that the user may
   * not get appears as `<plural>._._`.
   */
  readonly from: string;
  readonly to: string;
  /** The event type, timer, node verb or fact. */
  readonly name: string;
  readonly user?: string;
  /** The commit that the message caused, and the state after it. */
  readonly revision?: number;
  readonly state?: unknown;
  /** The error code, if the message was rejected. */
  readonly error?: string;
}

/** One thing that a user's actor waits for. */
export interface InspectedWait {
  readonly reason:
    | 'Running'
    | 'Permit'
    | 'Call'
    | 'Timer'
    | 'RetryDelay'
    | 'Paused'
    | 'Deferred'
    | 'Parked'
    | 'Mailbox'
    | 'Commit'
    | 'Delivery'
    | 'ReceiverFull'
    | 'OutboxFull'
    | 'LogFull'
    | 'Restart'
    | 'Handover'
    | 'Upgrade';
  /** The start of a sentence, which `actors` or `dueMs` completes. */
  readonly text: string;
  /** The keys of the other actors. One that the user may not get appears as `<plural>._._`. */
  readonly actors?: readonly string[];
  /** When the wait ends, in epoch milliseconds. */
  readonly dueMs?: number;
  /** How long ago its work was requested. */
  readonly forMs?: number;
  /** Why the last attempt has failed. */
  readonly detail?: string;
}

export interface TimerPurpose {
  /** The user's name of the timer, or of its event. */
  readonly label: string;
  readonly method?: string;
  /** The key of the receiver of a delayed send. */
  readonly to?: string;
}

export interface InspectedMethod {
  readonly name: string;
  readonly sort: MethodSort;
}

export interface ActorInspection {
  readonly apiVersion: 'troupe.dev/v1';
  readonly kind: 'Inspection';
  /** Set for a user's kind that has no running replica. */
  readonly isUnserved?: true;
  /** The projections that have refused the actor, with the reason and message of each failure. */
  readonly refusedBy?: readonly Readonly<Record<'name' | 'reason' | 'message', string>>[];
  /** For a user's actor: up to five for each reason. */
  readonly waits?: readonly InspectedWait[];
  /** Absent if no host owns the actor, as when the service that hosts its kind is down. */
  readonly owner?: {
    readonly host: string;
    readonly shard: number;
    readonly statechart: Statechart;
    /** The actor is quarantined when more than `intensity` steps fail within `periodMs`. */
    readonly intensity: number;
    readonly periodMs: number;
    readonly mailboxLimit: number;
    /** Absent while the actor is not in memory. */
    readonly activation?: { readonly mailbox: number; readonly effects: number; readonly failures: number };
    /** Oldest first, and complete since `recordedSinceMs`. */
    readonly messages: readonly LoggedMessage[];
    readonly recordedSinceMs: number;
    /** For a kind from `defineHandlers`. */
    readonly methods?: readonly InspectedMethod[];
    /** For such a kind, with the option `calls`. */
    readonly calls?: RecordedCalls;
  };
  /** Absent if the object does not exist. */
  readonly actor?: {
    readonly revision: number;
    readonly state: unknown;
    readonly settled: boolean;
    readonly timers: readonly ({ readonly name: string; readonly dueMs: number } & Partial<TimerPurpose>)[];
    readonly quarantine?: { readonly since: string; readonly event: string; readonly message: string };
    /** An operator has given up the work of its machine, which has stopped. */
    readonly isCancelled?: true;
    /** An attempt of its running work has failed. */
    readonly isRetrying?: true;
    /** What the `Stuck` condition shows. */
    readonly stuck?: {
      readonly since: string;
      readonly reason: string;
      readonly message: string;
      readonly stack?: string;
    };
  };
}
