// Predicts from a short burst whether a full backlog would wait in the program's client for longer than `ack_wait`.
import { groupBy } from '../../schemas/group-by.ts';
import type { History, MessageHistory } from './history.ts';
import { NANOS_PER_MS } from './resources.ts';
import type { NatsRun } from './run.ts';

/** A shorter time may be that of the test's own proxies. */
const MIN_WORK_MS = 25;
/** A message has waited for the one before it if it ends later by this share of the time that it takes alone. */
const SERIAL_SHARE = 0.75;

type Timed = Pick<MessageHistory, 'name' | 'deliveredMs' | 'acknowledgedMs'>;

/** The shortest time for a message, if the program has got several and handled one at a time. Otherwise 0. */
export function serialWorkMs(burst: readonly Timed[], undisturbed: readonly Timed[]): number {
  const alone = groupBy(undisturbed, ({ name }) => name);
  const aloneMsOf = ({ name }: Timed) =>
    Math.min(...(alone.get(name) ?? []).map((one) => one.acknowledgedMs! - one.deliveredMs));
  const times = burst.flatMap((message, index) => {
    const previous = burst[index - 1];
    if (!previous || message.deliveredMs > previous.acknowledgedMs!) return [];
    const aloneMs = aloneMsOf(message);
    const laterMs = message.acknowledgedMs! - previous.acknowledgedMs!;
    // The computer may have been busier in the runs without faults, so the nearer prediction is enough.
    const concurrentMs = Math.max(0, aloneMs - aloneMsOf(previous));
    const isSerial = laterMs >= Math.min(SERIAL_SHARE * aloneMs, (aloneMs + concurrentMs) / 2);
    return isSerial ? Math.min(laterMs, aloneMs) : 0;
  });
  return times.length > 0 ? Math.min(...times) : 0;
}

const timedOf = (histories: readonly History[]): Map<string, MessageHistory[]> =>
  groupBy(
    histories
      .flatMap(({ messages }) => messages)
      .filter(({ deliveries, acknowledgedMs }) => deliveries === 1 && acknowledgedMs !== undefined),
    ({ consumer }) => consumer,
  );

export function noteBacklog(burst: NatsRun, undisturbed: readonly History[]): void {
  const { history, store, traffic, scope, settings } = burst;
  const alone = timedOf(undisturbed);
  for (const [consumer, messages] of timedOf([history])) {
    const config = store.consumers.get(consumer)?.config;
    const workMs = Math.round(serialWorkMs(messages, alone.get(consumer) ?? []));
    if (!config?.ack_wait || workMs < MIN_WORK_MS) continue;
    const { ack_wait, deliver_subject, max_ack_pending = -1, max_deliver = -1 } = config;
    const prefetch = Math.min(
      max_ack_pending > 0 ? max_ack_pending : Infinity,
      deliver_subject ? Infinity : (traffic.pullBatches.get(consumer) ?? 1),
    );
    const ackWaitMs = ack_wait / NANOS_PER_MS;
    const inTime = Math.max(1, Math.floor(ackWaitMs / workMs));
    if (prefetch <= inTime || !scope.isFirst(`backlog ${consumer}`)) continue;
    const text =
      `consumer ${consumer} delivers ${prefetch < Infinity ? `up to ${prefetch}` : 'all'} messages at once, ` +
      `and the program handles one at a time in ${workMs} ms, so a backlog above ${inTime} outlasts the ack_wait ` +
      `of ${ackWaitMs / 1_000} s; lower ${deliver_subject ? 'max_ack_pending' : 'the batch of its pull requests'}`;
    // Without these two, the other faults show whether a redelivery does harm.
    if (settings.allowDuplicates || max_deliver > 0) scope.addGap(text, `backlog:${consumer}`);
    else scope.warnings.add(text);
  }
}
