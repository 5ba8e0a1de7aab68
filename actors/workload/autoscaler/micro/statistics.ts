// Asks the instances of a micro service for their statistics, and computes the rate of requests from their counters.
import { decode } from '../../../../messaging/envelope.ts';
import type { Bus, Clock } from '../../../../messaging/ports.ts';
import { orElse } from '../../../../schemas/errors.ts';
import { isPlainObject } from '../../../../schemas/json.ts';
import { RequestRate } from '../../../../schemas/service/request-rate.ts';

const REPLY_MS = 5_000;
/** The counter of an instance that is silent for this long is dropped. */
const FORGET_MS = 300_000;
const MAX_INSTANCES = 5_000;

export interface Endpoint {
  readonly subject: string;
  readonly num_requests: number;
  /** Clients from before custom queue groups report none. */
  readonly queue_group?: string;
}

export interface Instance {
  readonly id: string;
  /** In epoch milliseconds, or NaN. */
  readonly startedAt: number;
  readonly endpoints: readonly Endpoint[];
}

/** Reads a reply to `$SRV.STATS`. Clients omit different fields, so only an ID and subjects are needed. */
export function instanceOf(data: Uint8Array): Instance | undefined {
  const stats = orElse(undefined, () => decode(data));
  if (!isPlainObject(stats) || typeof stats.id !== 'string') return undefined;
  const endpoints = [stats.endpoints].flat().flatMap((one): Endpoint[] => {
    if (!isPlainObject(one) || typeof one.subject !== 'string') return [];
    const { subject, num_requests: count, queue_group: group } = one;
    const num_requests = Number.isFinite(count) ? Math.max(0, count as number) : 0;
    return [{ subject, num_requests, queue_group: typeof group === 'string' ? group : undefined }];
  });
  const startedAt = typeof stats.started === 'string' ? Date.parse(stats.started) : Number.NaN;
  return { id: stats.id, startedAt, endpoints };
}

interface Counter {
  readonly requests: number;
  readonly atMs: number;
  /** See {@link Statistics.markStopping}. */
  readonly isStopping: boolean;
}

export class Statistics {
  readonly rate = new RequestRate();
  private readonly clock: Clock;
  private readonly counters = new Map<string, Counter>();
  /** Each ends a request that waits for replies. */
  private readonly open = new Set<() => void>();
  private askedAt: number | undefined;

  constructor(clock: Clock) {
    this.clock = clock;
  }

  get hasInstances(): boolean {
    return this.counters.size > 0;
  }

  /** Calls `onReply` for each instance, and `onEnd` once if there are no responders or the time is up. */
  ask(bus: Bus, subject: string, onReply: (instance: Instance) => void, onEnd: () => void): void {
    const { clock, askedAt } = this;
    this.askedAt = clock.monotonic();
    for (const [id, { atMs }] of this.counters) if (this.askedAt - atMs > FORGET_MS) this.counters.delete(id);
    const receive = ({ data }: { data: Uint8Array }) => {
      const instance = instanceOf(data);
      if (instance && this.count(instance, askedAt)) onReply(instance);
    };
    const end = () => {
      if (!this.open.delete(end)) return;
      timer.cancel();
      channel.close();
      onEnd();
    };
    const channel = bus.channel(subject, new Uint8Array(), undefined, receive, end);
    const timer = clock.after(REPLY_MS, end);
    this.open.add(end);
    channel.send();
  }

  /** Records that the instances that have replied so far do not belong to a pod that stays. */
  markStopping(): void {
    for (const [id, counter] of this.counters) this.counters.set(id, { ...counter, isStopping: true });
  }

  isStopping({ id }: Instance): boolean {
    return this.counters.get(id)?.isStopping === true;
  }

  forget(): void {
    this.counters.clear();
    this.askedAt = undefined;
  }

  stop(): void {
    for (const end of this.open) end();
  }

  /** Returns false if there are too many instances. `askedAt` is the time of the previous request. */
  private count({ id, startedAt, endpoints }: Instance, askedAt: number | undefined): boolean {
    const before = this.counters.get(id);
    if (!before && this.counters.size >= MAX_INSTANCES) return false;
    const atMs = this.clock.monotonic();
    const requests = endpoints.reduce((sum, one) => sum + one.num_requests, 0);
    // An instance can reset its counters.
    const added = before && before.requests <= requests ? requests - before.requests : requests;
    const sinceMs = before?.atMs ?? askedAt;
    const overMs = sinceMs === undefined ? this.clock.now() - startedAt || 0 : atMs - sinceMs;
    if (added > 0) this.rate.add(atMs, added, overMs);
    this.counters.set(id, { requests, atMs, isStopping: before?.isStopping ?? false });
    return true;
  }
}
