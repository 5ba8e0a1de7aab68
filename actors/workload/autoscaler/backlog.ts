// Reads the backlog of a JetStream consumer in the cluster's NATS account.
import { decode } from '../../../messaging/envelope.ts';
import type { Bus } from '../../../messaging/ports.ts';
import { BACKLOG_METRIC, type MetricSpec } from '../../../schemas/autoscaler/spec.ts';

const REQUEST_TIMEOUT_MS = 5_000;

interface ConsumerInfo {
  readonly num_pending: number;
  readonly num_ack_pending: number;
  readonly error?: { readonly description: string };
}

/**
 * Returns the number of undelivered and unacknowledged messages. Validation ensures that each name is one subject
 * token.
 */
export async function readBacklog(
  bus: Bus,
  { metric }: NonNullable<MetricSpec['external']>,
): Promise<number> {
  if (metric.name !== BACKLOG_METRIC) throw new Error(`the only external metric is ${BACKLOG_METRIC}`);
  const { stream, consumer } = metric.selector!.matchLabels!;
  const reply = await bus
    .request(`$JS.API.CONSUMER.INFO.${stream}.${consumer}`, new Uint8Array(), {
      timeoutMs: REQUEST_TIMEOUT_MS,
    })
    .catch((cause: Error) => {
      throw new Error(`JetStream is unavailable: ${cause.message}`, { cause });
    });
  const info = decode(reply.data) as ConsumerInfo;
  if (info.error) throw new Error(`${stream} > ${consumer}: ${info.error.description}`);
  return info.num_pending + info.num_ack_pending;
}
