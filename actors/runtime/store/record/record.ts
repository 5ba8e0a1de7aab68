// The stored record of one actor, with the fields of every layer: the object that users see and the actor's own state.
// It is readable JSON, as `nats kv get troupe_dev pods.default.web` shows. Times are absolute, and it contains no
// secrets of the host. Released hosts read it, so a field keeps its name and its meaning.

import { decode, encode, encodeText } from '../../../../messaging/envelope.ts';
import type { WorkFailure } from '../../../../messaging/history.ts';
import type { ObjectKey } from '../../../../messaging/identity.ts';
import type { Entry, Headers } from '../../../../messaging/ports.ts';
import { migrateRecord } from '../../../../migrations/records/migrate-record.ts';
import { withRequestOutcomes } from '../../../../migrations/records/request-ids.ts';
import type { StoredRecord } from '../../../../migrations/records/stored-record.ts';
import { type ErrorCode, TroupeError } from '../../../../schemas/errors.ts';
import type { DeliveryResult } from '../../ledger/deliveries.ts';
import type { Outcomes } from '../../ledger/outcomes.ts';
import type { ActorEvent } from '../../message.ts';
import type { StoredLog } from '../pages/log-runs.ts';
import {
  inputPagesOf,
  MAX_RESTORED_BYTES,
  restoreShared,
  type SharedForm,
  sharedText,
} from './shared-values.ts';

/** The stored version of a record in format 7 is this much higher than that of its kind. */
const FORMAT_7_OFFSET = 700;
/** A child's `cause` that starts with this is followed by its whole idempotency key. No digest has this character. */
export const KEPT_KEY = '=';

export interface ActorRecord<T = AnyObject, Context = Record<string, unknown>> {
  readonly object: T;
  readonly actor: ActorState<Context>;
}

export interface ActorState<Context = Record<string, unknown>> extends MachineFields, ResourceFields {
  /** The state of the behavior, which facts show. */
  readonly value: unknown;
  /** The behavior's other data. */
  readonly context: Context;
  /** Epoch milliseconds by deadline id; a fired deadline is removed by the commit that its event causes. */
  readonly deadlines: Readonly<Record<string, number>>;
  /** The time of this commit, by the clock that set the deadlines. Omitted if there are no deadlines. */
  readonly storedAt?: number;
  /** True if the state has no effects to resume. */
  readonly settled: boolean;
  /** The ID of the message that created the actor, which identifies a retried create. */
  readonly createdBy: string;
  /** The ID of this commit's message. After a lost reply, it shows whether the write was stored. */
  readonly applied: string;
  /** The user whose API request led to this commit. */
  readonly user?: string;
  /** The span of this commit, if it is part of a sampled trace. */
  readonly traceparent?: string;
  /** The outcomes of recent requests. */
  readonly outcomes?: Outcomes;
  /** The highest fence received from each sender. */
  readonly fences?: Readonly<Record<string, number>>;
  readonly quarantine?: Quarantine;
  /** The facts of the commit whose `applied` is `id`. Only in a cluster that stores facts; see `factsIn`. */
  readonly outbox?: { readonly id: string; readonly facts: readonly CommittedFact[] };
  /** The revision at which the object last changed, if this commit left it unchanged. */
  readonly objectRevision?: number;
  /** The record version of its kind. Default: 1. */
  readonly version?: number;
}

/** Written by actors/machines. */
interface MachineFields {
  /** The children, history and timer payloads of a user's machine. */
  readonly machine?: StoredMachine;
  /** The event that a user's actor handled in the commit whose `applied` is `id`. */
  readonly event?: { readonly id: string; readonly type: string };
  /** The failed invocation that caused the commit whose `applied` is `id`. */
  readonly failure?: WorkFailure & { readonly id: string };
  /** By the ref of a running invocation, or of its retry machine: the traceparent of the step that started it. */
  readonly traces?: Readonly<Record<Ref, string>>;
  /** For a user's actor: a digest of the kind that stored it, and the timers and invokes of its active states. */
  readonly release?: {
    readonly digest: string;
    readonly declared?: readonly string[];
    /** The paths of the nested fields that the release declares and the actor lacks. */
    readonly deleted?: readonly string[];
    /** The actor has a field that the release does not declare. */
    readonly hasUndeclared?: true;
    /** The state value for selectors, since a rolling update stores `value` with the former release's names. */
    readonly state?: unknown;
  };
  /** The stored name of the outbox. Use `outboxOf` and `withOutbox`. */
  readonly outgoing?: StoredOutbox;
  /** Digest of the related objects that the machine last handled in this state. */
  readonly observed?: string;
  /** True if a user's actor changed state on deletion. It is then kept until it reaches a final state. */
  readonly isCleaningUp?: true;
  /** In order of arrival. Omitted if there are none. */
  readonly deferred?: readonly DeferredEvent[];
  /** Why a user's actor cannot proceed, oldest first. Absent while it can. */
  readonly stuck?: readonly StuckCause[];
  /** Set while an error has stopped the machine. */
  readonly failedMachine?: FailedMachine;
  /** By the ref of a retry machine: the time at which its first attempt failed. */
  readonly failingSince?: Readonly<Record<Ref, number>>;
  /** By the path of each state that an `ask` has waited for. The machine's states limit their number. */
  readonly visits?: Readonly<Record<string, Visits>>;
}

/** Written by actors/resources. */
interface ResourceFields {
  /** The fields and conditions of the status that clients wrote and that the actor does not own. */
  readonly clientStatus?: Readonly<Record<string, unknown>>;
  /** The status for the next commit, after a client has changed a field that the actor owns. */
  readonly correctedStatus?: Readonly<Record<string, unknown>>;
  /** An operator has paused a user's actor. Its machine takes no step until this is removed. */
  readonly isPaused?: true;
}

/** The value of a delete marker: the request history for the next object with that name. It has no object data. */
export type Tombstone = Partial<Pick<ActorState, 'applied' | 'outcomes'>> & {
  readonly isForced?: true;
  /** No reader may show an earlier entry of the key (erasure.ts). */
  readonly isErased?: true;
};

/** The record of the kind with this plural name. */
export type RecordOf<Plural extends string> = ActorRecord<ObjectIn<Plural>>;

export interface LoadedRecord<T = AnyObject> {
  readonly record: ActorRecord<T>;
  readonly revision: number;
}

/** The fields of an object that the runtime reads. Everything else in it is opaque. */
export interface StoredObject {
  readonly metadata: { readonly uid?: string; readonly deletionTimestamp?: string };
}

/** The object of a record that the runtime writes for itself. */
export type OwnObject<Spec = Record<string, unknown>, Status = Record<string, unknown>> = {
  apiVersion: string;
  kind: string;
  metadata: { name: string; uid?: string };
  spec?: Spec;
  status?: Status;
};

/** The types of objects by plural name, with the default under `*`. The module that owns a type adds it. */
// biome-ignore lint/suspicious/noEmptyInterface: only an interface can be augmented.
export interface ObjectTypes {}

export type AnyObject = ObjectTypes extends { '*': infer Default } ? Default : StoredObject;

export type ObjectIn<Plural extends string> = Plural extends keyof ObjectTypes
  ? ObjectTypes[Plural]
  : AnyObject;

export interface Quarantine {
  readonly since: string;
  /** The event whose step kept failing. */
  readonly event: string;
  readonly message: string;
}

export interface CommittedFact {
  readonly fact: string;
  readonly [detail: string]: unknown;
}

/** Identifies an actor among a machine and its descendants. It is a count or a digest, and can be a fraction. */
export type Ref = number;

/** The fields that the root machine and child machines have in common. */
export interface StoredSnapshot {
  /** Default: `active`. For the root, a final state is recognised by its value. */
  readonly status?: 'done' | 'error' | 'stopped';
  /** The IDs of the remembered states, by history state. */
  readonly history?: Readonly<Record<string, readonly string[]>>;
  /** The IDs of the active states in order of entry. Parallel regions take their transitions in this order. */
  readonly entered?: readonly string[];
  /** The fields of the context that are undefined. JSON omits them, and an upgrade must not take them for new. */
  readonly unset?: readonly string[];
  /** Its children, by the ID that `sendTo` uses. */
  readonly children?: Readonly<Record<string, Ref>>;
  readonly output?: unknown;
  readonly error?: unknown;
}

/** What a step follows from, which decides the idempotency keys of the work that it starts. */
export interface Cause {
  /**
   * `once`: the actor applies a message with this ID only once. `reusable`: the ID can also name later work, as a
   * request ID does after it has expired. Without a type, a repetition cannot be recognised.
   */
  readonly type?: 'once' | 'reusable';
  readonly id: string;
  /** For a handler's call that is redelivered: its {@link FailedRun} as JSON. */
  readonly run?: string;
  /** For a deferred event: its caller. */
  readonly caller?: string;
  readonly notes?: CallNotes;
}

/** What stays with a call that nobody waits for, until it ends. Its dead letter has these fields too. */
export interface CallNotes {
  /** For a redelivery: the actor had sent the call to itself, or a dead letter of 0.6.0 does not tell. */
  readonly sentBy?: 'self' | 'unknown';
  /** A client had waited for it, and may have repeated it. */
  readonly callerLeft?: true;
  /** When its timer or schedule was due, in epoch milliseconds. */
  readonly dueAt?: number;
  /** The key of the actor, and its method, that get a refusal. */
  readonly onRefused?: { readonly sender: string; readonly method: string };
}

/** Tells apart the uses of a `reusable` cause (machines/xstate/causes.ts). */
export interface StoredCauses {
  /** The actor's counters when this was first stored. Earlier releases drop it, and rounds then start again. */
  readonly since: string;
  readonly round?: number;
  /** The digests of the causes of this round. */
  readonly seen?: string;
}

export interface StoredMachine extends StoredSnapshot {
  readonly causes?: StoredCauses;
  /** The last number that was given to a child, a timer or an emitted event. */
  readonly sequence?: number;
  /** All descendants, by ref. */
  readonly actors?: Readonly<Record<Ref, StoredChild>>;
  /** The descendants whose `invoke` an upgrade has removed. They are kept for a rollback, until the next transition. */
  readonly stopped?: Readonly<Record<Ref, StoredChild>>;
  /** By the ref of the invocation, or of its retry machine. */
  readonly restarts?: Readonly<Record<Ref, Restarts>>;
  /** By deadline ID. */
  readonly timers?: Readonly<Record<string, StoredTimer>>;
  /** The ID of the last report that was applied, which detects one that is repeated after a commit timed out. */
  readonly lastReport?: string;
}

export interface StoredChild extends StoredSnapshot {
  readonly id: string;
  /** The name of its logic in the parent's machine. */
  readonly src: string;
  /** For the child of an `invoke`: helps a later release to recognise it. */
  readonly code?: string;
  /** For an invocation: a longer digest than its ref, from which its key and the names of what follows it derive. */
  readonly cause?: string;
  readonly parent: Ref;
  readonly systemId?: string;
  readonly syncSnapshot?: true;
  /** True for a promise, callback or observable that must be running. */
  readonly isInvocation?: true;
  readonly input?: unknown;
  readonly value?: unknown;
  readonly context?: unknown;
}

/** The event of a deadline. A deadline without an entry sends the root an event whose type is the deadline's ID. */
export interface StoredTimer {
  readonly event: unknown;
  readonly from: Ref;
  /** A ref, or the address of an actor of another object. */
  readonly to: Ref | { readonly address: unknown };
  /** The ID for `cancel`. */
  readonly id?: string;
}

/** The starts of an invocation after a crash. */
export interface Restarts {
  readonly count: number;
  /** Those since it last survived a probation. */
  readonly suspicion?: number;
  /** Those of them as the only suspect. */
  readonly strikes?: number;
}

export interface StoredOutbox {
  /** The number of the last message. */
  readonly sequence: number;
  readonly messages?: readonly OutboxMessage[];
  /** By receiver: the last delivered message, if the receiver depends on this record for its ack. */
  readonly unreleased?: Readonly<Record<string, number>>;
  /** The entry effects of the active states. */
  readonly slots?: Readonly<Record<string, string>>;
  /** By run and name: the calls of the effects that can run again. Read them with machines/record/stored-calls.ts. */
  readonly calls?: Readonly<Record<string, Readonly<Record<string, CallLog>>>>;
  /** Oldest first (machines/outbox/late-calls.ts). */
  readonly lateCalls?: readonly LateCall[];
  /** The object is deleted, and its record is removed as soon as the outbox is empty. */
  readonly isDeleted?: true;
  /** It is part of the outbox because earlier releases keep the outbox's unknown fields, and drop the actor's. */
  readonly log?: StoredLog;
  /** The callers of whom the machine knows that they follow the actor. It is here for the same reason as `log`. */
  readonly members?: readonly string[];
  /** By the index of an entry of `upgrades`, what its `down` has dropped. It is here for the same reason as `log`. */
  readonly kept?: Readonly<Record<number, readonly KeptValue[]>>;
}

/** A value of the context that only a newer record version has (machines/upgrades/kept-values.ts). */
export interface KeptValue {
  readonly path: readonly string[];
  /** Absent for a field that was deleted. */
  readonly value?: unknown;
  /** A digest of the value that `up` gives the field, if it gives one. */
  readonly replaces?: string;
  /** The name of the upgrade. After a rollback, another one can take its position. Absent before 0.13.0. */
  readonly by?: string;
}

export type NewMessage = EventMessage | Publication;
export type OutboxMessage = NewMessage & { readonly sequence: number };

export interface EventMessage {
  /** The receiver's key. */
  readonly to: string;
  // biome-ignore lint/suspicious/noExplicitAny: a kind's `upgrades` may read any field of the event.
  readonly event: { type: string; [field: string]: any };
  readonly call?: Call;
  /** For `sendTo` and `askActor`: the same if its step is repeated, and otherwise unique to the sender. */
  readonly cause?: string;
  readonly traceparent?: string;
  /** What the caller waits for. */
  readonly wants?: 'object' | 'reply';
  /** The sender's method that gets a refusal. */
  readonly onRefused?: string;
  /** For a handler's call that is no query: the name of that handler. */
  readonly by?: string;
  /** For a call that is made again: see {@link CallLog.run}. */
  readonly run?: string;
  /** The message is not sent: it becomes the dead letter of the failed call in `event.call`. */
  readonly failure?: StoredFailure;
}

export interface StoredFailure extends Pick<StuckCause, 'message' | 'stack' | 'release'> {
  readonly id: string;
  readonly from?: string;
  readonly caller?: string;
  /** Default: `STEP_FAILED`. */
  readonly code?: ErrorCode;
  readonly isRefusal?: true;
  /** A caller may be waiting, so the outbox first waits for it to confirm the error. */
  readonly isAwaited?: true;
  /** @internal A caller that has got the error can continue the run, by repeating its request. */
  readonly mayRerun?: true;
  /** `retry` skips it, normally because its sender was told that it was not applied. */
  readonly isReported?: true;
  /** The work has ended, and is only listed. It also has `isReported`, so that `retry` skips it. */
  readonly review?: {
    readonly reason: string;
    readonly calls?: readonly object[];
    readonly moreCalls?: number;
  };
  readonly notes?: CallNotes;
  readonly run?: Cause['run'];
}

/** What the next run of a failed call needs, so that it repeats no outside work. */
export interface FailedRun extends Pick<StoredChild, 'cause'> {
  readonly ref: Ref;
  /** Of the actor on which it has run. */
  readonly uid?: string;
  readonly calls?: Readonly<Record<string, CallLog>>;
  /** It has started from a state other than the initial one, so no later actor with the same ID continues it. */
  readonly hadState?: true;
  /** @internal Otherwise, if it has applied calls: a digest of the state that a later actor must have. */
  readonly stateDigest?: string;
  /** In an error: names the entry that lists the run for review. */
  readonly letter?: string;
  /** In an error without room for `calls`: their number, without queries. */
  readonly callCount?: number;
}

export interface FailedMachine extends Pick<StuckCause, 'since' | 'stack' | 'release' | 'name'> {
  /** An operator has given it up. */
  readonly isCancelled?: true;
  /** Absent if an earlier release has stored the failure. */
  readonly before?: BeforeFailure;
}

/** What a machine loses when an error stops it. It keeps its state value and its context. */
export interface BeforeFailure extends Pick<StoredOutbox, 'slots' | 'calls'>, Pick<MachineFields, 'release'> {
  readonly machine: StoredMachine;
  /** By deadline: the milliseconds that were left. */
  readonly remaining: Readonly<Record<string, number>>;
  /** By deadline: when the next run of each schedule was due. */
  readonly schedules?: Readonly<Record<string, number>>;
  /** The invocation that failed, if one did. */
  readonly ref?: Ref;
  /** The failing step has changed the state value, so `machine` has the children of another state. */
  readonly hasMoved?: true;
}

export interface Publication {
  /**
   * The message goes to this subject. The credential must permit it, and it cannot start with `$`, `_INBOX` or
   * `troupe.`.
   */
  readonly subject: string;
  /** A string is published as it is, and any other value as JSON. By default, the message is empty. */
  readonly data?: unknown;
  /**
   * The message gets these headers. By default, it has a `Nats-Msg-Id` of the form `<uid>-<number>`, by which a stream
   * drops duplicates. You can set your own.
   */
  readonly headers?: Headers;
  /** The message fails unless this JetStream stream has its subject. By default, any stream may have it, or none. */
  readonly stream?: string;
}

/** A call of `scope.send`, `scope.ask` or `askActor`. It is the same when its effect runs again after a crash. */
export interface Call {
  /** Identifies the effect or invocation. */
  readonly run: string;
  /** A digest of the receiver and the event type. */
  readonly name: string;
  /** The number of earlier calls with this name in the run. */
  readonly index: number;
}

/** A call of a run that has failed. */
export interface LateCall extends Pick<CallLog, 'label' | 'isQuery' | 'run'> {
  readonly call: Call;
  readonly untilMs: number;
  readonly result?: DeliveryResult;
  /** Its run has refused, or a client has got its error, so no `retry` continues it. */
  readonly hasEnded?: true;
  /** That run was waiting for it, as in a `Promise.all`. */
  readonly wasAwaited?: true;
}

/** Names a call in errors and in the list of failures. */
export interface CallLabel {
  /** The receiver's key. */
  readonly to: string;
  readonly method: string;
  /** A digest of its event without the current time, unless the call's name has the same. */
  readonly input?: string;
  /** @internal If its event has UUIDs: the same digest without them. */
  readonly shape?: string;
  /** For the first call of a run, and one with a key: a digest of its handler's source. */
  readonly code?: string;
  /** @internal Beside `code`: a digest of the `key` options in that source, if it has any. */
  readonly keys?: string;
  /** @internal For a call with a key: a digest of the state that its run has started from. */
  readonly state?: string;
}

export interface CallLog {
  readonly count: number;
  readonly label?: CallLabel;
  readonly isQuery?: true;
  /** For a call that has failed: its receiver's {@link FailedRun} as JSON, which the next attempt hands back. */
  readonly run?: string;
  /** Ranges of indexes whose calls were too large to store. */
  readonly skipped?: readonly (readonly [from: number, before: number])[];
  /** Its run failed before the call had an outcome. Without a result, it may not have been applied. */
  readonly wasOpen?: true;
  /** By index: the refusals and the declared replies. */
  readonly results?: Readonly<Record<number, DeliveryResult>>;
}

export interface DeferredEvent {
  /** The ID of its message. */
  readonly id: string;
  readonly from?: string;
  readonly caller?: string;
  readonly cause?: Cause['type'];
  readonly run?: Cause['run'];
  readonly traceparent?: string;
  /** The ID of the timer or the schedule that has made this call of a handler. */
  readonly timer?: string;
  readonly notes?: CallNotes;
  /** As it was sent, before the kind's schema decoded it. */
  readonly event: ActorEvent;
}

export interface Visits {
  readonly count: number;
  /** The machine's last step was a visit. */
  readonly isLatest?: true;
}

export interface StuckCause {
  readonly source: StuckSource;
  /** RFC 3339. */
  readonly since: string;
  readonly reason:
    | 'StepFailed'
    | 'ContextChanged'
    | 'NotStorable'
    | 'TooLarge'
    | 'Refused'
    | 'Unreadable'
    | 'OutboxBlocked'
    | 'Failed'
    | 'KeepsFailing'
    | 'NoResult';
  readonly message: string;
  readonly stack?: string;
  readonly release?: string;
  readonly name?: string;
}

/** What the actor cannot get past. The cause ends when the record no longer has it. */
export type StuckSource =
  /** A timer with this ID that is due after `failedAt` has been set again, and is another one. */
  | { readonly type: 'timer'; readonly deadline: string; readonly failedAt: number }
  /** The result of the invocation with this ref. */
  | { readonly type: 'invocation'; readonly ref: number }
  /** The result of an effect, or a change of related objects. */
  | { readonly type: 'event'; readonly event: string }
  /** The attempts of the retry machine with this ref. */
  | { readonly type: 'attempts'; readonly ref: number }
  /** The entry effect with this name. */
  | { readonly type: 'effect'; readonly name: string }
  /** The action with this name, which has changed the context in place. Only a `retry` ends this cause. */
  | { readonly type: 'action'; readonly name: string }
  /** The message with this number in the outbox. */
  | { readonly type: 'outbox'; readonly sequence: number }
  /** The stored state itself. */
  | { readonly type: 'record' };

/** The revision of the object's last change. Commits of actor state alone do not count. */
export function objectRevisionOf({ record, revision }: LoadedRecord): number {
  return record.actor.objectRevision ?? revision;
}

export function isPending(outbox: StoredOutbox | undefined): boolean {
  return outbox?.messages !== undefined || outbox?.unreleased !== undefined;
}

/** Pass `objectJson` if the record's object is encoded already. */
export function encodeRecord(record: ActorRecord<unknown>, objectJson?: string): Uint8Array {
  if (objectJson === undefined) return encode(record);
  return encodeText(`{"object":${objectJson},"actor":${JSON.stringify(record.actor)}}`);
}

/** Format 5. Undefined if a rollback could not store the record within `maxBytes`. */
export function encodeShared(
  record: ActorRecord,
  form: SharedForm,
  objectJson: string,
  maxBytes: number,
): Uint8Array | undefined {
  const value = encodeText(sharedText(objectJson, form));
  const limit = Math.min(maxBytes, MAX_RESTORED_BYTES);
  // Each reference without tags at most doubles the record.
  const isBounded =
    inputPagesOf(form).length === 0 && form.shared.every(([, , how]) => typeof how !== 'object');
  const fits =
    (isBounded && value.length * 2 ** form.shared.length <= limit) ||
    encodeRecord(record, objectJson).length <= limit;
  return fits ? value : undefined;
}

/** Reads a value of any release in today's format, without its paged inputs. Throws INTERNAL if it is no record. */
export function decodeRecord<Plural extends string>(
  value: Uint8Array,
  key: ObjectKey<Plural>,
): RecordOf<Plural> {
  const record = decode(value) as Partial<ActorRecord> | undefined;
  if (!record?.object?.metadata || !record.actor) {
    throw new TroupeError('INTERNAL', `the value stored under "${key}" is not an object record`);
  }
  if ('shared' in record) {
    try {
      restoreShared(record as unknown as SharedForm);
    } catch (cause) {
      throw new TroupeError('INTERNAL', `the record "${key}" is damaged: ${(cause as Error).message}`, {
        cause,
      });
    }
  }
  const actor: { version?: number } = record.actor;
  if (actor.version !== undefined && actor.version > FORMAT_7_OFFSET) {
    actor.version -= FORMAT_7_OFFSET;
    if (actor.version === 1) delete actor.version;
  }
  const whole = 'shared' in record ? { object: record.object, actor: record.actor } : record;
  return migrateRecord(whole as StoredRecord, key) as RecordOf<Plural>;
}

/** Like {@link decodeRecord}, with the steps that need the commit's revision and time. A writer must use this. */
export function decodeEntry(entry: Entry): ActorRecord {
  return withRequestOutcomes(decodeRecord(entry.value, entry.key) as StoredRecord, entry) as ActorRecord;
}

/** JSON in printable ASCII. */
export function encodeTombstone(tombstone: Tombstone): Uint8Array {
  const escaped = (char: string) => `\\u${char.charCodeAt(0).toString(16).padStart(4, '0')}`;
  return Buffer.from(JSON.stringify(tombstone).replace(/[^ -~]/g, escaped));
}

/** Empty for a marker that another NATS client wrote. */
export function decodeTombstone(value: Uint8Array): Tombstone {
  try {
    return decode(value) ?? {};
  } catch {
    return {};
  }
}

export function isErasure({ operation, value }: Entry): boolean {
  return operation === 'delete' && value.length > 0 && decodeTombstone(value).isErased === true;
}

/** Undefined for a tombstone, and for a foreign value, which the view also treats as absent. */
export function recordIn(entry: Entry): ActorRecord | undefined {
  try {
    return entry.operation === 'put' ? decodeEntry(entry) : undefined;
  } catch {
    return undefined;
  }
}
