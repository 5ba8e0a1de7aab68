// Tracks the deadlines of all actors in this host's shards, whether active or not. It reads them from the view and from
// local commits, and sends each to its actor as a message when it is due. The records are the source of truth.
//
// A deadline is a wall-clock time of the host that set it, and the record has
// that host's time of the commit. If that time is ahead of the local clock, each deadline keeps the delay that it had
// at the commit. So a clock that was ahead, or that has since been set back, does not postpone deadlines.

import { Heap } from '../../messaging/heap.ts';
import { type ActorId, idOfKey } from '../../messaging/identity.ts';
import type { Clock, Timer } from '../../messaging/ports.ts';
import { backOff } from '../../schemas/back-off.ts';
import type { Behavior } from './behavior.ts';
import { type ActorEvent, type ActorReply, DEADLINE } from './message.ts';
import type { WaitingActor } from './store/idle-records.ts';
import type { ActorRecord, ActorState } from './store/record.ts';

/** The pseudo-deadline by which the owner of a shard finds the actors that have something to deliver. */
export const OUTBOX_DUE = 'kernel.outbox.due';

type Outboxes = Pick<Behavior, 'outboxPosition'>;

/** The parts of the host that this class uses. */
export interface DeadlinesHost {
  /** True while this host holds the actor's shard, even if it is paused. */
  hasLease(id: ActorId): boolean;
  /** True if new work may start for the actor on this host. */
  accepts(id: ActorId): boolean;
  deliver(id: ActorId, event: ActorEvent, answer: (answer: ActorReply) => void): void;
}

export class Deadlines {
  readonly backlog: BacklogDelay;
  private readonly host: DeadlinesHost;
  private readonly timers: Timers;

  constructor(clock: Clock, host: DeadlinesHost) {
    this.host = host;
    this.backlog = new BacklogDelay(clock);
    this.timers = new Timers(
      clock,
      (key, deadline, at) => this.fire(key, deadline, at),
      () => this.backlog.ms,
    );
  }

  /** Indexes the deadlines of the record at `revision`; `record` is undefined if it was deleted. */
  set(key: string, record: ActorRecord | undefined, revision: number, kind: Outboxes | undefined): void {
    if (record) this.timers.set(key, deadlinesOf(record, kind), revision, record.actor.storedAt);
    else this.timers.forget(key);
  }

  /** Like {@link set}, for a shard that was just acquired: deadlines that fired under an earlier lease fire again. */
  reset(key: string, record: ActorRecord, revision: number, kind: Outboxes): void {
    if (kind.outboxPosition?.(record) !== undefined) this.timers.forget(key);
    this.set(key, record, revision, kind);
  }

  /** Like {@link reset}, for an actor whose record the view has omitted. */
  setWaiting(key: string, { deadlines, revision, storedAt }: WaitingActor): void {
    this.timers.set(key, deadlines, revision, storedAt);
  }

  stop(): void {
    this.timers.stop();
  }

  private fire(key: string, deadline: string, at: number): void {
    const { host } = this;
    const id = idOfKey(key);
    if (!host.accepts(id)) {
      // Retry if the shard is still held: this host is handing it over, which can fail.
      if (host.hasLease(id)) this.timers.retry(key, deadline);
      else this.timers.forget(key);
      return;
    }
    host.deliver(id, { type: DEADLINE, deadline }, (answer) => {
      if (!answer.ok && answer.error.code === 'NOT_FOUND') this.timers.forget(key);
      else if (!answer.ok || !isAccepted(answer.value))
        this.timers.retry(key, deadline, !answer.ok && answer.error.retry ? MAX_OUTAGE_RETRY_MS : undefined);
      // The outbox stays due until it is empty, and delivers on its own once it has been woken.
      else if (deadline !== OUTBOX_DUE) this.timers.repeatIfKept(key, deadline, at);
    });
  }
}

/** An outbox with messages is due at once. Its time changes with each new message, so that it fires again. */
function deadlinesOf(record: ActorRecord, kind: Outboxes | undefined): ActorState['deadlines'] {
  const position = kind?.outboxPosition?.(record);
  return position === undefined
    ? record.actor.deadlines
    : { ...record.actor.deadlines, [OUTBOX_DUE]: position };
}

function isAccepted(value: unknown): boolean {
  return (value as { accepted?: boolean } | undefined)?.accepted === true;
}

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
/** After a transient error. It limits how late a deadline fires once the store has recovered. */
const MAX_OUTAGE_RETRY_MS = 5_000;
/** The longest delay of the alarm, since long timers drift and overflow. */
const MAX_ALARM_MS = 3_600_000;
const MIN_PRUNE_SIZE = 1_024;

/**
 * An in-memory index of the deadlines in this host's shards. The records are the source of truth, so the index may
 * safely be late or wrong: a fired deadline is checked against the record and removed by the commit that it causes, so
 * it fires once despite crashes. A deadline set by a clock that was ahead fires at once, so that its actor can correct
 * it.
 */
export class Timers {
  private readonly clock: Clock;
  private readonly fire: (key: string, id: string, at: number) => void;
  private readonly delayMs: () => number;
  private readonly heap = new Heap<Due>((left, right) => left.at < right.at);
  private readonly deadlinesByKey = new Map<string, IndexedDeadlines>();
  private readonly failures = new Map<string, number>();
  private pruneAtSize = MIN_PRUNE_SIZE;
  private alarm: { at: number; timer: Timer } | undefined;
  /** The wall-clock time at which the monotonic clock was 0. It changes when the wall clock is set. */
  private clockOriginMs: number;

  /** `delayMs` returns the current extra delay for all deadlines. */
  constructor(clock: Clock, fire: (key: string, id: string, at: number) => void, delayMs = () => 0) {
    this.delayMs = delayMs;
    this.clock = clock;
    this.fire = fire;
    this.clockOriginMs = clock.now() - clock.monotonic();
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
    this.checkClockJump();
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

  /** Detects that the local clock was set back, and then checks all indexed deadlines for skew. */
  private checkClockJump(): void {
    const clockOriginMs = this.clock.now() - this.clock.monotonic();
    const isSetBack = isClockAhead(this.clockOriginMs, clockOriginMs);
    this.clockOriginMs = clockOriginMs;
    if (isSetBack) for (const [key, known] of this.deadlinesByKey) this.fireIfSkewed(key, known);
  }

  private setAlarm(): void {
    const first = this.heap.first;
    if (!first || (this.alarm && this.alarm.at <= first.at)) return;
    this.alarm?.timer.cancel();
    const delayMs = Math.min(Math.max(first.at + this.delayMs() - this.clock.now(), 0), MAX_ALARM_MS);
    const timer = this.clock.after(delayMs, () => {
      this.alarm = undefined;
      this.run();
    });
    this.alarm = { at: first.at, timer };
  }

  private run(): void {
    this.checkClockJump();
    const now = this.clock.now() - this.delayMs();
    for (let due = this.heap.first; due && due.at <= now; due = this.heap.first) {
      this.heap.pop();
      const at = this.deadlinesByKey.get(due.key)?.deadlines[due.id];
      if (at !== undefined && at <= now) this.fire(due.key, due.id, at);
    }
    this.setAlarm();
  }
}

/** With fewer commits in flight, a slow commit indicates a slow store, not a backlog. */
const MIN_IN_FLIGHT = 32;
/** A request and its result pass through the host's queue about this many times. */
const ROUND_TRIPS = 4;
const MAX_DELAY_MS = 10_000;

/**
 * How long deadlines wait while a host is overloaded. Most deadlines are retries. If they fired while their replies
 * were still queued, each would add a write and a request to the backlog, and the host might never catch up.
 */
export class BacklogDelay {
  private readonly clock: Clock;
  private inFlight = 0;
  private delayMs = 0;
  private untilMs = 0;

  constructor(clock: Clock) {
    this.clock = clock;
  }

  /** The current delay: 0 unless a recent commit was queued behind many others. */
  get ms(): number {
    return this.delayMs > 0 && this.clock.monotonic() < this.untilMs ? this.delayMs : 0;
  }

  /** Measures a commit that has just been sent. */
  track(commit: Promise<unknown>): void {
    const since = this.clock.monotonic();
    const isBehindMany = this.inFlight >= MIN_IN_FLIGHT;
    this.inFlight += 1;
    const finished = () => {
      this.inFlight -= 1;
      const now = this.clock.monotonic();
      const delayMs = Math.min(ROUND_TRIPS * (now - since), MAX_DELAY_MS);
      if (!isBehindMany || delayMs < this.ms) return;
      this.delayMs = delayMs;
      this.untilMs = now + delayMs;
    };
    commit.then(finished, finished);
  }
}

type StoredDeadlines = Pick<ActorState, 'deadlines' | 'storedAt'>;

/** The tolerated skew. Synchronised clocks differ by less. */
const MAX_CLOCK_SKEW_MS = 2_000;

/** True if `storedAt` is ahead of `nowMs` by more than the tolerated skew. */
export function isClockAhead(storedAt: number | undefined, nowMs: number): boolean {
  return (storedAt ?? 0) - nowMs > MAX_CLOCK_SKEW_MS;
}

/** The deadlines of a record, converted to the local clock. */
export function localDeadlines(
  { deadlines, storedAt }: StoredDeadlines,
  nowMs: number,
): Readonly<Record<string, number>> {
  if (!isClockAhead(storedAt, nowMs)) return deadlines;
  const shifted = Object.entries(deadlines).map(([id, at]) => [id, at - storedAt! + nowMs]);
  return Object.fromEntries(shifted);
}
