// An in-memory index of the deadlines in this host's shards. The records are the source of truth, so the index may
// safely be late or wrong: a fired deadline is checked against the record and removed by the commit that it causes, so
// it fires once despite crashes. A deadline set by a clock that was ahead fires at once, so that its actor can correct
// it.

import { Heap } from '../../../messaging/heap.ts';
import type { Clock, Timer } from '../../../messaging/ports.ts';
import { backOff } from '../../../schemas/back-off.ts';
import { isClockAhead } from './clock-skew.ts';

interface Due {
  readonly at: number;
  readonly key: string;
  readonly id: string;
}

interface IndexedDeadlines {
  readonly revision: number;
  deadlines: Readonly<Record<string, number>>;
  readonly storedAt: number | undefined;
}

const FIRST_RETRY_MS = 500;
const MAX_RETRY_MS = 30_000;
/** The longest delay of the alarm, since long timers drift and overflow. */
const MAX_ALARM_MS = 3_600_000;
const MIN_PRUNE_SIZE = 1_024;

export class Timers {
  private readonly clock: Clock;
  private readonly fire: (key: string, id: string, at: number) => void;
  private readonly delayMs: () => number;
  private readonly heap = new Heap<Due>((left, right) => left.at < right.at);
  private readonly deadlinesByKey = new Map<string, IndexedDeadlines>();
  private readonly failures = new Map<string, number>();
  private pruneAtSize = MIN_PRUNE_SIZE;
  private alarm: { at: number; timer: Timer } | undefined;

  /** `delayMs` returns the current extra delay for all deadlines. */
  constructor(clock: Clock, fire: (key: string, id: string, at: number) => void, delayMs = () => 0) {
    this.delayMs = delayMs;
    this.clock = clock;
    this.fire = fire;
  }

  /** The number of deadlines, over all actors. */
  get size(): number {
    let size = 0;
    for (const { deadlines } of this.deadlinesByKey.values()) size += Object.keys(deadlines).length;
    return size;
  }

  /** Replaces the deadlines of a record. A revision older than the indexed one is ignored. */
  set(
    key: string,
    deadlines: Readonly<Record<string, number>> | undefined,
    revision: number,
    storedAt?: number,
  ): void {
    const before = this.deadlinesByKey.get(key);
    if (before && revision < before.revision) return;
    const entries = Object.entries(deadlines ?? {});
    if (!deadlines || entries.length === 0) {
      this.forget(key);
      return;
    }
    const known = { revision, deadlines, storedAt };
    this.deadlinesByKey.set(key, known);
    for (const [id, at] of entries) {
      if (before?.deadlines[id] !== at) this.heap.push({ at, key, id });
    }
    this.fireIfSkewed(key, known);
    if (this.heap.size >= this.pruneAtSize) this.prune();
    this.setAlarm();
  }

  /** Drops cancelled deadlines, which would otherwise stay in the heap until their time, perhaps months ahead. */
  private prune(): void {
    const live: Due[] = [];
    for (let due = this.heap.pop(); due; due = this.heap.pop()) {
      const isRetried = this.failures.has(due.key);
      if (isRetried || this.deadlinesByKey.get(due.key)?.deadlines[due.id] === due.at) live.push(due);
    }
    for (const due of live) this.heap.push(due);
    this.pruneAtSize = Math.max(MIN_PRUNE_SIZE, 2 * live.length);
  }

  /** The revision whose deadlines are indexed, or 0. */
  revisionOf(key: string): number {
    return this.deadlinesByKey.get(key)?.revision ?? 0;
  }

  forget(key: string): void {
    this.deadlinesByKey.delete(key);
    this.failures.delete(key);
  }

  /** Fires a deadline again with backoff, because its event could not be committed. */
  retry(key: string, id: string, maxMs = MAX_RETRY_MS): void {
    if (!Object.hasOwn(this.deadlinesByKey.get(key)?.deadlines ?? {}, id)) return;
    const failures = (this.failures.get(key) ?? 0) + 1;
    this.failures.set(key, failures);
    this.heap.push({ at: this.clock.now() + backOff(failures, FIRST_RETRY_MS, maxMs), key, id });
    this.setAlarm();
  }

  /** Fires a deadline again if its commit left it at the same time, which {@link set} takes for no change. */
  repeatIfKept(key: string, id: string, at: number): void {
    if (this.deadlinesByKey.get(key)?.deadlines[id] !== at) return;
    this.heap.push({ at, key, id });
    this.setAlarm();
  }

  /** Call it after a step of the wall clock. */
  followClock(): void {
    for (const [key, known] of this.deadlinesByKey) {
      this.fireIfSkewed(key, known);
      // The time of a retry is by the former clock too.
      if (!this.failures.has(key)) continue;
      for (const [id, at] of Object.entries(known.deadlines)) this.heap.push({ at, key, id });
    }
    this.alarm?.timer.cancel();
    this.alarm = undefined;
    this.setAlarm();
  }

  stop(): void {
    this.alarm?.timer.cancel();
    this.alarm = undefined;
    this.heap.clear();
    this.deadlinesByKey.clear();
    this.failures.clear();
  }

  /** Makes one of the actor's deadlines due now if the clock that set them was ahead. */
  private fireIfSkewed(key: string, known: IndexedDeadlines): void {
    const now = this.clock.now();
    const [id] = Object.keys(known.deadlines);
    if (id === undefined || !isClockAhead(known.storedAt, now)) return;
    known.deadlines = { ...known.deadlines, [id]: now };
    this.heap.push({ at: now, key, id });
  }

  private setAlarm(): void {
    const first = this.heap.first;
    if (!first || (this.alarm && this.alarm.at <= first.at)) return;
    this.alarm?.timer.cancel();
    // A simulation could not skip the idle time across each alarm.
    const maxMs = this.clock.background ? Infinity : MAX_ALARM_MS;
    const delayMs = Math.min(Math.max(first.at + this.delayMs() - this.clock.now(), 0), maxMs);
    const timer = this.clock.after(delayMs, () => {
      this.alarm = undefined;
      this.run();
    });
    this.alarm = { at: first.at, timer };
  }

  private run(): void {
    const now = this.clock.now() - this.delayMs();
    for (let due = this.heap.first; due && due.at <= now; due = this.heap.first) {
      this.heap.pop();
      const at = this.deadlinesByKey.get(due.key)?.deadlines[due.id];
      if (at !== undefined && at <= now) this.fire(due.key, due.id, at);
    }
    this.setAlarm();
  }
}
