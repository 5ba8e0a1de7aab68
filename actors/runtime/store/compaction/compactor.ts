// Runs compaction, the cleaner and the indexer on the host that holds the cluster record's shard, and stores its
// retention policy.

import { backgroundOf } from '../../../../messaging/background-clock.ts';
import { type ActorId, keyOf } from '../../../../messaging/identity.ts';
import type { World } from '../../../../messaging/ports.ts';
import { backOff } from '../../../../schemas/back-off.ts';
import type { AuditHost } from '../index/index-audit.ts';
import { readCheckpoint } from '../index/index-checkpoint.ts';
import type { IndexReader } from '../index/index-reader.ts';
import { Indexer } from '../index/indexer.ts';
import { LogSweep } from '../pages/log-removal.ts';
import { removeExpiredPages } from '../pages/request-pages.ts';
import { COMPLETE_MS } from '../view/filtered-log.ts';
import type { View } from '../view/view.ts';
import { Cleaner, type CleanerHost } from './cleaner.ts';
import { Compaction, type CompactionOptions } from './compaction.ts';
import type { Losses } from './losses.ts';
import type { ManagedBucket } from './reserve.ts';
import { clusterId, type Retention, retentionIn, saveRetention } from './retention.ts';
import { RevisionAges } from './revision-ages.ts';

const INTERVAL_MS = 1_000;
const MAX_RETRY_MS = 8_000;
const PAGE_CHECK_MS = 300_000;

interface CompactorHost extends CompactionOptions, AuditHost, CleanerHost {
  readonly world: World;
  readonly cluster: string;
  readonly view: View;
  readonly bucket: ManagedBucket;
  readonly index: IndexReader;
  readonly losses: Losses;
  hasLease(id: ActorId): boolean;
  owns(id: ActorId): boolean;
}

export class Compactor {
  private readonly host: CompactorHost;
  private readonly subscriptions: readonly (() => void)[];
  /** A policy that is not stored yet. It already applies, so that it can free a full store. */
  private unsaved: Retention | undefined;
  private compaction: Compaction | undefined;
  private readonly logSweep: LogSweep;
  /** Only with a selective view on a clock that skips idle time. */
  private readonly backgroundAges: RevisionAges | undefined;
  private indexer: Indexer | undefined;
  private cleaner: Cleaner | undefined;
  private resets = 0;
  /** Set if the next compaction must read the whole log. */
  private ignoresCursor = false;
  private pause = new AbortController();
  private isStopped = false;
  private pagesCheckedAt = Number.NEGATIVE_INFINITY;

  constructor(host: CompactorHost, retention: Retention | undefined) {
    const { view, world } = host;
    this.host = host;
    this.unsaved = retention;
    this.logSweep = new LogSweep(host);
    if (view.isSelective && world.clock.background)
      this.backgroundAges = new RevisionAges(world.clock.background);
    this.subscriptions = [
      // A server that crashed may have lost writes or removals, so work continues from what it has stored.
      world.bus.onStatus(() => this.reset()),
      view.onEpoch(() => this.reset()),
    ];
    void this.run();
  }

  stop(): void {
    this.isStopped = true;
    this.logSweep.stop();
    for (const unsubscribe of this.subscriptions) unsubscribe();
    this.reset();
    this.pause.abort();
  }

  private reset(): void {
    this.resets += 1;
    this.host.losses.reset();
    this.indexer?.stop();
    this.indexer = undefined;
    this.compaction?.stop();
    this.compaction = undefined;
    this.cleaner = undefined;
  }

  private async run(): Promise<void> {
    const { clock, trace } = this.host.world;
    // Not retry(): it runs until the host stops, and each pass resets the back-off.
    for (let failures = 0; !this.isStopped; ) {
      if (this.pause.signal.aborted) this.pause = new AbortController();
      try {
        if (this.unsaved) await this.save(this.unsaved);
        const hasMore = await this.pass();
        failures = 0;
        if (hasMore) continue;
      } catch (error) {
        failures += 1;
        // One failure is usual during a leader election.
        if (failures > 1) trace.log('warn', 'history compaction failed', { message: String(error) });
      }
      await backgroundOf(clock).sleep(backOff(failures, INTERVAL_MS, MAX_RETRY_MS), this.pause.signal);
    }
  }

  private async save(retention: Retention): Promise<void> {
    const { bucket, cluster, view, world } = this.host;
    try {
      await view.reach(await saveRetention(bucket, cluster, retention));
      this.unsaved = undefined;
    } catch (error) {
      world.trace.log('warn', 'the history retention is not stored yet', { message: String(error) });
    }
  }

  private async begin(secretsOnly: boolean): Promise<void> {
    const { world, bucket, index } = this.host;
    this.reset();
    const { resets } = this;
    const stored = await readCheckpoint(bucket);
    const lastRevision = await bucket.lastRevision();
    if (resets !== this.resets) return;
    const checkpoint = this.ignoresCursor ? undefined : stored.checkpoint;
    const compaction = new Compaction(bucket, this.host, secretsOnly, checkpoint);
    const onCompactionDue = () => this.pause.abort();
    const start = { stored, lastRevision, compaction, onCompactionDue, auditHost: this.host };
    this.indexer = new Indexer({ world, bucket, rules: index.rules, ...start });
    this.compaction = compaction;
    this.cleaner = secretsOnly ? undefined : new Cleaner(this.host, compaction);
    this.ignoresCursor = false;
  }

  /**
   * A selective view reloads if a tombstone is removed before its cursor has passed it. The cursor moves on the
   * background clock, so the grace period does not prevent that if idle time is skipped.
   */
  private tombstoneLimit({ tombstoneLimit }: Indexer): number {
    this.backgroundAges?.observe(this.host.view.revision);
    return Math.min(tombstoneLimit, this.backgroundAges?.olderThan(COMPLETE_MS) ?? Infinity);
  }

  private async pass(): Promise<boolean> {
    const { bucket, cluster, view } = this.host;
    const id = clusterId(cluster);
    if (!this.host.hasLease(id)) this.reset();
    if (this.isStopped || !this.host.owns(id) || !view.isSynced) return false;
    this.logSweep.startIfDue();
    const stored = retentionIn(view.get(keyOf(id))?.record);
    const retention = this.unsaved ? { ...stored, ...this.unsaved } : stored;
    const secretsOnly = retention === undefined;
    if (this.compaction?.index.secretsOnly !== secretsOnly || this.indexer?.isStopped || this.ignoresCursor)
      await this.begin(secretsOnly);
    const { compaction, indexer } = this;
    this.host.losses.check();
    indexer?.check();
    if (!compaction || !(indexer?.isCurrent || indexer?.isStalled)) return false;
    this.ignoresCursor = await compaction.hasUntrackedHistory();
    if (this.ignoresCursor) return true;
    const readTo = indexer.isStalled ? await bucket.lastRevision() : 0;
    const hasMore = await compaction.pass(readTo, retention, this.tombstoneLimit(indexer));
    const { clock, trace } = this.host.world;
    compaction.recordRemovals().catch((error: unknown) => {
      if (compaction === this.compaction)
        trace.log('warn', 'tombstones are kept until their removals are recorded', {
          message: String(error),
        });
    });
    if (!indexer.isStalled) void this.cleaner?.stepIfDue();
    if (retention && !hasMore) await bucket.keepReserve(compaction.hasQuota);
    const isDue = clock.monotonic() - this.pagesCheckedAt >= PAGE_CHECK_MS;
    if (isDue && !(await removeExpiredPages(bucket, view, clock.now())))
      this.pagesCheckedAt = clock.monotonic();
    return hasMore;
  }
}
