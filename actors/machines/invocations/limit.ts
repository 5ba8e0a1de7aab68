// One option of `concurrency` in one replica: a semaphore that breaks its own deadlocks.
//
// Waits form a cycle if they lead from a holder back to work of its kind, which needs a permit too. That is a deadlock
// once every holder awaits an actor, and one of them then gives up its permit. A holder can also wait for what Troupe
// does not see, such as a connection that a waiting invocation keeps. So a queue that stands still counts as well.
// No probe follows a wait through an app's handles, so such a queue is also the only sign of that cycle.

import type { Clock, Timer } from '../../../messaging/ports.ts';

/** How long the queue may stand still. It is four times as long for each holder above the limit. */
const STALL_MS = 10_000;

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
  readonly clock: Pick<Clock, 'after'>;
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
    if (this.holders.has(claim)) return true;
    const line = hasStarted ? this.continuing : (this.lines.get(lineOf(claim)) ?? new Map());
    if (!hasStarted) this.lines.set(lineOf(claim), line);
    line.set(claim, { claim, arrival: this.arrivals++, onAdmitted });
    this.breakDeadlock();
    return false;
  }

  leave(claim: Claim): void {
    // A holder that leaves during its wait makes room for what it may be waiting for.
    const waiter = this.waiting.has(claim) ? claim : undefined;
    this.holders.delete(claim);
    this.dequeue(claim);
    const next = this.holders.size < this.size && this.next(waiter);
    if (next) this.admit(next);
    this.onRunning(claim);
  }

  onWaiting(claim: Claim, giveUp: () => void, isUnfollowed = false): void {
    if (isUnfollowed && this.holders.has(claim)) this.unfollowed.add(claim);
    if (this.holders.has(claim)) this.waiting.set(claim, giveUp);
    this.breakDeadlock();
  }

  onCycle(claim: Claim): void {
    this.inCycle.add(claim);
    this.breakDeadlock();
  }

  onRunning(claim: Claim): void {
    this.waiting.delete(claim);
    this.unfollowed.delete(claim);
    this.inCycle.delete(claim);
    this.breakDeadlock();
  }

  private breakDeadlock(): void {
    const isQueued = this.lines.size + this.continuing.size > 0;
    const hasCycle = isQueued && this.inCycle.size > 0 && this.waiting.size > 0;
    if (!isQueued) this.blockedKinds.clear();
    if (hasCycle && this.waiting.size === this.holders.size) this.freePermit();
    else if (!hasCycle && this.continuing.size === 0 && !this.suspect()) this.endStall();
    else {
      const excess = Math.max(0, this.holders.size - this.size);
      this.stall ??= this.host.clock.after(STALL_MS * 4 ** excess, () => this.onStalled());
    }
  }

  /** While every holder waits: queued work with another name, which one of them may await without a probe. */
  private suspect(): Claim | undefined {
    if (this.waiting.size < this.holders.size) return undefined;
    for (const line of this.lines.values()) {
      const claim = line.keys().next().value!;
      if (!claim.isCalled && claim.isHandler !== false) continue;
      for (const { name } of this.unfollowed) if (name !== claim.name) return claim;
    }
    return undefined;
  }

  private freePermit(): void {
    const all = [...this.waiting];
    const [, giveUp] = all.find(([claim]) => this.inCycle.has(claim)) ?? all[0]!;
    giveUp();
  }

  private onStalled(): void {
    this.endStall();
    const [first] = this.continuing.values();
    const suspect = first ? undefined : this.suspect();
    if (suspect) return void this.onCycle(suspect);
    if (!first) return void this.freePermit();
    this.host.onExceeded(first.claim);
    this.admit(first);
    this.breakDeadlock();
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
    const heads = Array.from(this.lines.values(), (line) => line.values().next().value!);
    heads.sort((left, right) => left.arrival - right.arrival);
    const called = this.inCycle.size > 0 ? heads.filter(({ claim }) => claim.isCalled) : [];
    const preferred = called.length > 0 ? called : heads;
    return preferred.find(({ claim }) => claim.name !== waiter?.name) ?? preferred[0];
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

function lineOf({ name, isCalled }: Claim): string {
  return `${isCalled} ${name}`;
}
