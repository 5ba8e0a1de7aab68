// Builds what a node's proxy would count for a pod, for the `traffic` of a simulated image.
import {
  type ConsumerTraffic,
  LATENCY_BOUNDS_MS,
  type PodTraffic,
  type SubscriptionTraffic,
} from '../../schemas/protocols/nats-traffic.ts';

interface Requests extends Partial<Omit<SubscriptionTraffic, 'latency' | 'recent'>> {
  /** The time of each reply. */
  readonly latencyMs?: number;
}

/** All counts are recent. By default, each request has a reply. */
export function subscription(subject: string, given: Requests = {}): SubscriptionTraffic {
  const { requests = 0, errors = 0, callerErrors = 0, unanswered = 0, latencyMs = 3, ...rest } = given;
  const { replies = requests - unanswered, ...others } = rest;
  const bucket = [...LATENCY_BOUNDS_MS, Infinity].findIndex((bound) => latencyMs <= bound);
  const buckets = [...LATENCY_BOUNDS_MS, Infinity].map((_, index) => (index === bucket ? replies : 0));
  const latency = { sumMs: replies * latencyMs, buckets };
  const counts = { messages: requests, requests, replies, errors, callerErrors, unanswered, latency };
  const unansweredInRow = replies === 0 ? unanswered : 0;
  return { subject, queue: 'q', isOpen: true, unansweredInRow, ...counts, recent: counts, ...others };
}

/** `name` is `STREAM/CONSUMER`. All counts are recent. */
export function consumer(name: string, given: Partial<ConsumerTraffic> = {}): ConsumerTraffic {
  const [stream, consumer] = name.split('/') as [string, string];
  const { deliveries = 0, redeliveries = 0, acks = 0, naks = 0, terms = 0, ...others } = given;
  const counts = { deliveries, redeliveries, acks, naks, terms };
  return { stream, consumer, isOpen: true, ...counts, recent: counts, ...others };
}

/** The pod's own counts are the sums of its subscriptions and consumers. */
export function podTraffic(given: Partial<PodTraffic> = {}): PodTraffic {
  const { subscriptions = [], consumers = [] } = given;
  const sum = (all: readonly any[], read: (one: any) => number) => all.reduce((n, one) => n + read(one), 0);
  const sums = (all: readonly object[], fields: string[]) =>
    Object.fromEntries(fields.map((field) => [field, sum(all, (one) => one[field])]));
  const countsOf = (served: readonly object[], consumed: readonly object[]): any => ({
    ...sums(served, ['messages', 'requests', 'replies', 'errors', 'callerErrors', 'unanswered']),
    ...sums(consumed, ['deliveries', 'redeliveries', 'acks', 'naks', 'terms']),
    latency: {
      sumMs: sum(served, (one) => one.latency.sumMs),
      buckets: [...LATENCY_BOUNDS_MS, 0].map((_, index) => sum(served, (one) => one.latency.buckets[index])),
    },
  });
  const recentOf = (all: readonly { recent: object }[]) => all.map(({ recent }) => recent);
  return {
    since: 0,
    connections: given.lost ? 0 : 1,
    subscriptions,
    consumers,
    refusals: [],
    ...countsOf(subscriptions, consumers),
    recent: countsOf(recentOf(subscriptions), recentOf(consumers)),
    ...given,
  };
}
