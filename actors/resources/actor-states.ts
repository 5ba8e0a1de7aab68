// The states of a host's actors, for its gauges, of one kind that its view does not follow. The first scrape after the
// host has acquired shards reads the kind, and the host's own commits then keep the result current. Of a large kind it
// knows only the stuck and quarantined actors and those with a late timer, which the index names.

import { idOfKey } from '../../messaging/identity.ts';
import { inParallel } from '../../messaging/parallel.ts';
import { EDITED, type FailureSort, OVERDUE_MS, sortOfReason } from '../../schemas/custom/failures.ts';
import { hasFailed } from '../machines/index.ts';
import {
  type ActorRecord,
  isLargeByHeaders,
  pluralOf,
  recordIn,
  STUCK_TERM,
  stateName,
  WAKE_TERM,
} from '../runtime/index.ts';
import type { Host } from './host.ts';

export interface Summary {
  readonly state: string;
  readonly isQuarantined: boolean;
  readonly isStuck: boolean;
  /** The sort of its `Stuck` condition or quarantine. */
  readonly failure?: FailureSort;
  readonly isPaused?: boolean;
  /** Its first deadline. */
  readonly dueAt: number;
}

/** The least that an actor adds to the size of its kind. */
const MIN_BYTES = 512;
const PARALLEL_READS = 16;

export function summaryOf(record: ActorRecord): Summary {
  const { actor } = record;
  const reason = hasFailed(record) ? 'Failed' : actor.stuck?.[0]?.reason;
  const { value, quarantine, isPaused } = actor;
  return {
    state: stateName(value).slice(0, 128),
    isQuarantined: !!quarantine,
    isStuck: reason !== undefined,
    failure: reason || quarantine ? sortOfReason(reason ?? '') : undefined,
    isPaused,
    dueAt: firstDeadline(actor),
  };
}

/** Infinite without a timer. */
export function firstDeadline({ deadlines }: Pick<ActorRecord['actor'], 'deadlines'>): number {
  return Object.entries(deadlines ?? {}).reduce(
    (first, [name, at]) => (name === EDITED ? first : Math.min(first, at)),
    Number.POSITIVE_INFINITY,
  );
}

export class ActorStates {
  isLarge = false;
  private readonly host: Host;
  private readonly plural: string;
  /** During a load, it also has the actors that do not count, since the load may read an older version. */
  private readonly known = new Map<string, { readonly revision: number; readonly summary?: Summary }>();
  private loading: Promise<void> | undefined;
  private loadedAt = -1;

  constructor(host: Host, plural: string) {
    this.host = host;
    this.plural = plural;
    host.storedListeners.add((key, record, revision) => {
      if (pluralOf(key) === plural) this.set(key, record, revision);
    });
  }

  get summaries(): Summary[] {
    return [...this.known].flatMap(([key, { summary }]) => (summary && this.isOurs(key) ? summary : []));
  }

  /** Errors: those of the store. */
  async update(): Promise<void> {
    const isLoaded = this.loadedAt === this.host.ownership.acquisitions;
    if (isLoaded && !this.isLarge) return;
    this.loading ??= (isLoaded ? this.loadLate() : this.load()).finally(() => {
      this.loading = undefined;
      this.prune();
    });
    await this.loading;
  }

  private async load(): Promise<void> {
    const { view, index, bucket, limits, ownership, stopped: signal } = this.host;
    const { acquisitions } = ownership;
    const { plural } = this;
    this.known.clear();
    this.isLarge ||= await index.inTurn(() =>
      isLargeByHeaders(bucket, plural, limits.idleRecordBytes, signal),
    );
    let bytes = 0;
    for await (const { key, record, revision, sizeBytes } of this.isLarge
      ? []
      : view.idle.records(plural, signal)) {
      this.set(key, record, revision);
      bytes += sizeBytes + MIN_BYTES;
      this.isLarge ||= bytes > limits.idleRecordBytes;
      if (this.isLarge) break;
    }
    if (this.isLarge) {
      await this.read([...(await index.lookUp(STUCK_TERM, { plural, signal })).keys.keys()]);
      await this.loadLate();
    }
    this.loadedAt = acquisitions;
  }

  /** An actor that is in memory needs no read. */
  private async loadLate(): Promise<void> {
    const { index, catalog, world } = this.host;
    const unread: string[] = [];
    for (const [key, { at }] of index.followed.get(`${WAKE_TERM} ${this.plural}`) ?? []) {
      if (at > world.clock.now() - OVERDUE_MS || pluralOf(key) !== this.plural || this.known.has(key))
        continue;
      const current = catalog.find(key)?.current;
      if (current) this.set(key, current.record, current.revision);
      else unread.push(key);
    }
    await this.read(unread);
  }

  private async read(keys: readonly string[]): Promise<void> {
    await inParallel(keys, PARALLEL_READS, async (key) => {
      const entry = this.isOurs(key) && (await this.host.bucket.get(key));
      if (entry) this.set(key, recordIn(entry), entry.revision);
    });
  }

  private set(key: string, record: ActorRecord | undefined, revision: number): void {
    if (revision < (this.known.get(key)?.revision ?? 0)) return;
    const summary = record && summaryOf(record);
    if (this.loading || this.counts(summary)) this.known.set(key, { revision, summary });
    else this.known.delete(key);
    if (this.isLarge || this.loading || this.known.size * MIN_BYTES <= this.host.limits.idleRecordBytes)
      return;
    this.isLarge = true;
    this.prune();
  }

  private prune(): void {
    for (const [key, { summary }] of this.known)
      if (!this.counts(summary) || !this.isOurs(key)) this.known.delete(key);
  }

  private counts(summary: Summary | undefined): boolean {
    if (!summary || !this.isLarge || summary.failure) return summary !== undefined;
    return summary.isPaused === true || summary.dueAt <= this.host.world.clock.now() - OVERDUE_MS;
  }

  private isOurs(key: string): boolean {
    return this.host.hasLease(idOfKey(key));
  }
}
