// Changing a CustomResourceDefinition that has objects, through the Kubernetes API.
import { type ClusterGateway, startSpecGateway } from '../../../support/gateway.ts';

const CRD = '/apis/apiextensions.k8s.io/v1/customresourcedefinitions/gadgets.example.dev';
const GADGETS = '/apis/example.dev/v1/gadgets';
const MERGE = 'application/merge-patch+json';
const APPLY = 'application/apply-patch+yaml';
const TEXT = { type: 'string' };
const FREE = { type: 'object', 'x-kubernetes-preserve-unknown-fields': true };
const HELD = { name: 'a', finalizers: ['example.dev/hold'] };

let api: ClusterGateway;
beforeEach(async () => {
  api = await startSpecGateway();
});
afterEach(() => api.close());

const version = (name: string, spec: object, storage = true, root = {}) => ({
  name,
  served: true,
  storage,
  subresources: { status: {} },
  schema: { openAPIV3Schema: { type: 'object', properties: { spec, status: FREE }, ...root } },
});
async function defineVersions(...versions: object[]): Promise<void> {
  await api.cluster.apply({
    apiVersion: 'apiextensions.k8s.io/v1',
    kind: 'CustomResourceDefinition',
    metadata: { name: 'gadgets.example.dev' },
    spec: {
      group: 'example.dev',
      scope: 'Cluster',
      names: { plural: 'gadgets', kind: 'Gadget', listKind: 'Gadgets' },
      versions,
    },
  });
  // A list waits until the host's view has the change.
  await api.cluster.list('crd');
}
const define = (properties: object, more = {}, root = {}) =>
  defineVersions(version('v1', { type: 'object', properties, ...more }, true, root));
const create = (spec: object, metadata: object = { name: 'a' }) =>
  api.request('POST', GADGETS, { body: { metadata, spec } });
const get = async (path = `${GADGETS}/a`) => (await api.request('GET', path)).value;
const patch = (body: object, path = `${GADGETS}/a?fieldValidation=Strict`) =>
  api.request('PATCH', path, { type: MERGE, body });

test('a stricter schema applies only to the values that an update changes', async () => {
  const parts = (name: object) => ({
    type: 'array',
    'x-kubernetes-list-type': 'map',
    'x-kubernetes-list-map-keys': ['name'],
    items: { type: 'object', required: ['name'], properties: { name } },
  });
  await define({ title: TEXT, code: TEXT, note: TEXT, parts: parts(TEXT) });
  await create({ title: 'long', code: 'long', parts: [{ name: 'long' }] }, HELD);
  const short = { ...TEXT, maxLength: 2 };
  const code = { ...TEXT, 'x-kubernetes-validations': [{ rule: 'size(self) <= 2' }] };
  await define({ title: short, code, note: TEXT, parts: parts(short) });
  expect((await patch({ spec: { note: 'x', parts: [{ name: 'ok' }, { name: 'long' }] } })).status).toBe(200);
  expect((await patch({ status: { ready: true } }, `${GADGETS}/a/status`)).status).toBe(200);
  for (const spec of [{ title: 'longer' }, { code: 'longer' }, { parts: [{ name: 'longer' }] }])
    expect((await patch({ spec })).status).toBe(422);
  expect((await create({ title: 'long' }, { name: 'b' })).status).toBe(422);

  await define({ title: { type: 'integer' }, size: TEXT }, { required: ['size'] }, { required: ['absent'] });
  await api.request('DELETE', `${GADGETS}/a`);
  expect((await patch({ metadata: { finalizers: null } })).status).toBe(200);
  expect((await get()).code).toBe(404);
});

test('reads, lists and running watches apply the current schema, and the next write stores the result', async () => {
  await define({ old: TEXT });
  const { metadata } = (await create({ old: 'x' })).value;
  const watch = api.cluster.watch('gadgets')[Symbol.asyncIterator]();
  expect([(await watch.next()).value.type, (await watch.next()).value.type]).toEqual(['ADDED', 'BOOKMARK']);
  await define({ mode: { ...TEXT, default: 'fast' }, added: TEXT });
  expect(await get()).toMatchObject({ metadata: { resourceVersion: metadata.resourceVersion } });
  expect((await get()).spec).toEqual({ mode: 'fast' });
  expect(await get(GADGETS)).toMatchObject({ kind: 'Gadgets', items: [{ spec: { mode: 'fast' } }] });
  expect((await patch({})).value.metadata.generation).toBe(1);
  await patch({ spec: { added: 'y' } });
  const events = [(await watch.next()).value, (await watch.next()).value];
  expect(events.map(({ object }) => object.spec)).toEqual([{ mode: 'fast' }, { mode: 'fast', added: 'y' }]);
  await watch.return?.();
  await define({ mode: TEXT });
  expect((await get()).spec).toEqual({ mode: 'fast' });
});

test('a list has every object when defaults make it larger than a message [long]', async () => {
  await define({});
  for (let count = 0; count < 30; count += 1) await create({}, { name: `g${count}` });
  await define({ text: { ...TEXT, default: 'x'.repeat(100_000) } });
  expect((await get(GADGETS)).items).toHaveLength(30);
});

test('a storage version can be removed after its objects are rewritten and storedVersions is updated', async () => {
  await defineVersions(version('v1', FREE));
  const { metadata } = (await create({})).value;
  await defineVersions(version('v1', FREE, false), version('v2', FREE));
  await expect(defineVersions(version('v2', FREE))).rejects.toThrow(
    'status.storedVersions[0]: Invalid value: "v1"',
  );
  const rewritten = (await patch({})).value.metadata;
  expect(rewritten.resourceVersion).not.toBe(metadata.resourceVersion);
  expect((await patch({})).value.metadata).toEqual(rewritten);
  await patch({ status: { storedVersions: ['v2'] } }, `${CRD}/status`);
  await defineVersions(version('v2', FREE));
  expect((await get(CRD)).status.storedVersions).toEqual(['v2']);
});

test("a client's condition is kept beside those of the definition", async () => {
  await define({});
  const stored = await get(`${CRD}/status`);
  // A Go client sends its required fields even when they are empty.
  const untyped = { type: '', status: '', message: 'first' };
  stored.status.conditions.push(untyped);
  const replaced = await api.request('PUT', `${CRD}/status`, { body: stored });
  expect(replaced.value.status.conditions).toContainEqual(untyped);
  const { value } = await patch({ status: { conditions: [{ message: 'mine' }] } }, `${CRD}/status`);
  expect(value.status.conditions).toContainEqual({ message: 'mine' });
  await define({ title: TEXT });
  const { conditions } = (await get(CRD)).status;
  expect(conditions.map(({ type, message }: any) => type ?? message)).toEqual([
    'NamesAccepted',
    'Established',
    'mine',
  ]);
});

test('a definition that waits for its objects has a finalizer, and removing it deletes them too', async () => {
  await define({});
  await create({}, HELD);
  const { value } = await api.request('DELETE', CRD);
  expect(value.metadata.finalizers).toEqual(['customresourcecleanup.apiextensions.k8s.io']);
  const labelled = await patch({ metadata: { labels: { seen: 'yes' } } }, CRD);
  expect([labelled.status, labelled.headers.warning, (await get()).kind]).toEqual([200, undefined, 'Gadget']);
  const facts = api.cluster.facts();
  await patch({ metadata: { finalizers: [] } }, CRD);
  for await (const { type } of facts) if (type === 'dev.troupe.customresourcedefinition.deleted') break;
  await define({});
  expect((await get(GADGETS)).items).toEqual([]);
});

test('OpenAPI v2 has each served version, without the keywords that it cannot express', async () => {
  const content = { type: 'object', properties: { oneOf: TEXT }, description: 'Named like keywords.' };
  const maybe = { ...TEXT, nullable: true };
  const spec = {
    type: 'object',
    required: ['maybe', 'content'],
    properties: { content, maybe },
    anyOf: [{}],
  };
  await defineVersions(version('v1', spec), version('v2', FREE, false, FREE));
  const { definitions, paths } = await get('/openapi/v2');
  expect(definitions['dev.example.v1.Gadget'].properties.spec).toEqual({
    type: 'object',
    required: ['content'],
    properties: { content, maybe: {} },
  });
  expect(definitions['dev.example.v2.Gadget']).toEqual({
    type: 'object',
    'x-kubernetes-group-version-kind': [{ group: 'example.dev', version: 'v2', kind: 'Gadget' }],
  });
  expect(paths[`${GADGETS}/{name}`].get.responses[200].schema.$ref).toBe(
    '#/definitions/dev.example.v1.Gadget',
  );
  await defineVersions(version('v1', spec));
  expect((await get('/openapi/v2')).definitions['dev.example.v2.Gadget']).toBeUndefined();
});

test('server-side apply and JSON patch keep null in free-form and nullable fields', async () => {
  await define({ values: FREE, maybe: { ...TEXT, nullable: true }, title: TEXT });
  const apply = (manager: string, spec: object) =>
    api.request('PATCH', `${GADGETS}/a?fieldManager=${manager}&fieldValidation=Strict`, {
      type: APPLY,
      body: { apiVersion: 'example.dev/v1', kind: 'Gadget', metadata: { name: 'a' }, spec },
    });
  const kept = { values: { probe: null, size: 1 }, maybe: null };
  expect((await apply('one', { ...kept, title: null })).value.spec).toEqual(kept);
  expect((await apply('two', { title: 'x' })).value.spec).toEqual({ ...kept, title: 'x' });
  expect((await apply('two', { values: { size: null } })).status).toBe(409);
  expect((await apply('two', { extra: 1 })).value.message).toContain(
    '.spec.extra: field not declared in schema',
  );
  expect((await apply('one', { values: { size: 1 } })).value.spec).toEqual({
    values: { size: 1 },
    title: 'x',
  });
  const body = [{ op: 'add', path: '/spec/values', value: { inner: { probe: null } } }];
  const { value } = await api.request('PATCH', `${GADGETS}/a`, { type: 'application/json-patch+json', body });
  expect(value.spec.values).toEqual({ inner: { probe: null } });
});

test('errors name the resource with its group', async () => {
  await define({});
  await create({});
  expect((await create({})).value).toMatchObject({
    message: 'gadgets.example.dev "a" already exists',
    details: { name: 'a', group: 'example.dev', kind: 'gadgets' },
  });
  expect(await get('/apis/apps/v1/namespaces/default/deployments/a')).toMatchObject({
    message: 'deployments.apps "a" not found',
    details: { name: 'a', group: 'apps', kind: 'deployments' },
  });
});

test('a rule with optionalOldSelf runs on a create, and on an update with or without an old value', async () => {
  const rule = 'oldSelf.hasValue() ? self >= oldSelf.value() : self == 1';
  const step = { type: 'integer', 'x-kubernetes-validations': [{ rule, optionalOldSelf: true }] };
  await define({ a: step, b: step });
  expect([(await create({ a: 2 })).status, (await create({ a: 1 })).status]).toEqual([422, 201]);
  const statuses = [];
  for (const spec of [{ a: 5 }, { a: 4 }, { b: 2 }, { b: 1 }]) statuses.push((await patch({ spec })).status);
  expect(statuses).toEqual([200, 422, 422, 200]);
  const unused = { ...TEXT, 'x-kubernetes-validations': [{ rule: 'true', optionalOldSelf: true }] };
  await expect(define({ unused })).rejects.toThrow('may not be set if oldSelf is not used in rule');
});
