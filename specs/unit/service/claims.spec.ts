// What a Service has for itself alone: addresses and node ports, claimed before it is stored, let go when it needs them
// no more, and swept up when nobody has them.
import { claimKey, letGo, take } from '../../../actors/service/claim-key.ts';
import { UNHELD_MS } from '../../../actors/service/sweep.ts';
import type { Bucket } from '../../../messaging/ports.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { KernelWorld } from '../../support/kernel-world.ts';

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
  const entry = await bucket.get(claimKey(kind, value));
  if (entry?.operation !== 'put') return undefined;
  return JSON.parse(Buffer.from(entry.value).toString()).object.spec.service;
};

beforeEach(async () => {
  world = new KernelWorld();
  await world.host('h1', { services: { network: '10.96.0.0/27', nodePorts: '30000-30003' } });
  client = world.client();
  bucket = await until(world.of('spec').store.bucket('troupe_spec'));
});

test('a Service is stored with an address of its own, and the first is that of the API', async () => {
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

test('the Service of the API comes back when somebody deletes it, with its address', async () => {
  const { metadata } = await until(client.get('services', 'kubernetes'));
  await until(client.delete('services', 'kubernetes'));
  await world.clock.advance(10_000);
  const api: any = await until(client.get('services', 'kubernetes'));
  expect([api.spec.clusterIP, api.metadata.uid === metadata.uid]).toEqual(['10.96.0.1', false]);
});

test('fifty at a time never share an address, and those for whom none is left are told', async () => {
  const names = Array.from({ length: 50 }, (_, i) => `s${i}`);
  const results = await until(Promise.allSettled(names.map((name) => client.create(service(name)))));
  const given = results.flatMap((one) =>
    one.status === 'fulfilled' ? [(one.value as any).spec.clusterIP] : [],
  );
  // 30 addresses, one of which the API has.
  expect(given).toHaveLength(29);
  expect(new Set(given).size).toBe(29);
  const errors = results.flatMap((one) => (one.status === 'rejected' ? [one.reason.message] : []));
  expect(new Set(errors)).toEqual(new Set(['failed to allocate a serviceIP: range is full']));
});

test('an address asked for is given, or refused in the words of Kubernetes', async () => {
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
])('addresses are of IPv4 alone: %j is refused', async (spec, message) => {
  await expect(create('web', spec)).rejects.toThrow(`Service "web" is invalid: ${message}`);
  await create('own', { ...spec, clusterIP: 'None', selector: undefined });
});

test('node ports: one for each port, the one asked for if it can be, none twice', async () => {
  const asked = await create('asked', { type: 'NodePort', ports: [{ port: 80, nodePort: 30_001 }] });
  expect(asked.spec.ports[0].nodePort).toBe(30_001);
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
  // What was claimed for the one that is refused is not lost to it.
  await until(client.delete('services', 'three'));
  await world.clock.advance(10);
  expect((await create('full', { type: 'NodePort' })).spec.ports[0].nodePort).toBeGreaterThanOrEqual(30_000);
});

describe('ports of one number and two protocols', () => {
  const TCP = { name: 'tcp', port: 53 };
  const UDP = { name: 'udp', port: 53, protocol: 'UDP' };
  const nodePortsOf = ({ spec }: any): number[] => spec.ports.map(({ nodePort }: any) => nodePort);
  const patch = (name: string, spec: object): Promise<any> => until(client.patch('services', name, { spec }));
  const dns = (ports: object[], type = 'NodePort') => create('dns', { type, ports });

  test('have one node port, which nobody else gets by either, and let go of it together', async () => {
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

  test('also when the second one comes later, and when the type changes', async () => {
    const [first] = nodePortsOf(await dns([TCP]));
    expect(nodePortsOf(await patch('dns', { ports: [UDP, TCP] }))).toEqual([first, first]);
    expect(nodePortsOf(await patch('dns', { type: 'ClusterIP' }))).toEqual([undefined, undefined]);
    await world.clock.advance(10);
    expect(await holder('port', String(first))).toBeUndefined();
    const [again, same] = nodePortsOf(await patch('dns', { type: 'LoadBalancer' }));
    expect([again! >= 30_000, same]).toEqual([true, again]);
  });

  test('have the ones that their user names, and one that is named for one of them is the other’s, too', async () => {
    const [named, others] = [
      { ...TCP, nodePort: 30_001 },
      { ...UDP, nodePort: 30_002 },
    ];
    expect(nodePortsOf(await dns([UDP, named]))).toEqual([30_001, 30_001]);
    expect(nodePortsOf(await patch('dns', { ports: [named, others] }))).toEqual([30_001, 30_002]);
  });

  test('have two where the other half of the first is a third port’s', async () => {
    const third = { name: 'third', port: 54, protocol: 'UDP', nodePort: 30_001 };
    const [tcp, udp, other] = nodePortsOf(await dns([{ ...TCP, nodePort: 30_001 }, UDP, third]));
    expect([tcp, other, udp === tcp]).toEqual([30_001, 30_001, false]);
    expect(await holder('port', String(udp))).toBe('dns');
  });
});

test('the port at which a load balancer asks is none of the node ports', async () => {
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

test('a node port that is asked for is claimed, whatever the cluster would give by itself, and else is nobody’s', async () => {
  const ports = [{ port: 80, nodePort: 30_001 }];
  const taken = 'spec.ports[0].nodePort: Invalid value: 30001: provided port is already allocated';
  const patch = (name: string, spec: object): Promise<any> => until(client.patch('services', name, { spec }));
  await create('owner', { type: 'NodePort', ports });
  const bare = { type: 'LoadBalancer', allocateLoadBalancerNodePorts: false };
  await expect(create('bare', { ...bare, ports })).rejects.toThrow(taken);
  await expect(create('low', { ...bare, ports: [{ port: 80, nodePort: 80 }] })).rejects.toThrow(
    'provided port is not in the valid range',
  );
  // A name has no ports on nodes, whatever it says.
  await create('name', { type: 'ExternalName', externalName: 'a.example', ports });
  await expect(patch('name', { type: 'NodePort', externalName: null })).rejects.toThrow(taken);
  await until(client.delete('services', 'name'));
  await world.clock.advance(10);
  expect(await holder('port', '30001')).toBe('owner');
});

test('a load balancer keeps the node ports it has when it wants no others, until it says them no more', async () => {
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

test('what a Service needs no more is free for others at once', async () => {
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

test('what was taken again is not let go by a change from before', async () => {
  const web = { namespace: 'default', service: 'web', uid: 'u' };
  const port = { kind: 'port', value: '30001' } as const;
  const takeIt = () => until(take(bucket, port.kind, port.value, web));
  await takeIt();
  const decidedAt = await until(bucket.lastRevision());
  await takeIt();
  await until(letGo(bucket, port, web, decidedAt));
  expect(await holder('port', '30001')).toBe('web');
  // The deletion itself is under way when it is taken again.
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
  const release = letGo(slow, port, web, await until(bucket.lastRevision()));
  await world.clock.advance(10);
  await takeIt();
  arrive();
  await until(release);
  expect(await holder('port', '30001')).toBe('web');
  await until(letGo(bucket, port, web, await until(bucket.lastRevision())));
  expect(await holder('port', '30001')).toBeUndefined();
});

test('a Service that is refused keeps nothing from others', async () => {
  const ports = [{ port: 80, nodePort: 30_001 }];
  await create('owner', { type: 'NodePort', ports });
  const wanted = [
    { name: 'a', port: 81, nodePort: 30_002 },
    ...ports.map((port) => ({ name: 'b', ...port })),
  ];
  const refused = create('refused', { type: 'NodePort', clusterIP: '10.96.0.20', ports: wanted });
  await expect(refused).rejects.toThrow('provided port is already allocated');
  expect([await holder('address', '10.96.0.20'), await holder('port', '30002')]).toEqual([
    undefined,
    undefined,
  ]);
  // What it had before the change that is refused it keeps.
  const web = await create('web', { type: 'NodePort', ports: [{ port: 80, nodePort: 30_002 }] });
  await expect(until(client.patch('services', 'web', { spec: { ports: wanted } }))).rejects.toThrow();
  expect([await holder('address', web.spec.clusterIP), await holder('port', '30002')]).toEqual([
    'web',
    'web',
  ]);
});

test('a change from a name to an address claims one', async () => {
  await create('web', { type: 'ExternalName', externalName: 'a.example', ports: undefined });
  const patch = { spec: { type: 'ClusterIP', externalName: null, ports: [{ port: 80 }] } };
  const web: any = await until(client.patch('services', 'web', patch));
  expect(web.spec.clusterIP).toMatch(/^10\.96\.0\.\d+$/);
  expect(await holder('address', web.spec.clusterIP)).toBe('web');
});

test('a claim whose Service never came is swept up, one whose Service came is not', async () => {
  const ghost = { namespace: 'default', service: 'ghost', uid: 'u' };
  expect(await until(take(bucket, 'address', '10.96.0.9', ghost))).toMatchObject({ isNew: true });
  await create('web', { clusterIP: '10.96.0.10' });
  await world.clock.advance(UNHELD_MS / 2);
  expect(await holder('address', '10.96.0.9')).toBe('ghost');
  await world.clock.advance(2 * UNHELD_MS);
  expect(await holder('address', '10.96.0.9')).toBeUndefined();
  expect(await holder('address', '10.96.0.10')).toBe('web');
});

test('a store that never says whether it wrote is not asked for ever', async () => {
  const unsure = new TroupeError('UNSURE', 'no answer');
  let asked = 0;
  const silent = {
    get: async () => undefined,
    update: async () => {
      asked += 1;
      throw unsure;
    },
  } as unknown as Bucket;
  const ghost = { namespace: 'default', service: 'ghost', uid: 'u' };
  await expect(take(silent, 'address', '10.96.0.9', ghost)).rejects.toBe(unsure);
  expect(asked).toBe(5);
});

test('asking twice gives what was given, and a dry run takes nothing', async () => {
  const dry: any = await until(client.create(service('web'), { dryRun: true }));
  const web = await create('web', { clusterIP: dry.spec.clusterIP });
  expect(web.spec.clusterIP).toMatch(/^10\.96\./);
  expect(web.spec.clusterIP).toBe(dry.spec.clusterIP);
  const [{ object: again }]: any = await until(client.apply(service('web', { selector: { app: 'web' } })));
  expect(again.spec).toMatchObject({ clusterIP: web.spec.clusterIP, selector: { app: 'web' } });
});
