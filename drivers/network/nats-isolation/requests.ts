// The requests that one pod has received, by their reply subjects. They belong to the pod, because a reply can leave on
// another connection than its request came in on.
import type { Callers } from './rules.ts';
import { type Moment, SLOT, type Tally } from './tally.ts';

/** For the waiting requests, and for the lent subjects. That is about 10,000 requests. */
const MAX_BYTES = 2 * 2 ** 20;
const ENTRY_BYTES = 128;
/** How long a pod may pass on a reply subject to which it may not publish. */
const LENT_MS = 120_000;
/** How long a late reply is recognized, and for how many requests at a time. */
const LATE_MS = 600_000;
const MAX_OVERDUE_BYTES = MAX_BYTES / 16;
const SAME_REQUEST_MS = 50;
const SWEEP_EVERY_MS = 1_000;

interface Waiting {
  readonly tally: Tally;
  readonly sinceMs: number;
  /** A caller can use one reply subject for several requests. They form a queue, whose first entry knows the last. */
  next: Waiting | undefined;
  last: Waiting | undefined;
}

/** A reply with a code from 400 to 499 is an error, but shows that the service works. */
export type Outcome = 'success' | 'callerError' | 'failure';

const costOf = (reply: string) => reply.length + ENTRY_BYTES;

function countReply({ tally, sinceMs }: Waiting, outcome: Outcome, now: Moment): void {
  tally.addReply(now.monotonicMs - sinceMs, now);
  if (outcome === 'callerError') for (const slot of [SLOT.errors, SLOT.callerErrors]) tally.add(slot, now);
  if (outcome === 'failure') tally.addFailure(SLOT.errors, now);
  else tally.succeed(now);
}

export class Requests implements Callers {
  private readonly waiting = new Map<string, Waiting>();
  private waitingBytes = 0;
  /** A sample of the unanswered requests. */
  private readonly overdue = new Map<string, Waiting>();
  private overdueBytes = 0;
  /** When each subject expires. The earliest is first. */
  private readonly lent = new Map<string, number>();
  private lentBytes = 0;
  private nextSweepMs = 0;

  /** Beyond the limit, a request has no outcome, so that those that have one are a fair sample. */
  receive(reply: string, tally: Tally, now: Moment): void {
    tally.add(SLOT.requests, now);
    if (this.waitingBytes + costOf(reply) > MAX_BYTES) return;
    this.waitingBytes += costOf(reply);
    const entry = { tally, sinceMs: now.monotonicMs, next: undefined, last: undefined };
    const first = this.waiting.get(reply);
    if (!first) return void this.waiting.set(reply, entry);
    (first.last ?? first).next = entry;
    first.last = entry;
  }

  /** Counts the reply to the oldest request that waits on this subject, if there is one. */
  answer(reply: string, outcome: Outcome, now: Moment): void {
    const first = this.waiting.get(reply);
    if (!first) return void this.answerLate(reply, outcome, now);
    const { next } = first;
    // A request can reach two subscriptions of a pod, such as its service and its log. One reply is enough for both.
    const isTwice = next && next.tally !== first.tally && next.sinceMs - first.sinceMs <= SAME_REQUEST_MS;
    for (const one of isTwice ? [first, next] : [first]) {
      this.remove(reply, one);
      countReply(one, outcome, now);
    }
  }

  /** Whether a message to this subject is a reply, in time or late. */
  expects(subject: string): boolean {
    return this.isWaiting(subject) || (this.overdue.size > 0 && this.overdue.has(subject));
  }

  isWaiting(subject: string): boolean {
    return this.waiting.size > 0 && this.waiting.has(subject);
  }

  /** Whether the pod has yet to reply to a request that it had received by that monotonic time. */
  owes(now: Moment, byMs: number = now.monotonicMs): boolean {
    this.expire(now);
    for (const first of this.waiting.values())
      for (let one: Waiting | undefined = first; one && one.sinceMs <= byMs; one = one.next)
        if (!one.tally.isObserver) return true;
    return false;
  }

  lend(reply: string, now: Moment): void {
    this.takeBack(reply);
    this.lent.set(reply, now.monotonicMs + LENT_MS);
    this.lentBytes += costOf(reply);
    if (this.lentBytes <= MAX_BYTES) return;
    // Making much room at once keeps this rare.
    for (const oldest of this.lent.keys()) {
      if (this.lentBytes <= 0.75 * MAX_BYTES) return;
      this.takeBack(oldest);
    }
  }

  hasLent(subject: string): boolean {
    return this.lent.has(subject);
  }

  /** Call it before the other methods, whenever time has passed. */
  expire(now: Moment): void {
    if (now.monotonicMs < this.nextSweepMs) return;
    this.nextSweepMs = now.monotonicMs + SWEEP_EVERY_MS;
    for (const [reply, first] of this.waiting)
      for (let one: Waiting | undefined = first; one; one = one.next) {
        if (now.monotonicMs - one.sinceMs < one.tally.patienceMs) break;
        this.remove(reply, one);
        one.tally.addUnanswered(now);
        if (this.overdue.has(reply) || this.overdueBytes + costOf(reply) > MAX_OVERDUE_BYTES) continue;
        this.overdue.set(reply, { ...one, next: undefined, last: undefined });
        this.overdueBytes += costOf(reply);
      }
    for (const [reply, { sinceMs }] of this.overdue)
      if (now.monotonicMs - sinceMs > LATE_MS) this.forget(reply);
    for (const [reply, expiresMs] of this.lent) {
      if (expiresMs > now.monotonicMs) break;
      this.takeBack(reply);
    }
  }

  private answerLate(reply: string, outcome: Outcome, now: Moment): void {
    const late = this.overdue.get(reply);
    if (!late) return;
    this.forget(reply);
    late.tally.patienceMs = Math.min(2 * (now.monotonicMs - late.sinceMs), LATE_MS);
    countReply(late, outcome, now);
  }

  private forget(reply: string): void {
    this.overdue.delete(reply);
    this.overdueBytes -= costOf(reply);
  }

  private remove(reply: string, { next, last }: Waiting): void {
    this.waitingBytes -= costOf(reply);
    if (!next) return void this.waiting.delete(reply);
    next.last = last;
    this.waiting.set(reply, next);
  }

  private takeBack(reply: string): void {
    if (this.lent.delete(reply)) this.lentBytes -= costOf(reply);
  }
}
