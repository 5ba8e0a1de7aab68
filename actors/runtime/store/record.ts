// The stored record of one actor: the object that users see and the actor's own state. It is readable JSON, as `nats kv
// get troupe_dev pods.default.web` shows. Times are absolute, and it contains no secrets of the host.
//
// Each kind's records have a version, starting at 1, and an upgrade converts to the next version and
// back. A host reads every version up to its own, and writes the newest that all running hosts can read, so any host
// can take over any actor during a rolling upgrade. A host never overwrites a record of a newer version than it knows,
// and it holds no shards while another host can read that version.

import { decode, encode, encodeText } from '../../../messaging/envelope.ts';
import type { ObjectKey } from '../../../messaging/identity.ts';
import type { Entry } from '../../../messaging/ports.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import type { Outcomes } from '../ledger/outcomes.ts';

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

/** The fields of later layers, which they add by augmentation. The runtime only carries them along. */
// biome-ignore lint/suspicious/noEmptyInterface: only an interface can be augmented.
export interface BehaviorFields {}

export interface ActorState<Context = Record<string, unknown>> extends BehaviorFields {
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
  // COMPAT(0.2.0): stored field that `outcomes` replaces.
  /** @deprecated Only read: the IDs of the last requests, in a record that has no `outcomes`. */
  readonly requests?: readonly string[];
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

export interface ActorRecord<T = AnyObject, Context = Record<string, unknown>> {
  readonly object: T;
  readonly actor: ActorState<Context>;
}

/** The record of the kind with this plural name. */
export type RecordOf<Plural extends string> = ActorRecord<ObjectIn<Plural>>;

export interface LoadedRecord {
  readonly record: ActorRecord;
  readonly revision: number;
}

/** Pass `objectJson` if the record's object is encoded already. */
export function encodeRecord(record: ActorRecord<unknown>, objectJson?: string): Uint8Array {
  if (objectJson === undefined) return encode(record);
  return encodeText(`{"object":${objectJson},"actor":${JSON.stringify(record.actor)}}`);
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
  // COMPAT(0.3.0): a pod's record can end with `outline` and `outlineAt`, a copy of some of its fields. They must not
  // be stored again, because hosts of that release would read the outdated copy.
  return ('outline' in record ? { object: record.object, actor: record.actor } : record) as RecordOf<Plural>;
}

/** The value of a delete marker: the request history for the next object with that name. It has no object data. */
export type Tombstone = Partial<Pick<ActorState, 'applied' | 'outcomes'>> & { readonly isForced?: true };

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

/** The revision of the object's last change. Commits of actor state alone do not count. */
export function objectRevisionOf({ record, revision }: LoadedRecord): number {
  return record.actor.objectRevision ?? revision;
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

/** Undefined for a tombstone, and for a foreign value, which the view also treats as absent. */
export function recordIn({ key, value, operation }: Entry): ActorRecord | undefined {
  try {
    return operation === 'put' ? decodeRecord(value, key) : undefined;
  } catch {
    return undefined;
  }
}

/** How the records of one kind are stored. */
export interface RecordCodec {
  /** Migrations of stored records, in order: the first converts version 1 to 2. */
  readonly upgrades?: readonly RecordUpgrade[];
  /** Applies to the records that are stored in the newest version. */
  readonly packing?: RecordPacking;
  /** The kind's code may modify a record after its commit, so the runtime neither shares nor compares its objects. */
  readonly isModifiedInPlace?: boolean;
  /** During a rollback, the version to write, even over a newer one. */
  readonly heldVersion?: () => number | undefined;
}

/** The newest record version of each kind that a host can read; 1 for a kind that is not listed. */
export type ReadableVersions = Readonly<Record<string, number>>;

/** The record version that the kind's code uses. */
export function newestVersion({ upgrades = [] }: RecordCodec): number {
  return 1 + upgrades.length;
}

export function versionOf({ actor }: ActorRecord): number {
  return actor.version ?? 1;
}

/** Upgrades a stored record to the newest version. Errors: `UNAVAILABLE` if a newer Troupe wrote it. */
export function upgradeRecord(record: ActorRecord, codec: RecordCodec, key: string): ActorRecord {
  const version = versionOf(record);
  const newest = newestVersion(codec);
  if (version > newest) {
    throw new TroupeError(
      'UNAVAILABLE',
      `"${key}" is stored in version ${version} of its kind and this host ` +
        `reads up to ${newest}: a newer host is required`,
    );
  }
  const steps = (codec.upgrades ?? []).slice(version - 1);
  return steps.reduce((older, { up }) => up(older), codec.packing?.unpack(record) ?? record);
}

/**
 * Upgrades a record for display. A new host writes old versions until it knows its peers, and state names may differ.
 */
export function inNewestVersion(
  record: ActorRecord,
  codec: RecordCodec | undefined,
  key: string,
): ActorRecord {
  return codec && versionOf(record) <= newestVersion(codec) ? upgradeRecord(record, codec, key) : record;
}

/** Returns the stored form of a record in `version`, which is not the newest while some host cannot read that. */
export function downgradeRecord(record: ActorRecord, codec: RecordCodec, version: number): ActorRecord {
  const steps = (codec.upgrades ?? []).slice(version - 1).reverse();
  const packed = steps.length === 0 ? codec.packing?.pack(record) : undefined;
  const { object, actor } = packed ?? steps.reduce((newer, { down }) => down(newer), record);
  const stored = version > 1 ? version : undefined;
  return { object, actor: actor.version === stored ? actor : Object.assign({}, actor, { version: stored }) };
}

/** The newest stored version of each kind. It never decreases while a host runs. */
export class StoredVersions {
  private readonly newest = new Map<string, number>();

  /** Records the version of a stored record. Returns true if it is the newest so far. */
  observe(plural: string, record: ActorRecord): boolean {
    return this.raise(plural, versionOf(record));
  }

  raise(plural: string, version: number): boolean {
    if (version <= (this.newest.get(plural) ?? 1)) return false;
    this.newest.set(plural, version);
    return true;
  }

  /** A kind that has records in a newer version than `reads` lists. */
  firstUnreadable(reads: ReadableVersions | undefined) {
    for (const [plural, version] of this.newest) {
      const readable = reads?.[plural] ?? 1;
      if (version > readable) return { plural, version, readable };
    }
    return undefined;
  }
}
