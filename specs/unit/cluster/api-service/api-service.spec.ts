// APIServices, with a real HTTPS server behind an ExternalName Service.
import { newAuthority, newServerCertificate } from '../../../../daemon/nats-server/certificate.ts';
import {
  apiService,
  type ExtensionServer,
  SHOP,
  SHOP_RESOURCES,
  startExtensionServer,
} from '../../../support/extension-server.ts';
import { type ClusterGateway, startSpecGateway } from '../../../support/gateway.ts';

const HOUR_MS = 3_600_000;

let api: ClusterGateway;
let server: ExtensionServer;
beforeAll(async () => {
  [api, server] = await Promise.all([startSpecGateway(), startExtensionServer()]);
});
afterAll(async () => {
  await api.close();
  server.close();
});

const untilReason = (reason: string, name = 'v1.shop.example.dev') =>
  api.cluster
    .resource('apiservices')
    .ref(name)
    .until(({ status }: any) => status?.conditions?.[0].reason === reason);
const setService = (spec: object) =>
  api.cluster.apply({ apiVersion: 'v1', kind: 'Service', metadata: { name: 'hook' }, spec });

test('availability follows the Service, and only an available group is discovered and proxied', async () => {
  const object = apiService(server.caBundle);
  Object.assign(object.spec.service, { port: server.port });
  await api.cluster.apply(object);
  await untilReason('ServiceNotFound');
  await setService({ ports: [{ port: server.port }] });
  await untilReason('MissingEndpoints');
  expect((await api.request('GET', `${SHOP}/carts`)).value).toMatchObject({
    code: 503,
    message: expect.stringContaining('no endpoints available'),
  });
  expect((await api.request('GET', '/apis')).text).not.toContain('shop');

  server.routes.set(SHOP, () => SHOP_RESOURCES);
  server.routes.set(`${SHOP}/carts`, (body, { headers, url }) => ({ body, headers, url }));
  await setService({ type: 'ExternalName', externalName: '127.0.0.1' });
  await untilReason('Passed');
  expect((await api.request('GET', SHOP)).value.resources).toEqual(SHOP_RESOURCES.resources);
  const headers = { 'X-Remote-User': 'other', 'X-Remote-Extra-Scope': 'all' };
  const { value } = await api.request('POST', `${SHOP}/carts?a=1`, { body: { items: 2 }, headers });
  expect(value).toMatchObject({
    body: { items: 2 },
    url: `${SHOP}/carts?a=1`,
    headers: { 'x-remote-user': 'admin' },
  });
  expect(value.headers).not.toHaveProperty('x-remote-extra-scope');
  // The proxy subresource reaches pods only.
  expect(
    (await api.request('GET', `/api/v1/namespaces/default/services/https:hook:${server.port}/proxy${SHOP}`))
      .status,
  ).toBe(503);

  await api.cluster.delete('apiservices', object.metadata.name);
  expect((await api.request('GET', `${SHOP}/carts`)).status).toBe(404);
});

test('each request verifies the server, unless the APIService has insecureSkipTLSVerify', async () => {
  const own = await startExtensionServer();
  const object = apiService(own.caBundle);
  Object.assign(object.spec.service, { port: own.port });
  try {
    own.routes.set(SHOP, () => SHOP_RESOURCES);
    await setService({ type: 'ExternalName', externalName: '127.0.0.1' });
    await api.cluster.apply(object);
    await untilReason('Passed');
    // The APIService stays available until its next check.
    const other = await newAuthority('other', Date.now(), HOUR_MS);
    const issued = await newServerCertificate(other, ['hook.default.svc'], Date.now(), HOUR_MS);
    own.server.setSecureContext({ cert: issued.certificate, key: issued.key });
    expect((await api.request('GET', SHOP)).value).toMatchObject({
      code: 503,
      message: expect.stringContaining('certificate'),
    });
    const spec = { caBundle: null, insecureSkipTLSVerify: true };
    await api.cluster.patch('apiservices', object.metadata.name, { spec });
    await untilReason('Passed');
    expect((await api.request('GET', SHOP)).status).toBe(200);
  } finally {
    own.close();
    await api.cluster.delete('apiservices', object.metadata.name);
  }
});

test('a group that Troupe serves is not delegated', async () => {
  const body = apiService(server.caBundle, 'metrics.k8s.io', 'v1beta1');
  const { headers } = await api.request('POST', '/apis/apiregistration.k8s.io/v1/apiservices', { body });
  expect(headers.warning).toContain('Troupe serves metrics.k8s.io/v1beta1 itself');
  await untilReason('Local', body.metadata.name);
  expect((await api.request('GET', '/apis/metrics.k8s.io/v1beta1/nodes')).value.kind).toBe('NodeMetricsList');
});
