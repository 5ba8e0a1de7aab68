// A watch whose consumer is on an empty replica, while the leader cannot read its newest entry.
import { WatchConsumer } from '../../../messaging/nats/watch-consumer.ts';
import { systemClock, systemRandom } from '../../../messaging/system/index.ts';

test.each([
  ['is not current if the leader has older entries', { seq: 1 }, undefined],
  ['is current if the leader has none', undefined, 'current'],
])('%s', async (_name, older, expected) => {
  const ignore = () => () => {};
  const ports = { clock: systemClock(), random: systemRandom() };
  const link = {
    ...ports,
    connection: { publish: ignore },
    subscribe: () => ({ unsubscribe: ignore }),
    isClustered: true,
    storeAllowanceMs: 0,
    newInbox: String,
    route: String,
    onStatus: ignore,
    onDenied: ignore,
  };
  const api = {
    consumerReplicas: new Map(),
    call: async () => ({ num_pending: 0 }),
    info: async () => ({ state: { last_seq: 5 } }),
    message: async (_stream: string, query: object) => ('last_by_subj' in query ? undefined : older),
  };
  const consumer = new WatchConsumer(
    { link, api, prefix: '$KV.b.', options: {} } as never,
    new AbortController().signal,
  );
  await consumer.open(undefined, { lastRevision: 5, isCurrent: false, withinMs: 1_000 });
  await new Promise(setImmediate);
  consumer.close();
  expect((await consumer.next())?.type).toBe(expected);
});
