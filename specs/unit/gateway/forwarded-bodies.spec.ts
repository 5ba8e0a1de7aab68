// The gateway passes a JSON object on without parsing it, and the result is that of a parsed one.
import fc from 'fast-check';
import { headOf } from '../../../gateway/bodies/decode.ts';
import { type ClusterGateway, startSpecGateway } from '../../support/gateway.ts';

const MAPS = '/api/v1/namespaces/default/configmaps';
const MERGE = 'application/merge-patch+json';
const APPLY = 'application/apply-patch+yaml';
const map = (name: string, data: object = {}) => ({
  apiVersion: 'v1',
  kind: 'ConfigMap',
  metadata: { name },
  data,
});

let api: ClusterGateway;
beforeAll(async () => {
  api = await startSpecGateway();
});
afterAll(() => api.close());

test('the head has the same fields as the parsed object, whatever surrounds them', () => {
  const name = fc.stringMatching(/^[a-zé{}:,]{0,5}$/);
  const property = fc.property(fc.jsonValue(), name, fc.nat(2), (other, text, indent) => {
    const decoy = { kind: 'x', name: 'x', metadata: { name: 'x' }, other };
    const metadata = { decoy, name: text, namespace: text, uid: text, resourceVersion: text };
    const body = JSON.stringify(
      { decoy, kind: text, metadata, apiVersion: text, list: [decoy] },
      null,
      indent,
    );
    expect(headOf(Buffer.from(body))).toEqual({
      apiVersion: text,
      kind: text,
      metadata: { ...metadata, decoy: undefined },
    });
  });
  fc.assert(property, { seed: 1 });
});

test.each([
  '{"kind":"\\u0041"}',
  '{"kind":1}',
  '{"metadata":{"namespace":null}}',
  '{"kind":"A","\\u006bind":"B"}',
  '{"metadata":{},"metadata":{"namespace":"b"}}',
  '{"a":"',
  '{"a":{}',
  '[]',
  `{"a":${'['.repeat(1_000)}${']'.repeat(1_000)}}`,
])('%.50s has no head', (body) => {
  expect(headOf(Buffer.from(body))).toBeUndefined();
});

test('a write sends the bytes of its body to the host', async () => {
  const request = jest.spyOn(api.cluster.raw.requester.bus, 'request');
  const writes = [
    ['POST', MAPS, undefined],
    ['PUT', `${MAPS}/a`, undefined],
    ['PATCH', `${MAPS}/a`, MERGE],
    ['PATCH', `${MAPS}/a?fieldManager=m&force=true`, APPLY],
  ] as const;
  for (const [index, [method, path, type]] of writes.entries()) {
    const data = { turn: `é${index}` };
    const body = JSON.stringify(map('a', data), null, 1);
    expect((await api.request(method, path, { body, type })).value.data).toEqual(data);
    expect(request.mock.calls.map(([, sent]) => String(Buffer.from(sent)))).toContain(body);
  }
  request.mockRestore();
});

test.each(['{"apiVersion":"v1","kind":"ConfigMap","metadata":{"name":"b"},}', '{"\\x":secret}', '{}}'])(
  '%s is refused as not JSON',
  async (body) => {
    for (const [method, path, type] of [
      ['POST', MAPS, undefined],
      ['PATCH', `${MAPS}/b`, MERGE],
    ] as const) {
      const { value } = await api.request(method, path, { body, type });
      expect(value).toMatchObject({ code: 400, message: expect.stringMatching(/is not JSON$/) });
    }
  },
);

test('a number that would be stored as null is refused, forwarded or not', async () => {
  const spec = { type: 'object', required: ['size'], properties: { size: { type: 'number' } } };
  const schema = { openAPIV3Schema: { type: 'object', properties: { spec } } };
  await api.cluster.apply({
    apiVersion: 'apiextensions.k8s.io/v1',
    kind: 'CustomResourceDefinition',
    metadata: { name: 'widgets.example.dev' },
    spec: {
      group: 'example.dev',
      scope: 'Cluster',
      names: { kind: 'Widget', plural: 'widgets' },
      versions: [{ name: 'v1', served: true, storage: true, schema }],
    },
  });
  const widgets = '/apis/example.dev/v1/widgets';
  const widget = (name: string, size: string) =>
    `{"apiVersion":"example.dev/v1","kind":"Widget","metadata":{"name":"${name}"},"spec":{"size":${size}}}`;
  expect((await api.request('POST', widgets, { body: widget('a', '1e308') })).status).toBe(201);
  for (const [method, path, body, type] of [
    ['POST', widgets, widget('b', '1e999'), undefined],
    ['POST', widgets, ` ${widget('b', '-1e999')}`, undefined],
    ['PATCH', `${widgets}/a`, '{"spec":{"size":1e999}}', MERGE],
    ['PATCH', `${widgets}/a?fieldManager=m&force=true`, widget('a', '1e999'), APPLY],
  ] as const) {
    const { value } = await api.request(method, path, { body, type });
    expect(value).toMatchObject({ code: 400, message: expect.stringContaining('number that is too large') });
  }
});

test('YAML may begin with a brace', async () => {
  const body = '{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "c"}, data: {a: b}}';
  const { value } = await api.request('PATCH', `${MAPS}/c?fieldManager=m`, { body, type: APPLY });
  expect(value.data).toEqual({ a: 'b' });
});

test("escapes do not count against an object's size", async () => {
  const text = '<'.repeat(200_000);
  const body = JSON.stringify(map('d', { text })).replaceAll('<', '\\u003c');
  expect((await api.request('POST', MAPS, { body })).value.data).toEqual({ text });
});

test('a PUT that creates its object keeps the whole body', async () => {
  const metadata = { name: 'e', resourceVersion: '7' };
  const body = {
    apiVersion: 'coordination.k8s.io/v1',
    kind: 'Lease',
    metadata,
    spec: { holderIdentity: 'a' },
  };
  const path = '/apis/coordination.k8s.io/v1/namespaces/default/leases/e';
  expect(await api.request('PUT', path, { body })).toMatchObject({ status: 201, value: { spec: body.spec } });
});
