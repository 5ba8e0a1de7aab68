// Cluster IP and node port allocation: allocated before the Service is stored, released when no longer needed, and
// freed if leaked.
import { allocationKey, releaseAllocation, tryAllocate } from '../../../actors/service/allocation-records.ts';
import { LEAK_GRACE_MS } from '../../../actors/service/leak-detector.ts';
import type { Bucket } from '../../../messaging/ports.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { KernelWorld } from '../../support/kernel-world.ts';
import { POD_KINDS } from '../../support/kind-sets.ts';

let world: KernelWorld;
let client: ReturnType<KernelWorld['client']>;
let bucket: Bucket;

const service = (name: string, spec: object = {}): KubeObject => ({
  apiVersion: 'v1',
  kind: 'Service',
  metadata: { name },
  spec: { ports: [{ port: 80 }], ...spec },
});
const until = <T>(promise: Promise<T>) => world.clock.until(promise);
const create = (name: string, spec?: object): Promise<any> => until(client.create(service(name, spec)));
const holder = async (kind: 'address' | 'port', value: string) => {
  const entry = await bucket.get(allocationKey(kind, value));
  if (entry?.operation !== 'put') return undefined;
  return JSON.parse(Buffer.from(entry.value).toString()).object.spec.service;
};

beforeEach(async () => {
  world = new KernelWorld().withKinds(POD_KINDS);
  await world.host('h1', { services: { network: '10.96.0.0/27', nodePorts: '30000-30003' } });
  client = world.client();
  bucket = await until(world.of('spec').store.bucket('troupe_spec'));
});

test('gives each Service its own cluster IP, and the first one to the `kubernetes` Service', async () => {
  const api: any = await until(client.get('services', 'kubernetes'));
  expect(api.spec).toMatchObject({ clusterIP: '10.96.0.1', clusterIPs: ['10.96.0.1'] });
  const [web, db] = [await create('web'), await create('db')];
  for (const { spec } of [web, db]) {
    expect(spec.clusterIPs).toEqual([spec.clusterIP]);
    expect(spec.clusterIP).toMatch(/^10\.96\.0\.\d+$/);
  }
  expect(web.spec.clusterIP).not.toBe(db.spec.clusterIP);
  expect(await holder('address', web.spec.clusterIP)).toBe('web');
});

test('recreates a deleted `kubernetes` Service with the same IP', async () => {
  const { metadata } = await until(client.get('services', 'kubernetes'));
  await until(client.delete('services', 'kubernetes'));
  await world.clock.advance(10_000);
  const api: any = await until(client.get('services', 'kubernetes'));
  expect([api.spec.clusterIP, api.metadata.uid === metadata.uid]).toEqual(['10.96.0.1', false]);
});

describe('the Service kube-dns', () => {
  const NAME = 'kube-system/kube-dns';
  const own = (spec: object): KubeObject => ({
    ...service('kube-dns', { ports: [{ port: 53, protocol: 'UDP' }], ...spec }),
    metadata: { name: 'kube-dns', namespace: 'kube-system' },
  });
  const stored = (): Promise<any> => until(client.get('services', NAME));
  const startHost = async (name: string) => {
    await world.host(name, { hasDnsService: true });
    await world.clock.advance(1_000);
  };

  test('has the usual label and ports, and is created again only when a host starts', async () => {
    await startHost('h2');
    const { metadata, spec } = await stored();
    expect(metadata.labels['k8s-app']).toBe('kube-dns');
    expect(spec.ports.map(({ name, port, protocol }: any) => `${name} ${port}/${protocol}`)).toEqual([
      'dns 53/UDP',
      'dns-tcp 53/TCP',
    ]);
    await until(client.delete('services', NAME));
    await world.clock.advance(10_000);
    await expect(stored()).rejects.toMatchObject({ code: 'NOT_FOUND' });
    await startHost('h3');
    expect((await stored()).spec.clusterIP).toBe(spec.clusterIP);
  });

  test("does not change a user's Service", async () => {
    await until(client.create(own({ clusterIP: 'None' })));
    const before = await stored();
    await startHost('h2');
    expect(await stored()).toEqual(before);
  });

  describe.each([
    ['create', {}],
    ['apply', {}],
    ['apply', { serverSide: true, fieldManager: 'user' }],
  ] as const)('gives way to one %s with %j', (verb, options) => {
    test.each(['None', '10.96.0.10'])('that asks for the address %s', async (clusterIP) => {
      await startHost('h2');
      const former = (await stored()).spec.clusterIP;
      const id = { plural: 'services', namespace: 'kube-system', name: 'kube-dns' };
      const write = (spec: object) => until(client.raw.ask(verb, id, { body: own(spec), options }));
      await write({ clusterIP });
      await world.clock.advance(1_000);
      const { metadata, spec } = await stored();
      expect([metadata.labels, spec.clusterIP, spec.ports.length]).toEqual([undefined, clusterIP, 1]);
      expect(await holder('address', former)).toBeUndefined();
      await expect(write({ clusterIP: '10.96.0.11' })).rejects.toMatchObject({
        code: verb === 'create' ? 'ALREADY_EXISTS' : 'INVALID',
      });
    });
  });

  test('waits for an address without delaying the host', async () => {
    await until(Promise.all(Array.from({ length: 29 }, (_, i) => client.create(service(`s${i}`)))));
    await startHost('h2');
    await expect(stored()).rejects.toMatchObject({ code: 'NOT_FOUND' });
    const { spec } = (await until(client.get('services', 's0'))) as any;
    await until(client.delete('services', 's0'));
    await world.clock.advance(10_000);
    expect((await stored()).spec.clusterIP).toBe(spec.clusterIP);
  });
});

test('50 concurrent creates never share an IP, and fail when the range is full', async () => {
  const names = Array.from({ length: 50 }, (_, i) => `s${i}`);
  const results = await until(Promise.allSettled(names.map((name) => client.create(service(name)))));
  const allocated = results.flatMap((one) =>
    one.status === 'fulfilled' ? [(one.value as any).spec.clusterIP] : [],
  );
  // The range has 30 addresses, and the `kubernetes` Service uses one.
  expect(allocated).toHaveLength(29);
  expect(new Set(allocated).size).toBe(29);
  const errors = results.flatMap((one) => (one.status === 'rejected' ? [one.reason.message] : []));
  expect(new Set(errors)).toEqual(new Set(['failed to allocate a serviceIP: range is full']));
});

test("allocates a requested cluster IP, or rejects it with Kubernetes' message", async () => {
  expect((await create('web', { clusterIP: '10.96.0.20' })).spec.clusterIP).toBe('10.96.0.20');
  await expect(create('other', { clusterIP: '10.96.0.20' })).rejects.toMatchObject({
    code: 'INVALID',
    message:
      'Service "other" is invalid: spec.clusterIPs: Invalid value: ["10.96.0.20"]: failed to allocate IP ' +
      '10.96.0.20: provided IP is already allocated',
  });
  await expect(create('far', { clusterIP: '10.97.0.1' })).rejects.toThrow(
    'failed to allocate IP 10.97.0.1: the provided IP (10.97.0.1) is not in the valid range. The range of valid ' +
      'IPs is 10.96.0.0/27',
  );
});

test.each([
  [
    { ipFamilyPolicy: 'RequireDualStack' },
    'spec.ipFamilyPolicy: Invalid value: "RequireDualStack": this cluster is not configured for dual-stack services',
  ],
  [{ ipFamilies: ['IPv6'] }, 'spec.ipFamilies[0]: Invalid value: "IPv6": not configured on this cluster'],
  [
    { ipFamilies: ['IPv6'], clusterIP: 'None', selector: { app: 'web' } },
    'spec.ipFamilies[0]: Invalid value: "IPv6": not configured on this cluster',
  ],
])('supports only IPv4, and rejects %j', async (spec, message) => {
  await expect(create('web', spec)).rejects.toThrow(`Service "web" is invalid: ${message}`);
  await create('own', { ...spec, clusterIP: 'None', selector: undefined });
});

test('allocates one unique node port per port, honouring requested ones', async () => {
  const requested = await create('asked', { type: 'NodePort', ports: [{ port: 80, nodePort: 30_001 }] });
  expect(requested.spec.ports[0].nodePort).toBe(30_001);
  await expect(create('late', { type: 'NodePort', ports: [{ port: 80, nodePort: 30_001 }] })).rejects.toThrow(
    'Service "late" is invalid: spec.ports[0].nodePort: Invalid value: 30001: provided port is already allocated',
  );
  await expect(create('low', { type: 'NodePort', ports: [{ port: 80, nodePort: 80 }] })).rejects.toThrow(
    'spec.ports[0].nodePort: Invalid value: 80: provided port is not in the valid range. The range of valid ports ' +
      'is 30000-30003',
  );
  const ports = ['a', 'b', 'c'].map((name, i) => ({ name, port: 80 + i }));
  const three = await create('three', { type: 'NodePort', ports });
  expect(three.spec.ports.map(({ nodePort }: any) => nodePort).sort()).toEqual([30_000, 30_002, 30_003]);
  await expect(create('full', { type: 'NodePort' })).rejects.toMatchObject({
    message: 'failed to allocate a nodePort: range is full',
  });
  // Allocations made for the rejected Service are not leaked.
  await until(client.delete('services', 'three'));
  await world.clock.advance(10);
  expect((await create('full', { type: 'NodePort' })).spec.ports[0].nodePort).toBeGreaterThanOrEqual(30_000);
});

describe('TCP and UDP ports with the same number', () => {
  const TCP = { name: 'tcp', port: 53 };
  const UDP = { name: 'udp', port: 53, protocol: 'UDP' };
  const nodePortsOf = ({ spec }: any): number[] => spec.ports.map(({ nodePort }: any) => nodePort);
  const patch = (name: string, spec: object): Promise<any> => until(client.patch('services', name, { spec }));
  const dns = (ports: object[], type = 'NodePort') => create('dns', { type, ports });

  test('share one node port, which is reserved for both protocols until both are removed', async () => {
    const other = { name: 'other', port: 54, protocol: 'UDP' };
    const [tcp, third, udp] = nodePortsOf(await dns([TCP, other, UDP]));
    expect([udp, third === tcp]).toEqual([tcp, false]);
    const ports = [{ port: 53, protocol: 'UDP', nodePort: tcp }];
    await patch('dns', { ports: [UDP] });
    await world.clock.advance(10);
    expect([await holder('port', String(tcp)), await holder('port', String(third))]).toEqual([
      'dns',
      undefined,
    ]);
    await expect(create('late', { type: 'NodePort', ports })).rejects.toThrow(
      'provided port is already allocated',
    );
    await until(client.delete('services', 'dns'));
    await world.clock.advance(10);
    expect(await holder('port', String(tcp))).toBeUndefined();
  });

  test('share a node port when the second is added later and when the type changes', async () => {
    const [first] = nodePortsOf(await dns([TCP]));
    expect(nodePortsOf(await patch('dns', { ports: [UDP, TCP] }))).toEqual([first, first]);
    expect(nodePortsOf(await patch('dns', { type: 'ClusterIP' }))).toEqual([undefined, undefined]);
    await world.clock.advance(10);
    expect(await holder('port', String(first))).toBeUndefined();
    const [again, same] = nodePortsOf(await patch('dns', { type: 'LoadBalancer' }));
    expect([again! >= 30_000, same]).toEqual([true, again]);
  });

  test('use explicit node ports, and share one that is set for only one of them', async () => {
    const [named, others] = [
      { ...TCP, nodePort: 30_001 },
      { ...UDP, nodePort: 30_002 },
    ];
    expect(nodePortsOf(await dns([UDP, named]))).toEqual([30_001, 30_001]);
    expect(nodePortsOf(await patch('dns', { ports: [named, others] }))).toEqual([30_001, 30_002]);
  });

  test('get separate node ports if a third port uses the same node port for the other protocol', async () => {
    const third = { name: 'third', port: 54, protocol: 'UDP', nodePort: 30_001 };
    const [tcp, udp, other] = nodePortsOf(await dns([{ ...TCP, nodePort: 30_001 }, UDP, third]));
    expect([tcp, other, udp === tcp]).toEqual([30_001, 30_001, false]);
    expect(await holder('port', String(udp))).toBe('dns');
  });
});

test('healthCheckNodePort never collides with a node port', async () => {
  const local = { type: 'LoadBalancer', externalTrafficPolicy: 'Local' };
  const { spec } = await create('front', local);
  expect(spec.healthCheckNodePort).toBeGreaterThanOrEqual(30_000);
  expect(spec.healthCheckNodePort).not.toBe(spec.ports[0].nodePort);
  await create('late', { type: 'LoadBalancer' });
  const late: any = await until(client.patch('services', 'late', { spec: local }));
  expect(late.spec.healthCheckNodePort).not.toBe(late.spec.ports[0].nodePort);
  await until(client.delete('services', 'front'));
  await world.clock.advance(10);
  const { nodePort } = spec.ports[0];
  const both = { ...local, healthCheckNodePort: nodePort, ports: [{ port: 80, nodePort }] };
  await expect(create('both', both)).rejects.toThrow(
    `Service "both" is invalid: spec.healthCheckNodePort: Invalid value: ${nodePort}: provided port is already allocated`,
  );
});

test('allocates an explicit node port even with allocateLoadBalancerNodePorts false, but not for ExternalName', async () => {
  const ports = [{ port: 80, nodePort: 30_001 }];
  const taken = 'spec.ports[0].nodePort: Invalid value: 30001: provided port is already allocated';
  const patch = (name: string, spec: object): Promise<any> => until(client.patch('services', name, { spec }));
  await create('owner', { type: 'NodePort', ports });
  const bare = { type: 'LoadBalancer', allocateLoadBalancerNodePorts: false };
  await expect(create('bare', { ...bare, ports })).rejects.toThrow(taken);
  await expect(create('low', { ...bare, ports: [{ port: 80, nodePort: 80 }] })).rejects.toThrow(
    'provided port is not in the valid range',
  );
  // An ExternalName Service allocates no node ports, whatever its spec lists.
  await create('name', { type: 'ExternalName', externalName: 'a.example', ports });
  await expect(patch('name', { type: 'NodePort', externalName: null })).rejects.toThrow(taken);
  await until(client.delete('services', 'name'));
  await world.clock.advance(10);
  expect(await holder('port', '30001')).toBe('owner');
});

test('keeps existing node ports after allocateLoadBalancerNodePorts is disabled, until the spec omits them', async () => {
  const type = 'LoadBalancer';
  const { spec } = await create('front', { type });
  const { nodePort } = spec.ports[0];
  const bare = { type, allocateLoadBalancerNodePorts: false };
  const patched: any = await until(client.patch('services', 'front', { spec: bare }));
  expect(patched.spec.ports[0].nodePort).toBe(nodePort);
  expect(await holder('port', String(nodePort))).toBe('front');
  const without: any = await until(client.replace(service('front', bare)));
  expect(without.spec.ports[0].nodePort).toBeUndefined();
  await world.clock.advance(10);
  expect(await holder('port', String(nodePort))).toBeUndefined();
});

test('releases a node port or IP as soon as the Service no longer needs it', async () => {
  const web = await create('web', { type: 'NodePort', ports: [{ port: 80, nodePort: 30_001 }] });
  const { clusterIP } = web.spec;
  await until(client.patch('services', 'web', { spec: { type: 'ClusterIP' } }));
  await world.clock.advance(10);
  expect(await holder('port', '30001')).toBeUndefined();
  expect(await holder('address', clusterIP)).toBe('web');
  await until(client.delete('services', 'web'));
  await world.clock.advance(10);
  expect(await holder('address', clusterIP)).toBeUndefined();
});

test('a stale release does not free a port that was allocated again', async () => {
  const web = { namespace: 'default', service: 'web', uid: 'u' };
  const port = { kind: 'port', value: '30001' } as const;
  const allocatePort = () => until(tryAllocate(bucket, port.kind, port.value, web));
  await allocatePort();
  const decidedAt = await until(bucket.lastRevision());
  await allocatePort();
  await until(releaseAllocation(bucket, port, web, decidedAt));
  expect(await holder('port', '30001')).toBe('web');
  // The port is allocated again while the delete is in flight.
  let arrive = () => {};
  const arrived = new Promise<void>((resolve) => {
    arrive = resolve;
  });
  const slow = {
    get: (key: string) => bucket.get(key),
    delete: async (key: string, revision: number) => {
      await arrived;
      return bucket.delete(key, revision);
    },
  } as unknown as Bucket;
  const release = releaseAllocation(slow, port, web, await until(bucket.lastRevision()));
  await world.clock.advance(10);
  await allocatePort();
  arrive();
  await until(release);
  expect(await holder('port', '30001')).toBe('web');
  await until(releaseAllocation(bucket, port, web, await until(bucket.lastRevision())));
  expect(await holder('port', '30001')).toBeUndefined();
});

test('a rejected Service keeps no allocations', async () => {
  const ports = [{ port: 80, nodePort: 30_001 }];
  await create('owner', { type: 'NodePort', ports });
  const requestedPorts = [
    { name: 'a', port: 81, nodePort: 30_002 },
    ...ports.map((port) => ({ name: 'b', ...port })),
  ];
  const refused = create('refused', { type: 'NodePort', clusterIP: '10.96.0.20', ports: requestedPorts });
  await expect(refused).rejects.toThrow('provided port is already allocated');
  expect([await holder('address', '10.96.0.20'), await holder('port', '30002')]).toEqual([
    undefined,
    undefined,
  ]);
  // A rejected update keeps the allocations that the Service already had.
  const web = await create('web', { type: 'NodePort', ports: [{ port: 80, nodePort: 30_002 }] });
  await expect(until(client.patch('services', 'web', { spec: { ports: requestedPorts } }))).rejects.toThrow();
  expect([await holder('address', web.spec.clusterIP), await holder('port', '30002')]).toEqual([
    'web',
    'web',
  ]);
});

test('allocates an IP when an ExternalName Service becomes ClusterIP', async () => {
  await create('web', { type: 'ExternalName', externalName: 'a.example', ports: undefined });
  const patch = { spec: { type: 'ClusterIP', externalName: null, ports: [{ port: 80 }] } };
  const web: any = await until(client.patch('services', 'web', patch));
  expect(web.spec.clusterIP).toMatch(/^10\.96\.0\.\d+$/);
  expect(await holder('address', web.spec.clusterIP)).toBe('web');
});

test('frees an allocation whose Service was never stored, and keeps one whose Service exists', async () => {
  const ghost = { namespace: 'default', service: 'ghost', uid: 'u' };
  expect(await until(tryAllocate(bucket, 'address', '10.96.0.9', ghost))).toMatchObject({ isNew: true });
  await create('web', { clusterIP: '10.96.0.10' });
  await world.clock.advance(LEAK_GRACE_MS / 2);
  expect(await holder('address', '10.96.0.9')).toBe('ghost');
  await world.clock.advance(2 * LEAK_GRACE_MS);
  expect(await holder('address', '10.96.0.9')).toBeUndefined();
  expect(await holder('address', '10.96.0.10')).toBe('web');
});

test('gives up after five writes with an unknown outcome', async () => {
  const unsure = new TroupeError('UNSURE', 'no answer');
  let requested = 0;
  const silent = {
    get: async () => undefined,
    update: async () => {
      requested += 1;
      throw unsure;
    },
  } as unknown as Bucket;
  const ghost = { namespace: 'default', service: 'ghost', uid: 'u' };
  await expect(tryAllocate(silent, 'address', '10.96.0.9', ghost)).rejects.toBe(unsure);
  expect(requested).toBe(5);
});

test('a reapply keeps the cluster IP, and a dry run allocates nothing', async () => {
  const dry: any = await until(client.create(service('web'), { dryRun: true }));
  const web = await create('web', { clusterIP: dry.spec.clusterIP });
  expect(web.spec.clusterIP).toMatch(/^10\.96\./);
  expect(web.spec.clusterIP).toBe(dry.spec.clusterIP);
  const [{ object: again }]: any = await until(client.apply(service('web', { selector: { app: 'web' } })));
  expect(again.spec).toMatchObject({ clusterIP: web.spec.clusterIP, selector: { app: 'web' } });
});
