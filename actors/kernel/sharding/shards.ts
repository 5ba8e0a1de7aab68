// Which shards this host holds. Rendezvous hashing over the hosts that serve says who should hold a shard; the claim in
// the leases bucket says who does. A host takes what it should hold once nobody living holds it. What another should
// hold it *releases*: it takes nothing new for the shard, finishes what it has, and only then gives the claim back, so
// that the next holder finds nothing half done. On doubt it lets go of everything first and asks later.
import { hashOf } from '../../../messaging/identity.ts';
import type { Clock, Trace } from '../../../messaging/ports.ts';
import type { KernelLimits } from '../limits.ts';
import type { Hosts } from './hosts.ts';
import type { Claim, Leases } from './leases.ts';

export interface ShardsOptions {
  readonly hosts: Hosts;
  readonly leases: Leases;
  readonly clock: Clock;
  readonly trace: Trace;
  readonly host: string;
  readonly limits: KernelLimits;
  /** Of the hosts that serve, those that can read what is stored. */
  readonly able: (serving: readonly string[]) => readonly string[];
  /** Begin to act for the shard. `finished`: its last holder left nothing under way. */
  readonly onTake: (shard: number, finished: boolean) => void;
  /** Take nothing new for the shard and finish what there is; resolves when that is done, or has taken too long. */
  readonly onRelease: (shard: number) => Promise<void>;
  /** True when nothing waits or is under way for the shard. */
  readonly isIdle: (shard: number) => boolean;
  /** Stop acting for the shard, at once. */
  readonly onDrop: (shard: number) => void;
}

export class Shards {
  private readonly options: ShardsOptions;
  private readonly held = new Set<number>();
  private readonly busy = new Set<number>();
  private readonly releasing = new Set<number>();
  /** Monotonic time at which somebody else took what this host held. */
  private readonly lostAt = new Map<number, number>();
  /** …and since when somebody else has said that it does not hold what it seems to have claimed. */
  private readonly deniedAt = new Map<number, number>();
  /** Claims and hand-overs on their way. */
  private readonly underWay = new Set<Promise<void>>();
  private preferences: { names: string; hosts: (string | undefined)[] } | undefined;
  private scheduled = false;
  private stopped = false;
  private abandoned = false;

  constructor(options: ShardsOptions) {
    this.options = options;
  }

  /** True while this host may act for the shard. */
  holds(shard: number): boolean {
    return this.held.has(shard) && this.options.hosts.fresh;
  }

  /** True while it may also begin something new for it. */
  accepts(shard: number): boolean {
    return this.holds(shard) && !this.releasing.has(shard);
  }

  /** True while the shard is held, even when this host may not act on it for the moment. */
  has(shard: number): boolean {
    return this.held.has(shard);
  }

  get count(): number {
    return this.held.size;
  }

  get all(): number[] {
    return [...this.held];
  }

  /** Something has changed: look again, once for all that changes in this turn. */
  consider(): void {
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

  /** Takes and gives back until held and wanted agree; the returned promise is for the first round. */
  async balance(): Promise<void> {
    const { hosts, leases, limits, able, host } = this.options;
    if (!hosts.fresh) return this.letGo();
    if (!leases.isCurrent) return;
    const preferences = this.preferencesOf(able(hosts.serving()));
    const work: Promise<void>[] = [];
    for (let shard = 0; shard < limits.shards; shard += 1) {
      const claim = leases.claims.get(shard);
      const claimedByMe = leases.isMine(claim);
      if (this.held.has(shard) && claim && !claimedByMe) this.lose(shard);
      if (this.busy.has(shard)) continue;
      const mine = preferences[shard] === host;
      if (this.held.has(shard)) {
        if (!mine) work.push(this.give(shard));
        else if (!claim) work.push(this.take(shard));
      } else if (mine && !this.isAnothers(shard, claim) && !this.isTooSoon(shard)) {
        // Also what we seem to have claimed: only a new write shows that nobody else has since.
        work.push(this.take(shard));
      } else if (claimedByMe) {
        // The write that gave it back was lost: while the claim stands and we live, nobody else may take it.
        work.push(this.give(shard));
      }
    }
    if (work.length > 0) await Promise.all(work);
  }

  /** Who should hold each shard; worked out anew when somebody comes or goes, not at each heartbeat. */
  private preferencesOf(serving: readonly string[]): readonly (string | undefined)[] {
    const names = serving.join();
    if (this.preferences?.names !== names) {
      const length = this.options.limits.shards;
      this.preferences = { names, hosts: Array.from({ length }, (_, shard) => preferred(shard, serving)) };
    }
    return this.preferences.hosts;
  }

  /** This host may not act: everything is dropped at once, and taken anew, by a write, when it may. */
  letGo(): void {
    if (this.held.size === 0) return;
    this.options.trace.log('warn', 'cannot confirm shard ownership: releasing all shards', {
      held: this.held.size,
    });
    for (const shard of [...this.held]) this.drop(shard);
  }

  /** Releases everything and tells the others. */
  async stop(): Promise<void> {
    this.stopped = true;
    for (const shard of this.held) if (!this.busy.has(shard)) void this.give(shard);
    await Promise.all(this.underWay);
  }

  /** Forgets everything without a word, as a crash does. */
  abandon(): void {
    this.stopped = true;
    this.abandoned = true;
    this.held.clear();
  }

  /**
   * Whether a living host has claimed the shard. One that says for as long as a lease that it does not hold it was
   * told of another claim than we were: servers of a NATS cluster may disagree for ever, and nobody would act for it.
   */
  private isAnothers(shard: number, claim: Claim | undefined): boolean {
    const { hosts, leases, clock, limits } = this.options;
    const isHeld = claim !== undefined && !leases.isMine(claim) && leases.isHeld(claim);
    if (!isHeld || !hosts.denies(claim.host, claim.incarnation, shard)) {
      this.deniedAt.delete(shard);
      return isHeld;
    }
    const since = this.deniedAt.get(shard) ?? clock.monotonic();
    this.deniedAt.set(shard, since);
    return clock.monotonic() - since < limits.leaseMs;
  }

  private take(shard: number): Promise<void> {
    return this.attend(this.claim(shard));
  }

  private async claim(shard: number): Promise<void> {
    const { leases } = this.options;
    const before = leases.claims.get(shard);
    const finished = before?.host === '' && before.finished === true;
    this.busy.add(shard);
    const taken = await leases.claim(shard).finally(() => this.busy.delete(shard));
    if (!taken) this.drop(shard);
    else if (!this.stopped) this.begin(shard, finished);
    else if (!this.abandoned) await this.release(shard, finished);
  }

  private give(shard: number): Promise<void> {
    return this.attend(this.release(shard, false));
  }

  private attend(work: Promise<void>): Promise<void> {
    const done = work.finally(() => this.underWay.delete(done));
    this.underWay.add(done);
    return done;
  }

  /** `finished`: that nothing was under way when it was claimed, where it was not held since. */
  private async release(shard: number, finished: boolean): Promise<void> {
    this.busy.add(shard);
    try {
      if (this.held.has(shard)) {
        this.releasing.add(shard);
        await this.options.onRelease(shard);
        // Seen in the same turn in which it is dropped, so that nothing can begin in between.
        finished = this.holds(shard) && this.options.isIdle(shard);
        this.drop(shard);
      }
      await this.options.leases.giveBack(shard, finished);
    } finally {
      this.releasing.delete(shard);
      this.busy.delete(shard);
    }
  }

  private begin(shard: number, finished: boolean): void {
    if (this.held.has(shard)) return;
    this.held.add(shard);
    this.options.onTake(shard, finished);
  }

  /** Somebody else has claimed it, who does not take this host for alive. */
  private lose(shard: number): void {
    this.lostAt.set(shard, this.options.clock.monotonic());
    this.drop(shard);
  }

  /** Two hosts that do not hear each other must not take a shard from each other without end. */
  private isTooSoon(shard: number): boolean {
    const { clock, limits } = this.options;
    const lostAt = this.lostAt.get(shard);
    return lostAt !== undefined && clock.monotonic() - lostAt < limits.heartbeatMs;
  }

  private drop(shard: number): void {
    this.releasing.delete(shard);
    if (this.held.delete(shard)) this.options.onDrop(shard);
  }
}

/** Rendezvous hashing: every host that knows the same living hosts gives the same answer. */
export function preferred(shard: number, living: readonly string[]): string | undefined {
  let best: string | undefined;
  let most = -1;
  for (const host of living) {
    const score = mix(hashOf(`${host}/${shard}`));
    if (score > most || (score === most && host < best!)) [best, most] = [host, score];
  }
  return best;
}

/** Spreads the entropy of a hash over all its bits. */
function mix(hash: number): number {
  const first = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  const second = Math.imul(first ^ (first >>> 13), 0xc2b2ae35);
  return (second ^ (second >>> 16)) >>> 0;
}
