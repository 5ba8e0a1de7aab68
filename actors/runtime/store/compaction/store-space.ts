// Lets a full object store recover. A write that does not fit first triggers removal of the history. A write that frees
// space, such as a deletion, may then use the reserve, and other writes are rejected until the reserve is restored.
import {
  diskBytesFor,
  diskFull,
  isStoreFull,
  MIN_DISK_BYTES,
  storeFull,
} from '../../../../messaging/buckets.ts';
import { keyOf } from '../../../../messaging/identity.ts';
import type { Bucket, Entry, World } from '../../../../messaging/ports.ts';
import { TroupeError } from '../../../../schemas/errors.ts';
import type { EpochBucket } from '../epoch.ts';
import { decodeRecord } from '../record/record.ts';
import { throwNoLeader } from '../view/freshness.ts';
import type { View } from '../view/view.ts';
import { pluralOf } from '../view/view-entry.ts';
import { WriteFailures } from '../write-failures.ts';
import { Compaction, type CompactionOptions } from './compaction.ts';
import { MARK_KEY } from './compaction-mark.ts';
import {
  freeReserve,
  holdReserve,
  isFreed,
  type ManagedBucket,
  RESERVE_KEY,
  renewReserve,
} from './reserve.ts';
import { clusterId, retentionIn } from './retention.ts';

/** How long a write waits for each step that frees space. The step keeps running after this timeout. */
const WAIT_MS = 1_500;
/** The index of the history is reused by writes that follow within this time. */
const INDEX_MS = 60_000;
const MIN_DISK_BYTES_TO_DELETE = 2 ** 19;

export interface StoreSpaceOptions extends CompactionOptions {
  readonly world: World;
  readonly cluster: string;
  /** The free space on the disk of the store, if this process can see that disk. */
  readonly freeDiskBytes?: () => number;
  /** True if Troupe does not manage the NATS servers, so their operator may set a quota at any time. */
  readonly isStoreExternal?: boolean;
  readonly view: View;
  readonly stopped: AbortSignal;
}

/** Wraps the object bucket, so that its writes follow the rules above when the store is full. */
export function manageSpace(bucket: Bucket, options: StoreSpaceOptions): ManagedBucket {
  return new StoreSpace(bucket, options).bucket;
}

class StoreSpace {
  readonly bucket: ManagedBucket;
  private readonly raw: Bucket;
  private readonly options: StoreSpaceOptions;
  private readonly failures: WriteFailures;
  private readonly queued = new Map<string, Promise<void>>();
  private lastStep: Promise<void> = Promise.resolve();
  private cachedCompaction: { readonly compaction: Compaction; readonly drop: () => void } | undefined;
  /** The revision at which this host last found the reserve intact. */
  private heldAt = 0;
  private hadQuota = false;

  constructor(raw: EpochBucket, options: StoreSpaceOptions) {
    this.raw = raw;
    this.options = options;
    this.failures = WriteFailures.of(options);
    this.bucket = {
      name: raw.name,
      get epoch() {
        return raw.epoch;
      },
      keepReserve: (hasQuota) => this.keepReserve(hasQuota),
      renewReserve: (position) => this.renewReserve(position),
      freeDiskBytes: () => this.freeDiskBytes,
      copy: raw.copy && ((entry) => this.copy(entry)),
      get: (...args) => raw.get(...args),
      getRevision: (...args) => raw.getRevision(...args),
      history: (...args) => raw.history(...args),
      trim: (...args) => raw.trim(...args),
      next: raw.next?.bind(raw),
      trimAll: raw.trimAll?.bind(raw),
      canPurge: raw.canPurge?.bind(raw),
      purgeAll: raw.purgeAll?.bind(raw),
      recordRemovals:
        raw.recordRemovals &&
        (async (...args) => {
          this.checkDisk(MIN_DISK_BYTES);
          return raw.recordRemovals!(...args);
        }),
      usage: () => raw.usage(),
      lostBytes: raw.lostBytes?.bind(raw),
      lastRevision: () => raw.lastRevision(),
      createdAt: raw.createdAt?.bind(raw),
      watch: (...args) => raw.watch(...args),
      update: (...args) => this.write(args[0], args[1], () => raw.update(...args)),
      put: (...args) => this.write(args[0], args[1], () => raw.put(...args)),
      delete: (...args) => this.write(args[0], undefined, () => raw.delete(...args)),
    };
    options.stopped.addEventListener('abort', () => this.cachedCompaction?.drop());
  }

  private async keepReserve(hasQuota: boolean): Promise<void> {
    if (!hasQuota && !this.options.isStoreExternal) return;
    if (hasQuota !== this.hadQuota) this.heldAt = 0;
    this.hadQuota = hasQuota;
    const revision = this.options.view.get(RESERVE_KEY)?.revision;
    // No write waits for this step, so it may be late. It logs its own failure.
    if (revision === undefined || revision > this.heldAt) await this.restoreReserve(0).catch(() => {});
  }

  private async renewReserve(position: number): Promise<void> {
    const renew = () => {
      // `keepReserve` completes an attempt that has failed.
      this.heldAt = 0;
      return renewReserve(this.raw, position, this.options.world.bus.maxPayloadBytes);
    };
    await this.step('renew the reserve', renew).catch(() => {});
  }

  /** A copy can wait, so it costs no history and no reserve. */
  private async copy(entry: Entry): Promise<number> {
    this.checkDisk(diskBytesFor(entry.value.length));
    if (this.isReserveInUse) throw storeFull('only deletions are accepted');
    return this.raw.copy!(entry);
  }

  /** `value` is undefined for a deletion. `send` is repeated only after a rejection that proves it stored nothing. */
  private write(key: string, value: Uint8Array | undefined, send: () => Promise<number>): Promise<number> {
    if (key === MARK_KEY) return send();
    const bytes = value?.length ?? 0;
    if (this.isReserveInUse || this.freeDiskBytes < diskBytesFor(bytes))
      return this.failures.observe(this.writeWhenFull(key, value, send), bytes);
    const written = send().catch((error) => {
      if (!isStoreFull(error)) throw error;
      return this.writeWhenFull(key, value, send);
    });
    return this.failures.observe(written, bytes);
  }

  private async writeWhenFull(
    key: string,
    value: Uint8Array | undefined,
    send: () => Promise<number>,
  ): Promise<number> {
    const bytes = value?.length ?? 0;
    if (value && !(await this.freesSpace(key, value))) {
      await this.removeHistory();
      this.checkDisk(diskBytesFor(bytes));
      if (this.isReserveInUse) await this.restoreReserve(bytes);
      if (!this.isReserveInUse) return send();
      throw storeFull(
        'only deletions are accepted. Delete objects, or raise the limit of the stream or account',
      );
    }
    this.checkDisk(MIN_DISK_BYTES_TO_DELETE + bytes);
    const free = () => this.step('free the reserve', () => freeReserve(this.raw));
    for (const makeSpace of [() => this.removeHistory(), free, () => this.removeHistory()]) {
      try {
        return await send();
      } catch (error) {
        if (!isStoreFull(error)) throw error;
      }
      await makeSpace();
    }
    return send();
  }

  /** True for a step of a graceful deletion, and for a value that is smaller than the one it replaces. */
  private async freesSpace(key: string, value: Uint8Array): Promise<boolean> {
    const { view } = this.options;
    const before = view.idle.isWhole(pluralOf(key))
      ? view.get(key)
      : await this.raw.get(key).catch(throwNoLeader);
    const isDeleted = before && 'operation' in before && before.operation === 'delete';
    if (before && !isDeleted && value.length < before.value.length) return true;
    return decodeRecord(value, key).object.metadata.deletionTimestamp !== undefined;
  }

  private get isReserveInUse(): boolean {
    const entry = this.options.view.get(RESERVE_KEY);
    return entry !== undefined && entry.revision > this.heldAt && isFreed(entry.record);
  }

  private get freeDiskBytes(): number {
    return this.options.freeDiskBytes?.() ?? Number.POSITIVE_INFINITY;
  }

  private checkDisk(neededBytes: number): void {
    const { freeDiskBytes } = this;
    if (freeDiskBytes < neededBytes) throw diskFull(freeDiskBytes);
  }

  private restoreReserve(spareBytes: number): Promise<void> {
    return this.step('restore the reserve', async () => {
      this.heldAt =
        (await holdReserve(this.raw, spareBytes, this.options.world.bus.maxPayloadBytes)) ?? this.heldAt;
    });
  }

  /** A store without a retention policy keeps its history. */
  private async removeHistory(): Promise<void> {
    const { view, cluster } = this.options;
    const hasPolicy = retentionIn(view.get(keyOf(clusterId(cluster)))?.record) !== undefined;
    if (!hasPolicy || this.freeDiskBytes < MIN_DISK_BYTES_TO_DELETE) return;
    await this.step('remove the history', async () => {
      const { compaction } = this.cachedCompaction ?? this.startCompaction();
      const revision = await this.raw.lastRevision();
      while (await compaction.pass(revision, { maxBytes: 0 }));
    });
  }

  private startCompaction(): { readonly compaction: Compaction } {
    const { world } = this.options;
    const compaction = new Compaction(this.raw, this.options, false);
    const drop = () => {
      timer.cancel();
      unsubscribe();
      compaction.stop();
      this.cachedCompaction = undefined;
    };
    const timer = world.clock.after(INDEX_MS, drop);
    // A server that crashed may have lost writes or removals.
    const unsubscribe = world.bus.onStatus(drop);
    this.cachedCompaction = { compaction, drop };
    return this.cachedCompaction;
  }

  /**
   * Runs a step that frees space. Steps run one at a time, and concurrent writes share a run that has not started yet.
   * If a step fails, those writes find the store still full. Errors: `UNAVAILABLE` on timeout, so that the sender
   * retries.
   */
  private async step(name: string, work: () => Promise<void>): Promise<void> {
    const { world, stopped } = this.options;
    let run = this.queued.get(name);
    if (!run) {
      run = this.lastStep
        .then(() => {
          this.queued.delete(name);
          return stopped.aborted ? undefined : work();
        })
        .catch((error) => {
          if (!stopped.aborted) world.trace.log('warn', `cannot ${name}`, { message: String(error) });
        });
      this.queued.set(name, run);
      this.lastStep = run;
    }
    const done = new AbortController();
    const isLate = await Promise.race([
      run.then(() => false),
      world.clock.sleep(WAIT_MS, done.signal).then(() => true),
    ]);
    done.abort();
    if (isLate) throw new TroupeError('UNAVAILABLE', `the store is short of space: waiting to ${name}`);
  }
}
