// Field managers, status writes, dry runs and resource versions, over HTTPS and through the library.
import { createHash } from 'node:crypto';
import { type ClusterGateway, startSpecGateway } from '../../support/gateway.ts';

let gateway: ClusterGateway;
const warnings: string[] = [];
beforeAll(async () => {
  gateway = await startSpecGateway({ nodes: 1, onWarning: (warning) => warnings.push(warning) });
});
afterAll(() => gateway.close());

const CORE = '/api/v1/namespaces/default';
const object = (kind: string, name: string, rest: object): any => ({
  apiVersion: 'v1',
  kind,
  metadata: { name },
  ...rest,
});
const containers = [{ name: 'main', image: 'nginx' }];
const send = async (method: string, path: string, body?: object, type?: string) =>
  (await gateway.request(method, path, { body, type })).value;
const patch = (path: string, body: object) =>
  send('PATCH', path, body, 'application/strategic-merge-patch+json');
const apply = (path: string, body: object) => send('PATCH', path, body, 'application/apply-patch+yaml');
const managersOf = ({ metadata }: any) => metadata.managedFields.map(({ manager }: any) => manager);
const typesOf = ({ status }: any) => status.conditions.map(({ type }: any) => type);
const running = (name: string) =>
  gateway.cluster.pod(name).until(({ status }) => status?.phase === 'Running');

test('a write without fieldManager has an implied manager, which is stored only once another manager writes', async () => {
  const path = `${CORE}/configmaps/implied`;
  const stored = await gateway.cluster.create(object('ConfigMap', 'implied', { data: { a: '1' } }));
  expect(stored.metadata.managedFields).toBeUndefined();
  const shown = await send('GET', path);
  expect(shown.metadata.managedFields).toMatchObject([
    { manager: 'troupe', fieldsV1: { 'f:data': { '.': {}, 'f:a': {} } } },
  ]);
  expect(await send('PUT', path, shown)).toEqual(shown);
  expect(managersOf(await patch(`${path}?fieldManager=editor`, { data: { b: '2' } }))).toEqual([
    'troupe',
    'editor',
  ]);
});

test('merges the oldest of many Update managers into ancient-changes', async () => {
  let last = await gateway.cluster.create(object('ConfigMap', 'many', {}));
  for (const name of 'abcdefghijkl')
    last = await gateway.cluster.patch('cm', 'many', { data: { [name]: '' } }, { fieldManager: name });
  expect(managersOf(last)).toEqual(['ancient-changes', ...'defghijkl']);
});

test('an object that fits only without managedFields is stored without them', async () => {
  const labels = Object.fromEntries(
    Array.from({ length: 9_000 }, (_, index) => [`${index}`.padStart(60, 'k'), '']),
  );
  const large = object('Namespace', '', { metadata: { name: 'large', labels } });
  const { metadata } = await gateway.cluster.create(large, { fieldManager: 'one' });
  expect([metadata.name, metadata.managedFields]).toEqual(['large', undefined]);
});

test('apply on status adds and removes only its own conditions', async () => {
  await gateway.cluster.create(object('Pod', 'gated', { spec: { containers } }));
  await running('gated');
  const as = (manager: string, status: object) =>
    apply(
      `${CORE}/pods/gated/status?fieldManager=${manager}`,
      object('Pod', 'gated', { spec: { hostname: 'x' }, status }),
    );
  const gate = (status: string) => ({ conditions: [{ type: 'example.com/gate', status }] });
  const added = await as('one', gate('True'));
  expect(typesOf(added)).toEqual(expect.arrayContaining(['Ready', 'example.com/gate']));
  expect(added.spec.hostname).toBeUndefined();
  expect((await as('two', gate('False'))).message).toContain('conflict with "one" with subresource "status"');
  expect(typesOf(await as('one', {}))).toEqual(typesOf(added).slice(0, -1));
});

test('a Node without an agent has the status that clients write', async () => {
  const node = object('Node', 'paper', {
    spec: { unschedulable: true },
    status: { capacity: { memory: '1Gi' } },
  });
  expect((await send('POST', '/api/v1/nodes', node)).status.allocatable).toEqual({ memory: '1Gi' });
  const { status } = await patch('/api/v1/nodes/paper/status', { status: { capacity: { cpu: '2' } } });
  expect(status.capacity).toEqual({ cpu: '2', memory: '1Gi' });
});

test('a pod can use an extended resource that a client adds to a Node', async () => {
  const path = '/api/v1/nodes/n1/status';
  const limits = { 'example.com/dongle': '1' };
  await gateway.cluster.create(
    object('Pod', 'dongle', { spec: { containers: [{ ...containers[0], resources: { limits } }] } }),
  );
  const node = await patch(path, {
    status: { capacity: limits, conditions: [{ type: 'KernelDeadlock', status: 'False' }] },
  });
  expect(typesOf(node)).toEqual(expect.arrayContaining(['Ready', 'KernelDeadlock']));
  await running('dongle');
  expect((await patch(path, { status: { capacity: { cpu: '999' } } })).status.capacity.cpu).toBe('999');
  await gateway.cluster
    .resource('nodes')
    .ref('n1')
    .until(({ status }) => status?.capacity?.cpu === node.status.capacity.cpu);
  const { status } = await patch(path, { status: { capacity: { 'example.com/dongle': null } } });
  expect(Object.keys(status.allocatable)).not.toContain('example.com/dongle');
});

test.each([
  object('Service', 'dry', { spec: { type: 'NodePort', ports: [{ port: 80 }] } }),
  object('Job', 'dry', {
    apiVersion: 'batch/v1',
    spec: { suspend: true, template: { spec: { restartPolicy: 'Never', containers } } },
  }),
  object('PersistentVolumeClaim', 'dry', {
    spec: { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Gi' } } },
  }),
  object('Pod', 'dry', { spec: { containers, automountServiceAccountToken: false } }),
  object('Namespace', 'dry', {}),
])('a dry run of a $kind returns what the create returns', async (manifest) => {
  const comparable = (one: any) =>
    JSON.stringify({ ...one, metadata: { ...one.metadata, resourceVersion: undefined } })
      .replaceAll(one.metadata.uid, 'uid')
      .replace(/"[\d-]+T[\d:]+Z"/g, 'time');
  const dry = await gateway.cluster.create(manifest, { dryRun: true });
  expect(dry.metadata.resourceVersion).toBeUndefined();
  expect(comparable(dry)).toBe(comparable(await gateway.cluster.create(manifest)));
});

test('a dry run allocates no node port, and rejects one that is in use', async () => {
  const create = (name: string, dryRun: boolean) =>
    gateway.cluster.create(
      object('Service', name, { spec: { type: 'NodePort', ports: [{ port: 80, nodePort: 30_001 }] } }),
      { dryRun },
    );
  await create('first', true);
  await create('second', false);
  await expect(create('first', true)).rejects.toThrow('provided port is already allocated');
});

test('warnings reach the library and HTTPS clients', async () => {
  await gateway.cluster.apply('{apiVersion: v1, kind: ConfigMap, metadata: {name: a, name: b}, dta: 1}', {
    fieldValidation: 'Warn',
  });
  expect(warnings).toEqual([
    'manifest:1: duplicate key "name"; the last value is used',
    'unknown field "dta"',
  ]);
  const { headers } = await gateway.request('POST', `${CORE}/configmaps`, {
    body: object('ConfigMap', 'c', { dta: 1 }),
  });
  expect(headers.warning).toBe('299 - "unknown field \\"dta\\""');
});

test('discovery has storage version hashes, and OpenAPI v2 has every definition that it refers to', async () => {
  expect((await send('GET', '/api/v1')).resources).toContainEqual(
    expect.objectContaining({ name: 'pods', storageVersionHash: 'xPOwRZ+Yhw8=' }),
  );
  const { text, value } = await gateway.request('GET', '/openapi/v2');
  const names = [...text.matchAll(/"\$ref":"#\/definitions\/([^"]+)"/g)].map(([, name]) => name!);
  expect(names).toContain('io.k8s.api.core.v1.PodSpec');
  expect(names.filter((name) => !value.definitions[name])).toEqual([]);
});

test('the CPU and memory of a pod can be resized before and after it has a node', async () => {
  const sized = (requests: object) => ({
    spec: { containers: [{ ...containers[0], resources: { requests } }] },
  });
  const resize = (requests: object) => patch(`${CORE}/pods/huge/resize`, sized(requests));
  await gateway.cluster.create(object('Pod', 'huge', sized({ cpu: '999' })));
  expect((await resize({ 'ephemeral-storage': '1Gi' })).message).toContain('only cpu and memory');
  expect((await resize({ cpu: null })).message).toContain('QOS Class may not change');
  expect(await resize({ cpu: '100m' })).toMatchObject(sized({ cpu: '100m' }));
  await running('huge');
  expect(await resize({ cpu: '200m' })).toMatchObject(sized({ cpu: '200m' }));
  await gateway.cluster
    .pod('huge')
    .until(({ status }) => status?.containerStatuses?.[0]?.resources?.requests?.cpu === '200m');
});

test('a controller applies the status of a custom resource', async () => {
  const schema = { openAPIV3Schema: { type: 'object', 'x-kubernetes-preserve-unknown-fields': true } };
  const versions = [{ name: 'v1', served: true, storage: true, subresources: { status: {} }, schema }];
  const spec = {
    group: 'example.com',
    scope: 'Cluster',
    names: { kind: 'Gadget', plural: 'gadgets' },
    versions,
  };
  await gateway.cluster.create(
    object('CustomResourceDefinition', 'gadgets.example.com', {
      apiVersion: 'apiextensions.k8s.io/v1',
      spec,
    }),
  );
  const path = '/apis/example.com/v1/gadgets/a';
  const gadget = (rest: object) => object('Gadget', 'a', { apiVersion: 'example.com/v1', ...rest });
  expect((await apply(`${path}/status?fieldManager=one`, gadget({ status: { a: 1 } }))).code).toBe(404);
  await gateway.cluster.create(gadget({ spec: { size: 1 } }));
  await apply(`${path}/status?fieldManager=one`, gadget({ status: { a: 1, b: 1 } }));
  await apply(`${path}/status?fieldManager=two`, gadget({ status: { c: 1 } }));
  const last = await apply(`${path}/status?fieldManager=one`, gadget({ status: { a: 2 } }));
  expect([last.spec, last.status, last.metadata.generation]).toEqual([{ size: 1 }, { a: 2, c: 1 }, 1]);
});

test('a negative grace period becomes 1, and AppArmor annotations are checked and cannot change', async () => {
  const pods = '/api/v1/namespaces/default/pods';
  const key = 'container.apparmor.security.beta.kubernetes.io/main';
  const spec = {
    terminationGracePeriodSeconds: -1,
    schedulerName: 'none',
    containers: [{ name: 'main', image: 'a' }],
  };
  const create = (profile: string) =>
    send('POST', pods, { metadata: { name: 'armored', annotations: { [key]: profile } }, spec });
  expect((await create('strict')).message).toContain('invalid AppArmor profile name: "strict"');
  expect((await create('runtime/default')).spec.terminationGracePeriodSeconds).toBe(1);
  const change = { metadata: { annotations: { [key]: 'unconfined' } } };
  await expect(gateway.cluster.patch('pods', 'armored', change)).rejects.toThrow(
    'may not remove or update AppArmor',
  );
});

test('the version "0" is no precondition, a missing subresource is not found, and a cluster IP cannot change', async () => {
  await send(
    'POST',
    `${CORE}/services`,
    object('Service', 'headless', { spec: { clusterIP: 'None', ports: [{ port: 80 }] } }),
  );
  const path = `${CORE}/services/headless`;
  expect((await patch(path, { spec: { clusterIP: '10.96.0.12' } })).message).toContain(
    'may not change once set',
  );
  expect((await send('GET', `${path}/scale`)).code).toBe(404);
  const metadata = { name: 'headless', resourceVersion: '0', labels: { a: 'b' } };
  expect((await send('PUT', path, { ...(await send('GET', path)), metadata })).metadata.labels).toEqual({
    a: 'b',
  });
});

test('a pod for another OS is rejected, and the deletion of a pod increments its generation', async () => {
  await send(
    'POST',
    `${CORE}/pods`,
    object('Pod', 'windows', { spec: { os: { name: 'windows' }, containers } }),
  );
  await gateway.cluster
    .pod('windows')
    .until(({ status }) => status?.phase === 'Failed' && status.reason === 'PodOSNotSupported');
  expect((await send('DELETE', `${CORE}/pods/windows`)).metadata.generation).toBe(2);
});

test('every version of a custom resource has the hash of its storage version', async () => {
  const schema = { openAPIV3Schema: { type: 'object' } };
  const versions = ['v1', 'v2'].map((name) => ({ name, served: true, storage: name === 'v2', schema }));
  await send('POST', '/apis/apiextensions.k8s.io/v1/customresourcedefinitions', {
    apiVersion: 'apiextensions.k8s.io/v1',
    kind: 'CustomResourceDefinition',
    metadata: { name: 'carts.hash.dev' },
    spec: { group: 'hash.dev', scope: 'Cluster', names: { plural: 'carts', kind: 'Cart' }, versions },
  });
  const storageVersionHash = createHash('sha256')
    .update('hash.dev/v2/Cart')
    .digest()
    .toString('base64', 0, 8);
  for (const { name } of versions)
    expect((await send('GET', `/apis/hash.dev/${name}`)).resources).toMatchObject([{ storageVersionHash }]);
});

test('a timeout that is not a duration is rejected', async () => {
  for (const [timeout, status] of Object.entries({ '1m0.5s': 200, '0s': 200, 30: 200, soon: 400, '5d': 400 }))
    expect((await gateway.request('GET', `/version?timeout=${timeout}`)).status).toBe(status);
});

test('strict validation rejects an unknown field in the metadata of an embedded object', async () => {
  const template = {
    type: 'object',
    'x-kubernetes-embedded-resource': true,
    'x-kubernetes-preserve-unknown-fields': true,
  };
  const schema = { openAPIV3Schema: { type: 'object', properties: { template } } };
  const versions = [{ name: 'v1', served: true, storage: true, schema }];
  await send('POST', '/apis/apiextensions.k8s.io/v1/customresourcedefinitions', {
    apiVersion: 'apiextensions.k8s.io/v1',
    kind: 'CustomResourceDefinition',
    metadata: { name: 'boxes.embed.dev' },
    spec: { group: 'embed.dev', scope: 'Cluster', names: { plural: 'boxes', kind: 'Box' }, versions },
  });
  const create = (metadata: object) =>
    send(
      'POST',
      '/apis/embed.dev/v1/boxes?fieldValidation=Strict',
      object('Box', 'a', { apiVersion: 'embed.dev/v1', template: object('Pod', '', { metadata }) }),
    );
  expect((await create({ lables: {} })).message).toContain('unknown field "template.metadata.lables"');
  expect((await create({ namespace: 'b' })).template.metadata).toEqual({ namespace: 'b' });
});

test('an empty namespace in a body is the namespace of the URL', async () => {
  const path = `${CORE}/configmaps/unplaced`;
  const metadata = { name: 'unplaced', namespace: '' };
  const body = (a: string) => object('ConfigMap', '', { metadata, data: { a } });
  const stored = (a: string) => ({ metadata: { namespace: 'default' }, data: { a } });
  expect(await send('POST', `${CORE}/configmaps`, body('1'))).toMatchObject(stored('1'));
  expect(await send('PUT', path, body('2'))).toMatchObject(stored('2'));
  expect(await send('PATCH', path, body('3'), 'application/merge-patch+json')).toMatchObject(stored('3'));
  expect(await patch(path, body('4'))).toMatchObject(stored('4'));
  expect(await apply(`${path}?fieldManager=a&force=true`, body('5'))).toMatchObject(stored('5'));
});

test.each([
  [undefined, 'the name of the object (named based on URL) was undeterminable: name must be provided'],
  ['other', 'the name of the object (other) does not match the name on the URL (named)'],
])('rejects a PUT whose body has the name %s', async (name, message) => {
  await send('POST', `${CORE}/configmaps`, object('ConfigMap', 'named', {}));
  const body = object('ConfigMap', '', { metadata: { name } });
  expect(await send('PUT', `${CORE}/configmaps/named`, body)).toMatchObject({ code: 400, message });
});
