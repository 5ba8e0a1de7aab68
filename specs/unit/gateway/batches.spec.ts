// A gateway forwards a host's lists, watch events and written objects without decoding them. Clients see the same as
// through a host that sends no batches.
import { createInterface } from 'node:readline';
import { clientOf } from '../../../client/index.ts';
import { HEADER } from '../../../messaging/envelope.ts';
import { ManualClock } from '../../../messaging/memory/index.ts';
import { systemClock } from '../../../messaging/system/index.ts';
import { countedCluster } from '../../support/counted-cluster.ts';
import { gatewayOf, type OpenReply } from '../../support/gateway.ts';
import { withoutTime } from '../../support/without-time.ts';

const MAPS = '/api/v1/namespaces/default/configmaps';
const map = (name: string, data: object = { text: 'é"],\n' }) =>
  ({ apiVersion: 'v1', kind: 'ConfigMap', metadata: { name, labels: { set: name[0] } }, data }) as never;

const LIMITS = { maxPayloadBytes: 128 * 1024 };

type Cluster = Awaited<ReturnType<typeof countedCluster>>;

/** Its requests reach the host with this value of the header. */
function gatewayAsking(cluster: Cluster, name: string, value?: string) {
  const world = cluster.world(name);
  const { request, stream } = world.bus;
  const plain = ({ headers: { [HEADER.batch]: batch, ...headers }, ...options }: any) => ({
    ...options,
    headers: batch && value ? { ...headers, [HEADER.batch]: value } : headers,
  });
  world.bus.request = (subject, data, options) => request.call(world.bus, subject, data, plain(options));
  world.bus.stream = (subject, data, options) => stream.call(world.bus, subject, data, plain(options));
  return gatewayOf(clientOf({ ...world, cluster: 'dev' }));
}

async function withGateways(cluster: Cluster) {
  return {
    ...cluster,
    gateway: await gatewayOf(cluster.client),
    older: await gatewayAsking(cluster, 'older'),
    formless: await gatewayAsking(cluster, 'formless', '1'),
  };
}

let rig: Awaited<ReturnType<typeof withGateways>>;
beforeAll(async () => {
  rig = await withGateways(await countedCluster(systemClock({ background: true }), LIMITS));
});
afterAll(async () => {
  await Promise.all([rig.gateway.stop(), rig.older.stop(), rig.formless.stop()]);
  await rig.host.stop();
});

async function eventsOf(response: OpenReply, count: number) {
  const events: any[] = [];
  for await (const line of createInterface(response)) if (events.push(JSON.parse(line)) === count) break;
  response.destroy();
  return events;
}

async function watch(gateway: typeof rig.gateway, set: string, { client } = rig) {
  const { resourceVersion } = (await client.list('configmaps', { limit: 1 })).metadata;
  return gateway.open(
    'GET',
    `${MAPS}?watch=true&labelSelector=set%3D${set}&resourceVersion=${resourceVersion}`,
  );
}

test('a burst reaches each watcher in a few messages, with implied managers', async () => {
  // A batch ends after a time, so a real clock would give more batches on a slower computer.
  const clock = new ManualClock();
  const cluster = await clock.until(countedCluster(clock, LIMITS));
  const own = await withoutTime(clock, withGateways(cluster));
  const { client, gateway, older, take } = own;
  const opening = [older, ...Array(10).fill(gateway)].map((one) => watch(one, 'a', own));
  const watchers = await withoutTime(clock, Promise.all(opening));
  take();
  await clock.until(Promise.all(Array.from({ length: 100 }, (_, index) => client.create(map(`a${index}`)))));
  await clock.until(client.patch('configmaps', 'a0', { data: { more: '1' } }));
  await clock.until(client.patch('configmaps', 'a1', { metadata: { labels: { set: 'other' } } }));
  await clock.until(client.delete('configmaps', 'a2'));
  await clock.advance(100);
  const { messages } = take();
  const reading = watchers.map((response) => eventsOf(response, 103));
  const [expected, ...others] = await withoutTime(clock, Promise.all(reading));
  await withoutTime(clock, Promise.all([gateway.stop(), older.stop(), own.formless.stop()]));
  expect(expected!.map(({ type }) => type)).toEqual([
    ...Array(100).fill('ADDED'),
    'MODIFIED',
    'DELETED',
    'DELETED',
  ]);
  expect(expected![0].object.metadata.managedFields).toMatchObject([{ manager: 'troupe' }]);
  for (const events of others) expect(events).toEqual(expected);
  // 103 requests, replies and events of the older watch, and at most 10 messages for each other watcher.
  expect(messages).toBeLessThan(3 * 103 + 10 * 10);
});

test('the start of a watch asks the store once, with or without a revision', async () => {
  const clock = new ManualClock();
  const { client, take } = await clock.until(countedCluster(clock));
  const gateway = await withoutTime(clock, gatewayOf(client));
  const { resourceVersion } = (await clock.until(client.create(map('h0')))).metadata;
  await clock.advance(1_000);
  for (const query of ['', '&resourceVersion=0', `&resourceVersion=${Number(resourceVersion) - 1}`]) {
    take();
    const events = gateway
      .open('GET', `${MAPS}?watch=1&labelSelector=set%3Dh${query}`)
      .then((open) => eventsOf(open, 1));
    await withoutTime(clock, events);
    await withoutTime(clock, gateway.request('GET', '/version'));
    expect([query, take().reads]).toEqual([query, 1]);
  }
  await withoutTime(clock, gateway.stop());
});

test('lists with several pages, one page or no items are the same with and without batches', async () => {
  for (let index = 0; index < 12; index += 1)
    await rig.client.create(map(`b${index}`, { text: 'é'.repeat(15_000) }));
  for (const [query, count] of [
    ['set%3Db', 12],
    ['set%3Db&limit=2', 2],
    ['set%3Dnone', 0],
  ] as const) {
    const [batched, plain] = await Promise.all(
      [rig.gateway, rig.older].map((one) => one.request('GET', `${MAPS}?labelSelector=${query}`)),
    );
    expect(batched!.value.items).toHaveLength(count);
    expect(batched!.text).toBe(plain!.text);
  }
});

test.each(['', ';as=PartialObjectMetadataList;g=meta.k8s.io;v=v1'])(
  'lists and watches of "application/json%s" are the same from hosts that know no forms',
  async (as) => {
    const set = as ? 'e' : 'f';
    for (let index = 0; index < 12; index += 1)
      await rig.client.create(map(`${set}${index}`, { text: 'é'.repeat(15_000) }));
    const gateways = [rig.older, rig.formless, rig.gateway];
    const [path, options] = [
      `${MAPS}?labelSelector=set%3D${set}`,
      { headers: { Accept: `application/json${as}` } },
    ];
    for (const query of ['', '&limit=2', ',none']) {
      const lists = await Promise.all(gateways.map((one) => one.request('GET', path + query, options)));
      for (const { text } of lists) expect(text).toBe(lists[0]!.text);
    }
    const opening = [...gateways, rig.gateway].map((one) => one.open('GET', `${path}&watch=1`, options));
    const reading = (await Promise.all(opening)).map((response) => eventsOf(response, 15));
    await rig.client.patch('configmaps', `${set}0`, { data: { more: '1' } });
    await rig.client.patch('configmaps', `${set}1`, { data: { text: 'é'.repeat(40_000) } });
    await rig.client.delete('configmaps', `${set}2`);
    const [expected, ...others] = await Promise.all(reading);
    for (const events of others) expect(events).toEqual(expected);
    expect(expected!.map(({ type }) => type)).toEqual([
      ...Array(12).fill('ADDED'),
      'MODIFIED',
      'MODIFIED',
      'DELETED',
    ]);
    for (const { object } of expected!)
      expect([object.kind, object.metadata.managedFields[0].manager]).toEqual([
        as ? 'PartialObjectMetadata' : 'ConfigMap',
        'troupe',
      ]);
  },
);

test('a table has the same cells and metadata from hosts that know no forms, and with whole objects', async () => {
  for (let index = 0; index < 12; index += 1) {
    const body = map(`g${index}`, { text: 'é\n'.repeat(8_000) });
    await rig.gateway.request('POST', `${MAPS}?fieldManager=${index % 2 ? 'hand' : 'troupe'}`, { body });
  }
  const headers = { Accept: 'application/json;as=Table;g=meta.k8s.io;v=v1' };
  const table = async (gateway: typeof rig.gateway, query: string) => {
    const { value } = await gateway.request('GET', `${MAPS}?labelSelector=set%3Dg${query}`, { headers });
    // The last cell is the age.
    const rows = value.rows.map(({ cells, object }: any) => [cells.slice(0, -1), object.metadata]);
    return { ...value, rows };
  };
  for (const [query, count] of [
    ['', 12],
    ['&limit=2', 2],
    [',none', 0],
  ] as const) {
    const expected = await table(rig.gateway, `${query}&includeObject=Object`);
    expect(expected.rows).toHaveLength(count);
    for (const gateway of [rig.gateway, rig.older]) expect(await table(gateway, query)).toEqual(expected);
    // Its whole objects have implied managers too.
    expect(await table(rig.formless, query)).toMatchObject(expected);
  }
});

test('an object whose implied managers exceed a NATS message is still watched and listed, in order', async () => {
  const response = await watch(rig.gateway, 'c');
  const keys = Object.fromEntries(
    Array.from({ length: 2_000 }, (_, index) => [`${'k'.repeat(30)}${index}`, '']),
  );
  await Promise.all([map('c1'), map('c2', keys), map('c3')].map((object) => rig.client.create(object)));
  const objects = (await eventsOf(response, 3)).map(({ object }) => object);
  const versions = objects.map(({ metadata }) => Number(metadata.resourceVersion));
  expect(versions).toEqual(versions.toSorted((left, right) => left - right));
  const { items } = (await rig.gateway.request('GET', `${MAPS}?labelSelector=set%3Dc`)).value;
  expect(items).toEqual(
    objects.toSorted((left, right) => left.metadata.name.localeCompare(right.metadata.name)),
  );
  expect(JSON.stringify(items[1]).length).toBeGreaterThan(128 * 1024);
});

test('the reply to a write is the same with and without batches, and advances the session', async () => {
  const type = 'application/merge-patch+json';
  const table = { Accept: 'application/json;as=Table;g=meta.k8s.io;v=v1' };
  for (const manager of ['hand', 'troupe']) {
    const path = `${MAPS}/d-${manager}`;
    const created = await rig.gateway.request('POST', `${MAPS}?fieldManager=${manager}`, {
      body: map(`d-${manager}`),
    });
    expect([created.status, created.value.metadata.managedFields]).toMatchObject([201, [{ manager }]]);
    expect(rig.client.raw.requester.session.revision).toBe(Number(created.value.metadata.resourceVersion));
    for (const gateway of [rig.gateway, rig.older])
      expect((await gateway.request('PATCH', path, { type, body: {} })).text).toBe(created.text);
    expect((await rig.gateway.request('PATCH', path, { type, body: {}, headers: table })).value.kind).toBe(
      'Table',
    );
  }
  const id = { plural: 'configmaps', namespace: 'default', name: 'd-hand' };
  const { batch, value } = await rig.client.raw.patch(id, { patch: {}, type, acceptsBatch: true });
  expect([value, JSON.parse(String(Buffer.from(batch!))).metadata.name]).toEqual([undefined, 'd-hand']);
});

test.each([
  ['hand', 10],
  ['hand', 20_000],
  ['troupe', 10],
  ['troupe', 20_000],
])('gets of an object by %s with %d bytes are the same with and without batches', async (manager, bytes) => {
  const name = `e-${manager}-${bytes}`;
  const path = `${MAPS}/${name}`;
  const all = () => Promise.all([rig.gateway, rig.gateway, rig.older].map((one) => one.request('GET', path)));
  for (const letter of 'ab') {
    const body = map(name, { text: letter.repeat(bytes) });
    const [method, to] = letter === 'a' ? ['POST', MAPS] : ['PUT', path];
    const { value } = await rig.gateway.request(method, `${to}?fieldManager=${manager}`, { body });
    for (const reply of await all()) expect(reply.value).toEqual(value);
  }
  await rig.client.delete('configmaps', name);
  expect((await all()).map(({ status }) => status)).toEqual([404, 404, 404]);
});

test('a get of a large object does not answer from a view that lags', async () => {
  await rig.gateway.request('POST', MAPS, { body: map('f', { text: 'a'.repeat(20_000) }) });
  const applyEntry = jest.spyOn(rig.host.kernel.view as any, 'applyEntry').mockImplementation(() => {});
  const patch = { type: 'application/merge-patch+json', body: { data: { text: 'new' } } };
  await rig.gateway.request('PATCH', `${MAPS}/f`, patch);
  expect((await rig.gateway.request('GET', `${MAPS}/f`)).value.data).toEqual({ text: 'new' });
  applyEntry.mockRestore();
});
