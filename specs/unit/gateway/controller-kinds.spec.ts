// The kinds that controllers write: Lease, Event, Ingress, ReplicationController and PodTemplate.
import { type ClusterGateway, startSpecGateway } from '../../support/gateway.ts';

let api: ClusterGateway;
beforeAll(async () => {
  api = await startSpecGateway({ nodes: 1 });
});
afterAll(() => api.close());

const CORE = '/api/v1/namespaces/default';
const of = (group: string, plural: string) => `/apis/${group}.k8s.io/v1/namespaces/default/${plural}`;
const get = async (path: string) => (await api.request('GET', path)).value;
const post = async (path: string, name: string, fields: object) =>
  (await api.request('POST', path, { body: { metadata: { name }, ...fields } })).value;
const patch = async (path: string, body: object) =>
  (await api.request('PATCH', path, { body, type: 'application/strategic-merge-patch+json' })).value;
const template = {
  metadata: { labels: { app: 'web' } },
  spec: { containers: [{ name: 'web', image: 'web' }] },
};
const MICRO_TIME = '2026-01-01T00:00:00.123456Z';

test('only one of several concurrent Lease updates succeeds', async () => {
  const path = of('coordination', 'leases');
  const lease = await post(path, 'lock', { spec: { renewTime: MICRO_TIME } });
  expect(lease.spec.renewTime).toBe(MICRO_TIME);
  const replies = await Promise.all(
    ['a', 'b', 'c'].map((holderIdentity) =>
      api.request('PUT', `${path}/lock`, { body: { ...lease, spec: { holderIdentity } } }),
    ),
  );
  expect(replies.map(({ status }) => status).sort()).toEqual([200, 409, 409]);
});

test.each([undefined, '0'])(
  'an update with the resourceVersion %s is refused where Kubernetes refuses it',
  async (resourceVersion) => {
    const name = `blind-${resourceVersion}`;
    const schema = { openAPIV3Schema: { type: 'object', 'x-kubernetes-preserve-unknown-fields': true } };
    await api.cluster.apply({
      apiVersion: 'apiextensions.k8s.io/v1',
      kind: 'CustomResourceDefinition',
      metadata: { name: 'notes.spec.dev' },
      spec: {
        group: 'spec.dev',
        scope: 'Namespaced',
        names: { kind: 'Note', plural: 'notes' },
        versions: [{ name: 'v1', served: true, storage: true, schema, subresources: { status: {} } }],
      },
    });
    const note = { apiVersion: 'spec.dev/v1', kind: 'Note', metadata: { name }, spec: { text: 'a' } };
    await api.cluster.create(note);
    const [leases, notes] = [of('coordination', 'leases'), '/apis/spec.dev/v1/namespaces/default/notes'];
    for (const path of [leases, `${CORE}/configmaps`]) await post(path, name, {});
    const put = (path: string) => api.request('PUT', path, { body: { metadata: { name, resourceVersion } } });
    expect((await put(`${leases}/${name}`)).value).toMatchObject({
      code: 422,
      message: `leases.coordination.k8s.io "${name}" is invalid: metadata.resourceVersion: Invalid value: 0: must be specified for an update`,
    });
    const others = [`${notes}/${name}`, `${notes}/${name}/status`, `${CORE}/configmaps/${name}`];
    expect((await Promise.all(others.map(put))).map(({ status }) => status)).toEqual([422, 422, 200]);
    await expect(api.cluster.replace({ ...note, spec: {} })).rejects.toThrow(
      'must be specified for an update',
    );
    expect((await get(`${notes}/${name}`)).spec).toEqual({ text: 'a' });
  },
);

test('a PUT creates a missing Lease or Event, but not a ConfigMap or an object with a UID', async () => {
  const put = async (path: string, metadata: object, fields = {}) =>
    (await api.request('PUT', `${path}/put`, { body: { metadata: { name: 'put', ...metadata }, ...fields } }))
      .status;
  const leases = of('coordination', 'leases');
  expect(await put(leases, { uid: 'deleted' })).toBe(404);
  expect(await put(leases, { resourceVersion: '1' }, { spec: { holderIdentity: 'a' } })).toBe(201);
  expect((await get(`${leases}/put`)).spec).toEqual({ holderIdentity: 'a' });
  expect(await put(leases, {})).toBe(422);
  expect(await put(`${CORE}/events`, {}, { involvedObject: { namespace: 'default' } })).toBe(201);
  expect(await put(`${CORE}/configmaps`, {})).toBe(404);
});

test('another scheduler finds its pod by fields, and binds it through `bindings`', async () => {
  const containers = [{ name: 'c', image: 'c', resources: { requests: { cpu: '1m' } } }];
  await post(`${CORE}/pods`, 'held', { spec: { schedulerName: 'other', hostNetwork: false, containers } });
  const { items } = await get(`${CORE}/pods?fieldSelector=spec.schedulerName=other,spec.hostNetwork=false`);
  expect(items).toMatchObject([{ status: { phase: 'Pending', qosClass: 'Burstable' } }]);
  expect(await post(`${CORE}/bindings`, '', { target: { name: 'n1' } })).toMatchObject({ code: 400 });
  expect(await post(`${CORE}/bindings`, 'held', { target: { name: 'n1' } })).toMatchObject({ code: 201 });
  expect((await get(`${CORE}/pods/held`)).spec.nodeName).toBe('n1');
});

test('an Event is written and read in either group', async () => {
  const [core, grouped] = [`${CORE}/events`, of('events', 'events')];
  const regarding = { kind: 'Widget', name: 'w', namespace: 'default' };
  const fields = {
    regarding,
    note: 'hello',
    eventTime: MICRO_TIME,
    type: 'Normal',
    reason: 'Said',
    action: 'Say',
    reportingController: 'example.dev/c',
    reportingInstance: 'c1',
  };
  expect(await post(`${grouped}?dryRun=All`, 'w.1', fields)).toMatchObject(fields);
  const created = await post(grouped, 'w.1', fields);
  expect(await get(`${grouped}/w.1`)).toEqual(created);
  expect((await post(grouped, 'w.1', fields)).reason).toBe('AlreadyExists');
  expect(await patch(`${grouped}/w.1`, { series: { count: 2 } })).toMatchObject({
    note: 'hello',
    series: { count: 2 },
  });
  expect(await patch(`${core}/w.1`, { count: 3 })).toMatchObject({
    apiVersion: 'v1',
    message: 'hello',
    involvedObject: regarding,
  });
  expect((await get(`${grouped}?fieldSelector=regarding.name=w`)).items).toMatchObject([
    { deprecatedCount: 3 },
  ]);
  expect((await api.request('PUT', `${grouped}/w.1`, { body: created })).status).toBe(409);
  expect((await api.request('DELETE', `${core}/w.1`)).status).toBe(200);
  expect((await get(`${grouped}/w.1`)).code).toBe(404);

  expect((await post(grouped, 'w.2', { regarding })).message).toContain('eventTime: Required value');
  expect((await post(core, 'w.2', { involvedObject: { namespace: 'other' } })).code).toBe(422);
  expect((await post(core, 'w.2', { involvedObject: regarding, message: 'x'.repeat(70_000) })).code).toBe(
    413,
  );
});

test("a pod's Events are listed in order, and clients can delete them", async () => {
  await post(`${CORE}/pods`, 'first', { spec: template.spec });
  for await (const { object } of api.cluster.watch('events')) if (object.reason === 'Started') break;
  const path = `${CORE}/events?fieldSelector=involvedObject.name=first`;
  expect((await get(path)).items.map(({ reason }: any) => reason)).toEqual([
    'Scheduled',
    'Pulling',
    'Pulled',
    'Created',
    'Started',
  ]);
  await api.request('DELETE', path);
  expect((await get(path)).items).toEqual([]);
});

test('an Ingress gets the default class, and a controller writes its status', async () => {
  const path = of('networking', 'ingresses');
  const annotations = { 'ingressclass.kubernetes.io/is-default-class': 'true' };
  await post('/apis/networking.k8s.io/v1/ingressclasses', '', {
    metadata: { name: 'edge', annotations },
    spec: { controller: 'example.dev/edge' },
  });
  const backend = { service: { name: 'web', port: { number: 80 } } };
  const ingress = await post(path, 'web', { spec: { defaultBackend: backend } });
  expect(ingress).toMatchObject({ spec: { ingressClassName: 'edge' }, status: { loadBalancer: {} } });
  const status = { loadBalancer: { ingress: [{ ip: '192.0.2.1' }] } };
  await api.request('PUT', `${path}/web/status`, { body: { ...ingress, status } });
  expect((await patch(`${path}/web`, { spec: { tls: [{ hosts: ['*.example.dev'] }] } })).status).toEqual(
    status,
  );
  const rules = [{ host: '192.0.2.1', http: { paths: [{ path: 'x', pathType: 'Prefix', backend: {} }] } }];
  expect(
    (await post(path, 'bad', { spec: { rules } })).details.causes.map(({ field }: any) => field),
  ).toEqual([
    'spec.rules[0].host',
    'spec.rules[0].http.paths[0].path',
    'spec.rules[0].http.paths[0].backend',
  ]);
});

test('a ReplicationController adopts only the pods that it selects, and scales', async () => {
  await post(`${CORE}/pods`, 'other', { spec: template.spec });
  await post(`${CORE}/pods`, '', { ...template, metadata: { ...template.metadata, name: 'orphan' } });
  const path = `${CORE}/replicationcontrollers`;
  expect((await post(path, 'web', { spec: { template } })).spec).toMatchObject({
    replicas: 1,
    selector: { app: 'web' },
  });
  expect((await patch(`${path}/web/scale`, { spec: { replicas: 3 } })).status.selector).toBe('app=web');
  await api.cluster
    .resource('replicationcontrollers')
    .ref('default/web')
    .until(({ status }) => status?.readyReplicas === 3);
  expect((await get(`${CORE}/pods/orphan`)).metadata.ownerReferences).toMatchObject([
    { apiVersion: 'v1', kind: 'ReplicationController' },
  ]);
  expect((await get(`${CORE}/pods/other`)).metadata.ownerReferences).toBeUndefined();
});

test('a PodTemplate is defaulted and validated', async () => {
  expect((await post(`${CORE}/podtemplates`, 'web', { template })).template.spec.restartPolicy).toBe(
    'Always',
  );
  expect((await post(`${CORE}/podtemplates`, 'bad', { template: {} })).message).toContain(
    'template.spec.containers: Required',
  );
});
