// Unauthorized and malformed requests, which must be rejected without affecting the gateway.
import { once } from 'node:events';
import { connect as connectPlain } from 'node:net';
import { connect } from 'node:tls';
import {
  newAuthority,
  newClientCertificate,
  newServerCertificate,
} from '../../../daemon/nats-server/certificate.ts';
import { systemClock } from '../../../messaging/system/index.ts';
import { type ClusterGateway, startSpecGateway } from '../../support/gateway.ts';

const PODS = '/api/v1/namespaces/default/pods';
const HOUR_MS = 3_600_000;
const now = systemClock().now();

let gateway: ClusterGateway;
beforeAll(async () => {
  gateway = await startSpecGateway();
});
afterAll(async () => {
  // The gateway must still serve after all of the above.
  expect((await gateway.request('GET', PODS)).status).toBe(200);
  await gateway.close();
});

const send: ClusterGateway['request'] = (...params) => gateway.request(...params);

test('a user without roles can only review itself, and health checks are public', async () => {
  const { authority } = gateway;
  const anonymous = await send('GET', PODS, { as: null });
  expect([anonymous.status, anonymous.value.reason]).toEqual([401, 'Unauthorized']);
  expect((await send('GET', '/livez', { as: null })).text).toBe('ok');
  const stranger = await newClientCertificate(
    await newAuthority('spec', now, HOUR_MS),
    { name: 'admin', groups: ['system:masters'] },
    now,
    HOUR_MS,
  );
  expect((await send('GET', PODS, { as: stranger })).status).toBe(401);
  const expired = await newClientCertificate(
    authority,
    { name: 'a', groups: ['system:masters'] },
    now - 2 * HOUR_MS,
    HOUR_MS,
  );
  expect((await send('GET', PODS, { as: expired })).status).toBe(401);
  const user = await newClientCertificate(authority, { name: 'ann', groups: ['dev'] }, now, HOUR_MS);
  const refused = await send('GET', PODS, { as: user });
  expect([refused.status, refused.value.reason]).toEqual([403, 'Forbidden']);
  const path = '/apis/authentication.k8s.io/v1/selfsubjectreviews';
  const review = await send('POST', path, { as: user, body: { kind: 'SelfSubjectReview' } });
  expect(review.value.status.userInfo).toEqual({ username: 'ann', groups: ['dev', 'system:authenticated'] });
  const body = { spec: { resourceAttributes: { verb: 'list', resource: 'pods' } } };
  const access = '/apis/authorization.k8s.io/v1/selfsubjectaccessreviews';
  expect((await send('POST', access, { as: user, body })).value.status.allowed).toBe(false);
});

test("impersonation uses the impersonated user's permissions, and requires permission to impersonate", async () => {
  const as = (headers: Record<string, string>, more = {}) => send('GET', PODS, { headers, ...more });
  expect((await as({ 'Impersonate-User': 'ann' })).status).toBe(403);
  expect((await as({ 'Impersonate-User': 'ann', 'Impersonate-Group': 'system:masters' })).status).toBe(200);
  expect((await as({ 'Impersonate-Group': 'dev' })).status).toBe(400);
  const stream = { Connection: 'Upgrade', Upgrade: 'SPDY/3.1', 'Impersonate-User': 'ann' };
  expect((await send('POST', `${PODS}/web/exec?command=a`, { headers: stream })).status).toBe(403);
  const user = await newClientCertificate(gateway.authority, { name: 'ann', groups: ['dev'] }, now, HOUR_MS);
  const path = '/apis/authentication.k8s.io/v1/selfsubjectreviews';
  const other = { as: user, body: {}, headers: { 'Impersonate-User': 'admin' } };
  expect((await send('POST', path, other)).value.message).toContain('User "ann" cannot impersonate');
});

test('a server certificate grants no admin rights, whatever its name', async () => {
  const server = await newServerCertificate(gateway.authority, ['system:masters'], now, HOUR_MS);
  expect((await send('GET', PODS, { as: server })).status).toBe(403);
});

test.each([
  ['GET', '/nothing', 404],
  ['GET', '/api/v1/namespaces/default/nothing', 404],
  ['GET', '/apis/apps/v1/namespaces/default/pods', 404],
  ['GET', '/api/v1/namespaces/default/nodes', 404],
  ['GET', '/api/v1/namespaces/default/pods/%zz', 404],
  ['GET', '/api/v1/namespaces/default/pods/..%2f..%2fsecrets', 404],
  ['GET', '/api/v1/namespaces/a.b*%3E/pods', 200],
  ['PUT', PODS, 405],
  ['GET', `${PODS}?limit=-1`, 200],
  ['GET', `${PODS}?limit=1.5`, 400],
  ['GET', '/apis/metrics.k8s.io/v1beta1/pods?watch=true', 405],
  ['GET', `${PODS}?continue=rubbish`, 400],
  ['GET', `${PODS}?labelSelector=((`, 400],
  ['GET', `${PODS}?watch=true&resourceVersion=x`, 400],
  ['DELETE', `${PODS}/web?dryRun=Some`, 422],
] as const)('%s %s returns %i', async (method, path, status) => {
  const reply = await send(method, path);
  expect([reply.status, reply.value.kind]).toEqual([status, status === 200 ? 'PodList' : 'Status']);
});

test('an overlong name returns 404, and an overlong URL returns 431', async () => {
  expect((await send('GET', `${PODS}/${'a'.repeat(5_000)}`, { http1: true })).status).toBe(404);
  expect((await send('GET', `${PODS}/${'a'.repeat(100_000)}`, { http1: true })).status).toBe(431);
});

test('rejects malformed, unsupported and oversized bodies', async () => {
  const refused = async (body: unknown, type?: string) => (await send('POST', PODS, { body, type })).status;
  expect(await refused('{"kind":')).toBe(400);
  expect(await refused('[]')).toBe(400);
  expect(await refused('null')).toBe(400);
  expect(await refused('x', 'text/plain')).toBe(415);
  expect(await refused({ kind: 'Service', apiVersion: 'v1' })).toBe(400);
  expect(await refused({ kind: 'Pod', apiVersion: 'v1', metadata: [] })).toBe(422);
  expect(await refused({ kind: 'Pod', apiVersion: 'v1', metadata: { name: {} } })).toBe(422);
  expect(await refused(`${'['.repeat(100_000)}`)).toBe(400);
  expect(await refused(' '.repeat(4_000_000))).toBe(413);
  expect(await refused(`a:\n${'- b\n'.repeat(50_000)}`, 'application/yaml')).toBe(413);
});

test('closes connections that send an incomplete request or none', async () => {
  const strict = await startSpecGateway({ limits: { headersMs: 1_000, requestMs: 2_000 } });
  try {
    const { authority, admin } = strict;
    const port = Number(new URL(strict.url).port);
    const plain = connectPlain(port, '127.0.0.1').on('error', () => {});
    const params = { host: '127.0.0.1', port, ca: authority.certificate };
    const half = connect({ ...params, cert: admin.certificate, key: admin.key }).on('error', () => {});
    await once(half, 'secureConnect');
    half.write(
      `POST ${PODS} HTTP/1.1\r\nHost: a\r\nContent-Type: application/json\r\nContent-Length: 100\r\n\r\n{`,
    );
    half.resume();
    plain.resume();
    await Promise.all([once(half, 'close'), once(plain, 'close')]);
  } finally {
    await strict.close();
  }
});

test('keeps serving after clients disconnect in the middle of a response', async () => {
  const disconnects = Array.from({ length: 20 }, async () => {
    const response = await gateway.open('GET', `${PODS}?watch=true`);
    response.on('error', () => {});
    response.destroy();
  });
  await Promise.all(disconnects);
  expect((await send('GET', '/version')).status).toBe(200);
});
