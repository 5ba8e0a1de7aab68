// What is stored for one actor: the object users see and the actor's own state, as readable JSON, so that
// `nats kv get troupe_dev pods.default.web` shows a person what they expect. Absolute times, no secrets of the host.

import { decode, encode } from '../../../messaging/envelope.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import type { State } from '../activation/step.ts';
import type { Outcomes } from './outcomes.ts';

export interface Quarantine {
  readonly since: string;
  /** The event that could not be decided on. */
  readonly event: string;
  readonly message: string;
}

export interface CommittedFact {
  readonly fact: string;
  readonly [detail: string]: unknown;
}

export interface ActorState {
  readonly value: unknown;
  /** The machine's context without `object`. */
  readonly context: Record<string, unknown>;
  /** Epoch milliseconds by deadline id; a fired deadline is removed by the commit that its event causes. */
  readonly deadlines: Readonly<Record<string, number>>;
  /** When this was stored, by the clock that the deadlines are from; left out where there are none. */
  readonly storedAt?: number;
  /** True when the actor wants nothing from the world. */
  readonly settled: boolean;
  /** The message that created the actor: a repeated creation is recognised. */
  readonly createdBy: string;
  /** The message of this very commit: tells, after a lost reply, whether the write was done. */
  readonly applied: string;
  /** The user whose API request led to this commit. */
  readonly user?: string;
  /** The span of this commit, if it is part of a sampled trace. */
  readonly traceparent?: string;
  /** What became of recent requests. */
  readonly outcomes?: Outcomes;
  // COMPAT(0.2.0): stored field that `outcomes` replaces.
  /** @deprecated Only read: the IDs of the last requests, in a record that has no `outcomes`. */
  readonly requests?: readonly string[];
  /** The highest revision that each sender of fenced messages has spoken from. */
  readonly fences?: Readonly<Record<string, number>>;
  /** Digest of the related objects that the machine last handled in this state. */
  readonly observed?: string;
  /** A user's actor reacted to its deletion with another state. It stays until it reaches a final state. */
  readonly isCleaningUp?: true;
  readonly quarantine?: Quarantine;
  /** The facts of the commit whose `applied` is `id`. Only in a cluster that stores facts. */
  readonly outbox?: { readonly id: string; readonly facts: readonly CommittedFact[] };
  /** The revision at which the object last changed, if this commit left it unchanged. */
  readonly objectRevision?: number;
  /** The version of its kind's records it is stored in; 1 when left out. */
  readonly version?: number;
}

/** Senders remembered in a record; the oldest are forgotten first. */
const REMEMBERED_SENDERS = 32;

/** The fences of a record after a message from `from`, sent from revision `fence`. */
export function fencesAfter(
  before: ActorState | undefined,
  from: string,
  fence: number,
): Readonly<Record<string, number>> {
  const fences = Object.entries({ ...before?.fences, [from]: fence });
  if (fences.length > REMEMBERED_SENDERS) fences.sort(([, left], [, right]) => right - left);
  return Object.fromEntries(fences.slice(0, REMEMBERED_SENDERS));
}

export interface ActorRecord<T = KubeObject> {
  readonly object: T;
  readonly actor: ActorState;
}

export function encodeRecord(record: ActorRecord): Uint8Array {
  return encode(record);
}

/** Reads a stored value; throws INTERNAL when it is not a record. */
export function decodeRecord(value: Uint8Array, key: string): ActorRecord {
  const record = decode(value) as Partial<ActorRecord> | undefined;
  if (!record?.object?.metadata || !record.actor) {
    throw new TroupeError('INTERNAL', `the value stored under "${key}" is not an object record`);
  }
  return record as ActorRecord;
}

/** The value of a delete marker: what the next object of that name must know. It holds nothing of the object. */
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

/** The machine's state as the machine knows it. */
export function stateOf(record: ActorRecord): State {
  // On Node.js 20, a literal that starts with a spread and then adds a field is several times slower.
  return {
    value: record.actor.value,
    context: Object.assign({}, record.actor.context, { object: record.object }),
  };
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
  return present(record.object, record.actor.objectRevision ?? revision);
}

/** The object with a resourceVersion. */
export function present(object: KubeObject, revision: number): KubeObject {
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
