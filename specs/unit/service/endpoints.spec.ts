// Endpoints and EndpointSlices track the pods that a Service selects.

import { Endpoints as EndpointSet } from '../../../actors/service/endpoints/actor.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import type { EndpointSlice } from '../../../schemas/service/endpoint-slice.ts';
import { KernelWorld, podNamed } from '../../support/kernel-world.ts';
import { POD_KINDS } from '../../support/kind-sets.ts';

let world: KernelWorld;
let client: ReturnType<KernelWorld['client']>;
let agent: Awaited<ReturnType<KernelWorld['agent']>>;

const until = <T>(promise: Promise<T>) => world.clock.until(promise);
const service = (name: string, spec: object): KubeObject => ({
  apiVersion: 'v1',
  kind: 'Service',
  metadata: { name, labels: { team: 'a' } },
  spec: { ports: [{ name: 'http', port: 80, targetPort: 'web' }], selector: { app: 'web' }, ...spec },
});

/** Creates a running pod with this IP. */
async function pod(name: string, ip: string, more: { ready?: boolean; port?: number; spec?: object } = {}) {
  const { ready = true, port = 8080, spec = {} } = more;
  const ports = [{ name: 'web', containerPort: port }];
  const body = podNamed(name, { containers: [{ name: 'main', image: 'nginx', ports }], ...spec });
  body.metadata.labels = { app: 'web' };
  const created: any = await until(client.create(body));
  await world.clock.advance(50);
  await reportStatus(created, ip, ready);
  return created as KubeObject;
}

async function reportStatus(created: KubeObject, ip: string, ready: boolean): Promise<void> {
  const conditions = [{ type: 'Ready', status: ready ? 'True' : 'False' }];
  const status = { phase: 'Running', podIP: ip, podIPs: [{ ip }], conditions };
  await until(agent.report(created, status));
  await world.clock.advance(50);
}

async function slicesOf(name: string): Promise<EndpointSlice[]> {
  const labelSelector = `kubernetes.io/service-name=${name}`;
  const { items } = await until(client.list('endpointslices', { namespace: 'default', labelSelector }));
  return items as EndpointSlice[];
}
/** Returns the endpoints with their true conditions, sorted: `10.0.0.1 ready`, `10.0.0.2 serving terminating`, … */
async function endpointsIn(name: string): Promise<string[]> {
  const all = (await slicesOf(name)).flatMap(({ endpoints }) => endpoints);
  return all
    .map(({ addresses, conditions = {} }) => {
      const trueConditions = Object.entries(conditions).filter(([, value]) => value);
      return [addresses[0], ...trueConditions.map(([word]) => word)].join(' ');
    })
    .sort();
}
const subsets = async (name: string): Promise<any> =>
  ((await until(client.get('endpoints', name))) as any).subsets;

beforeEach(async () => {
  world = new KernelWorld().withKinds(POD_KINDS);
  await world.host('h1');
  client = world.client();
  agent = await world.agent('n1', false);
});

test('marks only ready, non-terminating pods as ready endpoints', async () => {
  await until(client.create(service('web', {})));
  const a = await pod('a', '10.0.0.1');
  await pod('b', '10.0.0.2', { ready: false });
  expect(await endpointsIn('web')).toEqual(['10.0.0.1 ready serving', '10.0.0.2']);
  expect(await subsets('web')).toEqual([
    {
      addresses: [
        { ip: '10.0.0.1', nodeName: 'n1', targetRef: expect.objectContaining({ kind: 'Pod', name: 'a' }) },
      ],
      notReadyAddresses: [expect.objectContaining({ ip: '10.0.0.2' })],
      ports: [{ name: 'http', port: 8080, protocol: 'TCP' }],
    },
  ]);
  await reportStatus(a, '10.0.0.1', false);
  expect(await endpointsIn('web')).toEqual(['10.0.0.1', '10.0.0.2']);
  await reportStatus(a, '10.0.0.1', true);
  agent.neverTerminates = true;
  await until(client.delete('pods', 'a'));
  await world.clock.advance(50);
  expect(await endpointsIn('web')).toEqual(['10.0.0.1 serving terminating', '10.0.0.2']);
  expect((await subsets('web'))[0].addresses).toBeUndefined();
});

test("slices carry their Service's labels, are owned by it, and are deleted with it", async () => {
  const created: any = await until(client.create(service('web', {})));
  await pod('a', '10.0.0.1');
  const [slice] = await slicesOf('web');
  expect(slice!.metadata).toMatchObject({
    name: expect.stringMatching(/^web-[a-z0-9]{5}$/),
    labels: {
      team: 'a',
      'kubernetes.io/service-name': 'web',
      'endpointslice.kubernetes.io/managed-by': 'endpointslice-controller.k8s.io',
    },
    ownerReferences: [{ kind: 'Service', name: 'web', uid: created.metadata.uid, controller: true }],
  });
  expect(slice!.endpoints[0]).toMatchObject({ nodeName: 'n1', targetRef: { kind: 'Pod', name: 'a' } });
  await until(client.delete('services', 'web'));
  await world.clock.advance(50);
  expect(await slicesOf('web')).toEqual([]);
  await expect(until(client.get('endpoints', 'web'))).rejects.toMatchObject({ code: 'NOT_FOUND' });
});

test('deleting a Service during an endpoint write leaves nothing behind, and it can be recreated', async () => {
  await pod('a', '10.0.0.1');
  for (let afterMs = 0; afterMs < 8; afterMs += 1) {
    await until(client.create(service('web', {})));
    await world.clock.advance(afterMs);
    await until(client.delete('services', 'web'));
    await world.clock.advance(50);
    expect(await slicesOf('web')).toEqual([]);
    await expect(until(client.get('endpoints', 'web'))).rejects.toMatchObject({ code: 'NOT_FOUND' });
  }
  await until(client.create(service('web', {})));
  await until(client.delete('services', 'web'));
  await until(client.create(service('web', {})));
  await world.clock.advance(5_000);
  expect(await endpointsIn('web')).toEqual(['10.0.0.1 ready serving']);
  expect(await slicesOf('web')).toHaveLength(1);
});

test('picks up existing pods, publishNotReadyAddresses and a changed selector', async () => {
  await pod('a', '10.0.0.1');
  await pod('b', '10.0.0.2', { ready: false });
  await until(client.create(service('web', { publishNotReadyAddresses: true })));
  await world.clock.advance(50);
  expect(await endpointsIn('web')).toEqual(['10.0.0.1 ready serving', '10.0.0.2 ready']);
  await until(client.patch('services', 'web', { spec: { selector: { app: 'other' } } }));
  await world.clock.advance(50);
  expect(await endpointsIn('web')).toEqual([]);
  expect(await slicesOf('web')).toHaveLength(1);
});

test('puts pods whose named port has different numbers in separate slices', async () => {
  await until(client.create(service('web', {})));
  await pod('a', '10.0.0.1', { port: 8080 });
  await pod('b', '10.0.0.2', { port: 9090 });
  const found = (await slicesOf('web')).map(({ ports, endpoints }) => [
    ports![0]!.port,
    endpoints[0]!.addresses[0],
  ]);
  expect(found.sort()).toEqual([
    [8080, '10.0.0.1'],
    [9090, '10.0.0.2'],
  ]);
  expect((await subsets('web')).map(({ ports }: any) => ports[0].port)).toEqual([8080, 9090]);
});

test('a port change never leaves a Service without its endpoints', async () => {
  // Slice names are random, so several Services cover both choices of which slice is kept.
  const names = ['one', 'two', 'three', 'four'];
  for (const name of names) await until(client.create(service(name, {})));
  await pod('a', '10.0.0.1', { port: 8080 });
  await pod('b', '10.0.0.2', { port: 9090 });
  const slices = new Map<string, EndpointSlice>();
  const seen = new Set<string>();
  const abort = new AbortController();
  const watching = (async () => {
    for await (const { type, object } of client.watch('endpointslices', { signal: abort.signal })) {
      if (type === 'BOOKMARK') seen.clear();
      else if (type === 'DELETED') slices.delete(object.metadata.name);
      else slices.set(object.metadata.name, object as EndpointSlice);
      const isOf = ({ metadata }: EndpointSlice, name: string) => metadata.name.startsWith(`${name}-`);
      for (const name of names) {
        const endpoints = [...slices.values()]
          .filter((one) => isOf(one, name))
          .flatMap((one) => one.endpoints);
        seen.add([...new Set(endpoints.map(({ addresses }) => addresses[0]))].sort().join());
      }
    }
  })();
  const http = { name: 'http', port: 80, targetPort: 'web' };
  // After the second change both pods have the same ports, and therefore one slice.
  for (const ports of [[http, { name: 'metrics', port: 81 }], [{ ...http, targetPort: 80 }]]) {
    await world.clock.advance(50);
    for (const name of names) await until(client.patch('services', name, { spec: { ports } }));
  }
  await world.clock.advance(50);
  abort.abort();
  await watching.catch(() => {});
  expect([slices.size, [...seen]]).toEqual([names.length, ['10.0.0.1,10.0.0.2']]);
});

test("sets an endpoint's hostname only if the pod's subdomain is the Service name", async () => {
  await until(client.create(service('web', { clusterIP: 'None' })));
  await pod('a', '10.0.0.1', { spec: { hostname: 'first', subdomain: 'web' } });
  await pod('b', '10.0.0.2', { spec: { hostname: 'second', subdomain: 'other' } });
  const all = (await slicesOf('web')).flatMap(({ endpoints }) => endpoints);
  expect(all.map(({ hostname }) => hostname).sort()).toEqual(['first', undefined]);
  expect((await slicesOf('web'))[0]!.metadata.labels).toMatchObject({ 'service.kubernetes.io/headless': '' });
});

test('mirrors user-managed Endpoints of a Service without a selector into a slice', async () => {
  await until(client.create(service('db', { selector: undefined, ports: [{ port: 5432 }] })));
  await until(
    client.create({
      apiVersion: 'v1',
      kind: 'Endpoints',
      metadata: { name: 'db' },
      subsets: [{ addresses: [{ ip: '192.0.2.7' }], ports: [{ port: 5432 }] }],
    } as KubeObject),
  );
  await world.clock.advance(50);
  expect(await endpointsIn('db')).toEqual(['192.0.2.7 ready serving']);
  const [slice] = await slicesOf('db');
  expect(slice!.metadata.labels).toMatchObject({
    'endpointslice.kubernetes.io/managed-by': 'endpointslicemirroring-controller.k8s.io',
  });
  await until(client.delete('endpoints', 'db'));
  await world.clock.advance(50);
  expect(await slicesOf('db')).toEqual([]);
});

test('user-created Endpoints wait for their Service, and are deleted with it', async () => {
  const endpoints = {
    apiVersion: 'v1',
    kind: 'Endpoints',
    metadata: { name: 'db' },
    subsets: [{ addresses: [{ ip: '192.0.2.7' }], ports: [{ port: 5432 }] }],
  } as KubeObject;
  const db = service('db', { selector: undefined, ports: [{ port: 5432 }] });
  for (let round = 0; round < 2; round += 1) {
    await until(client.create(endpoints));
    await world.clock.advance(60_000);
    await until(client.create(db));
    await world.clock.advance(50);
    expect(await endpointsIn('db')).toEqual(['192.0.2.7 ready serving']);
    await until(client.delete('services', 'db'));
    await world.clock.advance(50);
    await expect(until(client.get('endpoints', 'db'))).rejects.toMatchObject({ code: 'NOT_FOUND' });
    expect(await slicesOf('db')).toEqual([]);
  }
});

test('removing the selector keeps the Endpoints, which the user manages from then on', async () => {
  await until(client.create(service('web', {})));
  await pod('a', '10.0.0.1');
  await until(client.patch('services', 'web', { spec: { selector: null } }));
  await world.clock.advance(50);
  expect(await endpointsIn('web')).toEqual(['10.0.0.1 ready serving']);
  const subset = { addresses: [{ ip: '192.0.2.7' }], ports: [{ name: 'http', port: 80 }] };
  await until(client.patch('endpoints', 'web', { subsets: [subset] }));
  await world.clock.advance(50);
  expect(await endpointsIn('web')).toEqual(['192.0.2.7 ready serving']);
  await until(client.delete('services', 'web'));
  await world.clock.advance(50);
  expect(await slicesOf('web')).toEqual([]);
});

test("updates slices immediately when a node's zone changes", async () => {
  await until(client.create(service('web', {})));
  await pod('a', '10.0.0.1');
  const zones = async () =>
    (await slicesOf('web')).flatMap(({ endpoints }) => endpoints.map(({ zone }) => zone));
  expect(await zones()).toEqual([undefined]);
  for (const zone of ['east', 'west', null]) {
    const labels = { 'topology.kubernetes.io/zone': zone };
    await until(client.patch('nodes', 'n1', { metadata: { labels } }));
    await world.clock.advance(50);
    expect(await zones()).toEqual([zone ?? undefined]);
  }
});

test('sets topology hints according to trafficDistribution', async () => {
  await until(client.create(service('web', {})));
  await until(
    client.patch('nodes', 'n1', { metadata: { labels: { 'topology.kubernetes.io/zone': 'east' } } }),
  );
  await pod('a', '10.0.0.1');
  await pod('b', '10.0.0.2', { ready: false });
  const hints = async (trafficDistribution: string | null) => {
    await until(client.patch('services', 'web', { spec: { trafficDistribution } }));
    await world.clock.advance(50);
    return (await slicesOf('web')).flatMap(({ endpoints }) => endpoints.map((one) => one.hints));
  };
  const forZones = [{ name: 'east' }];
  expect(await hints('PreferSameZone')).toEqual([{ forZones }, undefined]);
  expect(await hints('PreferSameNode')).toEqual([{ forZones, forNodes: [{ name: 'n1' }] }, undefined]);
  expect(await hints(null)).toEqual([undefined, undefined]);
});

test('restores a slice that is modified or deleted', async () => {
  await until(client.create(service('web', {})));
  await pod('a', '10.0.0.1');
  const [slice] = await slicesOf('web');
  await until(client.patch('endpointslices', slice!.metadata.name, { endpoints: [] }));
  await world.clock.advance(50);
  expect(await endpointsIn('web')).toEqual(['10.0.0.1 ready serving']);
  await until(client.delete('endpointslices', slice!.metadata.name));
  await world.clock.advance(50);
  expect(await endpointsIn('web')).toEqual(['10.0.0.1 ready serving']);
});

test.each<[string, object]>([
  ['its Service', { 'kubernetes.io/service-name': null }],
  ['its manager', { 'endpointslice.kubernetes.io/managed-by': null }],
  ['both labels', { 'kubernetes.io/service-name': null, 'endpointslice.kubernetes.io/managed-by': null }],
  ['another Service', { 'kubernetes.io/service-name': 'other' }],
])('replaces a slice after a label change that affects %s', async (_what, labels) => {
  await until(client.create(service('web', {})));
  await pod('a', '10.0.0.1');
  const [slice] = await slicesOf('web');
  const { name } = slice!.metadata;
  await until(client.patch('endpointslices', name, { metadata: { labels } }));
  await world.clock.advance(50);
  const others = (await slicesOf('web')).filter(({ metadata }) => metadata.name !== name);
  expect(others.map(({ endpoints }) => endpoints[0]?.addresses)).toEqual([['10.0.0.1']]);
});

test('keeps updating one slice after a second host takes over shards', async () => {
  await until(client.create(service('web', {})));
  await pod('a', '10.0.0.1');
  const second = await world.host('h2');
  await world.clock.advance(20_000);
  const held = second.kernel.owns({ plural: 'services', namespace: 'default', name: 'web' });
  await pod('b', '10.0.0.2');
  expect([typeof held, await endpointsIn('web')]).toEqual([
    'boolean',
    ['10.0.0.1 ready serving', '10.0.0.2 ready serving'],
  ]);
  const all = await slicesOf('web');
  expect(all).toHaveLength(1);
});

test('splits 250 mirrored addresses into slices of at most 100', async () => {
  await until(client.create(service('web', { selector: undefined, ports: [{ port: 1 }] })));
  const addresses = Array.from({ length: 250 }, (_, i) => ({ ip: `192.0.2.${i}` }));
  await until(
    client.create({
      apiVersion: 'v1',
      kind: 'Endpoints',
      metadata: { name: 'web' },
      subsets: [{ addresses, ports: [{ port: 1 }] }],
    } as KubeObject),
  );
  await world.clock.advance(50);
  const sizes = (await slicesOf('web')).map(({ endpoints }) => endpoints.length);
  expect(sizes.sort((a, b) => a - b)).toEqual([50, 100, 100]);
});

test("publishing one of a pod's many Services does not reconcile the others again [long]", async () => {
  await world.host('h2');
  await world.clock.advance(20_000);
  const names = Array.from({ length: 50 }, (_, index) => `web${index}`);
  for (const name of names) await until(client.create(service(name, {})));
  const created = await pod('a', '10.0.0.1');
  // Delay the writes so that they are stored one after another.
  let delayMs = 0;
  world.network.faults = {
    onWrite: (_client, _bucket, key) => {
      if (!key.startsWith('endpoint')) return 'ok';
      delayMs += 1;
      return { delayMs };
    },
  };
  const observe = jest.spyOn(EndpointSet, 'observe');
  await reportStatus(created, '10.0.0.1', false);
  await world.clock.advance(500);
  expect(await endpointsIn('web0')).toEqual(['10.0.0.1']);
  const observations = [...observe.mock.calls];
  observe.mockRestore();
  // Once for the pod, once for the Endpoints commit, and once for the slice.
  expect(observations.length).toBeLessThanOrEqual(3 * names.length);
});
