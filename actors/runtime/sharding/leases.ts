// Shard leases in the leases bucket. A lease names a host and its incarnation, and is valid as long as that host sends
// heartbeats (host-membership.ts). So leases need no renewal: they are written when a shard changes owner or resumes.
// A lease can be wrong for a moment: correctness depends only on the compare-and-set of records (see activation.ts).

import { isStoreFull } from '../../../messaging/buckets.ts';
import { decode, encode } from '../../../messaging/envelope.ts';
import type { Bucket, Clock, Entry, Trace } from '../../../messaging/ports.ts';
import { isAddress } from '../../../messaging/replica-address.ts';
import { exponential, keepRunning } from '../../../messaging/retry.ts';
import { hasCode } from '../../../schemas/errors.ts';
import { OLDEST_PEER, RELEASE } from '../../../schemas/version.ts';
import type { HostMembership } from './host-membership.ts';
import type { ShardDirectory } from './shard-directory.ts';

export interface ShardLease {
  /** Empty if the last holder gave up the lease. */
  readonly host: string;
  readonly incarnation: string;
  /** Where the holder receives the shard's messages, if it is a replica without a cluster (replica-mail.ts). */
  readonly address?: string;
  /** True if it was given up with no work in flight, so the next holder need not resume its actors' effects. */
  readonly finished?: boolean;
  /** The revision of the object store that its writer had seen. */
  readonly seen?: number;
  readonly revision: number;
}

export interface LeasesOptions {
  readonly bucket: Bucket;
  /** A user's kind has its own set of shards. */
  readonly shardGroup?: string;
  readonly clock: Clock;
  readonly trace: Trace;
  readonly host: string;
  readonly incarnation: string;
  readonly address?: string;
  /** Gets every lease that the watch shows, also those of other shard groups. */
  readonly directory?: ShardDirectory;
  readonly hosts: HostMembership;
  readonly view: { readonly revision: number; readonly epoch: number };
  /** Needed with a selective view, which does not show this host's last commits. */
  readonly objects?: { readonly knownRevision: number };
  readonly onChange: () => void;
}

const HOSTS_PREFIX = 'shards';
/** Short, because paused shards cannot resume without the watch. */
const RETRY_DELAY = exponential(50, 500);

export class Leases {
  readonly byShard = new Map<number, ShardLease>();
  /** The bucket's revision when this host first loaded it. Every lease write increases the bucket's revision. */
  since: number | undefined;
  /** The number of lease writes that the watch has shown. It changes whenever a shard moves. */
  changes = 0;
  /** The holders, in any shard group that the first load has shown, whose lease does not show a recent release. */
  readonly undatedHolders: { readonly host: string; readonly shardGroup: string | undefined }[] = [];
  private readonly options: LeasesOptions;
  private readonly stopping = new AbortController();
  private current = false;

  constructor(options: LeasesOptions) {
    this.options = options;
  }

  /** False while the leases are being loaded. */
  get isCurrent(): boolean {
    return this.current;
  }

  /** Resolves when the existing leases are loaded. */
  start(): Promise<void> {
    return new Promise<void>((resolve, reject) => void this.watchLoop(resolve, reject));
  }

  stop(): void {
    this.stopping.abort();
  }

  /** True if the holder of a lease may still act on it. */
  isHeld({ host, incarnation }: ShardLease): boolean {
    return host !== '' && this.options.hosts.isAlive(host, incarnation);
  }

  isHeldByThisHost(lease: ShardLease | undefined): boolean {
    const { host, incarnation } = this.options;
    return lease?.host === host && lease.incarnation === incarnation;
  }

  /** True if the last holder has finished the effects of the records that the store has now. */
  isFinished(lease: ShardLease | undefined): boolean {
    return lease?.host === '' && lease.finished === true && (lease.seen ?? 0) >= this.options.view.epoch;
  }

  /** The highest revision of the object store that a lease names. */
  get highestSeen(): number {
    return Math.max(0, ...Array.from(this.byShard.values(), ({ seen = 0 }) => seen));
  }

  /** Acquires a shard's lease. Resolves to false if another host won or the outcome is unknown. */
  acquire(shard: number): Promise<boolean> {
    const { host, incarnation, address } = this.options;
    return this.write(shard, { host, incarnation, address });
  }

  /** Gives up a shard's lease. */
  giveUp(shard: number, finished: boolean): Promise<boolean> {
    return this.write(shard, { host: '', incarnation: this.options.incarnation, finished });
  }

  private async write(shard: number, holder: Omit<ShardLease, 'revision'>): Promise<boolean> {
    const { view, objects } = this.options;
    const value = { ...holder, seen: Math.max(view.revision, objects?.knownRevision ?? 0) };
    const expected = this.byShard.get(shard)?.revision ?? 0;
    try {
      const revision = await this.options.bucket.update(
        `${this.keyPrefix}.${shard}`,
        encode({ ...value, troupe: RELEASE }),
        expected,
      );
      this.cacheLease(shard, { ...value, revision });
      return true;
    } catch (error) {
      if (!hasCode(error, 'STALE_REVISION', 'UNSURE', 'UNAVAILABLE', 'TIMEOUT')) throw error;
      // A new store that has no room for the leases needs another setting, which the error names.
      if (value.host !== '' && this.since === 0 && isStoreFull(error)) throw error;
      if (error.code === 'STALE_REVISION') await this.reload(shard, expected);
      return false;
    }
  }

  /**
   * Reads the lease from the store's leader after a failed compare-and-set, because the watch is served by another
   * server that may never get the update. The result may be older: isolated servers can lose in-memory data.
   */
  private async reload(shard: number, staleRevision: number): Promise<void> {
    try {
      const entry = await this.options.bucket.get(`${this.keyPrefix}.${shard}`);
      // Drop the cached lease, unless the watch has delivered a newer one meanwhile.
      if (this.byShard.get(shard)?.revision === staleRevision) this.byShard.delete(shard);
      if (entry) this.tryApplyEntry(entry);
    } catch (error) {
      if (!hasCode(error, 'UNAVAILABLE', 'TIMEOUT')) throw error;
    }
  }

  private async watchLoop(onCurrent: () => void, onDenied: (error: Error) => void): Promise<void> {
    const { bucket, clock, trace, shardGroup } = this.options;
    const { signal } = this.stopping;
    const onError = (error: unknown) => {
      if (hasCode(error, 'FORBIDDEN')) onDenied(error);
      // A pod's connection is replaced at each renewal. If the watch cannot resume, the next failure is a warning.
      const level = this.current && hasCode(error, 'TIMEOUT') ? 'debug' : 'warn';
      trace.log(level, 'the lease watch closed', { message: String(error) });
    };
    await keepRunning({ clock, delayMs: RETRY_DELAY, onError }, signal, async (progressed) => {
      this.current = false;
      this.byShard.clear();
      const filter = shardGroup && `${shardGroup}.*`;
      for await (const event of bucket.watch({ signal, filter })) {
        progressed();
        if (event.type === 'entry') this.tryApplyEntry(event.entry);
        else {
          this.current = true;
          this.since ??= event.revision;
          onCurrent();
        }
        this.options.onChange();
      }
    });
    onCurrent();
  }

  /** Any client can write to the bucket, so invalid leases are ignored. */
  private tryApplyEntry(entry: Entry): void {
    try {
      this.applyEntry(entry);
    } catch (error) {
      this.options.trace.log('error', 'ignoring an invalid lease', {
        key: entry.key,
        message: String(error),
      });
    }
  }

  private applyEntry(entry: Entry): void {
    const [prefix = '', token = ''] = entry.key.split('.');
    this.changes += 1;
    const { directory } = this.options;
    if (prefix !== this.keyPrefix && this.since !== undefined && !directory) return;
    // A deleted key is a lease without a holder.
    const value = (entry.operation === 'put' ? decode(entry.value) : undefined) as
      | Partial<ShardLease & { troupe: number }>
      | undefined;
    const text = (given: unknown) => (typeof given === 'string' ? given : '');
    const lease = {
      host: text(value?.host),
      incarnation: text(value?.incarnation),
      address: isAddress(value?.address) ? value.address : undefined,
      finished: value?.finished === true,
      seen: Number.isSafeInteger(value?.seen) ? value!.seen : undefined,
      revision: entry.revision,
    };
    const id = { group: prefix === HOSTS_PREFIX ? undefined : prefix, shard: Number(token) };
    directory?.set(id, lease.host === '' ? undefined : lease);
    if (prefix === this.keyPrefix) this.cacheLease(Number(token), lease);
    const release = value?.troupe ?? 0;
    if (this.since === undefined && release < OLDEST_PEER) this.addUndated(lease.host, prefix);
  }

  private addUndated(host: string, prefix: string): void {
    const shardGroup = prefix === HOSTS_PREFIX ? undefined : prefix;
    const isListed = this.undatedHolders.some((one) => one.host === host && one.shardGroup === shardGroup);
    if (host !== '' && !isListed) this.undatedHolders.push({ host, shardGroup });
  }

  private get keyPrefix(): string {
    return this.options.shardGroup ?? HOSTS_PREFIX;
  }

  private cacheLease(shard: number, lease: ShardLease): void {
    const known = this.byShard.get(shard);
    if (!known || lease.revision > known.revision) this.byShard.set(shard, lease);
  }
}
