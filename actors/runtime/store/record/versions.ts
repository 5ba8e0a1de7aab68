// Each kind's records have a version, starting at 1, and an upgrade converts to the next version and
// back. A host reads every version up to its own, and writes the newest that all running hosts can read, so any host
// can take over any actor during a rolling upgrade. A host never overwrites a record of a newer version than it knows,
// and it holds no shards while another host can read that version.

import { TroupeError } from '../../../../schemas/errors.ts';
import type { ActorRecord } from './record.ts';
import type { LargeInput, SharedForm } from './shared-values.ts';

/**
 * Migrates a record from the previous version and back. Both are pure, and `up(down(record))` is equivalent to
 * `record`.
 */
export interface RecordUpgrade {
  /** Identifies the entry in every later release, so it never changes. */
  readonly name: string;
  readonly up: (record: ActorRecord) => ActorRecord;
  readonly down: (record: ActorRecord) => ActorRecord;
}

/** Converts a record to a smaller stored form and back. `unpack` returns a record that is not packed as it is. */
export interface RecordPacking {
  readonly pack: (record: ActorRecord) => ActorRecord;
  readonly unpack: (record: ActorRecord) => ActorRecord;
}

/** How the records of one kind are stored. */
export interface RecordCodec {
  /** These migrations convert stored records in order, the first from version 1 to 2. Default: none. */
  readonly upgrades?: readonly RecordUpgrade[];
  /** @internal The version that `upgrades` start from. `decodeRecord` converts earlier ones. Default: 1. */
  readonly firstVersion?: number;
  /** Applies to the records that are stored in the newest version. */
  readonly packing?: RecordPacking;
  /** The kind's code may modify a record after its commit, so the runtime neither shares nor compares its objects. */
  readonly isModifiedInPlace?: boolean;
  /** @internal The record in format 5; undefined if it must keep format 4. */
  readonly share?: (record: ActorRecord, objectBytes: number) => SharedForm | undefined;
  /** @internal The inputs that may move to pages; undefined if there are none, or the record must keep format 4. */
  readonly largeInputs?: (record: ActorRecord) => readonly LargeInput[] | undefined;
  /** During a rollback, the version to write, even over a newer one. */
  readonly heldVersion?: () => number | undefined;
}

/** The newest record version of each kind that a host can read; 1 for a kind that is not listed. */
export type ReadableVersions = Readonly<Record<string, number>>;

/** The record version that the kind's code uses. */
export function newestVersion({ firstVersion = 1, upgrades = [] }: RecordCodec): number {
  return firstVersion + upgrades.length;
}

/** The oldest record version that the kind's code can write. Users' upgrades of 0.4.0 can lack `down` too. */
export function oldestVersion({ firstVersion = 1, upgrades = [] }: RecordCodec): number {
  return firstVersion + 1 + upgrades.findLastIndex(({ down }) => typeof down !== 'function');
}

export function versionOf({ actor }: ActorRecord): number {
  return actor.version ?? 1;
}

function upgradesFrom(version: number, { firstVersion = 1, upgrades = [] }: RecordCodec): RecordUpgrade[] {
  return upgrades.slice(Math.max(0, version - firstVersion));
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
  const steps = upgradesFrom(version, codec);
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
  const steps = upgradesFrom(version, codec).reverse();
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

  get all(): ReadableVersions {
    return Object.fromEntries(this.newest);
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
