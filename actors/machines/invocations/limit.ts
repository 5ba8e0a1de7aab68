// One option of `concurrency` in one replica: a semaphore that breaks its own deadlocks.
//
// Waits form a cycle if they lead from a holder back to work of its kind, which needs a permit too. That is a deadlock
// once every holder awaits an actor. A holder can also wait for what Troupe does not see, such as a connection that a
// waiting invocation keeps, so a queue that stands still counts as well. Until that backlog has ended, every holder
// whose wait is known to lead back gives up its permit.
//
// A cycle through another kind takes time to find: a probe must follow it, or the queue must stand still if it passes
// through an app's handles. So that this time is spent once, later holders with the same name are presumed to lead
// back too. That can be wrong, so they only lend their permits: they stay holders, and make room only for work with
// another name that an actor may await. Lending therefore never starts more than `size` invocations of one name.

import type { Clock, Timer } from '../../../messaging/ports.ts';

/** How long the queue may stand still. It is four times as long for each holder above the limit. */
const STALL_MS = 10_000;
/** How long a name still lends after its last loan. It is longer where the cycle takes longer to find again. */
const LENDING_MS = { followed: 1_000, unfollowed: 60_000 };

export interface Claim {
  /** The key of the actor. */
  readonly key: string;
  /** The name of the handler or logic. */
  readonly name: string;
  /** True for a handler that another actor has called. */
  readonly isCalled: boolean;
  /** False for the logic of a machine, which does not store who awaits it. */
  readonly isHandler?: boolean;
}

export interface LimitHost {
  readonly clock: Pick<Clock, 'after' | 'monotonic'>;
  /** The claim runs above the limit. */
  onExceeded(claim: Claim): void;
}

interface Queued {
  readonly claim: Claim;
  readonly arrival: number;
  onAdmitted(): void;
}

export class Limit {
  readonly size: number;
  /** The name of the logic, unless this is the total. */
  readonly logic: string | undefined;
  readonly holders = new Set<Claim>();
  /** The other kinds whose holders await queued work, and so wait for these holders. It is cleared with the queue. */
  readonly blockedKinds = new Set<string>();
  private readonly host: LimitHost;
  /** The holders that await an actor, each with the function that gives up its permit. */
  private readonly waiting = new Map<Claim, () => void>();
  /** Those of them whose wait may lead through an app's handles. */
  private readonly unfollowed = new Set<Claim>();
  /** The holders that await work of their kind, and the queued work that such a holder awaits. */
  private readonly inCycle = new Set<Claim>();
  /** The work that has given up its permit, and has its answer. It goes first. */
  private readonly continuing = new Map<Claim, Queued>();
  /** The work that has not started, by `isCalled` and name. */
  private readonly lines = new Map<string, Map<Claim, Queued>>();
  /** The work that has given up its permit in a deadlock, and still awaits its answer. */
  private readonly released = new Set<Claim>();
  /** The names of the holders that lend their permits while they wait. */
  private readonly lending = new Set<string>();
  private lendingMs = 0;
  /** The monotonic time at which a permit was last on loan. */
  private lentAt = 0;
  /** From the detection of a deadlock until no work is queued or released. */
  private isDeadlocked = false;
  /** True during `settle`, which a holder that gives up its permit calls again. */
  private isSettling = false;
  private arrivals = 0;
  private stall: Timer | undefined;

  constructor(host: LimitHost, size: number, logic?: string) {
    this.host = host;
    this.size = size;
    this.logic = logic;
  }

  /** Returns true if it holds a permit now. Otherwise `onAdmitted` follows, unless it leaves first. */
  enter(claim: Claim, hasStarted: boolean, onAdmitted: () => void): boolean {
    if (this.holders.size < this.size) this.holders.add(claim);
    // A lender that has its answer waits for the end of the loan.
    else if (this.lending.size > 0 && this.used() > this.size) this.holders.delete(claim);
    if (this.holders.has(claim)) return true;
    const line = hasStarted ? this.continuing : (this.lines.get(lineOf(claim)) ?? new Map());
    if (!hasStarted) this.lines.set(lineOf(claim), line);
    line.set(claim, { claim, arrival: this.arrivals++, onAdmitted });
    this.settle();
    return false;
  }

  leave(claim: Claim): void {
    // A holder that leaves during its wait makes room for what it may be waiting for.
    const waiter = this.waiting.has(claim) ? claim : undefined;
    this.expireLending();
    this.holders.delete(claim);
    this.dequeue(claim);
    const next = this.holders.size < this.size && this.next(waiter);
    if (next) this.admit(next);
    this.onRunning(claim);
  }

  onWaiting(claim: Claim, giveUp: () => void, isUnfollowed = false): void {
    if (isUnfollowed && this.holders.has(claim)) this.unfollowed.add(claim);
    if (this.holders.has(claim)) this.waiting.set(claim, giveUp);
    this.settle();
  }

  onCycle(claim: Claim): void {
    this.inCycle.add(claim);
    this.settle();
  }

  /** A probe has passed these actors, and then found this queued work. */
  onProbed(claim: Claim, keys: readonly string[]): void {
    for (const holder of this.waiting.keys()) if (keys.includes(holder.key)) this.inCycle.add(holder);
    this.onCycle(claim);
  }

  onRunning(claim: Claim): void {
    this.released.delete(claim);
    this.waiting.delete(claim);
    this.unfollowed.delete(claim);
    this.inCycle.delete(claim);
    this.settle();
  }

  private get isQueued(): boolean {
    return this.lines.size + this.continuing.size > 0;
  }

  private get hasCycle(): boolean {
    return this.isQueued && this.inCycle.size > 0 && this.waiting.size > 0;
  }

  /** The holders whose wait is known to lead back. */
  private get leadingBack(): Claim[] {
    return [...this.waiting.keys()].filter((claim) => this.inCycle.has(claim));
  }

  /** The number of holders, without those that would lend to work with this name. */
  private used(borrower?: string): number {
    let count = this.holders.size;
    for (const { name } of this.waiting.keys()) if (name !== borrower && this.lending.has(name)) count -= 1;
    return count;
  }

  /** Follows every change. `isStalled` makes a cycle count as a deadlock although some holders seem to run. */
  private settle(isStalled = false): void {
    if (this.isSettling) return;
    this.isSettling = true;
    this.expireLending();
    if (isStalled) this.breakDeadlock();
    if (this.isDeadlocked && this.isQueued) this.release(this.leadingBack);
    this.lend();
    while (this.hasCycle && this.waiting.size === this.holders.size) this.breakDeadlock();
    this.isSettling = false;
    if (!this.isQueued) this.blockedKinds.clear();
    if (!this.isQueued && this.released.size === 0) this.isDeadlocked = false;
    if (!this.hasCycle && this.continuing.size === 0 && !this.suspect()) this.endStall();
    else
      this.stall ??= this.host.clock.after(STALL_MS * 4 ** Math.max(0, this.used() - this.size), () =>
        this.onStalled(),
      );
  }

  /** No holder is known to lead back if the cycle passes through another limit, such as that of another replica. */
  private breakDeadlock(): void {
    this.isDeadlocked = true;
    const known = this.leadingBack;
    const causes = known.length > 0 ? known : [...this.waiting.keys()];
    // A handler's own wait for its kind is seen at once, so nothing has to be presumed of later ones.
    const wasSeenAtOnce = [...this.inCycle].every((claim) => claim.isHandler && this.holders.has(claim));
    if (!wasSeenAtOnce) this.startLending(causes, LENDING_MS.followed);
    this.release(known);
    if (!this.lend() && known.length === 0) this.release(causes.slice(0, 1));
  }

  private release(holders: readonly Claim[]): void {
    for (const claim of holders) {
      this.waiting.get(claim)?.();
      this.released.add(claim);
    }
  }

  private startLending(holders: Iterable<Claim>, forMs: number): void {
    // The limit of one logic has no work with another name.
    if (this.logic !== undefined) return;
    this.lendingMs = this.lending.size > 0 ? Math.max(this.lendingMs, forMs) : forMs;
    this.lentAt = this.host.clock.monotonic();
    for (const { name } of holders) this.lending.add(name);
  }

  private expireLending(): void {
    if (this.lending.size === 0) return;
    const nowMs = this.host.clock.monotonic();
    if (this.holders.size > this.size || this.released.size > 0) this.lentAt = nowMs;
    else if (nowMs - this.lentAt > this.lendingMs) this.lending.clear();
  }

  /** Admits the work for which lenders make room. Returns true if there was any. */
  private lend(): boolean {
    if (this.lending.size === 0) return false;
    const before = this.holders.size;
    const mayBorrow = ({ claim }: Queued) => mayBeAwaited(claim) && this.used(claim.name) < this.size;
    while (this.used() < this.size) {
      const [next = this.heads().find(mayBorrow)] = this.continuing.values();
      if (!next) break;
      this.admit(next);
    }
    return this.holders.size > before;
  }

  /** While every holder waits: queued work with another name, which one of them may await without a probe. */
  private suspect(): Claim | undefined {
    if (this.waiting.size < this.holders.size) return undefined;
    for (const line of this.lines.values()) {
      const claim = line.keys().next().value!;
      if (!mayBeAwaited(claim)) continue;
      for (const { name } of this.unfollowed) if (name !== claim.name) return claim;
    }
    return undefined;
  }

  private onStalled(): void {
    this.endStall();
    const [first] = this.continuing.values();
    const suspect = this.suspect();
    if (first) {
      this.host.onExceeded(first.claim);
      this.admit(first);
    } else if (suspect) {
      this.startLending(this.unfollowed, LENDING_MS.unfollowed);
      if (!this.lend()) this.inCycle.add(suspect);
    }
    this.settle(!first && !suspect);
  }

  private endStall(): void {
    this.stall?.cancel();
    this.stall = undefined;
  }

  /** In order of arrival, except that work which can end a cycle goes before work that would only join it. */
  private next(waiter: Claim | undefined): Queued | undefined {
    for (const queued of this.continuing.values()) return queued;
    for (const claim of this.inCycle) {
      const awaited = this.lines.get(lineOf(claim))?.get(claim);
      if (awaited) return awaited;
    }
    const heads = this.heads();
    const called = this.inCycle.size > 0 ? heads.filter(({ claim }) => claim.isCalled) : [];
    const preferred = called.length > 0 ? called : heads;
    return preferred.find(({ claim }) => claim.name !== waiter?.name) ?? preferred[0];
  }

  /** The first of each line, in order of arrival. */
  private heads(): Queued[] {
    const heads = Array.from(this.lines.values(), (line) => line.values().next().value!);
    return heads.sort((left, right) => left.arrival - right.arrival);
  }

  private admit({ claim, onAdmitted }: Queued): void {
    this.holders.add(claim);
    this.dequeue(claim);
    this.endStall();
    // A chain of invocations that end at once must not deepen the stack.
    void Promise.resolve().then(onAdmitted);
  }

  private dequeue(claim: Claim): void {
    this.continuing.delete(claim);
    const line = this.lines.get(lineOf(claim));
    if (line?.delete(claim) && line.size === 0) this.lines.delete(lineOf(claim));
  }
}

function mayBeAwaited({ isCalled, isHandler }: Claim): boolean {
  return isCalled || isHandler === false;
}

function lineOf({ name, isCalled }: Claim): string {
  return `${isCalled} ${name}`;
}
