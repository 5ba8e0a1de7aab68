// Limits the number of a kind's invocations that run in this process. The others wait, in order of arrival.
//
// An invocation that awaits another actor may hold the permit that this actor needs in order to answer. It may also do
// other work meanwhile, which the limit must bound, and which cannot be told from waiting. So it takes these steps:
//
// 1. It keeps its permit, but lends it to work that an actor may be waiting for (limit.ts).
// 2. If it awaits a handler of its own kind, which is known to need a permit, it gives the permit up at once. Otherwise
//    it does so after `KEEP_MS`, but only if a probe of call-cycles.ts has shown that a holder awaits the queued work,
//    or with `releaseWhileWaiting`. A call that is merely slow keeps its permit, since the limit may exist to bound it.
// 3. The last answer that it awaits is passed on once it may run again.

import type { Clock, Timer } from '../../../messaging/ports.ts';
import type { Waiter } from '../../../messaging/system/waiter.ts';
import type { InvocationLimits } from '../definition/invocation-limits.ts';
import type { EndSignal } from './ending.ts';
import { type Claim, Limit, type LimitHost } from './limit.ts';
import { WatchedPromise } from './watched-promise.ts';

/** How long an invocation that awaits another actor keeps its permit at least. */
const KEEP_MS = 1_000;

export class Permits {
  private readonly total: readonly Limit[];
  private readonly actors: ReadonlyMap<string, Limit>;

  constructor({ total, actors }: InvocationLimits, host: LimitHost) {
    this.total = total === undefined ? [] : [new Limit(host, total)];
    this.actors = new Map([...actors].map(([logic, size]) => [logic, new Limit(host, size, logic)]));
  }

  /** In the order in which they are taken: one that waits for its own logic must block no other logic. */
  limitsOf(logic: string): readonly Limit[] {
    const own = this.actors.get(logic);
    return own ? [own, ...this.total] : this.total;
  }
}

export interface PermitOwner extends Claim {
  /** The plural of its kind, if it is a handler. */
  readonly handlerOf: string | undefined;
  readonly releaseWhileWaiting: boolean;
  readonly clock: Pick<Clock, 'after'>;
  /** Aborted when the invocation has a result or is stopped. */
  readonly ended: EndSignal;
  /** It has its answers, and finds no free permit. */
  onQueued(): void;
  /** It continues after `onQueued`. */
  onContinued(): void;
}

/** The share of one invocation in its limits. */
export class Permit implements Waiter {
  /** The limit for which it waits. */
  queuedAt: Limit | undefined;
  private readonly owner: PermitOwner;
  private readonly limits: readonly Limit[];
  /** Changes when a `take` is abandoned, whose admission may already be on its way. */
  private turn = 0;
  /** The number of requests that it awaits. */
  private awaited = 0;
  /** Gives up the permit. */
  private keeping: Timer | undefined;
  /** Passes on the answer that waits for the permit. */
  private resume: (() => void) | undefined;
  private isFinished = false;

  constructor(limits: readonly Limit[], owner: PermitOwner) {
    this.limits = limits;
    this.owner = owner;
    owner.ended.addEventListener('abort', () => this.finish());
  }

  /** True while it awaits another actor. */
  get isWaiting(): boolean {
    return this.awaited > 0;
  }

  get isHeld(): boolean {
    return this.limits.some(({ holders }) => holders.has(this.owner));
  }

  /** Tells every limit, because the holders of a logic's limit may be waiting for the total. */
  onAwaitedByHolder(): void {
    if (this.queuedAt) for (const limit of this.limits) limit.onAwaitedByHolder();
  }

  /** Calls `onTaken` when every limit has room, which may be at once. */
  take(onTaken: () => void, hasStarted = false): void {
    const { turn } = this;
    const takeFrom = (index: number): void => {
      if (this.turn !== turn) return;
      const limit = this.limits[index];
      this.queuedAt = limit;
      if (!limit) onTaken();
      else if (limit.enter(this.owner, hasStarted, () => takeFrom(index + 1))) takeFrom(index + 1);
    };
    takeFrom(0);
  }

  release(): void {
    this.stopKeeping();
    for (const limit of this.limits) limit.leave(this.owner);
    this.abandonTake();
  }

  finish(): void {
    this.isFinished = true;
    this.release();
  }

  /** For an `askActor`, which only waits. A limit on its name bounds its requests, so it keeps that permit. */
  waitUntilEnd(): void {
    this.startWait(this.limits.filter(({ logic }) => logic === undefined));
  }

  /** Work that has started a request and goes on without awaiting it still runs. */
  wait<T>(result: Promise<T>, handlerOf: string | undefined): Promise<T> {
    let state: 'started' | 'awaited' | 'settled' = 'started';
    const outcome = result.finally(() => {
      const wasAwaited = state === 'awaited';
      state = 'settled';
      return wasAwaited ? this.onAnswer() : undefined;
    });
    return WatchedPromise.of(outcome, () => {
      if (state !== 'started') return;
      state = 'awaited';
      this.awaited += 1;
      if (handlerOf !== undefined && handlerOf === this.owner.handlerOf) this.release();
      else if (this.awaited === 1) this.startWait(this.limits);
    });
  }

  private startWait(limits: readonly Limit[]): void {
    if (this.isFinished || limits.length === 0) return;
    for (const limit of limits) limit.lend(this.owner);
    this.abandonTake();
    this.stopKeeping();
    this.keep(limits);
  }

  private keep(limits: readonly Limit[]): void {
    const { owner } = this;
    this.keeping = owner.clock.after(KEEP_MS, () => {
      for (const limit of limits) if (owner.releaseWhileWaiting || limit.mayBeDeadlocked) limit.giveUp(owner);
      if (limits.some(({ holders }) => holders.has(owner))) this.keep(limits);
    });
  }

  private stopKeeping(): void {
    this.keeping?.cancel();
    this.keeping = undefined;
  }

  private abandonTake(): void {
    this.turn += 1;
    this.queuedAt = undefined;
    this.resume?.();
  }

  private onAnswer(): Promise<void> | undefined {
    this.awaited -= 1;
    if (this.awaited > 0 || this.isFinished) return undefined;
    this.take(() => {
      this.stopKeeping();
      this.resume?.();
    }, true);
    if (!this.queuedAt) return undefined;
    this.owner.onQueued();
    return new Promise((resolve) => {
      this.resume = () => {
        this.resume = undefined;
        if (!this.owner.ended.aborted) this.owner.onContinued();
        resolve();
      };
    });
  }
}
