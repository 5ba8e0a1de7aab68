// LoadBalancer Services: each gets its own address from the pool, and a node that announces it.
import { allocationKey, tryAllocate } from '../../../actors/service/allocation-records.ts';
import type { Bucket } from '../../../messaging/ports.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { addressMovesOf } from '../../../schemas/service/address-moves.ts';
import { KernelWorld, podNamed } from '../../support/kernel-world.ts';
import { POD_KINDS } from '../../support/kind-sets.ts';

const POOL = '192.0.2.0/30';
let world: KernelWorld;
let client: ReturnType<KernelWorld['client']>;
let bucket: Bucket;

const until = <T>(promise: Promise<T>) => world.clock.until(promise);
const settle = () => world.clock.advance(2_000);
const get = (name: string): Promise<any> => until(client.get('services', name));
const service = (name: string, spec: object = {}): any => ({
  apiVersion: 'v1',
  kind: 'Service',
  metadata: { name },
  spec: { type: 'LoadBalancer', ports: [{ port: 80 }], ...spec },
});

async function create(name: string, spec?: object): Promise<any> {
  await until(client.create(service(name, spec)));
  await settle();
  return get(name);
}
async function patch(name: string, body: object): Promise<any> {
  await until(client.patch('services', name, body));
  await settle();
  return get(name);
}
const addressOf = ({ status }: any): string | undefined => status.loadBalancer.ingress?.[0].ip;
const conditionOf = ({ status }: any) =>
  status.conditions?.map(({ type, status, reason }: any) => [type, status, reason]);
async function holderOf(address: string): Promise<string | undefined> {
  const entry = await bucket.get(allocationKey('balancer', address));
  return entry?.operation === 'put'
    ? JSON.parse(Buffer.from(entry.value).toString()).object.spec.service
    : undefined;
}
async function eventsOf(name: string): Promise<string[]> {
  const fieldSelector = `involvedObject.name=${name},involvedObject.kind=Service`;
  const { items } = await until(client.list('events', { namespace: 'default', fieldSelector }));
  return items.map((one: any) => `${one.type} ${one.reason}: ${one.message}`).sort();
}

async function start(): Promise<void> {
  world = new KernelWorld().withKinds(POD_KINDS);
  await world.host('h1', { loadBalancerPool: POOL });
  client = world.client();
  bucket = await until(world.of('spec').store.bucket('troupe_spec'));
}

describe('with a pool', () => {
  beforeEach(async () => {
    await start();
    await world.agent('n1');
    await settle();
  });

  test('assigns an address and an announcing node, with a fact and an Event', async () => {
    const facts = world.facts();
    const web = await create('web');
    expect(web.status.loadBalancer).toEqual({
      ingress: [{ ip: expect.stringMatching(/^192\.0\.2\.[0-3]$/), ipMode: 'VIP' }],
      announcedBy: 'n1',
    });
    expect(web.status.conditions).toEqual([
      expect.objectContaining({
        type: 'LoadBalancerAssigned',
        status: 'True',
        reason: 'Assigned',
        message: `${addressOf(web)}; announced by node n1`,
      }),
    ]);
    expect(web.metadata.generation).toBe(1);
    expect(await holderOf(addressOf(web)!)).toBe('web');
    expect(facts).toContain('services.default.web.balanced');
    expect(await eventsOf('web')).toEqual([
      `Normal EnsuredLoadBalancer: Ensured load balancer: ${addressOf(web)}`,
    ]);
  });

  test('assigns the requested loadBalancerIP, or reports that it is already allocated', async () => {
    const web = await create('web', { loadBalancerIP: '192.0.2.2' });
    expect(addressOf(web)).toBe('192.0.2.2');
    const late = await create('late', { loadBalancerIP: '192.0.2.2' });
    expect([addressOf(late), conditionOf(late)]).toEqual([
      undefined,
      [['LoadBalancerAssigned', 'False', 'NotAssigned']],
    ]);
    expect(await eventsOf('late')).toEqual([
      'Warning SyncLoadBalancerFailed: Error syncing load balancer: failed to ensure load balancer: requested address ' +
        '192.0.2.2 is already allocated',
    ]);
    const moved = await patch('web', { spec: { loadBalancerIP: '192.0.2.1' } });
    expect([addressOf(moved), addressOf(await get('late'))]).toEqual(['192.0.2.1', '192.0.2.2']);
    expect(await holderOf('192.0.2.2')).toBe('late');
  });

  test('ten concurrent Services share four addresses: four get one, and a released one is reassigned', async () => {
    const names = Array.from({ length: 10 }, (_, i) => `s${i}`);
    await until(Promise.all(names.map((name) => client.create(service(name)))));
    await settle();
    const all = await Promise.all(names.map(get));
    const assigned = all.filter(addressOf);
    expect(new Set(assigned.map(addressOf)).size).toBe(4);
    expect(assigned).toHaveLength(4);
    const waiting = all.find((one) => !addressOf(one));
    expect(waiting.status.conditions[0].message).toBe(`address pool ${POOL} is exhausted`);
    await until(client.delete('services', assigned[0].metadata.name));
    await settle();
    const now = await Promise.all(names.filter((name) => name !== assigned[0].metadata.name).map(get));
    expect(new Set(now.map(addressOf).filter(Boolean)).size).toBe(4);
  });

  test('releases the address when the type changes or the Service is deleted', async () => {
    const address = addressOf(await create('web'))!;
    const plain = await patch('web', { spec: { type: 'ClusterIP' } });
    expect([plain.status, await holderOf(address)]).toEqual([{ loadBalancer: {} }, undefined]);
    const again = addressOf(await patch('web', { spec: { type: 'LoadBalancer' } }))!;
    expect(await holderOf(again)).toBe('web');
    await until(client.delete('services', 'web'));
    await settle();
    expect(await holderOf(again)).toBeUndefined();
  });

  test('allocates no node ports with allocateLoadBalancerNodePorts false', async () => {
    const web = await create('web', { allocateLoadBalancerNodePorts: false });
    expect([web.spec.ports[0].nodePort, typeof addressOf(web)]).toEqual([undefined, 'string']);
  });

  test('ignores another loadBalancerClass, and lets its controller write the status', async () => {
    const web = await create('web', { loadBalancerClass: 'example.com/other' });
    expect(web.status).toEqual({ loadBalancer: {} });
    const ingress = [{ ip: '198.51.100.7' }];
    const written = { status: { loadBalancer: { ingress } } };
    await until(client.patch('services', 'web', written, { subresource: 'status' }));
    await settle();
    expect((await get('web')).status).toEqual({ loadBalancer: { ingress } });
    await create('ours', { loadBalancerClass: 'troupe.dev/pool' });
    expect(addressOf(await get('ours'))).toMatch(/^192/);
    await expect(until(client.patch('services', 'ours', written, { subresource: 'status' }))).rejects.toThrow(
      'status.loadBalancer: Forbidden: is set by the cluster',
    );
  });

  test('moves the announcement when nodes change, and keeps the address if no node is eligible', async () => {
    const web = await create('web');
    await until(
      client.patch('nodes', 'n1', {
        metadata: { labels: { 'node.kubernetes.io/exclude-from-external-load-balancers': '' } },
      }),
    );
    await settle();
    const alone = await get('web');
    expect([alone.status.loadBalancer.announcedBy, conditionOf(alone)]).toEqual([
      undefined,
      [['LoadBalancerAssigned', 'True', 'NoNode']],
    ]);
    expect(addressOf(alone)).toBe(addressOf(web));
    await world.agent('n2');
    await settle();
    expect((await get('web')).status.loadBalancer.announcedBy).toBe('n2');
  });

  test('replaces a node that reports LoadBalancersUnavailable, and uses it again after it recovers', async () => {
    await create('web');
    const [n1, n2] = [await world.agent('n1'), await world.agent('n2')];
    const announcer = async () => (await get('web')).status.loadBalancer.announcedBy;
    const reportCondition = async (agent: typeof n1, status: string) => {
      await until(agent.register([{ type: 'LoadBalancersUnavailable', status }]));
      await settle();
      return announcer();
    };
    expect(await announcer()).toBe('n1');
    expect(await reportCondition(n1, 'True')).toBe('n2');
    expect(await reportCondition(n2, 'True')).toBeUndefined();
    expect(await reportCondition(n1, 'False')).toBe('n1');
    expect(await reportCondition(n1, 'True')).toBeUndefined();
    expect(await reportCondition(n1, 'False')).toBe('n1');
    const web = await get('web');
    const { items } = await until(client.list('events'));
    const moves = (events: any[]) => addressMovesOf(web, events).map(({ message }) => message.split(',')[0]);
    const expected = ['n2 from node n1', 'n1 from node n2'].map(
      (end) => `${addressOf(web)} moved to node ${end}`,
    );
    expect([moves(items), moves([])]).toEqual([expected, expected.slice(1)]);
    expect(conditionOf(web)[1]).toEqual(['AddressMoved', 'True', 'NodeUnavailable']);
  });

  test('stops announcing from a lost node, and keeps the address', async () => {
    const web = await create('web');
    await world.clock.advance(60_000);
    const now = await get('web');
    expect([addressOf(now), now.status.loadBalancer.announcedBy]).toEqual([addressOf(web), undefined]);
    await world.agent('n2');
    await settle();
    expect((await get('web')).status.loadBalancer.announcedBy).toBe('n2');
  });

  test('with policy Local, only a node with a ready pod announces', async () => {
    await create('web', { externalTrafficPolicy: 'Local', selector: { app: 'web' } });
    expect((await get('web')).status.loadBalancer.announcedBy).toBeUndefined();
    const pod = podNamed('a');
    pod.metadata.labels = { app: 'web' };
    await until(client.create(pod));
    await settle();
    expect((await get('web')).status.loadBalancer.announcedBy).toBe('n1');
  });

  test('with policy Local, a node stops announcing when its only pod terminates or its slice is removed', async () => {
    await create('web', { externalTrafficPolicy: 'Local' });
    const conditions = { ready: true, serving: true };
    const endpoint = { addresses: ['10.244.0.7'], nodeName: 'n1', conditions };
    const metadata = { name: 'web-1', labels: { 'kubernetes.io/service-name': 'web' } };
    const slice = { apiVersion: 'discovery.k8s.io/v1', kind: 'EndpointSlice', addressType: 'IPv4', metadata };
    const announcer = async (terminating: boolean) => {
      const endpoints = [{ ...endpoint, conditions: { ...conditions, terminating } }];
      await until(client.apply({ ...slice, endpoints } as KubeObject));
      await settle();
      return (await get('web')).status.loadBalancer.announcedBy;
    };
    // With publishNotReadyAddresses, endpoints stay ready until they are removed.
    expect([await announcer(false), await announcer(true), await announcer(false)]).toEqual([
      'n1',
      undefined,
      'n1',
    ]);
    const labels = { 'kubernetes.io/service-name': null };
    await until(client.patch('endpointslices', 'web-1', { metadata: { labels } }));
    await settle();
    expect((await get('web')).status.loadBalancer.announcedBy).toBeUndefined();
  });

  test('a new host keeps the addresses and ignores its own configured pool', async () => {
    const address = addressOf(await create('web'));
    await world.host('h2', { loadBalancerPool: '198.51.100.0/24' });
    await world.clock.advance(20_000);
    expect(addressOf(await get('web'))).toBe(address);
    expect(world.lines.map(({ message }) => message)).toContain(
      'ignoring the configured load balancer pool: its ConfigMap takes precedence',
    );
  });

  test('frees a leaked address allocation', async () => {
    await until(
      tryAllocate(bucket, 'balancer', '192.0.2.3', { namespace: 'default', service: 'ghost', uid: 'u' }),
    );
    expect(await holderOf('192.0.2.3')).toBe('ghost');
    const address = addressOf(await create('web'))!;
    await world.clock.advance(130_000);
    expect(address).not.toBe('192.0.2.3');
    expect([await holderOf('192.0.2.3'), await holderOf(address)]).toEqual([undefined, 'web']);
  });
});

const config = (pool: string): any => ({
  apiVersion: 'v1',
  kind: 'ConfigMap',
  metadata: { name: 'load-balancer', namespace: 'kube-system' },
  data: { pool },
});

test('an invalid or recreated pool keeps existing addresses, and a different range reassigns them', async () => {
  await start();
  await world.agent('n1');
  await settle();
  const address = addressOf(await create('web'))!;
  const now = async () => {
    await settle();
    const web = await get('web');
    return [addressOf(web), web.status.loadBalancer.announcedBy, web.status.conditions[0].message];
  };
  const healthy = [address, 'n1', `${address}; announced by node n1`];
  await until(client.apply(config('192.0.2.0/33')));
  const problem = /; pool in configmap kube-system\/load-balancer: .*Invalid value: "192\.0\.2\.0\/33"/;
  expect(await now()).toEqual([address, 'n1', expect.stringMatching(problem)]);
  expect((await eventsOf('web'))[1]).toMatch(/^Warning SyncLoadBalancerFailed: .*"192\.0\.2\.0\/33"/);
  await until(client.apply(config(POOL)));
  expect(await now()).toEqual(healthy);
  await until(client.delete('configmaps', 'kube-system/load-balancer'));
  expect(await now()).toEqual([address, 'n1', expect.stringMatching(/; no address pool is configured: /)]);
  expect(await holderOf(address)).toBe('web');
  await until(client.apply(config(POOL)));
  expect(await now()).toEqual(healthy);
  await until(client.apply(config('198.51.100.1')));
  expect((await now())[0]).toBe('198.51.100.1');
});

test('without a pool, a Service waits with a condition until one is configured', async () => {
  world = new KernelWorld().withKinds(POD_KINDS);
  await world.host('h1');
  client = world.client();
  bucket = await until(world.of('spec').store.bucket('troupe_spec'));
  const web = await create('web');
  expect(web.status.conditions[0].message).toMatch(/^no address pool is configured/);
  await until(client.apply(config('nonsense')));
  await settle();
  expect((await get('web')).status.conditions[0].message).toMatch(
    /pool in configmap .*Invalid value: "nonsense"/,
  );
  // A pool that overlaps the Service CIDR is rejected entirely, including its other addresses.
  await until(client.apply(config('192.0.2.7,10.96.0.0/24')));
  await settle();
  const refused = await get('web');
  expect([addressOf(refused), refused.status.conditions[0].message]).toEqual([
    undefined,
    expect.stringMatching(/must not overlap 10\.96\.0\.0\/16, the Service CIDR$/),
  ]);
  await until(client.apply(config('192.0.2.8/32')));
  await settle();
  expect(addressOf(await get('web'))).toBe('192.0.2.8');
  await until(client.apply(config('192.0.2.9')));
  await settle();
  expect([addressOf(await get('web')), await holderOf('192.0.2.8')]).toEqual(['192.0.2.9', undefined]);
});

test("a default pool applies until the user configures one, and never takes an address of the user's", async () => {
  world = new KernelWorld().withKinds(POD_KINDS);
  await world.host('h1', { defaultPool: '198.19.0.1' });
  client = world.client();
  expect(addressOf(await create('web'))).toBe('198.19.0.1');
  await until(client.create(config('192.0.2.8')));
  await settle();
  expect(addressOf(await get('web'))).toBe('192.0.2.8');
  await until(client.delete('configmaps', 'kube-system/load-balancer'));
  await settle();
  expect(addressOf(await get('web'))).toBe('192.0.2.8');
});
