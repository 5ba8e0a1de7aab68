// Finds the actors of this process's shards that have a deadline or unfinished work, from the index.
//
// It follows the entries of the wake term, and reads an actor's record when its entry is due. The commits that have no
// entry yet follow the checkpoint. It reads their headers when it acquires shards, and while the checkpoint stands
// still, since no indexer may be running. The record decides, so a needless check costs one read.
import { backgroundOf } from '../../../messaging/background-clock.ts';
import { type ActorId, hashOf, idOfKey } from '../../../messaging/identity.ts';
import type { Bucket, World } from '../../../messaging/ports.ts';
import { exponential, keepRunning } from '../../../messaging/retry.ts';
import { hasCode } from '../../../schemas/errors.ts';
import type { Catalog } from '../activation/catalog.ts';
import type { RuntimeLimits } from '../limits.ts';
import { type IndexEntry, POSTPONED_MS } from '../store/index/index-entries.ts';
import type { IndexReader } from '../store/index/index-reader.ts';
import { indexedOf, WAKE_TERM } from '../store/index/index-terms.ts';
import { recordIn } from '../store/record/record.ts';
import { pluralOf } from '../store/view/view-entry.ts';
import type { Deadlines } from '../timers/deadlines.ts';
import { Timers } from '../timers/timers.ts';
import type { ShardOwnership } from './shard-ownership.ts';

const RETRY_DELAY = exponential(100, 5_000);
const RETRY_MS = 1_000;
const POLL_MS = 5_000;
const PARALLEL_CHECKS = 64;
/** A late commit of a former owner does not change an entry that is due, so such an entry is checked a few times. */
const RECHECK_MS = [5_000, 30_000, 300_000];

export interface WakerHost {
  readonly world: World;
  readonly limits: RuntimeLimits;
  readonly shardGroup: string | undefined;
  readonly bucket: Bucket;
  readonly index: IndexReader;
  readonly catalog: Catalog;
  readonly deadlines: Deadlines;
  readonly ownership: ShardOwnership;
  readonly stopped: AbortSignal;
  accepts(id: ActorId): boolean;
}

export class Waker {
  private readonly store: WakerHost;
  private readonly hosts: ReadonlyMap<string | undefined, WakerHost>;
  /** Of all shards, so that a takeover does not read them again. */
  private readonly entries = new Map<string, IndexEntry & { checks?: number }>();
  private readonly entryTimers: Timers;
  /** For the actors that were found after the checkpoint, and for checks that failed. */
  private readonly hintTimers: Timers;
  private readonly due = new Set<string>();
  /** The shards whose headers have not been read yet, as `<plural> <shard>`. */
  private acquired = new Set<string>();
  /** The shards whose headers are being read. */
  private reading: ReadonlySet<string> | undefined;
  /** The actors with unfinished work whose check has not succeeded yet. */
  private readonly unchecked = new Set<string>();
  private hasReadEntries = false;
  private pause = new AbortController();
  private checking = 0;
  private checkpoint = 0;
  /** For the other shards, every commit up to this revision has its entry or was found. */
  private readTo = 0;

  /** Serves the hosts of the kinds in one process, until `store` stops. */
  constructor(store: WakerHost, hosts: readonly WakerHost[]) {
    const { world, stopped } = store;
    this.store = store;
    this.hosts = new Map(hosts.map((host) => [host.shardGroup, host]));
    this.entryTimers = new Timers(world.clock, (key) => this.onEntryDue(key));
    this.hintTimers = new Timers(world.clock, (key) => {
      this.hintTimers.forget(key);
      this.enqueue(key);
    });
    store.deadlines.clockSteps.onStep(() => {
      for (const timers of [this.entryTimers, this.hintTimers]) timers.followClock();
    });
    stopped.addEventListener('abort', () => {
      for (const timers of [this.entryTimers, this.hintTimers]) timers.stop();
      this.pause.abort();
    });
  }

  start(): void {
    const { world, index, stopped } = this.store;
    for (const host of this.hosts.values())
      host.ownership.onShards(
        (shards) => this.onAcquired(host, shards),
        (shard) => this.isWaking(host, shard),
      );
    const onError = (error: unknown) => {
      if (!hasCode(error, 'GONE', 'UNAVAILABLE', 'TIMEOUT'))
        world.trace.log('warn', 'cannot read the index of timers', { message: String(error) });
    };
    const policy = { clock: world.clock, delayMs: RETRY_DELAY, onError };
    const share = () => {
      this.hasReadEntries = true;
      for (const plural of this.hosts.keys()) index.followed.set(`${WAKE_TERM} ${plural}`, this.entries);
    };
    void keepRunning(policy, stopped, () =>
      index.follow(WAKE_TERM, stopped, (key, entry) => this.onEntry(key, entry), share),
    );
    void keepRunning(policy, stopped, async (progressed) => {
      while (!stopped.aborted) {
        if (this.pause.signal.aborted) this.pause = new AbortController();
        await this.readUnindexed();
        progressed();
        await backgroundOf(world.clock).sleep(POLL_MS, this.pause.signal);
      }
    });
  }

  private shardOf(key: string): number {
    return hashOf(key) % this.store.limits.shards;
  }

  private ownerOf(key: string): WakerHost | undefined {
    const host = this.hosts.get(pluralOf(key));
    return host?.ownership.serves(this.shardOf(key)) && !this.store.stopped.aborted ? host : undefined;
  }

  /** True while the shard may have an actor with unfinished work that is not loaded. */
  private isWaking({ shardGroup, catalog }: WakerHost, shard: number): boolean {
    const name = `${shardGroup} ${shard}`;
    if (!this.hasReadEntries || this.acquired.has(name) || this.reading?.has(name)) return true;
    return [...this.unchecked].some(
      (key) => pluralOf(key) === shardGroup && this.shardOf(key) === shard && !catalog.find(key)?.current,
    );
  }

  private onAcquired({ shardGroup }: WakerHost, shards: ReadonlySet<number>): void {
    for (const shard of shards) this.acquired.add(`${shardGroup} ${shard}`);
    this.pause.abort();
    for (const [key, entry] of this.entries) {
      if (pluralOf(key) !== shardGroup || !shards.has(this.shardOf(key))) continue;
      if (entry.checks) entry.checks = 0;
      this.schedule(this.entryTimers, key, entry.at, entry.storedAt);
    }
  }

  private onEntry(key: string, entry: IndexEntry | undefined): void {
    if (!this.hosts.has(pluralOf(key))) return;
    if (entry) {
      // The cleaner has copied it.
      if (entry.revision === this.entries.get(key)?.revision) return;
      this.entries.set(key, entry);
      this.schedule(this.entryTimers, key, entry.at, entry.storedAt);
      return;
    }
    this.entries.delete(key);
    this.entryTimers.forget(key);
    this.unchecked.delete(key);
    // Another writer may have ended the work that is running here.
    if (this.ownerOf(key)?.catalog.find(key)?.settled === false) this.enqueue(key);
  }

  private schedule(timers: Timers, key: string, at: number, storedAt?: number): void {
    timers.forget(key);
    if (!this.ownerOf(key)) return void this.unchecked.delete(key);
    timers.set(key, { at }, 0, storedAt);
    if (at === 0) this.unchecked.add(key);
  }

  private async readUnindexed(): Promise<void> {
    const { index, stopped: signal } = this.store;
    const { acquired } = this;
    this.acquired = new Set();
    this.reading = acquired;
    try {
      const checkpoint = await index.checkpoint();
      const isMoving = checkpoint > this.checkpoint;
      this.checkpoint = checkpoint;
      if (isMoving && acquired.size === 0) return;
      const after = acquired.size > 0 ? checkpoint : Math.max(checkpoint, this.readTo);
      const { keys, revision } = await index.unindexed(WAKE_TERM, after, { signal });
      for (const [key, { header, revision: writtenAt }] of keys) {
        if (writtenAt > this.readTo || acquired.has(`${pluralOf(key)} ${this.shardOf(key)}`))
          this.hint(key, writtenAt, header?.terms[WAKE_TERM] ?? 0, header?.storedAt);
      }
      this.readTo = revision;
    } catch (error) {
      if (hasCode(error, 'GONE')) this.readTo = 0;
      for (const shard of acquired) this.acquired.add(shard);
      throw error;
    } finally {
      this.reading = undefined;
    }
  }

  private hint(key: string, revision: number, at: number, storedAt: number | undefined): void {
    const loaded = this.ownerOf(key)?.catalog.find(key)?.current;
    if (!loaded || loaded.revision < revision) this.schedule(this.hintTimers, key, at, storedAt);
  }

  /** An actor that is in memory usually finishes before its second check, so it is spared the first. */
  private onEntryDue(key: string): void {
    this.entryTimers.forget(key);
    const isActive = this.ownerOf(key)?.catalog.find(key)?.current !== undefined;
    if (isActive) this.unchecked.delete(key);
    if (isActive && !this.entries.get(key)?.checks) this.recheck(key);
    else this.enqueue(key);
  }

  private recheck(key: string): void {
    const entry = this.entries.get(key);
    const delayMs = RECHECK_MS[entry?.checks ?? 0];
    if (!entry || delayMs === undefined) return;
    entry.checks = (entry.checks ?? 0) + 1;
    const nowMs = this.store.world.clock.now();
    this.schedule(this.entryTimers, key, Math.max(entry.at, nowMs + delayMs), nowMs);
  }

  private enqueue(key: string): void {
    this.due.add(key);
    if (this.checking < PARALLEL_CHECKS) void this.checkDue();
  }

  private async checkDue(): Promise<void> {
    this.checking += 1;
    for (const key of this.due) {
      this.due.delete(key);
      const isDone = await this.check(key).catch((error: unknown) => hasCode(error, 'BAD_REQUEST'));
      const nowMs = this.store.world.clock.now();
      if (isDone) this.unchecked.delete(key);
      else this.schedule(this.hintTimers, key, nowMs + RETRY_MS, nowMs);
    }
    this.checking -= 1;
  }

  /** Resolves to false if it must be repeated. */
  private async check(key: string): Promise<boolean> {
    const { bucket, index, world } = this.store;
    const host = this.ownerOf(key);
    if (!host) return true;
    const id = idOfKey(key);
    const entry = this.entries.get(key);
    const stored = await bucket.get(key, { confirmed: true });
    const record = stored && recordIn(stored);
    // A handover can fail, and the shard then stays here.
    if (!host.accepts(id) || !(await host.ownership.resumeStored(id, record, stored?.revision ?? 0)))
      return false;
    if (!entry || entry !== this.entries.get(key) || entry.at > world.clock.now()) return true;
    const at = indexedOf(index.rules, id.plural, record).terms[WAKE_TERM] ?? Number.POSITIVE_INFINITY;
    // At the first check, the indexer may be about to correct the entry.
    const isOutdated = entry.checks && at > world.clock.now() + POSTPONED_MS;
    this.recheck(key);
    if (isOutdated) await index.discard(WAKE_TERM, key, entry.revision);
    if (isOutdated && !record && entry === this.entries.get(key)) this.entries.delete(key);
    return true;
  }
}
