// Delays the planned move of a shard while it runs work that the move would abort, such as a user's promise. The shard
// is served as usual meanwhile, and leaves at the first moment without such work, or at its deadline.
//
// Under steady load that moment may never come, so new work can be left for the next owner:
//
// - while all running work of the shard is younger than `releaseMs`, since it is likely to end soon;
// - in the last LAST_CALL_MS before the deadline, if work of the same name has been slower than `releaseMs`.

import { type ActorId, shardOf } from '../../../messaging/identity.ts';
import type { Clock, Trace } from '../../../messaging/ports.ts';
import type { RuntimeLimits } from '../limits.ts';

const LAST_CALL_MS = 30_000;

interface Work {
  /** Undefined if it starts without asking {@link Departures.mayStart}. */
  readonly name: string | undefined;
  readonly startedAt: number;
}

export interface DeparturesOptions {
  readonly clock: Clock;
  readonly trace: Trace;
  readonly limits: RuntimeLimits;
  /** Called when work of a waiting shard has ended. */
  readonly onChange: () => void;
}

/** All times are monotonic. */
export class Departures {
  private readonly options: DeparturesOptions;
  /** By shard, oldest first. */
  private readonly running: (Set<Work> | undefined)[] = [];
  /** By shard, the time since which it should have another owner. */
  private readonly waiting = new Map<number, number>();
  /** The names of the work that has been slow since the waiting began. */
  private readonly slow = new Set<string | undefined>();
  private drain: { readonly since: number; readonly until: number } | undefined;

  constructor(options: DeparturesOptions) {
    this.options = options;
  }

  /** False in the usual case, in which nothing waits to move. */
  get isActive(): boolean {
    return this.waiting.size > 0 || this.drain !== undefined;
  }

  /** Counts work as running until the returned function is called. A kind's definition must bound the names. */
  begin(id: ActorId, name?: string): () => void {
    const { clock, limits, onChange } = this.options;
    const shard = shardOf(id, limits.shards);
    const work = { name, startedAt: clock.monotonic() };
    const all = this.running[shard] ?? new Set();
    this.running[shard] = all.add(work);
    return () => {
      if (all.delete(work) && this.waiting.has(shard)) onChange();
    };
  }

  /** `isAwaited` is true if other running work may wait for this one. */
  mayStart(id: ActorId, name: string, isAwaited: boolean): boolean {
    const shard = shardOf(id, this.options.limits.shards);
    if (this.waiting.has(shard)) {
      const [oldest] = this.running[shard] ?? [];
      if (!oldest || !this.isSlow(oldest)) return false;
    }
    return isAwaited || !this.slow.has(name) || this.leftMs(shard) > LAST_CALL_MS;
  }

  /** Starts the shard's wait, or continues it. */
  mayLeave(shard: number): boolean {
    const { clock, trace } = this.options;
    const since = this.waiting.get(shard) ?? clock.monotonic();
    this.waiting.set(shard, since);
    const running = this.countWork(shard, since);
    if (running === 0) return true;
    if (this.leftMs(shard) > 0) return false;
    if (!this.drain) trace.log('warn', 'rebalancing aborts work that has not finished in time', { running });
    return true;
  }

  /** The shard has left, or stays after all. */
  cancel(shard: number): void {
    if (this.waiting.delete(shard) && !this.isActive) this.slow.clear();
  }

  /** Gives all shards one deadline, in place of `rebalanceMs`. */
  startDrain(withinMs: number): void {
    const since = this.options.clock.monotonic();
    this.drain ??= { since, until: since + withinMs };
  }

  /** The number of pieces of work that the drain still waits for. */
  countUndrained(): number {
    return this.running.reduce((sum, _, shard) => sum + this.countWork(shard, this.drain!.since), 0);
  }

  /** Also learns which names are slow. New work that cannot be held back counts only once it is slow. */
  private countWork(shard: number, since: number): number {
    let count = 0;
    for (const work of this.running[shard] ?? []) {
      const isSlow = this.isSlow(work);
      if (isSlow) this.slow.add(work.name);
      if (isSlow || work.name !== undefined || work.startedAt <= since) count += 1;
    }
    return count;
  }

  private isSlow({ startedAt }: Work): boolean {
    return this.options.clock.monotonic() - startedAt >= this.options.limits.releaseMs;
  }

  private leftMs(shard: number): number {
    const { clock, limits } = this.options;
    const until = this.drain?.until ?? (this.waiting.get(shard) ?? Infinity) + limits.rebalanceMs;
    return until - clock.monotonic();
  }
}
