// A kind consumes a stream of the in-memory cluster.

import { findStreamOutcome, markChange, marksAfter } from '../../../actors/runtime/ledger/stream-marks.ts';
import { startKindHosts } from '../../../actors/user-kinds/kind-hosts.ts';
import { type ClusterOptions, startCluster } from '../../../index.ts';
import { decode, encode } from '../../../messaging/envelope.ts';
import { jetStreamOf } from '../../../messaging/jetstream.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { add, Journal, journalKind, STREAMS } from '../../support/journal.ts';
import { KernelWorld } from '../../support/kernel-world.ts';
import { BASE_KINDS } from '../../support/kind-sets.ts';

const start = (options: ClusterOptions = {}) =>
  startCluster({ definitions: [Journal], streams: STREAMS, nodes: 0, time: 'virtual', seed: 1, ...options });

test('poison messages become dead letters, and the messages after them are applied', async () => {
  const Picky = journalKind({
    actor: ({ tokens }) => (tokens[1] === 'nobody' ? undefined : tokens[1]),
    event: (message) => (message.headers.Skip ? null : message.json()),
  });
  await using cluster = await start({ definitions: [Picky] });
  const letters: any[] = [];
  cluster.raw.requester.bus.subscribe('troupe.dev.dead.>', ({ subject, data }) =>
    letters.push({ to: subject.split('.').at(-1), ...(decode(data) as object) }),
  );
  const poison = [
    '{',
    new Uint8Array([255]),
    {},
    { type: 'object.delete' },
    { type: 'veto' },
    { type: 'throw' },
  ];
  for (const data of [add(1), ...poison, { type: 'unknown' }]) await cluster.streams.publish('items.a', data);
  await cluster.streams.publish('items.a', add(9), { headers: { Skip: 'yes' } });
  await cluster.streams.publish('items.a', add(2));
  await cluster.streams.publish('items.nobody', add(3));
  await cluster.streams.publish('items.a', `{"type":"add","item":${'['.repeat(65)}${']'.repeat(65)}}`);
  await cluster.streams.drained();
  expect((await cluster.actor(Picky, 'a').get()).status.context.items).toEqual([1, 2]);
  expect(
    letters
      .map(({ sequence, to, reason }) => `${sequence} ${to} ${reason.message}`)
      .sort((a, b) => parseInt(a, 10) - parseInt(b, 10)),
  ).toEqual([
    '2 a the data is not JSON',
    '3 a the data is not JSON',
    expect.stringMatching(/^4 a .*needs a "type"/),
    expect.stringMatching(/^5 a .*is reserved/),
    '6 a vetoed',
    '7 a throw: broken',
    expect.stringMatching(/^8 a .*unknown/),
    '11 ITEMS the message names no actor',
    '12 a the event is nested more than 64 levels deep',
  ]);
  expect(letters[0]).toMatchObject({ stream: 'ITEMS', subject: 'items.a', data: btoa('{') });
  const stored = (await cluster.resource('deadletters').list()).items.map(({ spec }) => spec!);
  expect(stored).toHaveLength(letters.length);
  expect(stored.find(({ type }) => type === 'veto')).toMatchObject({
    origin: 'stream',
    receiver: { name: 'a' },
    event: '{"type":"veto"}',
    streamMessage: { stream: 'ITEMS', sequence: 6, subject: 'items.a', data: btoa('{"type":"veto"}') },
  });
});

test('a recreated stream delivers its messages, although their sequence numbers are old', async () => {
  await using cluster = await start();
  for (const items of [[1, 2, 3], [4], [5, 6, 7, 8]]) {
    for (const item of items) await cluster.streams.publish('items.a', add(item));
    await cluster.streams.drained();
    await cluster.streams.delete('ITEMS');
    await cluster.streams.create('ITEMS', ['items.>']);
  }
  expect((await cluster.actor(Journal, 'a').get()).status.context.items).toEqual([1, 2, 3, 4, 5, 6, 7, 8]);
});

test('a late message of a deleted stream is rejected, and one with an earlier clock is not', () => {
  const stamp = { session: 'k', stream: 'S', consumer: 'c', sequence: 1, timeMicros: 200, since: 40 };
  const table = { marks: marksAfter(undefined, markChange(stamp), 50), revision: 60 };
  const find = (other: object) => findStreamOutcome(table, { ...stamp, ...other }, 'a');
  expect(() => find({ sequence: 9, timeMicros: 100 })).toThrow('before revision 50');
  expect(find({ sequence: 2, timeMicros: 100, since: 50 })).toBeUndefined();
  expect(find({})).toBeDefined();
});

test('mistakes name their cause', async () => {
  await expect(start({ streams: {} })).rejects.toThrow(
    'Journal cannot subscribe to items.*: stream "ITEMS" not found; create it first',
  );
  await expect(start({ streams: { ITEMS: ['other'] } })).rejects.toThrow('stores other, and not items.*');
  await expect(start({ streams: { ITEMS: ['>'] } })).rejects.toThrow("the cluster's own messages");
  expect(() => journalKind({ stream: 'a.b' })).toThrow('subscribes[0]: "a.b" is not a valid stream name');
  expect(() => journalKind({ subject: '>.a' })).toThrow('not a valid subject');
  expect(() => journalKind({ actor: undefined })).toThrow('actor must be a function');
  expect(() => journalKind({ filter: 'a' } as object)).toThrow('unknown option "filter"');
  await using cluster = await start();
  await expect(cluster.streams.publish('other', {})).rejects.toThrow('no stream stores the subject other');
});

/** A service whose use of the port can be observed and changed. */
async function serve(kind = Journal) {
  const world = new KernelWorld().withKinds(BASE_KINDS);
  await world.host('h1', { historyRetention: { maxAgeMs: 30_000 }, limits: { tombstoneGraceMs: 5_000 } });
  const own = world.of('s1');
  const jetStream = jetStreamOf(own.store);
  await jetStream.createStream('ITEMS', STREAMS.ITEMS);
  const [open, ack] = [jest.spyOn(jetStream, 'open'), jest.spyOn(jetStream, 'ack')];
  await world.clock.until(startKindHosts({ world: own, cluster: 'spec', name: 's1', definitions: [kind] }));
  const ref = await open.mock.results[0]!.value;
  const { bus, store } = world.of('publisher');
  const publish = (id: string, event: object) => bus.publish(`items.${id}`, encode(event));
  const entry = async (id: string) =>
    world.clock.until((await store.bucket('troupe_spec')).get(`journals_actors_troupe_dev.default.${id}`));
  return { world, jetStream, ref, publish, ack, entry, position: () => jetStream.position(ref) };
}

test.each([
  ['count', 300, 0, 256],
  ['bytes', 30, 600_000, 14],
])(
  'a slow store holds back the stream by %s, and nothing is acknowledged [long]',
  async (_, count, bytes, held) => {
    const { world, publish, position } = await serve(journalKind({ event: ({ sequence }) => add(sequence) }));
    world.network.faults = { onWrite: (_, __, key) => (key.includes('.default.') ? 'loseRequest' : 'ok') };
    for (let item = 0; item < count; item += 1) publish(`a${item % 10}`, { padding: 'x'.repeat(bytes) });
    await world.clock.advance(15_000);
    expect(await position()).toMatchObject({ ackFloor: 0, delivered: held, pending: count });
    world.network.faults = {};
    await world.clock.advance(30_000);
    expect(await position()).toMatchObject({ pending: 0 });
  },
);

test('readers that fail before the end of a backlog continue where the last one stopped', async () => {
  const { world, jetStream, publish, position } = await serve();
  const [fetch, read] = [jetStream.fetch.bind(jetStream), jetStream.read.bind(jetStream)];
  const lost = new TroupeError('TIMEOUT', 'the reply was lost');
  jest.spyOn(jetStream, 'fetch').mockImplementation(async (...args) => {
    await fetch(...args);
    throw lost;
  });
  let reads = 0;
  jest.spyOn(jetStream, 'read').mockImplementation(async (...args) => {
    await world.clock.sleep(50);
    if (++reads % 20 === 0) throw lost;
    return read(...args);
  });
  const items = Array.from({ length: 100 }, (_, item) => item);
  const applied = async () =>
    (await world.clock.until(world.client().actor(Journal, 'a').get())).status.context.items;
  await world.clock.advance(3_000);
  for (const item of items) publish('a', add(item));
  await world.clock.advance(30_000);
  expect(await position()).toMatchObject({ ackFloor: 0 });
  expect(await applied()).toEqual(items);
  jest.restoreAllMocks();
  await world.clock.advance(30_000);
  expect(await position()).toMatchObject({ pending: 0 });
  expect(await applied()).toEqual(items);
});

test.each([
  ['a new consumer replays the stream', 0, false],
  ['a new consumer replays the stream, although its first batch is lost', 1, false],
  ['a new consumer replays the stream, although all of it is in a lost batch', 3, false],
  ['a restored consumer does not bring back a deleted actor', 1, true],
])('%s', async (_, count, isRestored) => {
  const { world, jetStream, ref, publish, entry } = await serve();
  const actor = (id: string) => world.client().actor(Journal, id);
  const itemsOf = async (id: string) => (await world.clock.until(actor(id).get())).status.context.items;
  for (const [item, id] of ['a', 'b', 'a'].entries()) publish(id, add(item));
  await world.clock.advance(3_000);
  await world.clock.until(actor('a').delete());
  await world.clock.advance(300_000);
  expect(await entry('a')).toBeUndefined();
  const position = jetStream.position.bind(jetStream);
  jest.spyOn(jetStream, 'position').mockImplementationOnce(async () => {
    const batch = count > 0 ? await jetStream.fetch(ref, { count, bytes: 1e6, waitMs: 1 }) : [];
    if (isRestored) await jetStream.ack(ref, [batch[0]!.receipt]);
    return position(ref);
  });
  await jetStream.manage!({ ...ref, account: 'Cluster', verb: 'DELETE' });
  await world.clock.advance(30_000);
  expect((await entry('a')) && (await itemsOf('a'))).toEqual(isRestored ? undefined : [0, 2]);
  expect(await itemsOf('b')).toEqual([1]);
  expect(await position(ref)).toMatchObject({ pending: 0 });
});

test('a deleted actor is not recreated by a late redelivery, and is forgotten after the acknowledgement', async () => {
  const { world, publish, ack, entry, position } = await serve();
  ack.mockImplementation(async () => {});
  publish('a', add(1));
  await world.clock.advance(1_000);
  await world.clock.until(world.client().actor(Journal, 'a').delete());
  await world.clock.advance(300_000);
  expect(await position()).toMatchObject({ pending: 1 });
  expect((await position()).deliveries).toBeGreaterThan(20);
  expect(await entry('a')).toMatchObject({ operation: 'delete' });
  ack.mockRestore();
  await world.clock.advance(60_000);
  expect(await entry('a')).toBeUndefined();
  publish('a', add(2));
  await world.clock.advance(5_000);
  expect((await world.clock.until(world.client().actor(Journal, 'a').get())).status.context.items).toEqual([
    2,
  ]);
});
