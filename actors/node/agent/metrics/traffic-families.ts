// Presents the NATS traffic of a node's pods as metrics.
import {
  type Family,
  family,
  histogramSamples,
  type Labels,
} from '../../../../messaging/telemetry/metrics.ts';
import {
  LATENCY_BOUNDS_MS,
  type PodTraffic,
  type WorkCounts,
} from '../../../../schemas/protocols/nats-traffic.ts';
import type { PodCounters } from '../../../../schemas/usage.ts';

const COUNTERS: Readonly<
  Record<Exclude<keyof WorkCounts, 'latency' | 'callerErrors'>, readonly [name: string, help: string]>
> = {
  messages: ['messages', 'Messages received, except from JetStream consumers.'],
  requests: ['requests', 'Requests received.'],
  replies: ['replies', 'Requests with a reply, including errors.'],
  errors: ['error_replies', 'Replies with an error header.'],
  unanswered: ['unanswered_requests', 'Requests that got no reply in time.'],
  deliveries: ['deliveries', 'Messages from JetStream consumers, including redeliveries.'],
  redeliveries: ['redeliveries', 'Messages that a consumer had delivered before.'],
  acks: ['acks', 'Acknowledgements.'],
  naks: ['naks', 'Negative acknowledgements.'],
  terms: ['terms', 'Messages that the pod has terminated.'],
};
const DURATION = 'pod_nats_request_duration_seconds';
const BOUNDS_SECONDS = LATENCY_BOUNDS_MS.map((ms) => ms / 1_000);

/** Only the pod labels a series: a pod chooses its subjects, and could make any number of series. */
export function trafficFamilies(pods: readonly PodCounters[]): Family[] {
  const counted = pods.flatMap(({ namespace, name, nats }): [Labels, PodTraffic][] =>
    nats ? [[{ namespace, pod: name }, nats]] : [],
  );
  if (counted.length === 0) return [];
  const samples = (field: keyof typeof COUNTERS | 'connections') =>
    counted.map(([labels, traffic]) => ({ labels, value: traffic[field] }));
  const durations = counted.flatMap(([labels, { latency }]) =>
    histogramSamples(DURATION, labels, {
      bounds: BOUNDS_SECONDS,
      counts: latency.buckets,
      sum: latency.sumMs / 1_000,
    }),
  );
  return [
    family('gauge', 'pod_nats_connections', 'Open connections to NATS.', samples('connections')),
    ...Object.entries(COUNTERS).map(([field, [name, help]]) =>
      family('counter', `pod_nats_${name}_total`, help, samples(field as keyof typeof COUNTERS)),
    ),
    family('histogram', DURATION, 'Time from a request to its first reply.', durations),
  ];
}
