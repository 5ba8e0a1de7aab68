// Service ranges are cluster-wide. The first host stores them, and every host allocates from the stored ranges.
import { checkedRanges } from '../../../actors/service/cluster-ranges.ts';
import { parseServiceRangeFlags, serviceArguments } from '../../../cli/up/service-flags.ts';
import { KernelWorld } from '../../support/kernel-world.ts';

const NARROW = { network: '10.97.0.0/28', nodePorts: '31000-31010' };
const service = (name: string): any => ({
  apiVersion: 'v1',
  kind: 'Service',
  metadata: { name },
  spec: { type: 'NodePort', ports: [{ port: 80 }] },
});

test('a host without configured ranges uses the stored ones, even after all hosts have stopped', async () => {
  const world = new KernelWorld();
  const first = await world.host('h1', { services: NARROW });
  await world.clock.until(first.stop());
  await world.host('h2');
  await world.host('h3', { services: { network: '10.97.0.5/28' } });
  const created: any = await world.clock.until(world.client().create(service('web')));
  expect(created.spec.clusterIP).toMatch(/^10\.97\.0\.\d+$/);
  expect(created.spec.ports[0].nodePort).toBeGreaterThanOrEqual(31_000);
  const bucket = await world.clock.until(world.of('spec').store.bucket('troupe_spec'));
  const entry = await bucket.get('clusters._.spec');
  expect(JSON.parse(Buffer.from(entry!.value).toString()).object.spec).toEqual({
    shards: 64,
    services: NARROW,
    historyRetention: { maxAgeMs: 3_600_000, maxBytes: 256 * 2 ** 20 },
  });
});

test.each([
  [
    { podNetwork: '172.28.0.0/16' },
    'cluster-cidr: Invalid value: "172.28.0.0/16": cluster "spec" was created with 10.244.0.0/16',
  ],
  [
    { network: '10.96.0.0/16' },
    'service-cluster-ip-range: Invalid value: "10.96.0.0/16": cluster "spec" was created with 10.97.0.0/28',
  ],
  [
    { nodePorts: '30000-32767' },
    'service-node-port-range: Invalid value: "30000-32767": cluster "spec" was created with 31000-31010',
  ],
])('refuses a host with conflicting ranges (%j)', async (services, expected) => {
  const world = new KernelWorld();
  await world.host('h1', { services: NARROW });
  await expect(world.host('h2', { services })).rejects.toMatchObject({
    code: 'CONFLICT',
    message: expect.stringContaining(expected),
  });
});

test('refuses one of two hosts that start concurrently with different ranges', async () => {
  const world = new KernelWorld();
  const results = await Promise.allSettled([
    world.host('h1', { services: { network: '10.97.0.0/24' } }),
    world.host('h2', { services: { network: '10.98.0.0/24' } }),
  ]);
  expect(results.map(({ status }) => status).sort()).toEqual(['fulfilled', 'rejected']);
});

test('parses and forwards the range flags', () => {
  expect(parseServiceRangeFlags({}, 'up')).toBeUndefined();
  const flags = { serviceClusterIpRange: '10.97.3.0/16', serviceNodePortRange: '40000-40100' };
  expect(parseServiceRangeFlags(flags, 'up')).toEqual({ network: '10.97.0.0/16', nodePorts: '40000-40100' });
  expect(serviceArguments(flags)).toEqual([
    '--service-cluster-ip-range',
    '10.97.3.0/16',
    '--service-node-port-range',
    '40000-40100',
  ]);
});

test.each([
  [
    { serviceClusterIpRange: 'x' },
    '"x" for "--service-cluster-ip-range" flag: must be an IPv4 network with a prefix',
  ],
  [{ serviceClusterIpRange: '10.244.0.0/20' }, 'flag: must not overlap 10.244.0.0/16, the cluster CIDR'],
  [
    { clusterCidr: '172.28.0.0/25' },
    '"--cluster-cidr" flag: must be an IPv4 network with a prefix of 12 to 24',
  ],
  [{ clusterCidr: '172..0.0/16' }, 'must be an IPv4 network'],
  [{ clusterCidr: '127.1.0.0/16' }, 'must not overlap the reserved range 127.0.0.0/8'],
  [{ clusterCidr: '10.96.0.0/12' }, '"--cluster-cidr" flag: must not overlap 10.96.0.0/16'],
  [
    { clusterCidr: '172.28.0.0/16', serviceClusterIpRange: '172.28.4.0/24' },
    'must not overlap 172.28.0.0/16',
  ],
  [{ serviceNodePortRange: '9-8' }, '"9-8" for "--service-node-port-range" flag: must be two ports'],
])('rejects the flags %j', (flags, expected) => {
  expect(() => parseServiceRangeFlags(flags, 'up')).toThrow(expected);
});

test('the pod and Service CIDRs can swap their defaults', () => {
  const flags = { clusterCidr: '10.96.0.1/16', serviceClusterIpRange: '10.244.0.0/16' };
  expect(parseServiceRangeFlags(flags, 'up')).toEqual({
    podNetwork: '10.96.0.0/16',
    network: '10.244.0.0/16',
  });
});

test('accepts an empty range configuration', () => {
  expect(checkedRanges({})).toEqual({});
});
