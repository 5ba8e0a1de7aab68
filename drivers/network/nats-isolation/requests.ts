// The requests that one pod has received, by their reply subjects. They belong to the pod, because a reply can leave on
// another connection than its request came in on.
import { UNANSWERED_MS } from '../../../schemas/protocols/nats-traffic.ts';
import type { Callers } from './rules.ts';
import { type Moment, SLOT, type Tally } from './tally.ts';

/** For each of the two tables. That is about 10,000 requests. */
const MAX_BYTES = 2 * 2 ** 20;
const ENTRY_BYTES = 128;
/** How long a pod may pass on a reply subject to which it may not publish. */
const LENT_MS = 120_000;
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

export class Requests implements Callers {
  private readonly waiting = new Map<string, Waiting>();
  private waitingBytes = 0;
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
    if (!first) return;
    const { next } = first;
    // A request can reach two subscriptions of a pod, such as its service and its log. One reply is enough for both.
    const isTwice = next && next.tally !== first.tally && next.sinceMs - first.sinceMs <= SAME_REQUEST_MS;
    for (const one of isTwice ? [first, next] : [first]) {
      this.remove(reply, one);
      one.tally.addReply(now.monotonicMs - one.sinceMs, now);
      if (outcome === 'callerError') one.tally.add(SLOT.errors, now);
      if (outcome === 'failure') one.tally.addFailure(SLOT.errors, now);
      else one.tally.succeed(now);
    }
  }

  isWaiting(subject: string): boolean {
    return this.waiting.size > 0 && this.waiting.has(subject);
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
        if (now.monotonicMs - one.sinceMs < UNANSWERED_MS) break;
        this.remove(reply, one);
        one.tally.addFailure(SLOT.unanswered, now);
      }
    for (const [reply, expiresMs] of this.lent) {
      if (expiresMs > now.monotonicMs) break;
      this.takeBack(reply);
    }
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
