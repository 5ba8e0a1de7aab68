// Versions of what is stored. Each kind's records have a version, 1 at first; an upgrade leads from one to the next and
// back. A host reads every version up to its own and writes the newest that all living hosts can read, so that during a
// rolling upgrade any host can go on with any actor. What was stored in a newer version than a host knows it does not
// touch: it neither writes over it nor holds its shard while there is a host that can read it.
import { TroupeError } from '../../../schemas/errors.ts';
import type { Readable } from '../sharding/hosts.ts';
import type { ActorRecord } from '../store/record.ts';
import type { ActorDefinition } from './definition.ts';

/** The version in which a kind's machine thinks. */
export function newestVersion({ upgrades = [] }: ActorDefinition): number {
  return 1 + upgrades.length;
}

export function versionOf({ actor }: ActorRecord): number {
  return actor.version ?? 1;
}

/** A stored record as the kind's machine knows it. Errors: `UNAVAILABLE` when it is from a newer Troupe. */
export function upgraded(record: ActorRecord, definition: ActorDefinition, key: string): ActorRecord {
  const version = versionOf(record);
  const newest = newestVersion(definition);
  if (version > newest) {
    throw new TroupeError(
      'UNAVAILABLE',
      `"${key}" is stored in version ${version} of its kind and this host ` +
        `reads up to ${newest}: a newer host is required`,
    );
  }
  const steps = (definition.upgrades ?? []).slice(version - 1);
  return steps.reduce((older, { up }) => up(older), record);
}

/** For display. A host writes the oldest version until it has heard the others, and versions can rename states. */
export function inNewestVersion(
  record: ActorRecord,
  definition: ActorDefinition | undefined,
  key: string,
): ActorRecord {
  return definition && versionOf(record) < newestVersion(definition)
    ? upgraded(record, definition, key)
    : record;
}

/** A record as it is stored for hosts that read up to `version`. */
export function downgraded(record: ActorRecord, definition: ActorDefinition, version: number): ActorRecord {
  const steps = (definition.upgrades ?? []).slice(version - 1).reverse();
  const { object, actor } = steps.reduce((newer, { down }) => down(newer), record);
  const { version: _former, ...rest } = actor;
  return { object, actor: version > 1 ? { ...rest, version } : rest };
}

/** What these definitions can read, as heartbeats say it. */
export function readableBy(definitions: readonly ActorDefinition[]): Readable {
  const versions = definitions.map(
    (definition) => [definition.kind.plural, newestVersion(definition)] as const,
  );
  return Object.fromEntries(versions.filter(([, version]) => version > 1));
}

/** The newest version of each kind that is stored. It never goes down while a host lives. */
export class StoredVersions {
  private readonly newest = new Map<string, number>();

  /** Returns true when this is news. */
  note(plural: string, record: ActorRecord): boolean {
    const version = versionOf(record);
    if (version <= (this.newest.get(plural) ?? 1)) return false;
    this.newest.set(plural, version);
    return true;
  }

  /** Of these hosts, those that can read all that is stored; when none can, each does what it can. */
  able(hosts: readonly string[], readsOf: (host: string) => Readable | undefined): readonly string[] {
    if (this.newest.size === 0) return hosts;
    const able = hosts.filter((host) =>
      [...this.newest].every(([plural, version]) => (readsOf(host)?.[plural] ?? 1) >= version),
    );
    return able.length > 0 ? able : hosts;
  }
}
