// Limits the number of a kind's invocations that run in this process. The others wait, in order of arrival.
//
// An invocation holds its permit until it ends. While it awaits another actor, it gives the permit up only in a
// deadlock (limit.ts), or with `releaseWhileWaiting`. Its last answer is then passed on once it has a permit.

import type { Clock, Timer } from '../../../messaging/ports.ts';
import type { Waiter } from '../../../messaging/system/waiter.ts';
import type { InvocationLimits } from '../definition/invocation-limits.ts';
import type { EndSignal } from './ending.ts';
import { type Claim, Limit, type LimitHost } from './limit.ts';
import { WatchedPromise } from './watched-promise.ts';

/** A request that is answered within this time has probably not waited for a permit. */
const KEEP_MS = 1_000;
const MAX_KINDS = 64;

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

/** What waits for the receiver of a probe. */
export interface Blocked {
  /** The plurals of the kinds with a permit that is not returned meanwhile. */
  readonly kinds: readonly string[];
  /** The keys of the actors that the probe has passed. */
  readonly keys: readonly string[];
}

export interface PermitOwner extends Claim {
  /** Of its kind. */
  readonly plural: string;
  readonly isHandler: boolean;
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
  /** Those of them that go to its own kind. */
  private awaitedOfKind = 0;
  /** Fires when the wait has lasted `KEEP_MS`. */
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

  /** The kinds with a permit that is not returned while this invocation waits. */
  get blockedKinds(): string[] {
    return this.held.flatMap(({ blockedKinds }) => [this.owner.plural, ...blockedKinds]);
  }

  private get held(): Limit[] {
    return this.limits.filter(({ holders }) => holders.has(this.owner));
  }

  /** Every limit is told, since the holders of a logic's limit may be waiting for the total. */
  onAwaitedBy({ kinds, keys }: Blocked): void {
    if (!this.queuedAt) return;
    for (const limit of this.limits)
      for (const kind of kinds) {
        if (kind === this.owner.plural) limit.onProbed(this.owner, keys);
        else if (limit.blockedKinds.size < MAX_KINDS) limit.blockedKinds.add(kind);
      }
  }

  /** Calls `onTaken` when every limit has room, which may be at once. */
  take(onTaken: () => void, hasStarted = false): void {
    const { turn } = this;
    const takeFrom = (index: number): void => {
      if (this.turn !== turn) return;
      const limit = this.limits[index];
      this.queuedAt = limit;
      if (!limit) {
        for (const taken of this.limits) taken.onRunning(this.owner);
        onTaken();
      } else if (limit.enter(this.owner, hasStarted, () => takeFrom(index + 1))) takeFrom(index + 1);
    };
    takeFrom(0);
  }

  /** It also leaves the limits after `first`, because they must be taken in order. */
  release(first = this.limits[0]!): void {
    for (const limit of this.limits.slice(this.limits.indexOf(first))) limit.leave(this.owner);
    this.turn += 1;
    this.queuedAt = undefined;
    this.resume?.();
  }

  finish(): void {
    this.isFinished = true;
    this.keeping?.cancel();
    this.release();
  }

  /** For an `askActor`, which only waits. A limit on its name bounds its requests, so it keeps that permit. */
  waitUntilEnd(): void {
    this.startWait(this.limits.filter(({ logic }) => logic === undefined));
  }

  /** Work that has started a request and goes on without awaiting it still runs. */
  wait<T>(result: Promise<T>, plural: string | undefined): Promise<T> {
    const isOfKind = plural === this.owner.plural;
    let state: 'started' | 'awaited' | 'settled' = 'started';
    const outcome = result.finally(() => {
      const wasAwaited = state === 'awaited';
      state = 'settled';
      return wasAwaited ? this.onAnswer(isOfKind) : undefined;
    });
    return WatchedPromise.of(outcome, () => {
      if (state !== 'started') return;
      state = 'awaited';
      this.awaited += 1;
      if (isOfKind) this.awaitedOfKind += 1;
      if (this.awaited === 1 || (isOfKind && this.awaitedOfKind === 1)) this.startWait(this.limits);
    });
  }

  private startWait(limits: readonly Limit[]): void {
    const { owner } = this;
    if (this.isFinished || limits.length === 0) return;
    if (this.queuedAt) this.release(this.queuedAt);
    const checkCycle = () => {
      for (const limit of limits)
        if (this.awaitedOfKind > 0 && limit.holders.has(owner)) limit.onCycle(owner);
    };
    // Every handler needs a permit, but a machine can answer without one.
    if (owner.isHandler) checkCycle();
    for (const limit of limits) limit.onWaiting(owner, () => this.release(limit), this.awaited > 0);
    this.keeping?.cancel();
    this.keeping = owner.clock.after(
      KEEP_MS,
      owner.releaseWhileWaiting ? () => this.release(limits[0]) : checkCycle,
    );
  }

  private onAnswer(isOfKind: boolean): Promise<void> | undefined {
    this.awaited -= 1;
    if (isOfKind) this.awaitedOfKind -= 1;
    if (this.awaited > 0 || this.isFinished) return undefined;
    this.keeping?.cancel();
    for (const limit of this.limits) limit.onRunning(this.owner);
    this.take(() => this.resume?.(), true);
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
