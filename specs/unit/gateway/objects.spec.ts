// Object requests over HTTPS, as kubectl sends them: the responses and the stored result.

import { randomBytes } from 'node:crypto';
import { gunzipSync } from 'node:zlib';
import { Pager } from '../../../actors/resources/api/paging.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { type ClusterGateway, startSpecGateway } from '../../support/gateway.ts';
import { until } from '../../support/real-cluster.ts';

let gateway: ClusterGateway;
beforeAll(async () => {
  gateway = await startSpecGateway();
});
afterAll(() => gateway.close());

const send: ClusterGateway['request'] = (...params) => gateway.request(...params);
const map = (name: string, more: object = {}) => ({
  apiVersion: 'v1',
  kind: 'ConfigMap',
  metadata: { name, ...more },
});
const MAPS = '/api/v1/namespaces/default/configmaps';

test.each([
  { count: 12, tag: '' },
  { count: 200, tag: ' [long]' },
])('$count concurrent patches of all types succeed, each with its own result$tag', async ({ count }) => {
  await send('POST', MAPS, { body: { ...map('busy'), data: { by: '' } } });
  const types = ['json-patch', 'strategic-merge-patch', 'merge-patch'];
  const patch = (by: string, n: number) =>
    send('PATCH', `${MAPS}/busy`, {
      headers: { 'content-type': `application/${types[n % 3]}+json` },
      body: n % 3 === 0 ? [{ op: 'replace', path: '/data/by', value: by }] : { data: { by } },
    });
  const callers = Array.from({ length: count }, (_, n) => `caller-${n}`);
  expect((await Promise.all(callers.map(patch))).map(({ value }) => value.data?.by)).toEqual(callers);
  await send('DELETE', `${MAPS}/busy`);
});

test('creates, reads, replaces and deletes an object', async () => {
  const created = await send('POST', MAPS, { body: { ...map('a'), data: { x: '1' } } });
  expect([created.status, created.value.data, created.value.metadata.namespace]).toEqual([
    201,
    { x: '1' },
    'default',
  ]);
  const again = await send('POST', MAPS, { body: map('a') });
  expect([again.status, again.value.reason, again.value.details.name]).toEqual([409, 'AlreadyExists', 'a']);
  const { resourceVersion } = created.value.metadata;
  const changed = await send('PUT', `${MAPS}/a`, {
    body: { ...map('a', { resourceVersion }), data: { x: '2' } },
  });
  expect([changed.status, changed.value.data]).toEqual([200, { x: '2' }]);
  const late = await send('PUT', `${MAPS}/a`, {
    body: { ...map('a', { resourceVersion }), data: { x: '3' } },
  });
  expect([late.status, late.value.reason]).toEqual([409, 'Conflict']);
  expect((await send('GET', `${MAPS}/a`)).value.data).toEqual({ x: '2' });
  const deleted = await send('DELETE', `${MAPS}/a`, { body: { kind: 'DeleteOptions', apiVersion: 'v1' } });
  expect(deleted.value).toMatchObject({
    kind: 'Status',
    status: 'Success',
    details: { name: 'a', kind: 'configmaps' },
  });
  expect(deleted.value.details.uid).toBe(created.value.metadata.uid);
  const gone = await send('GET', `${MAPS}/a`);
  expect([gone.status, gone.value.reason, gone.value.message]).toEqual([
    404,
    'NotFound',
    'configmaps "a" not found',
  ]);
});

test('paginates a list at one revision, and applies selectors to every page', async () => {
  const labels = { page: 'yes' };
  for (const name of ['p1', 'p2', 'p3', 'p4']) {
    await send('POST', MAPS, { body: map(name, { labels: name === 'p2' ? {} : labels }) });
  }
  const query = 'labelSelector=page%3Dyes&limit=2';
  const first = (await send('GET', `${MAPS}?${query}`)).value;
  await send('POST', MAPS, { body: map('p0', { labels }) });
  const second = (await send('GET', `${MAPS}?${query}&continue=${first.metadata.continue}`)).value;
  const names = ({ items }: any) => items.map(({ metadata }: any) => metadata.name);
  expect([names(first), names(second)]).toEqual([['p1', 'p3'], ['p4']]);
  expect(first.metadata.remainingItemCount).toBe(1);
  expect(second.metadata).toEqual({ resourceVersion: first.metadata.resourceVersion });
  const exact = `resourceVersionMatch=Exact&resourceVersion=${first.metadata.resourceVersion}`;
  expect(names((await send('GET', `${MAPS}?${exact}`)).value)).toEqual(['p1', 'p2', 'p3', 'p4']);
  const deleted = await send('DELETE', `${MAPS}?labelSelector=page%3Dyes`);
  expect(names(deleted.value)).toEqual(['p0', 'p1', 'p3', 'p4']);
  expect(names((await send('GET', MAPS)).value)).toEqual(['p2']);
});

test('a dry run stores nothing, and generateName generates a name', async () => {
  const dryRun = await send('POST', `${MAPS}?dryRun=All`, { body: map('trial') });
  expect([dryRun.status, (await send('GET', `${MAPS}/trial`)).status]).toEqual([201, 404]);
  const body = { apiVersion: 'v1', kind: 'ConfigMap', metadata: { generateName: 'made-' } };
  const generated = (await send('POST', MAPS, { body })).value.metadata.name;
  expect(generated).toMatch(/^made-[a-z0-9]{5}$/);
  await send('DELETE', `${MAPS}/${generated}?dryRun=All`);
  expect((await send('GET', `${MAPS}/${generated}`)).status).toBe(200);
});

test('rejects, warns about or ignores unknown fields according to fieldValidation', async () => {
  const body = { ...map('odd'), dat: {} };
  const strict = await send('POST', `${MAPS}?fieldValidation=Strict`, { body });
  expect([strict.status, strict.value.message]).toEqual([
    400,
    expect.stringContaining('unknown field "dat"'),
  ]);
  const warned = await send('POST', `${MAPS}?fieldValidation=Warn&dryRun=All`, { body });
  expect([warned.status, warned.headers.warning]).toEqual([201, '299 - "unknown field \\"dat\\""']);
  expect(
    (await send('POST', `${MAPS}?fieldValidation=Ignore&dryRun=All`, { body })).headers.warning,
  ).toBeUndefined();
});

test('applies every patch type, and concurrent patches do not overwrite each other', async () => {
  await send('POST', MAPS, { body: { ...map('patched'), data: { n: '0', gone: 'x' } } });
  const patch = (type: string, body: unknown) => {
    return send('PATCH', `${MAPS}/patched`, { body, type: `application/${type}-patch+json` });
  };
  await patch('merge', { data: { gone: null } });
  await patch('json', [{ op: 'add', path: '/data/json', value: '1' }]);
  // Each patch would undo the others if it were applied to a stale version.
  const all = ['a', 'b', 'c', 'd'].map((key) => patch('strategic-merge', { data: { [key]: '1' } }));
  expect((await Promise.all(all)).map(({ status }) => status)).toEqual([200, 200, 200, 200]);
  const { data, metadata } = (await send('GET', `${MAPS}/patched`)).value;
  expect(data).toEqual({ n: '0', json: '1', a: '1', b: '1', c: '1', d: '1' });
  const stale = { metadata: { resourceVersion: '1' }, data: { n: '9' } };
  for (const type of ['merge', 'strategic-merge']) expect((await patch(type, stale)).status).toBe(409);
  const type = 'application/apply-patch+yaml';
  const applied = { ...map('patched'), data: { n: '5' } };
  const reply = await send('PATCH', `${MAPS}/patched?fieldManager=me&force=true`, { body: applied, type });
  expect([reply.value.data.n, reply.value.metadata.uid]).toEqual(['5', metadata.uid]);
  const fresh = await send('PATCH', `${MAPS}/applied?fieldManager=me`, { body: map('applied'), type });
  expect(fresh.status).toBe(201);
});

test('reads, patches and replaces the scale subresource', async () => {
  const container = { name: 'a', image: 'nginx' };
  const template = { metadata: { labels: { app: 'a' } }, spec: { containers: [container] } };
  const spec = { replicas: 1, selector: { matchLabels: { app: 'a' } }, template };
  const body = { apiVersion: 'apps/v1', kind: 'Deployment', metadata: { name: 'a' }, spec };
  const deployments = '/apis/apps/v1/namespaces/default/deployments';
  expect((await send('POST', deployments, { body })).status).toBe(201);
  const scale = `${deployments}/a/scale`;
  const type = 'application/merge-patch+json';
  const scaled = await send('PATCH', scale, { type, body: { spec: { replicas: 3 } } });
  expect(scaled.value).toMatchObject({ kind: 'Scale', apiVersion: 'autoscaling/v1', spec: { replicas: 3 } });
  // A later write of the status would make the replacement conflict.
  await until('the status', async () => (await send('GET', scale)).value.status.replicas === 3 || undefined);
  const read = (await send('GET', scale)).value;
  expect((await send('PUT', scale, { body: { ...read, spec: { replicas: 0 } } })).value.spec.replicas).toBe(
    0,
  );
  expect((await send('PUT', scale, { body: { ...read, spec: { replicas: 2 } } })).status).toBe(409);
  expect((await send('GET', `${deployments}/a`)).value.spec.replicas).toBe(0);
  const apply = { type: 'application/apply-patch+yaml', body: { kind: 'Scale', spec: { replicas: 1 } } };
  expect((await send('PATCH', `${scale}?fieldManager=a`, apply)).value.message).toContain('needs force=true');
  expect((await send('PATCH', `${scale}?fieldManager=a&force=true`, apply)).value.spec.replicas).toBe(1);
});

test('returns PartialObjectMetadataList on request', async () => {
  const headers = {
    accept: 'application/json;as=PartialObjectMetadataList;v=v1;g=meta.k8s.io,application/json',
  };
  const { kind, items } = (await send('GET', `${MAPS}?limit=1`, { headers })).value;
  expect([kind, Object.keys(items[0])]).toEqual([
    'PartialObjectMetadataList',
    ['apiVersion', 'kind', 'metadata'],
  ]);
});

test('compresses a large response for a client that accepts gzip', async () => {
  const data = { text: 'x'.repeat(200_000) };
  await send('POST', MAPS, { body: { ...map('long'), data } });
  const response = await gateway.open('GET', `${MAPS}/long`, { headers: { 'accept-encoding': 'gzip' } });
  const chunks: Buffer[] = [];
  for await (const chunk of response) chunks.push(chunk);
  expect(response.headers['content-encoding']).toBe('gzip');
  expect(JSON.parse(gunzipSync(Buffer.concat(chunks)).toString()).data).toEqual(data);
});

test('does not compress a response that would hardly shrink', async () => {
  const binaryData = { archive: randomBytes(200_000).toString('base64') };
  await send('POST', MAPS, { body: { ...map('random'), binaryData } });
  const reply = await gateway.request('GET', `${MAPS}/random`, { headers: { 'accept-encoding': 'gzip' } });
  expect([reply.headers['content-encoding'], reply.value.binaryData]).toEqual([undefined, binaryData]);
});

test('a path without a name or namespace changes nothing', async () => {
  await send('POST', '/api/v1/namespaces', { body: { metadata: { name: 'kept' } } });
  await send('POST', '/api/v1/namespaces/kept/secrets', { body: { metadata: { name: 's' } } });
  const schema = { openAPIV3Schema: { type: 'object' } };
  const versions = [{ name: 'v1', served: true, storage: true, schema }];
  const spec = { group: 'a.dev', scope: 'Namespaced', names: { plural: 'lamps', kind: 'Lamp' }, versions };
  const definitions = '/apis/apiextensions.k8s.io/v1/customresourcedefinitions';
  await send('POST', definitions, { body: { metadata: { name: 'lamps.a.dev' }, spec } });
  const expected = {
    'DELETE /api/v1/namespaces': 405,
    'DELETE /api/v1/namespaces/': 405,
    'DELETE /api/v1/namespaces//': 405,
    'DELETE /api/v1/secrets': 405,
    'DELETE /api/v1/secrets/': 405,
    'DELETE /api/v1/namespaces//secrets': 405,
    'DELETE /api/v1/namespaces//secrets/s': 404,
    'DELETE /api/v1/status': 404,
    'DELETE /api/v1/secrets/s': 404,
    'POST /api/v1/secrets': 405,
    'PUT /api/v1/namespaces/kept/secrets/': 405,
    'DELETE /api/v1/namespaces/kept/nodes': 404,
    'DELETE /apis/apps/v1/deployments': 405,
    'DELETE /apis/a.dev/v1/lamps': 405,
    'DELETE /apis/a.dev/v1/namespaces/kept/lamps': 200,
    'DELETE /apis/scheduling.k8s.io/v1/priorityclasses?labelSelector=none': 200,
    'DELETE /api/v1/namespaces/kept/bindings': 405,
    'DELETE /api/v1/namespaces/kept/pods/p/eviction': 405,
    'DELETE /api/v1/namespaces/kept/pods/p/log': 405,
    'GET /apis/authentication.k8s.io/v1/tokenreviews': 405,
    'GET /api/v1/namespaces/kept/secrets/s': 200,
  };
  const actual: Record<string, number> = {};
  for (const request of Object.keys(expected)) {
    const [method, path] = request.split(' ');
    actual[request] = (await send(method!, path!)).status;
  }
  expect(actual).toEqual(expected);
  expect((await send('GET', '/api/v1/namespaces/kept')).value.status.phase).toBe('Active');
  const { resources } = (await send('GET', '/api/v1')).value;
  const verbsOf = (plural: string) => resources.find(({ name }: { name: string }) => name === plural).verbs;
  expect(verbsOf('namespaces')).not.toContain('deletecollection');
  expect(verbsOf('secrets')).toContain('deletecollection');
});

test('an expired continue token is answered with one that continues in the current state', async () => {
  for (const name of ['x1', 'x2'])
    await send('POST', MAPS, { body: map(name, { labels: { expires: 'yes' } }) });
  const page = `${MAPS}?labelSelector=expires&limit=1&continue=`;
  const expired = Buffer.from('configmaps.default.x1 1').toString('base64url');
  const gone = jest.spyOn(Pager.prototype, 'page').mockImplementationOnce(() => {
    throw new TroupeError('GONE', 'too old resource version');
  });
  const { status, value } = await send('GET', page + expired);
  gone.mockRestore();
  expect([status, value.reason]).toEqual([410, 'Expired']);
  expect((await send('GET', page + value.metadata.continue)).value.items[0].metadata.name).toBe('x2');
});

test('the deprecated watch path of a collection or an object is a watch', async () => {
  for (const name of ['w1', 'w2'])
    await send('POST', MAPS, { body: map(name, { labels: { watched: 'yes' } }) });
  const watched = async (path: string) => {
    const { text } = await send('GET', `/api/v1/watch/${path}?labelSelector=watched&timeoutSeconds=1`);
    return text
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line).object.metadata.name);
  };
  const paths = ['configmaps', 'namespaces/default/configmaps', 'namespaces/default/configmaps/w2'];
  expect(await Promise.all(paths.map(watched))).toEqual([['w1', 'w2'], ['w1', 'w2'], ['w2']]);
});

test('a review cannot be a Table', async () => {
  const headers = { accept: 'application/json;as=Table;v=v1;g=meta.k8s.io' };
  const body = { spec: { nonResourceAttributes: { path: '/', verb: 'get' } } };
  const { status } = await send('POST', '/apis/authorization.k8s.io/v1/selfsubjectaccessreviews', {
    headers,
    body,
  });
  expect(status).toBe(406);
});

test('an Event has no generation, and `source` also selects by its reporting component', async () => {
  const events = '/api/v1/namespaces/default/events';
  const involvedObject = { kind: 'ConfigMap', namespace: 'default', name: 'a' };
  await send('POST', events, {
    body: { metadata: { name: 'e' }, involvedObject, reportingComponent: 'resizer' },
  });
  const { items } = (await send('GET', `${events}?fieldSelector=source%3Dresizer`)).value;
  expect(items.map(({ metadata }: any) => [metadata.name, metadata.generation])).toEqual([['e', undefined]]);
});
