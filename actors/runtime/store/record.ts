// The stored record of one actor: the object that users see and the actor's own state. It is readable JSON, as `nats kv
// get troupe_dev pods.default.web` shows. Times are absolute, and it contains no secrets of the host.

import { decode, encode } from '../../../messaging/envelope.ts';
import type { ObjectKey } from '../../../messaging/identity.ts';
import { idOf } from '../../../schemas/custom/actor-name.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import type { ObjectOfPlural } from '../../../schemas/kind-types.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import type { StoredMachine } from '../../machines/record/stored-machine.ts';
import type { Outgoing } from '../../machines/record/stored-outbox.ts';
import type { State } from '../../machines/xstate/step.ts';
import type { Outcomes } from '../ledger/outcomes.ts';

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

export interface ActorState<Context = Record<string, unknown>> {
  readonly value: unknown;
  /** The machine's context without `object`. */
  readonly context: Context;
  /** The children, history and timer payloads of a user's machine. */
  readonly machine?: StoredMachine;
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
  /** The event that a user's actor handled in the commit whose `applied` is `id`. */
  readonly event?: { readonly id: string; readonly type: string };
  /** For a user's actor: a digest of the kind that stored it, and the timers and invokes of its active states. */
  readonly release?: {
    readonly digest: string;
    readonly declared?: readonly string[];
    /** The state value for selectors, since a rolling update stores `value` with the former release's names. */
    readonly state?: unknown;
  };
  /** The span of this commit, if it is part of a sampled trace. */
  readonly traceparent?: string;
  /** The outcomes of recent requests. */
  readonly outcomes?: Outcomes;
  /** The outbox: messages to actors and subjects that are committed and not yet delivered. */
  readonly outgoing?: Outgoing;
  // COMPAT(0.2.0): stored field that `outcomes` replaces.
  /** @deprecated Only read: the IDs of the last requests, in a record that has no `outcomes`. */
  readonly requests?: readonly string[];
  /** The highest fence received from each sender. */
  readonly fences?: Readonly<Record<string, number>>;
  /** Digest of the related objects that the machine last handled in this state. */
  readonly observed?: string;
  /** True if a user's actor changed state on deletion. It is then kept until it reaches a final state. */
  readonly isCleaningUp?: true;
  /** The fields and conditions of the status that clients wrote and that the actor does not own. */
  readonly clientStatus?: Readonly<Record<string, unknown>>;
  /** The status for the next commit, after a client has changed a field that the actor owns. */
  readonly correctedStatus?: Readonly<Record<string, unknown>>;
  readonly quarantine?: Quarantine;
  /** The facts of the commit whose `applied` is `id`. Only in a cluster that stores facts. */
  readonly outbox?: { readonly id: string; readonly facts: readonly CommittedFact[] };
  /** The revision at which the object last changed, if this commit left it unchanged. */
  readonly objectRevision?: number;
  /** The record version of its kind. Default: 1. */
  readonly version?: number;
}

/** The maximum number of fences in a record. The lowest are dropped first. */
const MAX_FENCES = 32;

/** The fences of a record after a message from `from`, sent from revision `fence`. */
export function fencesAfter(
  before: ActorState | undefined,
  from: string,
  fence: number,
): Readonly<Record<string, number>> {
  const fences = Object.entries({ ...before?.fences, [from]: fence });
  if (fences.length > MAX_FENCES) fences.sort(([, left], [, right]) => right - left);
  return Object.fromEntries(fences.slice(0, MAX_FENCES));
}

export interface ActorRecord<T = KubeObject, Context = Record<string, unknown>> {
  readonly object: T;
  readonly actor: ActorState<Context>;
}

/** The record of the kind with this plural name. */
export type RecordOf<Plural extends string> = ActorRecord<ObjectOfPlural<Plural>>;

/** The record of a machine with this context. */
export type MachineRecord<Context extends { readonly object: unknown }> = ActorRecord<
  Context['object'],
  Omit<Context, 'object'>
>;

export function encodeRecord(record: ActorRecord<unknown>): Uint8Array {
  return encode(record);
}

/** Reads a stored value; throws INTERNAL when it is not a record. */
export function decodeRecord<Plural extends string>(
  value: Uint8Array,
  key: ObjectKey<Plural>,
): RecordOf<Plural> {
  const record = decode(value) as Partial<ActorRecord> | undefined;
  if (!record?.object?.metadata || !record.actor) {
    throw new TroupeError('INTERNAL', `the value stored under "${key}" is not an object record`);
  }
  // A copy of the record must not take along the outline of this version.
  return ('outline' in record ? { object: record.object, actor: record.actor } : record) as RecordOf<Plural>;
}

/** The value of a delete marker: the request history for the next object with that name. It has no object data. */
export type Tombstone = Partial<Pick<ActorState, 'applied' | 'outcomes'>>;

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

/** The context of a record's machine. It is unchecked if the type of the record does not name its fields. */
// biome-ignore lint/suspicious/noExplicitAny: the reader of such a record declares the type of the context that it expects.
type FullContext<T, Context> = string extends keyof Context ? any : Context & { readonly object: T };

/** Rebuilds the machine's state from a record. The context of a plain machine does not include the object. */
export function stateOf<T, Context extends object>(
  record: ActorRecord<T, Context>,
  definition?: { readonly isPlain?: boolean; readonly isHosted?: boolean },
): State<FullContext<T, Context>> {
  const { value, context, machine } = record.actor;
  const id = definition?.isHosted ? idOf(record.object as KubeObject) : undefined;
  if (definition?.isPlain) return { id, value, context: context as never, machine };
  // On Node.js 20, a literal that starts with a spread and then adds a field is several times slower.
  return { id, value, context: Object.assign({}, context, { object: record.object }), machine };
}

/** Separates the object from the rest of a machine's context. */
export function splitContext(state: State): { object: KubeObject; context: Record<string, unknown> } {
  const { object, ...context } = state.context;
  return { object, context };
}

/** The object's resourceVersion: the revision of its last change. Commits of actor state alone do not count. */
export function objectRevisionOf({
  record,
  revision,
}: {
  readonly record: ActorRecord;
  readonly revision: number;
}): number {
  return record.actor.objectRevision ?? revision;
}

/** The stored object as the API returns it. */
export function presentRecord(record: ActorRecord, revision: number): KubeObject {
  return withResourceVersion(record.object, record.actor.objectRevision ?? revision);
}

/** The object with a resourceVersion. */
export function withResourceVersion(object: KubeObject, revision: number): KubeObject {
  return { ...object, metadata: { ...object.metadata, resourceVersion: String(revision) } };
}

/**
 * Migrates a record from the previous version and back. Both are pure, and `up(down(record))` is equivalent to
 * `record`.
 */
export interface RecordUpgrade {
  readonly up: (record: ActorRecord) => ActorRecord;
  readonly down: (record: ActorRecord) => ActorRecord;
}

/** Converts a record to a smaller stored form and back. `unpack` returns a record that is not packed as it is. */
export interface RecordPacking {
  readonly pack: (record: ActorRecord) => ActorRecord;
  readonly unpack: (record: ActorRecord) => ActorRecord;
}
