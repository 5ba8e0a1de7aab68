// Balances the shards that this host holds. The names of the serving hosts give each shard's desired owner (owners.ts),
// and its lease gives the actual one. A host acquires a desired shard once no running host holds it. To hand over a
// shard, it stops accepting new work, drains the work in flight and only then gives up the lease, so the next owner
// finds nothing half done. Work that takes longer delays the start of the handover (departures.ts).
//
// A host whose heartbeat was late pauses its shards, because another host may have taken them. It keeps their
// activations, mailboxes and running work. When its heartbeats return, it writes each lease again with a
// compare-and-set. A shard resumes if that write succeeds, and is dropped only if the lease names another host.
import type { Clock, Trace } from '../../../messaging/ports.ts';
import type { RuntimeLimits } from '../limits.ts';
import type { Departures } from './departures.ts';
import type { HostMembership } from './host-membership.ts';
import type { Leases, ShardLease } from './leases.ts';
import { evenOwners, preferredHost } from './owners.ts';

export interface ShardsOptions {
  readonly hosts: HostMembership;
  readonly leases: Leases;
  readonly clock: Clock;
  readonly trace: Trace;
  readonly host: string;
  readonly limits: RuntimeLimits;
  /** Filters the serving hosts to those that can read all stored records. */
  readonly capableHosts: (serving: readonly string[]) => readonly string[];
  /** True for the replicas of a user's kind, whose CPU limits their actors. */
  readonly hasEvenShares?: () => boolean;
  /** The shard of the built-in kinds whose owner runs the indexer, if all serving hosts give it a smaller share. */
  readonly indexerShard?: () => number | undefined;
  /** The owners, among these hosts, that take the place of those from rendezvous hashing. */
  readonly movedOwners?: (hosts: readonly string[]) => ReadonlyMap<number, string | undefined> | undefined;
  readonly departures: Departures;
  /** True if this host cannot serve all actors of the shard, so its move does not wait for running work. */
  readonly isUrgent: (shard: number) => boolean;
  /** Starts serving the shard. `finished` is true if the previous owner left no work in flight. */
  readonly onAcquire: (shard: number, finished: boolean) => void;
  /** Stops accepting work for the shard and drains it. Resolves when it is drained, or after a timeout. */
  readonly onHandover: (shard: number) => Promise<void>;
  /** True if the shard has no queued messages, and no effects that its next owner must run. */
  readonly isIdle: (shard: number) => boolean;
  /** The shard's lease is confirmed. `wasMissing` if the store had lost it, so another host may have held it. */
  readonly onResume: (shard: number, wasMissing: boolean) => void;
  /** Stops serving the shard immediately. */
  readonly onDrop: (shard: number) => void;
}

export class Shards {
  /** `lost` counts the shards that other hosts have taken without a handover. */
  readonly counts = { pauses: 0, lost: 0 };
  private readonly options: ShardsOptions;
  private readonly held = new Set<number>();
  private readonly busy = new Set<number>();
  private readonly handingOver = new Set<number>();
  /** Held shards whose lease has not been written since the last pause began. */
  private readonly unconfirmed = new Set<number>();
  /** Held shards whose lease the store has lost since this host last confirmed it. */
  private readonly missing = new Set<number>();
  /** By shard, the work that waits for the end of a pause. */
  private readonly waiting = new Map<number, { readonly promise: Promise<void>; resolve(): void }>();
  /** By shard, the monotonic time at which another host took it from this one. */
  private readonly lostAt = new Map<number, number>();
  /** By shard, the monotonic time since which the lease holder's heartbeats have not listed it. */
  private readonly disownedAt = new Map<number, number>();
  /** Acquisitions and handovers in flight. */
  private readonly inFlight = new Set<Promise<void>>();
  private preferences: { names: string; hosts: (string | undefined)[] } | undefined;
  private scheduled = false;
  private stopped = false;
  private abandoned = false;

  constructor(options: ShardsOptions) {
    this.options = options;
  }

  /** True while this host may act for the shard. */
  holds(shard: number): boolean {
    return this.held.has(shard) && !this.unconfirmed.has(shard) && this.options.hosts.hasRecentHeartbeat;
  }

  /** True while this host takes new work for the shard. The work waits if the shard is paused. */
  accepts(shard: number): boolean {
    return this.held.has(shard) && !this.handingOver.has(shard);
  }

  /** Returns a promise only if the shard is paused. It resolves when the shard resumes or is dropped. */
  untilResumed(shard: number): Promise<void> | undefined {
    if (!this.held.has(shard) || this.holds(shard)) return undefined;
    if (!this.waiting.has(shard)) {
      let resolve = () => {};
      const promise = new Promise<void>((done) => {
        resolve = done;
      });
      this.waiting.set(shard, { promise, resolve });
    }
    return this.waiting.get(shard)!.promise;
  }

  /** True while the shard is held, even if it is paused. */
  has(shard: number): boolean {
    return this.held.has(shard);
  }

  /** True if any shard is paused. */
  get hasPaused(): boolean {
    return this.unconfirmed.size > 0 || !this.options.hosts.hasRecentHeartbeat;
  }

  get count(): number {
    return this.held.size;
  }

  get all(): number[] {
    return [...this.held];
  }

  /** Schedules one rebalance for all changes in this turn of the event loop. */
  scheduleBalance(): void {
    if (this.scheduled || this.stopped) return;
    this.scheduled = true;
    this.options.clock.after(0, () => {
      this.scheduled = false;
      if (!this.stopped) void this.balanceSafely();
    });
  }

  private async balanceSafely(): Promise<void> {
    try {
      await this.balance();
    } catch (error) {
      this.options.trace.log('warn', 'failed to rebalance shards', { message: String(error) });
    }
  }

  /** Acquires and hands over shards to match the desired owners. The returned promise covers one round. */
  async balance(): Promise<void> {
    const { hosts, leases, limits, capableHosts, host, departures, isUrgent } = this.options;
    if (!leases.isCurrent) return;
    for (const shard of this.held) this.dropIfTaken(shard);
    if (!hosts.hasRecentHeartbeat) return;
    const capable = capableHosts(hosts.serving());
    const [preferences, moved] = [this.preferencesOf(capable), this.options.movedOwners?.(capable)];
    const work: Promise<void>[] = [];
    const hasDepartures = departures.isActive;
    for (let shard = 0; shard < limits.shards; shard += 1) {
      const lease = leases.byShard.get(shard);
      const isLeasedHere = leases.isHeldByThisHost(lease);
      if (this.busy.has(shard)) continue;
      const isPreferredHere = (moved?.get(shard) ?? preferences[shard]) === host;
      if (this.held.has(shard)) {
        if (isPreferredHere && hasDepartures) departures.cancel(shard);
        const stays = isPreferredHere || !(departures.mayLeave(shard) || isUrgent(shard));
        const mustConfirm = this.unconfirmed.has(shard) || (stays && !isLeasedHere);
        if (mustConfirm) work.push(this.track(this.acquire(shard)));
        else if (!stays) work.push(this.track(this.handOver(shard)));
      } else if (isPreferredHere && !this.isHeldByOther(shard, lease) && !this.isRecentlyLost(shard)) {
        // Also rewrite a lease that seems to be ours: only a successful write proves that no other host has taken it.
        work.push(this.track(this.acquire(shard)));
      } else if (isLeasedHere) {
        // The handover's write was lost. Retry it, because no other host can take the shard while this live host has
        // the lease.
        work.push(this.track(this.handOver(shard)));
      }
    }
    if (work.length > 0) await Promise.all(work);
  }

  /** The desired owner of each shard. It is recomputed when the membership changes, not on each heartbeat. */
  private preferencesOf(serving: readonly string[]): readonly (string | undefined)[] {
    const isEven = this.options.hasEvenShares?.() === true;
    const indexerShard = this.options.indexerShard?.();
    const names = `${isEven} ${indexerShard} ${serving.join()}`;
    if (this.preferences?.names !== names) {
      const length = this.options.limits.shards;
      const indexer = indexerShard === undefined ? undefined : preferredHost(indexerShard, serving);
      const hosts = isEven
        ? evenOwners(length, serving, indexer)
        : Array.from({ length }, (_, shard) => preferredHost(shard, serving));
      this.preferences = { names, hosts };
    }
    return this.preferences.hosts;
  }

  /** Pauses each shard until its lease has been written again. */
  pause(): void {
    this.counts.pauses += 1;
    if (this.held.size > this.unconfirmed.size) {
      const fields = { held: this.held.size };
      this.options.trace.log('warn', 'heartbeats were late: pausing until the leases are confirmed', fields);
    }
    for (const shard of this.held) this.unconfirmed.add(shard);
    this.scheduleBalance();
  }

  /** Hands over all shards and gives up their leases. */
  async stop(): Promise<void> {
    this.stopped = true;
    for (const shard of this.held) if (!this.busy.has(shard)) void this.track(this.handOver(shard));
    await Promise.all(this.inFlight);
  }

  /** Drops all shards without giving up their leases, like a crash. */
  abandon(): void {
    this.stopped = true;
    this.abandoned = true;
    this.held.clear();
    for (const shard of this.waiting.keys()) this.wake(shard);
  }

  /**
   * True if another running host has the lease. The lease is ignored once that host's heartbeats have not listed the
   * shard for a whole lease period: NATS servers can disagree permanently, and the shard would have no owner.
   */
  private isHeldByOther(shard: number, lease: ShardLease | undefined): boolean {
    const { hosts, leases, clock, limits } = this.options;
    const isHeld = lease !== undefined && !leases.isHeldByThisHost(lease) && leases.isHeld(lease);
    if (!isHeld || !hosts.disownsShard(lease.host, lease.incarnation, shard)) {
      this.disownedAt.delete(shard);
      return isHeld;
    }
    const since = this.disownedAt.get(shard) ?? clock.monotonic();
    this.disownedAt.set(shard, since);
    return clock.monotonic() - since < limits.leaseMs;
  }

  private async acquire(shard: number): Promise<void> {
    const { leases } = this.options;
    const before = leases.byShard.get(shard);
    const finished = leases.isFinished(before);
    const { pauses } = this.counts;
    if (this.held.has(shard) && isMissing(before)) this.missing.add(shard);
    this.busy.add(shard);
    const taken = await leases.acquire(shard).finally(() => this.busy.delete(shard));
    if (!taken) this.dropIfTaken(shard);
    // A write that started before the last pause says nothing about that pause.
    else if (!this.stopped) this.activate(shard, finished, pauses === this.counts.pauses);
    if (!this.stopped || this.abandoned) return;
    if (taken) await this.handOver(shard, finished);
    else this.drop(shard);
  }

  private track(work: Promise<void>): Promise<void> {
    const done = work.finally(() => this.inFlight.delete(done));
    this.inFlight.add(done);
    return done;
  }

  /** Pass `finished` for a shard that was acquired but never served, to keep the previous owner's flag. */
  private async handOver(shard: number, finished = false): Promise<void> {
    this.busy.add(shard);
    try {
      if (this.held.has(shard)) {
        this.handingOver.add(shard);
        await this.options.onHandover(shard);
        // Checked in the same turn as the drop, so that no work can start in between.
        finished = this.holds(shard) && this.options.isIdle(shard);
        this.drop(shard);
      }
      await this.options.leases.giveUp(shard, finished);
    } finally {
      this.handingOver.delete(shard);
      this.busy.delete(shard);
    }
  }

  private activate(shard: number, finished: boolean, isConfirmed: boolean): void {
    if (!this.held.has(shard)) {
      this.held.add(shard);
      this.options.onAcquire(shard, finished);
    }
    if (!isConfirmed) {
      this.unconfirmed.add(shard);
      this.scheduleBalance();
      return;
    }
    const wasMissing = this.missing.delete(shard);
    if (this.unconfirmed.delete(shard)) this.options.onResume(shard, wasMissing);
    this.wake(shard);
  }

  private wake(shard: number): void {
    this.waiting.get(shard)?.resolve();
    this.waiting.delete(shard);
  }

  /** Drops a held shard whose lease was taken by a host that considered this one dead. */
  private dropIfTaken(shard: number): void {
    const { leases, clock } = this.options;
    const lease = leases.byShard.get(shard);
    if (!this.held.has(shard) || isMissing(lease) || leases.isHeldByThisHost(lease)) return;
    this.counts.lost += 1;
    this.lostAt.set(shard, clock.monotonic());
    this.drop(shard);
  }

  /** Delays reacquiring a lost shard, so that two partitioned hosts do not keep taking it from each other. */
  private isRecentlyLost(shard: number): boolean {
    const { clock, limits } = this.options;
    const lostAt = this.lostAt.get(shard);
    return lostAt !== undefined && clock.monotonic() - lostAt < limits.heartbeatMs;
  }

  private drop(shard: number): void {
    this.handingOver.delete(shard);
    this.unconfirmed.delete(shard);
    this.missing.delete(shard);
    if (this.held.delete(shard)) this.options.onDrop(shard);
    this.options.departures.cancel(shard);
    this.wake(shard);
  }
}

/** True if the store has no lease, or it was deleted. A lease that was given up still names an incarnation. */
function isMissing(lease: ShardLease | undefined): boolean {
  return lease === undefined || lease.incarnation === '';
}
