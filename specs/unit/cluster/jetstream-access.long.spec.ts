// A user who may write NatsStreams, NatsConsumers and NatsBuckets reaches only the data that RBAC has given to that user.
import { type ClusterGateway, startSpecGateway } from '../../support/gateway.ts';
import { natsObject } from '../../support/jetstream-objects.ts';
import { bindingOf, grantOf, rule } from '../../support/rbac.ts';

const [GROUP, NATS] = ['jetstream.troupe.dev', 'nats.troupe.dev'];

let api: ClusterGateway;
beforeAll(async () => {
  api = await startSpecGateway();
  const held = [
    rule('create update patch delete deletecollection', 'natsstreams natsconsumers natsbuckets', GROUP),
    rule('create patch', 'horizontalpodautoscalers', 'autoscaling'),
    rule('consume', 'streams', NATS, 'ORDERS COPY PAYMENTS/audit'),
    rule('write', 'buckets', NATS, 'carts old-carts'),
    rule('subscribe publish', 'subjects', NATS, 'orders.>'),
  ];
  await api.cluster.apply([
    ...grantOf('ada', held, 'default'),
    ...grantOf('ops', [rule('*', '*', GROUP)], 'default'),
  ]);
});
afterAll(() => api.close());

const send = async (user: string, method: string, path: string, body: object, type?: string) => {
  const headers = { 'Impersonate-User': user };
  const { status, value } = await api.request(method, `/apis/${GROUP}/v1/namespaces/default/${path}`, {
    body,
    type,
    headers,
  });
  return `${status} ${value.message ?? ''}`;
};
const create = (user: string, kind: string, spec: object) =>
  send(user, 'POST', `nats${kind.toLowerCase()}s?dryRun=All`, natsObject(kind, 'new', spec));
const orders = { name: 'ORDERS', subjects: ['orders.*'] };
const copy = (source: object) => ({ name: 'COPY', sources: [{ name: 'ORDERS', ...source }] });

test.each([
  ['Stream', { ...orders, republish: { src: 'orders.*', dest: 'orders.copy.{{wildcard(1)}}' } }],
  ['Stream', { name: 'COPY', mirror: { name: 'ORDERS' } }],
  ['Consumer', { stream_name: 'PAYMENTS', durable_name: 'audit' }],
  ['Bucket', { bucket: 'carts' }],
  ['Bucket', { bucket: 'carts', sources: [{ name: 'old-carts' }] }],
  ['Stream', { ...orders, subject_transform: { src: 'orders.*', dest: 'orders.v2.$1' } }],
])('allows a %s with %j', async (kind, spec) => {
  expect(await create('ada', kind, spec)).toBe('201 ');
});

test.each([
  ['Stream', { ...orders, name: 'OTHER' }, '["OTHER"], Verbs:["consume"]'],
  ['Stream', { ...orders, subjects: ['payments.>'] }, '["payments.>"], Verbs:["subscribe"]'],
  ['Stream', { ...orders, republish: { dest: 'payments.$1' } }, '["payments.>"], Verbs:["publish"]'],
  ['Stream', { name: 'COPY', sources: [{ name: 'PAYMENTS' }] }, '["PAYMENTS"], Verbs:["consume"]'],
  [
    'Stream',
    { name: 'COPY', mirror: { name: 'ORDERS', external: { api: '$JS.hub.API' } } },
    'spec.mirror.external',
  ],
  ['Stream', { ...orders, subject_transform: { dest: 'payments.>' } }, '["payments.>"], Verbs:["publish"]'],
  [
    'Stream',
    copy({ subject_transforms: [{ src: 'orders.>', dest: 'payments.>' }] }),
    '["payments.>"], Verbs:["publish"]',
  ],
  ['Stream', { name: 'COPY', mirror: { name: 'ORDERS' }, mirror_direct: true }, 'spec.mirror_direct'],
  ['Stream', { name: 'KV_keys', subjects: ['$KV.keys.>'] }, '["KV_keys"], Verbs:["consume"]'],
  ['Stream', { name: 'ORDERS' }, '["ORDERS"], Verbs:["subscribe"]'],
  ['Bucket', { bucket: 'keys' }, '["keys"], Verbs:["write"]'],
  ['Bucket', { bucket: 'carts', republish: { dest: 'payments.>' } }, '["payments.>"], Verbs:["publish"]'],
  [
    'Bucket',
    { bucket: 'carts', sources: [{ name: 'old-carts', subject_transforms: [{ dest: '$KV.keys.>' }] }] },
    '["$KV.keys.>"], Verbs:["publish"]',
  ],
  ['Stream', { ...orders, adopt: true }, '"escalate" on natsstreams to set spec.adopt'],
  ['Stream', { ...orders, subjects: ['$JS.EVENT.>'] }, 'to set spec.subjects to $JS.EVENT.ADVISORY.API'],
  ['Stream', { ...orders, subjects: ['$JS.EVENT.ADVISORY.STREAM.>'] }, 'Verbs:["subscribe"]'],
  ['Stream', { ...orders, account: 'Cluster' }, 'spec.account'],
  ['Consumer', { stream_name: 'PAYMENTS' }, '["PAYMENTS/new"]'],
  ['Consumer', { stream_name: 'ORDERS', deliver_subject: 'payments' }, '["payments"], Verbs:["publish"]'],
  ['Bucket', { bucket: 'carts', mirror: { name: 'keys' } }, '["keys"], Verbs:["read"]'],
])('a %s with %j needs a further permission, or the verb escalate', async (kind, spec, missing) => {
  const denial = await create('ada', kind, spec);
  expect([denial.slice(0, 3), denial]).toEqual(['403', expect.stringContaining(missing)]);
  expect(await create('ops', kind, spec)).toBe('201 ');
});

test("a change to someone else's stream needs its permissions too, unless it leaves the spec alone", async () => {
  await api.cluster.apply(natsObject('Stream', 'payments', { name: 'COPY', subjects: ['payments.>'] }));
  const patch = (body: object) =>
    send('ada', 'PATCH', 'natsstreams/payments', body, 'application/merge-patch+json');
  expect(await patch({ spec: { republish: { dest: 'orders.all' } } })).toMatch(/^403 .*"payments.>"/s);
  expect(await patch({ metadata: { labels: { team: 'a' } } })).toBe('200 ');
});

const MERGE = 'application/merge-patch+json';

test.each([
  ['PUT', undefined],
  ['PATCH', MERGE],
  ['PATCH', 'application/apply-patch+yaml'],
])("%s as %s cannot add another team's subject", async (method, type) => {
  await api.cluster.apply(natsObject('Stream', 'own', orders));
  const { metadata } = await api.cluster.get('natsstreams', 'own');
  const body = {
    ...natsObject('Stream', 'own', { ...orders, subjects: ['payments.>'] }),
    metadata: { name: 'own', resourceVersion: metadata.resourceVersion },
  };
  const path = `natsstreams/own?fieldManager=ada${type?.includes('apply') ? '&force=true' : ''}`;
  const withVersion = method === 'PUT' ? body : { ...body, metadata: { name: 'own' } };
  let result = await send('ada', method, path, withVersion, type);
  // The status may have changed since the read.
  while (result.startsWith('409')) {
    body.metadata.resourceVersion = (await api.cluster.get('natsstreams', 'own')).metadata.resourceVersion;
    result = await send('ada', method, path, body, type);
  }
  expect(result).toMatch(/^403 .*"payments.>"/s);
});

test.each([
  ['Stream', { name: 'LEDGER', subjects: ['ledger.>'] }, '["LEDGER"]'],
  ['Bucket', { bucket: 'keys' }, '["keys"]'],
  ['Consumer', { stream_name: 'LEDGER' }, '["LEDGER/theirs"]'],
])(
  "deleting the data of someone else's %s needs its permissions, by any way",
  async (kind, spec, missing) => {
    const plural = `nats${kind.toLowerCase()}s`;
    await api.cluster.apply(natsObject(kind, 'theirs', { ...spec, deletionPolicy: 'Delete' }));
    const ownerReferences = [{ apiVersion: 'v1', kind: 'ConfigMap', name: 'gone', uid: 'gone' }];
    for (const denial of [
      await send('ada', 'DELETE', `${plural}/theirs`, {}),
      await send('ada', 'DELETE', `${plural}?fieldSelector=metadata.name=theirs`, {}),
      await send('ada', 'PATCH', `${plural}/theirs`, { metadata: { ownerReferences } }, MERGE),
    ])
      expect([denial.slice(0, 3), denial]).toEqual(['403', expect.stringContaining(missing)]);
    await api.cluster.patch(plural, 'theirs', { spec: { deletionPolicy: 'Retain' } });
    expect(await send('ada', 'DELETE', `${plural}/theirs`, {})).toMatch(/^20[02] /);
  },
);

test('a user deletes a stream of their own with its data', async () => {
  await api.cluster.apply(natsObject('Stream', 'mine', { ...orders, deletionPolicy: 'Delete' }));
  expect(await send('ada', 'DELETE', 'natsstreams/mine', {})).toMatch(/^20[02] /);
});

test("rewinding someone else's consumer needs its permission", async () => {
  await api.cluster.apply(natsObject('Consumer', 'billing', { stream_name: 'PAYMENTS' }));
  const body = { metadata: { annotations: { 'troupe.dev/rewind-to': '0' } } };
  expect(await send('ada', 'PATCH', 'natsconsumers/billing', body, MERGE)).toMatch(
    /^403 .*PAYMENTS\/billing/s,
  );
});

describe.each(['v2', 'v1'])('an autoscaler in %s', (version) => {
  const autoscaler = (stream: string, inVersion = version) => {
    const metric = {
      name: 'jetstream_consumer_backlog',
      selector: { matchLabels: { stream, consumer: 'worker' } },
    };
    const metrics = [
      { type: 'External', external: { metric, target: { type: 'AverageValue', averageValue: '1' } } },
    ];
    const annotations =
      inVersion === 'v1' ? { 'troupe.dev/autoscaling-v2': JSON.stringify({ metrics }) } : {};
    const scaleTargetRef = { apiVersion: 'apps/v1', kind: 'Deployment', name: 'worker' };
    return {
      apiVersion: `autoscaling/${inVersion}`,
      kind: 'HorizontalPodAutoscaler',
      metadata: { name: version, annotations },
      spec: { scaleTargetRef, maxReplicas: 2, ...(inVersion === 'v2' && { metrics }) },
    };
  };
  const write = async (method: string, rest: string, body: object, type?: string) => {
    const path = `/apis/autoscaling/${version}/namespaces/default/horizontalpodautoscalers${rest}`;
    const { status, value } = await api.request(method, path, {
      body,
      type,
      headers: { 'Impersonate-User': 'ada' },
    });
    return `${status} ${value.message ?? ''}`;
  };

  test('needs the permission of each consumer that it adds', async () => {
    const denied = /^403 .*\["PAYMENTS\/worker"\], Verbs:\["consume"\]/s;
    expect(await write('POST', '', autoscaler('PAYMENTS'))).toMatch(denied);
    expect(await write('POST', '', autoscaler('ORDERS'))).toBe('201 ');
    expect(await write('PATCH', `/${version}`, autoscaler('PAYMENTS'), MERGE)).toMatch(denied);
    await api.cluster.patch('hpa', version, autoscaler('PAYMENTS', 'v2'));
    expect(await write('PATCH', `/${version}`, { spec: { maxReplicas: 3 } }, MERGE)).toBe('200 ');
  });
});

test.each(['view', 'edit'])(
  '%s reads the JetStream objects of its namespace, and writes none',
  async (role) => {
    await api.cluster.apply(bindingOf(role, `ClusterRole/${role}`, 'default'));
    const status = async (path: string) =>
      (await api.request('GET', `/apis/${GROUP}/v1/${path}`, { headers: { 'Impersonate-User': role } }))
        .status;
    for (const plural of ['natsstreams', 'natsconsumers', 'natsbuckets'])
      expect([await status(`namespaces/default/${plural}`), await status(plural)]).toEqual([200, 403]);
    expect(await create(role, 'Stream', orders)).toMatch(/^403 .*cannot create/);
  },
);
