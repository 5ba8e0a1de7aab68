// Watches over HTTPS and WebSockets: every change once and in order, from the requested resourceVersion until the timeout.
import { on, once } from 'node:events';
import { Readable } from 'node:stream';
import { Backlog } from '../../../actors/runtime/store/view/backlog.ts';
import { newClientCertificate } from '../../../daemon/nats-server/certificate.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { type ClusterGateway, type OpenReply, startSpecGateway } from '../../support/gateway.ts';
import { openWebSocket } from '../../support/gateway-streams.ts';
import { grantOf, rule } from '../../support/rbac.ts';
import { until } from '../../support/real-cluster.ts';

const MAPS = '/api/v1/namespaces/default/configmaps';
const map = (name: string, data?: object) => ({
  apiVersion: 'v1',
  kind: 'ConfigMap',
  metadata: { name },
  data,
});

let gateway: ClusterGateway;
beforeAll(async () => {
  gateway = await startSpecGateway();
});
afterAll(() => gateway.close());

/** Yields watch events as they arrive. */
async function* eventsOf(response: OpenReply): AsyncGenerator<any> {
  let rest = '';
  for await (const chunk of response.setEncoding('utf8')) {
    const lines = (rest + chunk).split('\n');
    rest = lines.pop()!;
    for (const line of lines) yield JSON.parse(line);
  }
}

const take = async (events: AsyncGenerator<any>, count: number) => {
  const taken: any[] = [];
  while (taken.length < count) taken.push((await events.next()).value);
  return taken.map(({ type, object }) => [type, object.metadata?.name ?? object.reason]);
};

test("a watch from a list's resourceVersion gets only later changes", async () => {
  await gateway.cluster.create(map('old') as never);
  const { value } = await gateway.request('GET', MAPS);
  const { resourceVersion } = value.metadata;
  const response = await gateway.open('GET', `${MAPS}?watch=true&resourceVersion=${resourceVersion}`);
  expect(response.headers['content-type']).toBe('application/json;stream=watch');
  const events = eventsOf(response);
  await gateway.cluster.create(map('new') as never);
  await gateway.cluster.patch('cm', 'new', { data: { a: '1' } });
  await gateway.cluster.delete('cm', 'new');
  expect(await take(events, 3)).toEqual([
    ['ADDED', 'new'],
    ['MODIFIED', 'new'],
    ['DELETED', 'new'],
  ]);
  response.destroy();
});

test('sendInitialEvents sends existing objects, then a bookmark, then changes', async () => {
  const query = 'watch=1&sendInitialEvents=true&resourceVersionMatch=NotOlderThan&allowWatchBookmarks=true';
  const response = await gateway.open('GET', `${MAPS}?${query}&labelSelector=a=b`);
  const events = eventsOf(response);
  const { value: end } = await events.next();
  expect(end).toMatchObject({
    type: 'BOOKMARK',
    object: { kind: 'ConfigMap', metadata: { annotations: { 'k8s.io/initial-events-end': 'true' } } },
  });
  await gateway.cluster.create(map('unlabelled') as never);
  const labelled = map('labelled');
  await gateway.cluster.create({
    ...labelled,
    metadata: { ...labelled.metadata, labels: { a: 'b' } },
  } as never);
  expect(await take(events, 1)).toEqual([['ADDED', 'labelled']]);
  response.destroy();
  const without = await gateway.request('GET', `${MAPS}?watch=1&sendInitialEvents=true`);
  expect([without.status, without.value.reason]).toEqual([422, 'Invalid']);
});

test('a watch without a resourceVersion starts with existing objects, and ends at timeoutSeconds', async () => {
  const { text, status } = await gateway.request(
    'GET',
    `${MAPS}?watch=true&timeoutSeconds=1&fieldSelector=metadata.name=old`,
  );
  const events = text
    .trimEnd()
    .split('\n')
    .map((line) => JSON.parse(line));
  expect([status, events.map(({ type, object }) => [type, object.metadata.name])]).toEqual([
    200,
    [['ADDED', 'old']],
  ]);
});

test('a compacted resourceVersion gets an Expired error, so that clients relist', async () => {
  const changes = jest.spyOn(Backlog.prototype, 'since').mockImplementation(() => {
    throw new TroupeError('GONE', 'too old resource version: 1 (5)');
  });
  const { text } = await gateway.request('GET', `${MAPS}?watch=true&resourceVersion=1`);
  changes.mockRestore();
  expect(JSON.parse(text)).toMatchObject({
    type: 'ERROR',
    object: { kind: 'Status', code: 410, reason: 'Expired' },
  });
});

test.each(['1.1', '2'])('HTTP/%s: aborts an unread watch at its buffer limit [long]', async (version) => {
  const small = await startSpecGateway({ limits: { unreadBytes: 100_000 } });
  try {
    const response = await small.open('GET', `${MAPS}?watch=true`, { http1: version === '1.1' });
    response.on('error', () => {}).pause();
    const closed = new Promise((resolve) => response.once('close', resolve));
    const big = 'x'.repeat(200_000);
    // More than the socket buffers on both sides can hold.
    for (let index = 0; index < 60 && !response.destroyed; index += 1) {
      await small.cluster.create(map(`big-${index}`, { big }) as never);
    }
    response.resume();
    await closed;
    expect(response.errored).not.toBeNull();
  } finally {
    await small.close();
  }
});

test('a gateway shutdown ends its watches cleanly', async () => {
  const other = await startSpecGateway();
  try {
    const response = await other.open('GET', `${MAPS}?watch=true`);
    response.resume();
    const ended = once(response, 'end');
    await other.stop();
    await ended;
    expect(response).toMatchObject({ errored: null, rstCode: 0 });
  } finally {
    await other.close();
  }
});

test('sendInitialEvents=false starts with the next change', async () => {
  await gateway.cluster.create(map('earlier') as never);
  const query = 'watch=1&sendInitialEvents=false&resourceVersionMatch=NotOlderThan';
  const response = await gateway.open('GET', `${MAPS}?${query}`);
  await gateway.cluster.create(map('later') as never);
  expect(await take(eventsOf(response), 1)).toEqual([['ADDED', 'later']]);
  response.destroy();
});

test.each([
  ['fieldSelector', 'metadata.name'],
  ['labelSelector', 'name'],
])('watches that differ only in their %s stay apart after an event that both get', async (selector, key) => {
  const named = (suffix: string) => `${selector.toLowerCase()}-${suffix}`;
  const create = (suffix: string) => {
    const name = named(suffix);
    return gateway.cluster.create({ ...map(name), metadata: { name, labels: { name } } } as never);
  };
  const allBut = async (suffix: string) => {
    const query = `watch=true&sendInitialEvents=false&${selector}=${key}!%3D${named(suffix)}`;
    return eventsOf(await gateway.open('GET', `${MAPS}?${query}`));
  };
  const watches = [await allBut('a'), await allBut('b')];
  await create('first');
  for (const events of watches) await take(events, 1);
  for (const suffix of ['a', 'b', 'last']) await create(suffix);
  expect(await Promise.all(watches.map((events) => take(events, 2)))).toEqual(
    ['b', 'a'].map((other) => [other, 'last'].map((suffix) => ['ADDED', named(suffix)])),
  );
  for (const events of watches) await events.return(undefined);
});

describe('over a WebSocket', () => {
  async function watch(...args: Parameters<typeof openWebSocket>) {
    const socket = openWebSocket(...args);
    const messages = on(socket, 'message', { close: ['close'] });
    const closed = new Promise((resolve) => socket.once('close', resolve));
    await once(socket, 'open');
    async function* events(): AsyncGenerator<any> {
      for await (const [data, isBinary] of messages) {
        expect([isBinary, String(data).indexOf('\n')]).toEqual([false, String(data).length - 1]);
        yield JSON.parse(data);
      }
    }
    return { socket, events: events(), closed };
  }

  async function viewerOf({ cluster, authority }: ClusterGateway) {
    await cluster.apply(grantOf('ann', [rule('watch', 'configmaps')]));
    const ann = await newClientCertificate(authority, { name: 'ann', groups: [] }, Date.now(), 600_000);
    return { cert: ann.certificate, key: ann.key };
  }

  test.each(['', 'base64.binary.k8s.io'])('each event is one text message, with "%s"', async (protocol) => {
    const big = 'é'.repeat(300_000);
    const name = (suffix: string) => `socket${protocol.length}-${suffix}`;
    const create = (suffix: string, data?: object) =>
      gateway.cluster.create({
        ...map('', data),
        metadata: { name: name(suffix), labels: { [name('x')]: '' } },
      } as never);
    await create('old', { big });
    const query = `watch=1&sendInitialEvents=true&resourceVersionMatch=NotOlderThan&labelSelector=${name('x')}`;
    const { socket, events, closed } = await watch(gateway, `${MAPS}?${query}`, protocol ? [protocol] : []);
    expect(socket.protocol).toBe(protocol);
    socket.send('ignored');
    expect((await events.next()).value).toMatchObject({ type: 'ADDED', object: { data: { big } } });
    expect((await events.next()).value.type).toBe('BOOKMARK');
    const suffixes = [...'abcdefgh'];
    await Promise.all(suffixes.map((suffix) => create(suffix)));
    expect((await take(events, 8)).sort()).toEqual(suffixes.map((suffix) => ['ADDED', name(suffix)]));
    socket.close(1_000);
    expect(await closed).toBe(1_000);
  });

  test.each([
    ['ConfigMap', 'application/json'],
    ['Table', 'application/json;as=Table;v=v1;g=meta.k8s.io'],
    ['PartialObjectMetadata', 'application/json;as=PartialObjectMetadata;v=v1;g=meta.k8s.io'],
  ])('a deprecated path sends a %s, and closes normally at timeoutSeconds', async (kind, accept) => {
    await gateway.cluster.apply(map('single') as never);
    const path = '/api/v1/watch/namespaces/default/configmaps/single?timeoutSeconds=1';
    const { events, closed } = await watch(gateway, path, [], { headers: { accept } });
    expect(await Readable.from(events).toArray()).toMatchObject([{ type: 'ADDED', object: { kind } }]);
    expect(await closed).toBe(1_000);
  });

  test('a compacted resourceVersion gets an ERROR event, and a bad request an HTTP error', async () => {
    const changes = jest.spyOn(Backlog.prototype, 'since').mockImplementation(() => {
      throw new TroupeError('GONE', 'too old resource version: 1 (5)');
    });
    const { events, closed } = await watch(gateway, `${MAPS}?watch=true&resourceVersion=1`);
    const all = await Readable.from(events).toArray();
    changes.mockRestore();
    expect([all, await closed]).toMatchObject([[{ type: 'ERROR', object: { code: 410 } }], 1_000]);
    await expect(watch(gateway, `${MAPS}?watch=1&sendInitialEvents=true`)).rejects.toThrow('422');
    await expect(watch(gateway, `${MAPS}?watch=1`, ['a', 'b'])).rejects.toThrow('400');
    await expect(watch(gateway, '/apis/no.example.com/v1/things?watch=1')).rejects.toThrow('404');
  });

  test('counts as a stream until it closes, appears in the metrics, and ends at a shutdown', async () => {
    const small = await startSpecGateway({ limits: { streams: 2 } });
    try {
      const ann = await viewerOf(small);
      const open = () => watch(small, `${MAPS}?watch=1`, [], ann);
      const first = await open();
      await expect(open()).rejects.toThrow('429');
      first.socket.terminate();
      const counted = /^troupe_gateway_requests_total{verb="watch",resource="configmaps",code="101"} 1$/m;
      await until(
        'it is counted',
        async () => counted.exec((await small.request('GET', '/metrics')).text)?.[0],
      );
      const second = await open();
      await small.stop();
      expect(await second.closed).toBe(1_000);
    } finally {
      await small.close();
    }
  });

  test('is aborted at its buffer limit, and when its permission is removed [long]', async () => {
    const small = await startSpecGateway({ limits: { unreadBytes: 100_000 } });
    try {
      const revoked = await watch(small, `${MAPS}?watch=1&labelSelector=none`, [], await viewerOf(small));
      await small.cluster.delete('clusterrolebindings', 'ann');
      const unread = await watch(small, `${MAPS}?watch=1`);
      unread.socket.pause();
      const big = 'x'.repeat(200_000);
      for (let index = 0; index < 60; index += 1)
        await small.cluster.create(map(`big-${index}`, { big }) as never);
      unread.socket.resume();
      expect([await unread.closed, await revoked.closed]).toEqual([1_006, 1_006]);
    } finally {
      await small.close();
    }
  }, 60_000);
});
