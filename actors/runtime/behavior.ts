// The interface between the runtime and a kind of actor. The runtime loads, commits, replies and supervises, and the
// behavior decides. Only `name`, `attach` and `repeatReply` are required.

import type { ActorId } from '../../messaging/identity.ts';
import type { Headers } from '../../messaging/ports.ts';
import type { Span } from '../../messaging/telemetry/tracer.ts';
import type { TroupeError } from '../../schemas/errors.ts';
import type { Completion, PendingRequest } from './ledger/pending.ts';
import type { KeyRetention, RememberedReply } from './ledger/receipts.ts';
import type { ActorLimits } from './limits.ts';
import type { ActorEvent, ActorMessage, ActorReply } from './message.ts';
import type { ActorRecord, AnyObject, LoadedRecord, Quarantine } from './store/record/record.ts';
import type { Shape } from './store/record/shape.ts';
import type { RecordCodec } from './store/record/versions.ts';

/** Work that follows a commit, as data. */
export interface ActorEffect {
  readonly type: string;
  readonly params: unknown;
}

/** The new revision; undefined if nothing was stored; `unsure` if the store's reply was lost. */
export type CommitListener = (result: number | undefined | 'unsure') => void;

export interface Decision {
  /**
   * The record to store; undefined when the message changed nothing. The runtime stamps it with `applied`, `user` and
   * `fences`. The behavior maintains `storedAt` (`localDeadlines`) if it has deadlines.
   */
  readonly record: ActorRecord | undefined;
  /** True if the record must be deleted instead of stored. */
  readonly remove: boolean;
  /** The runtime publishes those of type `announce` as facts, and the behavior performs the others. */
  readonly effects: readonly ActorEffect[];
  /** The object to reply with. Without one, the reply is `value`. */
  readonly object: AnyObject | undefined;
  /** For a timer, `{ accepted: true }`. Otherwise a deadline that the record still has fires again with back-off. */
  readonly value: unknown;
  readonly headers?: Headers;
  readonly afterCommit?: readonly CommitListener[];
  /** The lifecycle fact to publish for this change. */
  readonly fact?: 'created' | 'changed' | 'deleting' | 'deleted';
  /** With a record: the message is accepted, and its sender waits until a later decision `completes` it. */
  readonly isPending?: boolean;
  /** With a record: the outcomes of pending requests, which this commit stores. */
  readonly completes?: readonly Completion[];
  /** With a record: the message's own outcome, if the record does not show it. It is stored as a completion is. */
  readonly outcome?: Completion['result'];
}

export interface Behavior {
  /** The name of the kind, such as `Counter`. */
  readonly name: string;
  /** Its actors run only on the hosts of this group, which has its own shards and subjects. Default: the cluster's. */
  readonly shardGroup?: string;
  readonly limits?: Partial<ActorLimits>;
  readonly codec?: RecordCodec;
  /** How long the keys that callers have chosen are remembered, with their replies. Default: for 24 hours. */
  readonly keyRetention?: KeyRetention;
  /** Receipts have the event type and reply. Set it if a reply depends on its event. */
  readonly keepsReplies?: boolean;
  /** Logs and dead letters omit the text of its errors and the fields of its events. */
  readonly isConfidential?: boolean;

  /** Called once for each activation. */
  attach(actor: ActorHandle): Decider;
  /** The part of an event that a repeat with the same request ID must have. Default: only writes are compared. */
  inputOf?(event: ActorEvent): unknown;
  /** Rebuilds the value of the reply to a duplicate, from the record that its first copy stored. */
  repeatReply(request: Pick<ActorMessage, 'event' | 'options'>, stored: LoadedRecord): unknown;
  /** Shows the object of a reply at its revision. Default: as it is stored. */
  present?(object: { readonly metadata: object }, revision: number): unknown;
  /** True if the commit stores the message's result although it has no identity. Default: only for a write verb. */
  storesResult?(message: ActorMessage): boolean;
  /** True if each copy of the message may get its own reply, so an outcome that changes nothing is not stored. */
  isReadOnly?(message: ActorMessage): boolean;
  /** True if the message may be decided without a read, on a key that this host has not seen. */
  mayPresumeAbsent?(message: ActorMessage): boolean;

  /** The effects to repeat for an unsettled record, whose former host may have crashed before it finished them. */
  effectsToResume?(record: ActorRecord): readonly ActorEffect[];
  /** The events that must be committed before this message. Each sees the record that the one before left. */
  dueBefore?(message: ActorMessage, actor: ActorHandle): Iterable<ActorEvent>;
  /** True if the record has running work, so its actor must be in memory. */
  needsActivation?(record: ActorRecord | undefined): boolean;
  readonly groupCommit?: GroupCommit;
  readonly release?: Release;

  /** What follows an exception of `decide` (activation/failed-steps.ts). Default: `supervise`. */
  onFault?(message: ActorMessage): 'failMessage' | 'supervise';
  /** Shows a quarantine in the object. */
  markQuarantined?(object: AnyObject, quarantine: Quarantine): AnyObject;
}

/** Lets waiting messages share one commit. Only the last state of a group gets a revision. */
export interface GroupCommit {
  /** The decision on such a message must be synchronous. */
  accepts(message: ActorMessage): boolean;
  /** True for another message that may be the first member of a group. */
  startsWith?(message: ActorMessage): boolean;
  /** True if the state after this decision must be visible. */
  endsWith(decision: Decision): boolean;
  /** True if the reply to the message is the object, which is not stored for a member in the middle of a group. */
  wantsObject(message: ActorMessage): boolean;
}

/** The release of a kind whose records name the release that stored them. */
export interface Release {
  digest(): string;
  /** Identifies the release in heartbeats, so that a shard can be moved to its hosts. */
  id?(): string;
  /** True if the record must be upgraded before its effects run. */
  isOutdated(record: ActorRecord): boolean;
  /** True if the upgrade cannot wait for the actor's next message. */
  needsUpgradeNow(record: ActorRecord, nowMs: number): boolean;
  /** True if that is false for every record of the shape. `checkedBy` is the digest of a release for which it was. */
  canAllWait(shape: Shape, checkedBy?: string): boolean;
}

/** The part of a behavior that belongs to one activation. */
export interface Decider {
  /** Replaces a message before it is queued, and so also sees the reply to a duplicate. Never throws. */
  receive?(message: ActorMessage): ActorMessage;
  /** Replaces a message before it is decided. An exception counts as one of `decide`. */
  prepare?(message: ActorMessage): ActorMessage;
  /**
   * Decides on `actor.current`, and has no side effects, since it runs again when a commit is lost. A `TroupeError`
   * refuses the message, and any other exception is a fault. It also gets the messages of a quarantined actor.
   */
  decide(message: ActorMessage): Decision | Promise<Decision>;
  /** Starts an effect, and never throws. `isCommitted` is false for that of a decision that changed nothing. */
  perform?(effect: ActorEffect, stored: LoadedRecord, isCommitted: boolean): void;
  /** Replies to a message that has failed between its load and its commit, or delivers it again later. Never throws. */
  fail?(message: ActorMessage, error: TroupeError): void;
  /** Reports an exception of `decide` that has failed its message, or has caused the `quarantine`. */
  onStepFailed?(record: ActorRecord, text: string, quarantine?: Quarantine): void;
  /** The requests in `actor.current` that have no outcome yet. A copy of one waits for it. */
  pending?(): readonly PendingRequest[];
  /** False if the sender is answered when its request is accepted. Default: true. */
  joins?(message: ActorMessage): boolean;
  readonly work?: RunningWork;
}

/** Work that follows the record instead of single effects, such as invocations and the delivery of an outbox. */
export interface RunningWork {
  /** True keeps the actor in memory. */
  readonly isRunning: boolean;
  /** True if an effect of the current state has failed, so that the next owner must run it again. */
  readonly hasFailedEffect?: boolean;
  /** True if the work is what this record needs. */
  matches(record: ActorRecord | undefined): boolean;
  /** Called at once with each record that is loaded or committed. */
  observe(record: ActorRecord | undefined, revision: number): void;
  /** With `isChanged`, this activation has missed a commit. Returns true if effects must be resumed. */
  loaded(current: LoadedRecord | undefined, isChanged: boolean): boolean;
  /** Follows the reply to each decision of a commit. It must call `perform`, which starts the effects. */
  committed(stored: LoadedRecord, isRemoved: boolean, perform: () => void): void;
  close(): void;
}

/** The part of an activation that its behavior uses. */
export interface ActorHandle {
  readonly id: ActorId;
  readonly key: string;
  /** Undefined if the record does not exist or is not loaded. */
  readonly current: LoadedRecord | undefined;
  /** The span of the latest message. */
  readonly span?: Span;
  /** True once it is deactivated. */
  readonly closed: boolean;
  deliver(message: ActorMessage): void;
  /** Puts a message that has waited elsewhere at the front of the mailbox. Not while a group is being decided. */
  deliverNext(...messages: ActorMessage[]): void;
  /** Counts an effect as running until the returned function is called. */
  begin(): () => void;
  /** Returns the record to store next: one whose object is unchanged keeps the revision of that object. */
  versioned(record: ActorRecord): ActorRecord;
  /** The size of a decision's object as JSON. The object must not change before its commit. */
  bytesOf(object: unknown): number;
  /** What the record must keep of a request in order to complete it. */
  pendingRequest(message: ActorMessage, name?: string): PendingRequest;
  /**
   * @internal True while a copy of this request would run after an exception, because the kind has `rerunFailed` and
   * the request's number is not stored. Until then its sender must not get the exception of another request's run.
   */
  mayRerun(message: ActorMessage): boolean;
  /** The last outcome that was stored under this name for this event type. Errors: those of the store. */
  outcomeOf(name: string, type: string): Promise<ActorReply | undefined>;
  /**
   * Keeps a reply that was computed from a committed record for `outcomeOf`, if it fits. The next commit stores it.
   * An idle actor makes a commit for a lasting one.
   */
  remember(name: string, type: string, reply: RememberedReply): void;
  /** Publishes a message that was given up on. */
  deadLetter(to: ActorId, message: Pick<ActorMessage, 'event' | 'id' | 'from'>, error: TroupeError): void;
}
