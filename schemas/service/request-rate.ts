// The rate of requests to the subject of a Service, which agents and hosts measure for autoscalers.
import * as t from 'io-ts';

/** Longer than a request may take, so the rate is above zero while one is in flight. */
const WINDOW_SECONDS = 60;

/** The request of the node verb `requests`. `service` is `namespace/name`. */
export const RateRequest = t.type({ service: t.string }, 'RateRequest');
export const RateReply = t.type({ perSecond: t.number }, 'RateReply');

/** Averages over the last minute. Times are monotonic milliseconds. */
export class RequestRate {
  private readonly bySecond = new Map<number, number>();

  add(nowMs: number): void {
    const second = Math.floor(nowMs / 1_000);
    const count = this.bySecond.get(second) ?? 0;
    if (count === 0) this.expire(nowMs);
    this.bySecond.set(second, count + 1);
  }

  perSecond(nowMs: number): number {
    this.expire(nowMs);
    return [...this.bySecond.values()].reduce((sum, count) => sum + count, 0) / WINDOW_SECONDS;
  }

  private expire(nowMs: number): void {
    for (const second of this.bySecond.keys())
      if (second <= nowMs / 1_000 - WINDOW_SECONDS) this.bySecond.delete(second);
  }
}
