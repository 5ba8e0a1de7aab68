// The gateway over HTTP/2: what differs from HTTP/1.1 in Node.js, and the bounds on streams.
import { once } from 'node:events';
import { createServer } from 'node:http';
import { type ClientHttp2Session, type ClientHttp2Stream, connect, constants } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { newClientCertificate } from '../../../daemon/nats-server/certificate.ts';
import { dialAddress } from '../../../drivers/runtime/cri/pod-connection.ts';
import { SimulatedRuntime } from '../../../drivers/simulated/runtime.ts';
import type { GatewayLimits } from '../../../gateway/limits.ts';
import { type ClusterGateway, gatewayOf, type SpecGateway, startSpecGateway } from '../../support/gateway.ts';

const MAPS = '/api/v1/namespaces/default/configmaps';
const WATCH = { ':path': `${MAPS}?watch=true&fieldSelector=metadata.name=none` };
const POST = { ':method': 'POST', ':path': MAPS, 'content-type': 'application/json' };
const configMap = (name: string, a = '') => ({
  apiVersion: 'v1',
  kind: 'ConfigMap',
  metadata: { name },
  data: { a },
});

let api: ClusterGateway;
const cleanups: (() => unknown)[] = [];
beforeAll(async () => {
  api = await startSpecGateway({ nodes: 1 });
});
afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});
afterAll(() => api.close());

function open({ url, authority, admin }: SpecGateway = api, options = {}): ClientHttp2Session {
  const session = connect(url, {
    ca: authority.certificate,
    cert: admin.certificate,
    key: admin.key,
    ...options,
  });
  cleanups.push(() => session.destroy());
  return session.on('error', () => {});
}

async function limited(limits: Partial<GatewayLimits>): Promise<SpecGateway> {
  const gateway = await gatewayOf(api.cluster, limits);
  cleanups.push(gateway.stop);
  return gateway;
}

async function send(session: ClientHttp2Session, headers: object, body?: string) {
  const stream = session.request({ ...headers }, { endStream: body === undefined });
  if (body !== undefined) stream.end(body);
  const [{ ':status': status }] = await once(stream, 'response');
  return { status, body: await text(stream) };
}

async function watch(session: ClientHttp2Session): Promise<ClientHttp2Stream> {
  const stream = session.request(WATCH).on('error', () => {});
  expect((await once(stream, 'response'))[0][':status']).toBe(200);
  return stream.resume();
}

const resetCodeOf = (stream: ClientHttp2Stream) =>
  new Promise((resolve) =>
    stream
      .on('error', () => {})
      .resume()
      .once('close', () => resolve(stream.rstCode)),
  );

test('one connection carries a watch, large bodies, errors and pings, and counts once', async () => {
  const session = open(await limited({ connections: 8 }));
  const watches = await Promise.all(Array.from({ length: 12 }, () => watch(session)));
  const large = configMap('large', 'x'.repeat(600_000));
  const created = await send(session, POST, JSON.stringify(large));
  expect([created.status, JSON.parse(created.body).data.a.length]).toEqual([201, 600_000]);
  expect((await send(session, { ':path': `${MAPS}/missing` })).status).toBe(404);
  expect((await send(session, { ':method': 'HEAD', ':path': '/livez' })).body).toBe('');
  expect(await resetCodeOf(session.request({ ':method': 'list', ':path': MAPS }))).toBe(
    constants.NGHTTP2_PROTOCOL_ERROR,
  );
  expect(await new Promise((resolve) => session.ping(resolve))).toBeNull();
  expect([session.remoteSettings.maxConcurrentStreams, session.closed]).toEqual([100, false]);
  expect(watches.filter(({ closed }) => closed)).toEqual([]);
});

test('certificates and repeated impersonation headers give the user', async () => {
  const review = { ...POST, ':path': '/apis/authentication.k8s.io/v1/selfsubjectreviews' };
  const as = { 'impersonate-user': 'ann', 'impersonate-group': ['a, b', 'c'] };
  const { body } = await send(open(), { ...review, ...as }, '{"kind":"SelfSubjectReview"}');
  expect(JSON.parse(body).status.userInfo).toEqual({
    username: 'ann',
    groups: ['a, b', 'c', 'system:authenticated'],
  });
  const admin = await newClientCertificate(api.authority, { name: 'bob', groups: [] }, Date.now(), 3_600_000);
  expect((await send(open({ ...api, admin }), { ':path': MAPS })).status).toBe(403);
  expect((await send(open(api, { cert: undefined, key: undefined }), { ':path': MAPS })).status).toBe(401);
});

test("Prometheus' targets have the address that the client used", async () => {
  const { body } = await send(open(), { ':path': '/metrics/nodes', ':authority': 'api.example:6443' });
  expect(JSON.parse(body)).toMatchObject([{ targets: ['api.example:6443'] }]);
});

test('beyond the limit on streams, a client is sent to a new connection, and its watches continue', async () => {
  const gateway = await limited({ multiplexedRequests: 1 });
  const [full, next] = [open(gateway), open(gateway)];
  const watches = [await watch(full), await watch(full)];
  const goaway = once(full, 'goaway');
  expect(await resetCodeOf(full.request(WATCH))).toBe(constants.NGHTTP2_REFUSED_STREAM);
  await goaway;
  expect((await send(next, { ':path': '/livez' })).status).toBe(200);
  expect(watches.map(({ closed }) => closed)).toEqual([false, false]);
  for (const one of watches) one.close(constants.NGHTTP2_CANCEL);
  await once(full, 'close');
  await watch(next);
  await watch(next);
});

test('in one round trip, each stream of a connection can send 256 KiB', async () => {
  const session = open();
  await send(session, { ':path': '/livez' });
  expect(session.remoteSettings.initialWindowSize).toBe(256 * 1_024);
  expect(session.state.remoteWindowSize).toBe(100 * 256 * 1_024);
});

test('beyond the limit on uploads, only an upload is sent to a new connection', async () => {
  const gateway = await limited({ multiplexedUploads: 1 });
  const [full, next] = [open(gateway), open(gateway)];
  const dryRun = { ...POST, ':path': `${MAPS}?dryRun=All` };
  const body = JSON.stringify(configMap('upload'));
  await watch(full);
  const held = full.request(dryRun);
  expect((await send(full, { ...dryRun, 'content-length': body.length }, body)).status).toBe(201);
  expect(await resetCodeOf(full.request(dryRun))).toBe(constants.NGHTTP2_REFUSED_STREAM);
  expect((await send(next, dryRun, body)).status).toBe(201);
  await resetCodeOf(held.end(body));
  await watch(next);
  expect((await send(next, dryRun, body)).status).toBe(201);
});

test('a watch outlasts 300 refused uploads on its connection [long]', async () => {
  const session = open(api, { maxSessionMemory: 1_000 });
  const lasting = await watch(session);
  const body = 'x'.repeat(500_000);
  const headers = { ...POST, 'impersonate-user': 'nobody', 'content-length': body.length };
  for (let round = 0; round < 15; round += 1) {
    const replies = await Promise.all(Array.from({ length: 20 }, () => send(session, headers, body)));
    expect(replies.map(({ status }) => status)).toEqual(Array(20).fill(403));
  }
  expect([lasting.closed, session.closed]).toEqual([false, false]);
});

test('the endless body of a refused request is discarded only up to the limit', async () => {
  const session = open(await limited({ bodyBytes: 100 }));
  const stream = session.request({ ...POST, 'impersonate-user': 'nobody' });
  const ended = resetCodeOf(stream);
  await once(stream, 'end');
  stream.write('x'.repeat(101));
  expect(await ended).toBe(constants.NGHTTP2_NO_ERROR);
});

test('an unfinished body is not applied, and it, an unread response and an idle connection time out [long]', async () => {
  const gateway = await limited({ headersMs: 2_000, requestMs: 2_000, unreadMs: 100, idleMs: 100 });
  const session = open(gateway, { settings: { initialWindowSize: 0 } });
  const closed = new Promise((resolve) => session.once('close', resolve));
  await once(session, 'localSettings');
  const unfinished = session.request(POST);
  unfinished.write(JSON.stringify(configMap('unfinished')));
  const streams = [unfinished, session.request({ ':path': '/livez' })];
  expect(await Promise.all(streams.map(resetCodeOf))).toEqual(
    streams.map(() => constants.NGHTTP2_INTERNAL_ERROR),
  );
  await closed;
  expect((await api.request('GET', `${MAPS}/unfinished`)).status).toBe(404);
});

test('a body beyond the limit gets 413, also without a length', async () => {
  const session = open(await limited({ bodyBytes: 100 }));
  expect((await send(session, POST, 'x'.repeat(1_000))).status).toBe(413);
  expect((await send(session, { ':path': '/livez' })).status).toBe(200);
});

test('a revoked certificate loses its watch, and a connection without a user makes room', async () => {
  const gateway = await limited({ connections: 4 });
  const ended = resetCodeOf(await watch(open(gateway)));
  gateway.revokeAll();
  expect(await ended).not.toBe(constants.NGHTTP2_NO_ERROR);
  const oldest = open(gateway);
  const closed = new Promise((resolve) => oldest.once('close', resolve));
  for (let count = 0; count < 5; count += 1)
    expect((await send(count === 0 ? oldest : open(gateway), { ':path': MAPS })).status).toBe(401);
  await closed;
});

test('a shutdown ends a watch without an error', async () => {
  const gateway = await gatewayOf(api.cluster);
  const ended = resetCodeOf(await watch(open(gateway)));
  await gateway.stop();
  expect(await ended).toBe(constants.NGHTTP2_NO_ERROR);
});

test('the proxy frames a body without a length, and resets a truncated response', async () => {
  const pod = createServer(async (request, response) => {
    const echo = `${request.method} ${request.headers.host} ${await text(request)}`;
    if (request.url === '/') response.end(echo);
    else response.write(echo, () => response.destroy());
  }).listen(0, '127.0.0.1');
  cleanups.push(() => pod.close());
  const spec = { containers: [{ name: 'main', image: 'web:1' }] };
  await api.cluster.apply({ apiVersion: 'v1', kind: 'Pod', metadata: { name: 'web' }, spec });
  await api.cluster.pod('web').until(({ status }) => status?.phase === 'Running');
  jest
    .spyOn(SimulatedRuntime.prototype, 'portForward')
    .mockImplementation(() => dialAddress('127.0.0.1', (pod.address() as AddressInfo).port));
  const [session, path] = [open(), '/api/v1/namespaces/default/pods/web:80/proxy/'];
  expect((await send(session, { ':method': 'DELETE', ':path': path }, 'body')).body).toMatch(
    /^DELETE [\d.:]+ body$/,
  );
  expect(await resetCodeOf(session.request({ ':path': `${path}cut` }))).toBe(
    constants.NGHTTP2_INTERNAL_ERROR,
  );
});
