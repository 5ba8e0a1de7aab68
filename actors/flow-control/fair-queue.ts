// Shares a capacity, such as seats or bytes, between flows. A flow may never hold more than it leaves free, so a flow
// that arrives later finds room at once. Each flow has its own queue, and the one that holds least is served first.

import type { Clock } from '../../messaging/ports.ts';
import { TroupeError } from '../../schemas/errors.ts';

/** Returns what was acquired. Further calls do nothing. */
export type Release = () => void;

export interface FairQueueOptions {
  readonly clock: Clock;
  /** Completes the error message "too many …". */
  readonly subject: string;
  readonly capacity: () => number;
  /** If true, a flow that holds nothing is admitted even beyond the capacity. */
  readonly overcommits?: boolean;
  /** The claims that may wait, in one flow and in all. Default: none. */
  readonly lengths?: () => { readonly flowQueue: number; readonly levelQueue: number };
  readonly onRelease?: () => void;
  readonly onReject?: () => void;
}

export interface WaitOptions {
  readonly maxWaitMs: number;
  /** Called only if the claim has to wait, which ends when the signal is aborted. */
  readonly signal?: () => AbortSignal;
}

interface Waiter {
  readonly cost: number;
  admit(): void;
}

export class FairQueue {
  used = 0;
  waiting = 0;
  private readonly options: FairQueueOptions;
  private readonly held = new Map<string, number>();
  /** The flow that was served last is at the end. */
  private readonly queues = new Map<string, Set<Waiter>>();

  constructor(options: FairQueueOptions) {
    this.options = options;
  }

  /** Never waits. Errors: `TOO_MANY_REQUESTS`. */
  take(flow: string, cost: number): Release {
    if (!this.fits(flow, cost)) throw this.rejection();
    return this.hold(flow, cost);
  }

  /** Returns a promise only if the claim has to wait. Errors: `TOO_MANY_REQUESTS`. */
  acquire(flow: string, cost: number, { maxWaitMs, signal }: WaitOptions): Release | Promise<Release> {
    if (!this.queues.has(flow) && this.fits(flow, cost)) return this.hold(flow, cost);
    const queue = this.queues.get(flow) ?? new Set();
    const { flowQueue = 0, levelQueue = 0 } = this.options.lengths?.() ?? {};
    // A flow's first claim may always wait, so that other flows cannot keep it out of the queue.
    const isFull = queue.size >= flowQueue || (queue.size > 0 && this.waiting >= levelQueue);
    if (isFull || maxWaitMs <= 0) throw this.rejection();
    const cancelled = signal?.();
    if (cancelled?.aborted) throw this.rejection();
    return new Promise((resolve, reject) => {
      const leave = () => {
        timer.cancel();
        cancelled?.removeEventListener('abort', giveUp);
        this.waiting -= 1;
        queue.delete(waiter);
        if (queue.size === 0) this.queues.delete(flow);
      };
      const giveUp = () => {
        leave();
        reject(this.rejection());
        this.dispatch();
      };
      const admit = () => {
        leave();
        resolve(this.hold(flow, cost));
      };
      const waiter = { cost, admit };
      const timer = this.options.clock.after(maxWaitMs, giveUp);
      cancelled?.addEventListener('abort', giveUp);
      this.waiting += 1;
      this.queues.set(flow, queue.add(waiter));
    });
  }

  /** Admits the waiting claims that fit. Call it when the capacity has grown. */
  dispatch(): void {
    while (this.waiting > 0) {
      let next: { flow: string; waiter: Waiter; held: number } | undefined;
      for (const [flow, queue] of this.queues) {
        const waiter = queue.values().next().value!;
        const held = this.held.get(flow) ?? 0;
        if ((!next || held < next.held) && this.fits(flow, waiter.cost)) next = { flow, waiter, held };
      }
      if (!next) return;
      const queue = this.queues.get(next.flow)!;
      this.queues.delete(next.flow);
      this.queues.set(next.flow, queue);
      next.waiter.admit();
    }
  }

  private fits(flow: string, cost: number): boolean {
    const held = this.held.get(flow) ?? 0;
    if (held === 0 && this.options.overcommits) return true;
    return held + cost <= this.options.capacity() - this.used;
  }

  private hold(flow: string, cost: number): Release {
    this.add(flow, cost);
    let isHeld = true;
    return () => {
      if (!isHeld) return;
      isHeld = false;
      this.add(flow, -cost);
      this.dispatch();
      this.options.onRelease?.();
    };
  }

  private add(flow: string, cost: number): void {
    const held = (this.held.get(flow) ?? 0) + cost;
    this.used += cost;
    if (held === 0) this.held.delete(flow);
    else this.held.set(flow, held);
  }

  private rejection(): TroupeError {
    this.options.onReject?.();
    return tooMany(this.options.subject);
  }
}

export function tooMany(subject: string): TroupeError {
  const details = { retryAfterSeconds: 1 };
  return new TroupeError('TOO_MANY_REQUESTS', `too many ${subject}; try again later`, { details });
}
