// The counters of one subscription, consumer or pod, and what they were during the last minute.
import {
  type Counted,
  type DeliveryCounts,
  LATENCY_BOUNDS_MS,
  RECENT_MS,
  type RequestCounts,
  UNANSWERED_MS,
} from '../../../schemas/protocols/nats-traffic.ts';

/** The place of each counter. The buckets of the latency follow. */
export const SLOT = {
  messages: 0,
  requests: 1,
  replies: 2,
  errors: 3,
  unanswered: 4,
  deliveries: 5,
  redeliveries: 6,
  acks: 7,
  naks: 8,
  terms: 9,
  latencySum: 10,
  callerErrors: 11,
} as const;
const FIRST_BUCKET = 12;
const SLOTS = FIRST_BUCKET + LATENCY_BOUNDS_MS.length + 1;
const MARK_EVERY_MS = RECENT_MS / 6;
/** Deliveries within this time are one batch. */
const BATCH_MS = 20;

/** The time of the chunk that is being read: since the epoch for readers, and monotonic for durations. */
export interface Moment {
  readonly epochMs: number;
  readonly monotonicMs: number;
}

export const moment = (): Moment => ({ epochMs: Date.now(), monotonicMs: performance.now() });

/** Times one delivery of a consumer at a time, so that a message costs no memory. */
export class AckTimer {
  /** A moving average. */
  usualMs: number | undefined;
  private timed: { readonly subject: string; readonly sinceMs: number } | undefined;

  /** Of a batch, it times the last delivery, which waits for the others. */
  deliver(subject: string, { monotonicMs }: Moment): void {
    const ageMs = monotonicMs - (this.timed?.sinceMs ?? -Infinity);
    if (ageMs <= BATCH_MS) this.timed = { subject, sinceMs: this.timed!.sinceMs };
    else if (ageMs > Math.max(RECENT_MS, 4 * (this.usualMs ?? 0)))
      this.timed = { subject, sinceMs: monotonicMs };
  }

  acknowledge(subject: string, { monotonicMs }: Moment): void {
    if (this.timed?.subject !== subject) return;
    const tookMs = monotonicMs - this.timed.sinceMs;
    this.usualMs = 0.8 * (this.usualMs ?? tookMs) + 0.2 * tookMs;
    this.timed = undefined;
  }
}

export class Tally {
  /** Only for a consumer. */
  readonly ackTimer = new AckTimer();
  /** How long a request may wait for its reply. */
  patienceMs = UNANSWERED_MS;
  private readonly counts: number[] = new Array(SLOTS).fill(0);
  /** The counts before the first change in each of the last periods. The oldest is first. */
  private marks: { atMs: number; counts: readonly number[] }[] = [];
  private nextMarkMs = 0;
  /** The last row of unanswered requests, and the count of replies before it. */
  private row = { length: 0, replies: 0 };
  private succeededAt: number | undefined;
  private failedAt: number | undefined;
  private readonly total: Tally | undefined;

  /** `total` counts the same. */
  constructor(total?: Tally) {
    this.total = total;
  }

  add(slot: number, now: Moment, amount = 1): void {
    if (now.monotonicMs >= this.nextMarkMs) {
      this.marks = [...this.recentMarks(now), { atMs: now.monotonicMs, counts: [...this.counts] }];
      this.nextMarkMs = now.monotonicMs + MARK_EVERY_MS;
    }
    this.counts[slot]! += amount;
    this.total?.add(slot, now, amount);
  }

  addReply(latencyMs: number, now: Moment): void {
    const bucket = LATENCY_BOUNDS_MS.findIndex((bound) => latencyMs <= bound);
    this.add(SLOT.replies, now);
    this.add(SLOT.latencySum, now, latencyMs);
    this.add(bucket < 0 ? SLOTS - 1 : FIRST_BUCKET + bucket, now);
  }

  addFailure(slot: number, now: Moment): void {
    this.add(slot, now);
    this.failedAt = now.epochMs;
    if (this.total) this.total.failedAt = now.epochMs;
  }

  get unansweredInRow(): number {
    return this.row.replies === this.counts[SLOT.replies] ? this.row.length : 0;
  }

  /** Whether it has let requests pass, and never replied to one, as a subscriber does that only logs them. */
  get isObserver(): boolean {
    return this.counts[SLOT.replies] === 0 && this.counts[SLOT.unanswered]! > 0;
  }

  addUnanswered(now: Moment): void {
    this.row = { length: this.unansweredInRow + 1, replies: this.counts[SLOT.replies]! };
    this.addFailure(SLOT.unanswered, now);
  }

  succeed(now: Moment): void {
    this.succeededAt = now.epochMs;
    this.total?.succeed(now);
  }

  read<Counts>(pick: (counts: readonly number[]) => Counts, now: Moment): Counted<Counts> {
    const before = this.recentMarks(now)[0]?.counts ?? this.counts;
    const recent = pick(this.counts.map((count, slot) => count - before[slot]!));
    return { ...pick(this.counts), recent, succeededAt: this.succeededAt, failedAt: this.failedAt };
  }

  private recentMarks(now: Moment) {
    return this.marks.filter(({ atMs }) => now.monotonicMs - atMs <= RECENT_MS);
  }
}

export function requestCounts(counts: readonly number[]): RequestCounts {
  return {
    messages: counts[SLOT.messages]!,
    requests: counts[SLOT.requests]!,
    replies: counts[SLOT.replies]!,
    errors: counts[SLOT.errors]!,
    callerErrors: counts[SLOT.callerErrors]!,
    unanswered: counts[SLOT.unanswered]!,
    latency: { sumMs: counts[SLOT.latencySum]!, buckets: counts.slice(FIRST_BUCKET) },
  };
}

export function deliveryCounts(counts: readonly number[]): DeliveryCounts {
  return {
    deliveries: counts[SLOT.deliveries]!,
    redeliveries: counts[SLOT.redeliveries]!,
    acks: counts[SLOT.acks]!,
    naks: counts[SLOT.naks]!,
    terms: counts[SLOT.terms]!,
  };
}
