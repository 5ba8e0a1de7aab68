// NatsStream, NatsConsumer and NatsBucket in memory. specs/system/jetstream-objects.spec.ts runs them on nats-server.
import { lossSince, positionOf } from '../../../actors/cluster/jetstream/loss.ts';
import { targetOf } from '../../../actors/cluster/jetstream/targets.ts';
import { MemoryJetStream } from '../../../messaging/memory/jetstream.ts';
import { REWIND_TO } from '../../../schemas/jetstream/positions.ts';
import { natsObject, stateOf } from '../../support/jetstream-objects.ts';
import { clusterPerSpec, deployment, eventMessages } from '../../support/policy-cluster.ts';
import { metric as sample } from '../../support/telemetry.ts';

const spec = clusterPerSpec();
const after = async (time: string, kind: string, name: string): Promise<any> => {
  await spec.cluster.advance(time);
  return spec.cluster.get(kind, name);
};

test('the status shows the lag, an autoscaler follows it, and an idle object writes nothing', async () => {
  const { cluster } = spec;
  await cluster.apply(
    natsObject('Consumer', 'worker', { stream_name: 'ORDERS', filter_subject: 'orders.new' }),
  );
  expect(stateOf(await after('1s', 'natsconsumer', 'worker'))).toBe('StreamNotFound');
  await cluster.apply(natsObject('Stream', 'orders', { name: 'ORDERS', subjects: ['orders.>'] }));
  await cluster.apply(deployment(0));
  const metric = {
    name: 'jetstream_consumer_backlog',
    selector: { matchLabels: { stream: 'ORDERS', consumer: 'worker' } },
  };
  await cluster.resource('horizontalpodautoscalers').apply({
    metadata: { name: 'web' },
    spec: {
      scaleTargetRef: { apiVersion: 'apps/v1', kind: 'Deployment', name: 'web' },
      minReplicas: 0,
      maxReplicas: 5,
      metrics: [
        { type: 'External', external: { metric, target: { type: 'AverageValue', averageValue: '1' } } },
      ],
    },
  });
  expect(stateOf(await after('2s', 'natsconsumer', 'worker'))).toBe('Ready');
  for (const subject of ['orders.new', 'orders.new', 'orders.paid'])
    await cluster.streams.publish(subject, 'x');
  const consumer = await after('11s', 'natsconsumer', 'worker');
  expect(consumer.status).toMatchObject({ lag: 2, num_pending: 2, num_ack_pending: 0, account: 'Cluster' });
  const labels = { account: 'Cluster', stream_name: 'ORDERS', consumer_name: 'worker' };
  const text = await cluster.metrics('h1');
  const gauges = ['pending', 'ack_pending', 'redelivered'].map((one) =>
    sample(text, `nats_consumer_num_${one}`, labels),
  );
  expect(gauges).toEqual([2, 0, 0]);
  expect((await cluster.get('natsstream', 'orders')).status).toMatchObject({
    messages: 3,
    last_seq: 3,
    consumer_count: 1,
  });
  expect((await cluster.get('deployment', 'web')).spec).toMatchObject({ replicas: 2 });
  expect(await after('60s', 'natsconsumer', 'worker')).toEqual(consumer);
});

test('a stream that is deleted in JetStream is created again, with a warning', async () => {
  await spec.cluster.apply(natsObject('Stream', 'orders', { subjects: ['orders.>'] }));
  await spec.cluster.advance('1s');
  await spec.cluster.streams.delete('orders');
  await spec.cluster.advance('11s');
  expect(await spec.cluster.streams.publish('orders.new', '')).toEqual({ stream: 'orders', sequence: 1 });
  expect(await eventMessages(spec.cluster, 'Recreated')).toEqual([
    'stream "orders" was missing, and was created again',
  ]);
});

test.each([
  ['Stream', { subjects: ['orders.>'] }, 'orders', 'orders', 'False'],
  ['Bucket', {}, 'KV_orders', '$KV.orders', 'False'],
  ['Stream', { subjects: ['orders.>'], storage: 'memory' }, 'orders', 'orders', 'True'],
] as const)(
  'a Nats%s with %j reports lost messages until its spec changes',
  async (kind, settings, stream, prefix, ready) => {
    const { cluster } = spec;
    const conditionsAfter = async (time: string) =>
      (await after(time, `nats${kind.toLowerCase()}`, 'orders')).status.conditions.map(
        (one: any) => `${one.type}=${one.status}`,
      );
    await cluster.apply(natsObject(kind, 'orders', settings));
    await cluster.advance('1s');
    for (const id of [1, 2, 3]) await cluster.streams.publish(`${prefix}.${id}`, '');
    expect(await conditionsAfter('11s')).toEqual(['Ready=True']);
    await cluster.streams.delete(stream);
    expect(await conditionsAfter('60s')).toEqual([`Ready=${ready}`, 'DataLost=True']);
    expect(await eventMessages(cluster, 'DataLost')).toEqual([
      `stream "${stream}" has lost its messages, which had reached sequence 3`,
    ]);
    await cluster.apply(natsObject(kind, 'orders', { ...settings, description: 'refilled' }));
    expect(await conditionsAfter('1s')).toEqual(['Ready=True']);
  },
);

/** Resolves to a function that sets the `cluster` and the position in JetStream's replies for the consumer `worker`. */
async function withReplies(name: string | undefined) {
  let reading = {};
  const answer = (cluster: object | undefined, at: number) => {
    reading = { cluster, delivered: { consumer_seq: at, stream_seq: at } };
  };
  const { manage } = MemoryJetStream.prototype;
  jest.spyOn(MemoryJetStream.prototype, 'manage').mockImplementation(async function (this: any, request) {
    this.hasElections = true;
    const reply = await manage.call(this, request);
    return { ...reply, ...(request.consumer ? reading : { cluster: { ...LEADER, name } }) };
  });
  answer(name === 'hub' ? LEADER : undefined, 3);
  await spec.cluster.apply(natsObject('Stream', 'orders', { subjects: ['orders.>'] }));
  await spec.cluster.apply(natsObject('Consumer', 'worker', { stream_name: 'orders' }));
  await spec.cluster.advance('11s');
  return answer;
}

const LEADER = { leader: 'n1' };
afterEach(() => jest.restoreAllMocks());

describe.each([
  ['a replica that is starting', undefined, 'hub', false],
  ['a replica without a leader', {}, 'hub', false],
  ['its leader', LEADER, 'hub', true],
  ['a single server in another domain', undefined, undefined, true],
  ['a single leaf node', undefined, LEADER.leader, true],
])('a reading of a consumer from %s', (_, from, name, counts) => {
  test(`reports a loss: ${counts}`, async () => {
    const answer = await withReplies(name);
    answer(from, 0);
    await spec.cluster.advance('11s');
    answer(LEADER, 3);
    const { status } = await after('11s', 'natsconsumer', 'worker');
    const conditions = status.conditions.map((one: any) => `${one.type}=${one.status}`);
    expect(conditions).toEqual(counts ? ['Ready=False', 'DataLost=True'] : ['Ready=True']);
  });

  test(`ends a request to go back: ${counts}`, async () => {
    (await withReplies(name))(from, 0);
    const consumer = natsObject('Consumer', 'worker', { stream_name: 'orders' });
    await spec.cluster.apply({
      ...consumer,
      metadata: { name: 'worker', annotations: { [REWIND_TO]: '1' } },
    });
    await spec.cluster.advance('11s');
    const { metadata } = await spec.cluster.get('natsconsumer', 'worker');
    expect(metadata.annotations?.[REWIND_TO]).toBe(counts ? undefined : '1');
  });
});

test.each([
  ['new messages', { messages: 9, first_seq: 1, first_ts: '2026-01-01T00:00:00Z', last_seq: 9 }, undefined],
  ['a purge', { messages: 0, first_seq: 6, first_ts: '1970-01-01T00:00:00Z', last_seq: 5 }, undefined],
  [
    'expired messages',
    { messages: 1, first_seq: 6, first_ts: '2026-01-01T00:01:05Z', last_seq: 6 },
    undefined,
  ],
  [
    'a lower sequence',
    { messages: 0, first_seq: 0, last_seq: 0 },
    'has lost messages: it went back from sequence 5 to 0',
  ],
  [
    'sequences that were used again',
    { messages: 9, first_seq: 1, first_ts: '2026-01-01T00:01:05Z', last_seq: 9 },
    'has lost its messages, which had reached sequence 5',
  ],
])('the loss of a stream with %s', (_what, state, loss) => {
  const before = positionOf({ state: { last_seq: 5, last_ts: '2026-01-01T00:01:00Z' } });
  expect(lossSince(before, { state }, false)).toBe(loss);
});

test.each([
  ['was restored at its position', '2026-01-02', 5, false],
  ['was created again at the start', '2026-01-02', 0, true],
  ['got an empty replica, on a stream that starts later', '2026-01-01', 2, true],
])('the loss of a consumer that %s', (_what, created, stream_seq, isLost) => {
  const before = positionOf({ created: '2026-01-01', delivered: { consumer_seq: 5, stream_seq: 5 } });
  const loss = lossSince(before, { created, delivered: { consumer_seq: 0, stream_seq } }, true);
  expect(loss !== undefined).toBe(isLost);
});

test('an object that is deleted right after its creation leaves no stream', async () => {
  await spec.cluster.apply(
    natsObject('Stream', 'orders', { subjects: ['orders.>'], deletionPolicy: 'Delete' }),
  );
  await spec.cluster.delete('natsstream', 'orders');
  await spec.cluster.advance('5s');
  expect((await spec.cluster.list('natsstreams')).items).toEqual([]);
  await expect(spec.cluster.streams.publish('orders.new', '')).rejects.toThrow('no stream stores');
});

test("rejects every field that names Troupe's streams or subjects, and other bad values", async () => {
  const source = (more: object) => ({ sources: [{ name: 'A', ...more }] });
  const subjects = [
    '>',
    '*.dev.>',
    'troupe.dev.>',
    '$KV.troupe_dev.>',
    '$KV.*.>',
    '$JS.API.>',
    '_INBOX.>',
    '_INBOX_node_n1.>',
  ];
  const cases: (readonly [kind: string, spec: object, field: string])[] = [
    ...subjects.map((one) => ['Stream', { subjects: ['a', one] }, 'spec.subjects[1]'] as const),
    ['Stream', { name: 'KV_troupe_dev', adopt: true }, 'spec.name'],
    ['Stream', { name: 'Troupe_dev_facts' }, 'spec.name'],
    ['Stream', { name: 'a.b' }, 'spec.name'],
    ['Stream', { mirror: { name: 'KV_troupe_dev' } }, 'spec.mirror.name'],
    ['Stream', source({ name: 'KV_troupe_other_events' }), 'spec.sources[0].name'],
    ['Stream', source({ external: { api: 'troupe.dev.api' } }), 'spec.sources[0].external.api'],
    ['Stream', source({ external: { api: '$JS.API.STREAM.PURGE' } }), 'spec.sources[0].external.api'],
    ['Stream', source({ external: { api: '$JS.hub.API', deliver: '$KV.troupe_dev' } }), 'external.deliver'],
    [
      'Stream',
      source({ subject_transforms: [{ src: '>', dest: '$KV.troupe_dev.>' }] }),
      'subject_transforms[0].dest',
    ],
    ['Stream', { subject_transform: { dest: 'troupe.>' } }, 'spec.subject_transform.dest'],
    ['Stream', { republish: { src: 'a.>', dest: '>' } }, 'spec.republish.dest'],
    ['Stream', { republish: { src: 'a.*', dest: '{{wildcard(1)}}.dev' } }, 'spec.republish.dest'],
    ['Stream', { republish: { dest: '$KV.other.>' } }, 'spec.republish.dest'],
    ['Stream', { max_age: '30' }, 'must be a duration'],
    ['Stream', { max_age: '7d' }, 'so write "168h"'],
    ['Stream', { max_bytes: 'much' }, 'must be a size'],
    ['Bucket', { bucket: 'troupe_dev' }, 'spec.bucket'],
    ['Bucket', { mirror: { name: 'troupe_dev' } }, 'spec.mirror.name'],
    ['Bucket', { republish: { dest: 'troupe.dev.api.>' } }, 'spec.republish.dest'],
    ['Bucket', { history: 65 }, 'spec.history'],
    ['Consumer', { stream_name: 'KV_troupe_dev' }, 'spec.stream_name'],
    ['Consumer', { stream_name: 'A', durable_name: 'troupe_dev_devices_1' }, 'spec.durable_name'],
    [
      'Consumer',
      { stream_name: 'A', deliver_subject: '$JS.API.STREAM.DELETE.KV_troupe_dev' },
      'spec.deliver_subject',
    ],
    ['Consumer', {}, 'spec.stream_name: Required'],
  ];
  for (const [kind, given, field] of cases)
    await expect(spec.cluster.apply(natsObject(kind, 'bad', given))).rejects.toThrow(field);
  await spec.cluster.apply(natsObject('Stream', 'orders', {}));
  await expect(spec.cluster.apply(natsObject('Stream', 'orders', { name: 'B' }))).rejects.toThrow(
    'immutable',
  );
});

test('unknown fields do not reach JetStream, which would read them in any case', () => {
  const given = {
    Mirror: { name: 'x' },
    republish: { dest: 'a', DEST: 'b' },
    max_age: '1h',
    max_bytes: '1Ki',
  };
  expect(targetOf(natsObject('Stream', 'a', given)).config).toEqual({
    name: 'a',
    republish: { dest: 'a' },
    max_age: 3_600e9,
    max_bytes: 1_024,
  });
});
