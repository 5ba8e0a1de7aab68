// An actor publishes through its outbox to a real nats-server, as a user with limited permissions.
import { assign, setup } from 'xstate';
import { defineKind, type OutboxFailed, type Publication, publish, startCluster } from '../../index.ts';
import { decode, encode } from '../../messaging/envelope.ts';
import { until } from '../support/real-cluster.ts';
import { JETSTREAM, userNats } from '../support/user-nats.ts';

const Publisher = defineKind({
  kind: 'Publisher',
  machine: setup({
    types: {} as {
      context: { failures: string[] };
      events: { type: 'publish'; message: Publication } | OutboxFailed;
    },
  }).createMachine({
    context: { failures: [] },
    on: {
      publish: { actions: publish(({ event }) => event.message) },
      'outbox.failed': {
        actions: assign({
          failures: ({ context, event }) => [...context.failures, `${event.subject} ${event.code}`],
        }),
      },
    },
  }),
});

test('a stream stores each message once and in order, and failures return to the actor', async () => {
  const user = '{ user: app, password: spec, permissions: { publish: { deny: ["secret.>"] } } }';
  await using nats = await userNats(`${JETSTREAM}\nauthorization { users: [${user}] }`);
  const target = { servers: nats.url, user: 'app', pass: 'spec' };
  await using cluster = await startCluster({ nats: target, nodes: 0, definitions: [Publisher] });
  const { bus } = cluster.raw.requester;
  const jetStream = async (subject: string, body: object) =>
    decode((await bus.request(`$JS.API.STREAM.${subject}`, encode(body), { timeoutMs: 10_000 })).data) as any;
  await jetStream('CREATE.ORDERS', { name: 'ORDERS', subjects: ['orders.>'] });
  await jetStream('CREATE.SMALL', { name: 'SMALL', subjects: ['small.>'] });
  await jetStream('CREATE.TINY', { name: 'TINY', subjects: ['tiny'], max_bytes: 1_000, discard: 'new' });
  const core = new Promise((resolve) => bus.subscribe('news', ({ data }) => resolve(decode(data))));
  await bus.flush();
  const order = (data: number, headers?: Record<string, string>) => ({
    stream: 'ORDERS',
    subject: 'orders.a',
    data,
    headers,
  });
  const own = { 'Nats-Msg-Id': 'own' };
  const messages = [
    ...[order(1), order(2, own), order(3, own), order(4)],
    { stream: 'ORDERS', subject: 'secret.stream' },
    { subject: 'secret.core' },
    { subject: 'nobody.listens' },
    { subject: 'news', data: { hello: true } },
    { stream: 'MISSING', subject: 'missing' },
    { stream: 'SMALL', subject: 'small.rollup', headers: { 'Nats-Rollup': 'all' } },
    { stream: 'SMALL', subject: 'elsewhere' },
    { stream: 'TINY', subject: 'tiny', data: 'x'.repeat(2_000) },
  ];
  const actor = cluster.actor(Publisher, 'a');
  await Promise.all(messages.map((message) => actor.send({ type: 'publish', message })));
  const { status } = await actor.until(({ status }) => status.context.failures.length >= 6);
  expect(status.context.failures.sort()).toEqual([
    'elsewhere NOT_FOUND',
    'missing NOT_FOUND',
    'secret.core FORBIDDEN',
    'secret.stream FORBIDDEN',
    'small.rollup BAD_REQUEST',
    'tiny TOO_LARGE',
  ]);
  const { items } = await cluster.list('deadletters', { fieldSelector: 'spec.type=missing' });
  await jetStream('CREATE.MISSING', { name: 'MISSING', subjects: ['missing'] });
  await cluster.redeliver(items[0]!.metadata.name);
  expect((await jetStream('INFO.MISSING', {})).state.messages).toBe(1);
  expect(await core).toEqual({ hello: true });
  const stored = await Promise.all([1, 2, 3, 4].map((seq) => jetStream('MSG.GET.ORDERS', { seq })));
  expect(stored.map(({ message }) => message && atob(message.data))).toEqual(['1', '2', '4', undefined]);
  expect(atob(stored[0].message.hdrs)).toMatch(/Nats-Msg-Id: [\w-]{36}-1\r/);
}, 90_000);

test.each([
  ['may', 'secret.>'],
  ['may not', '$JS.API.STREAM.NAMES'],
])(
  'without `stream`, a full stream loses no message of a user who %s look it up',
  async (_, denied) => {
    const user = `{ user: app, password: spec, permissions: { publish: { deny: ["${denied}"] } } }`;
    await using nats = await userNats(`${JETSTREAM}\nauthorization { users: [${user}] }`);
    const target = { servers: nats.url, user: 'app', pass: 'spec' };
    await using cluster = await startCluster({ nats: target, nodes: 0, definitions: [Publisher] });
    const { bus } = cluster.raw.requester;
    const jetStream = async (subject: string, body: object) =>
      decode(
        (await bus.request(`$JS.API.STREAM.${subject}`, encode(body), { timeoutMs: 10_000 })).data,
      ) as any;
    const config = { name: 'FULL', subjects: ['full.>'], max_msgs: 2, max_msg_size: 500, discard: 'new' };
    await jetStream('CREATE.FULL', config);
    const heard: unknown[] = [];
    for (const subject of ['news', 'full.a']) bus.subscribe(subject, ({ data }) => heard.push(decode(data)));
    await bus.flush();
    const actor = cluster.actor(Publisher, 'a');
    const messages = [
      { subject: 'news', data: 0 },
      ...[1, 2, 3, 4, 5].map((data) => ({ subject: 'full.a', data })),
      { subject: 'full.large', data: 'x'.repeat(1_000) },
    ];
    for (const message of messages) await actor.send({ type: 'publish', message });
    await until('the third message is repeated', () => heard.length > 4 || undefined);
    expect(heard.slice(0, 5)).toEqual([0, 1, 2, 3, 3]);
    await jetStream('UPDATE.FULL', { ...config, max_msgs: -1 });
    const { status } = await actor.until(({ status }) => status.context.failures.length > 0);
    expect(status.context.failures).toEqual(['full.large BAD_REQUEST']);
    const stored = await Promise.all([1, 2, 3, 4, 5].map((seq) => jetStream('MSG.GET.FULL', { seq })));
    expect(stored.map(({ message }) => atob(message.data))).toEqual(['1', '2', '3', '4', '5']);
  },
  90_000,
);
