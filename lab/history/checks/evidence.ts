// Indexes a history: every version that a client has seen, in the order of resourceVersions. If that order agrees with
// the order of requests and with every reply, the history is linearizable, so the checks need no search.
import { groupBy } from '../../../schemas/group-by.ts';
import { type History, isRead, keyOf, type Operation, type Tick, type Version } from '../history.ts';
import type { Finding } from './finding.ts';

export interface SeenVersion extends Version {
  readonly plural: string;
  readonly key: string;
  /** It is the last state of the object, at the revision of its deletion. */
  readonly isDeleted: boolean;
  /** When a client first saw it. */
  readonly seen: Tick;
  readonly seenMs: number;
}

/** The number of leading items that satisfy the predicate, which must hold for a prefix only. */
export function countLeading<T>(items: readonly T[], holds: (item: T) => boolean): number {
  let [low, high] = [0, items.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (holds(items[middle]!)) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** Versions in ascending order. */
export class VersionLog {
  readonly versions: readonly SeenVersion[];
  /** When each version, or a later one, was first seen. */
  readonly #firstSeenTicks: Tick[] = [];

  constructor(versions: readonly SeenVersion[]) {
    this.versions = versions;
    let earliest = Number.POSITIVE_INFINITY;
    for (const { seen } of [...versions].reverse()) {
      earliest = Math.min(earliest, seen);
      this.#firstSeenTicks.push(earliest);
    }
    this.#firstSeenTicks.reverse();
  }

  newestBefore(tick: Tick): SeenVersion | undefined {
    return this.versions[countLeading(this.#firstSeenTicks, (known) => known < tick) - 1];
  }

  /** The index of the first version above the revision. */
  indexAfter(revision: number): number {
    return countLeading(this.versions, (version) => version.revision <= revision);
  }

  at(revision: number): SeenVersion | undefined {
    return this.versions[this.indexAfter(revision) - 1];
  }

  /** When a client first saw a version at or above the revision. */
  firstSeenAt(revision: number): Tick {
    return this.#firstSeenTicks[this.indexAfter(revision - 1)] ?? Number.POSITIVE_INFINITY;
  }
}

const EMPTY = new VersionLog([]);

export class Evidence {
  readonly history: History;
  readonly all: VersionLog;
  readonly byKey: ReadonlyMap<string, VersionLog>;
  /** The versions that each request wrote. */
  readonly byWriter: ReadonlyMap<number, readonly SeenVersion[]>;
  readonly writes: ReadonlyMap<number, Operation>;
  readonly forkedVersions: Finding[] = [];
  readonly #byPlural: ReadonlyMap<string, VersionLog>;
  readonly #writesByKey: ReadonlyMap<string, readonly Operation[]>;
  readonly #byRevision = new Map<number, SeenVersion>();

  constructor(history: History) {
    this.history = history;
    for (const { plural, objects, end, startMs } of history.operations) {
      for (const object of objects) this.#addVersion(plural, object, false, end, startMs);
    }
    for (const { list, events } of history.watches) {
      for (const { type, object, tick, atMs } of events) {
        if (object) this.#addVersion(list.plural, object, type === 'DELETED', tick, atMs);
      }
    }
    const versions = [...this.#byRevision.values()].sort((a, b) => a.revision - b.revision);
    const logsBy = (field: 'key' | 'plural') =>
      new Map([...groupBy(versions, (one) => one[field])].map(([name, all]) => [name, new VersionLog(all)]));
    const writes = history.operations.filter((operation) => !isRead(operation));
    this.all = new VersionLog(versions);
    this.byKey = logsBy('key');
    this.#byPlural = logsBy('plural');
    this.byWriter = groupBy(
      versions.filter(({ isDeleted }) => !isDeleted),
      ({ writer }) => writer,
    );
    this.writes = new Map(writes.map((write) => [write.id, write]));
    this.#writesByKey = groupBy(writes, keyOf);
  }

  versionsOfKey(key: string): VersionLog {
    return this.byKey.get(key) ?? EMPTY;
  }

  versionsOfPlural(plural: string): VersionLog {
    return this.#byPlural.get(plural) ?? EMPTY;
  }

  writesTo(key: string): readonly Operation[] {
    return this.#writesByKey.get(key) ?? [];
  }

  #addVersion(plural: string, version: Version, isDeleted: boolean, seen: Tick, seenMs: number): void {
    const { revision, name } = version;
    const known = this.#byRevision.get(revision);
    const now = { ...version, plural, key: keyOf({ plural, name }), isDeleted, seen, seenMs };
    if (known && contentOf(known) !== contentOf(now)) {
      const message = `resourceVersion ${revision} is both ${contentOf(known)} and ${contentOf(now)}`;
      this.forkedVersions.push({ check: 'forked-version', message, atMs: seenMs });
    } else if (!known || seen < known.seen) this.#byRevision.set(revision, now);
  }
}

function contentOf({ key, uid, writer, fields, count, isDeleted }: SeenVersion): string {
  const value = count === undefined ? `fields ${fields}` : `count ${count}`;
  return `${isDeleted ? 'the deletion of ' : ''}${key} (uid ${uid}, request ${writer}, ${value})`;
}
