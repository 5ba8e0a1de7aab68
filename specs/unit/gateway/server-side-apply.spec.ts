// Server-side apply over HTTPS. The expected results were observed on kube-apiserver 1.34 with the same requests.
import type { KubeObject } from '../../../schemas/object.ts';
import { type ClusterGateway, startSpecGateway } from '../../support/gateway.ts';

let gateway: ClusterGateway;
beforeAll(async () => {
  gateway = await startSpecGateway();
});
afterAll(() => gateway.close());

const PATH = '/apis/apps/v1/namespaces/default/deployments/';
const TYPE = 'application/apply-patch+yaml';
const labels = { app: 'web' };

const document = (name: string, spec: object, more: object = {}) => ({
  apiVersion: 'apps/v1',
  kind: 'Deployment',
  metadata: { name, ...more },
  spec,
});
const whole = (name: string, containers: object[], more: object = {}) =>
  document(name, {
    selector: { matchLabels: labels },
    template: { metadata: { labels }, spec: { containers } },
    ...more,
  });
const apply = (as: string, body: ReturnType<typeof document>, query = '') =>
  gateway.request('PATCH', `${PATH}${body.metadata.name}?fieldManager=${as}${query}`, { type: TYPE, body });
const containersOf = ({ value }: { value: any }) =>
  value.spec.template.spec.containers.map(({ name, image }: any) => `${name}=${image}`);
const ownersOf = ({ metadata }: KubeObject) =>
  Object.fromEntries(
    (metadata.managedFields ?? []).map(({ manager, operation, fieldsV1 }) => [
      `${manager} ${operation}`,
      fieldsV1,
    ]),
  );

test('each manager owns the fields that it applies, and omitted fields are removed', async () => {
  const ports = [{ containerPort: 80 }];
  const first = await apply('one', whole('web', [{ name: 'a', image: 'a:1', ports }], { replicas: 2 }));
  expect(first.status).toBe(201);
  const second = await apply(
    'two',
    document('web', { template: { spec: { containers: [{ name: 'b', image: 'b:1' }] } } }),
  );
  expect([second.status, containersOf(second)]).toEqual([200, ['a=a:1', 'b=b:1']]);
  expect(ownersOf(second.value)).toEqual({
    'one Apply': {
      'f:spec': {
        'f:replicas': {},
        'f:selector': {},
        'f:template': {
          'f:metadata': { 'f:labels': { 'f:app': {} } },
          'f:spec': {
            'f:containers': {
              'k:{"name":"a"}': {
                '.': {},
                'f:image': {},
                'f:name': {},
                'f:ports': { 'k:{"containerPort":80,"protocol":"TCP"}': { '.': {}, 'f:containerPort': {} } },
              },
            },
          },
        },
      },
    },
    'two Apply': {
      'f:spec': {
        'f:template': {
          'f:spec': { 'f:containers': { 'k:{"name":"b"}': { '.': {}, 'f:image': {}, 'f:name': {} } } },
        },
      },
    },
  });
  const third = await apply('one', whole('web', [{ name: 'c', image: 'c:1' }]));
  expect(containersOf(third)).toEqual(['b=b:1', 'c=c:1']);
  expect(third.value.spec.replicas).toBe(1);
  const same = await apply('one', whole('web', [{ name: 'c', image: 'c:1' }]));
  const { generation, managedFields } = third.value.metadata;
  expect(same.value.metadata).toMatchObject({ generation, managedFields });
});

test('reports conflicts with other managers, and force takes ownership', async () => {
  await apply('one', whole('shop', [{ name: 'a', image: 'a:1' }], { replicas: 2 }));
  await gateway.request('PATCH', `${PATH}shop?fieldManager=hand`, {
    type: 'application/merge-patch+json',
    body: { spec: { replicas: 5 } },
  });
  const desired = document('shop', {
    replicas: 3,
    template: { spec: { containers: [{ name: 'a', image: 'a:2' }] } },
  });
  const refused = await apply('two', desired);
  expect(refused.value).toMatchObject({
    code: 409,
    reason: 'Conflict',
    message: [
      'Apply failed with 2 conflicts: conflicts with "hand" using apps/v1:',
      '- .spec.replicas',
      'conflicts with "one":',
      '- .spec.template.spec.containers[name="a"].image',
    ].join('\n'),
    details: {
      causes: [
        {
          reason: 'FieldManagerConflict',
          message: 'conflict with "hand" using apps/v1',
          field: '.spec.replicas',
        },
        { reason: 'FieldManagerConflict', message: 'conflict with "one"' },
      ],
    },
  });
  const forced = await apply('two', desired, '&force=true');
  expect([forced.value.spec.replicas, containersOf(forced)]).toEqual([3, ['a=a:2']]);
  expect(Object.keys(ownersOf(forced.value))).toEqual(['one Apply', 'two Apply']);
});

test('a create owns its fields and their defaults, with a manager name from the User-Agent', async () => {
  const created = await gateway.request('POST', PATH.slice(0, -1), {
    headers: { 'User-Agent': 'shop/1.2 (linux)' },
    body: whole('old', [{ name: 'a', image: 'a:1' }]),
  });
  expect(Object.keys(ownersOf(created.value))).toEqual(['shop Update']);
  const refused = await apply('two', document('old', { replicas: 4 }));
  expect(refused.value.message).toBe(
    'Apply failed with 1 conflict: conflict with "shop" using apps/v1: .spec.replicas',
  );
  expect((await apply('two', document('old', { minReadySeconds: 4 }))).status).toBe(200);
});

test('rejects an apply without fieldManager or with managedFields', async () => {
  expect((await apply('', whole('no', []))).value).toMatchObject({
    code: 422,
    message: expect.stringContaining('fieldManager: Required value'),
  });
  const owned = document('no', {}, { managedFields: [] });
  expect((await apply('one', owned)).value.message).toBe('metadata.managedFields must be nil');
});
