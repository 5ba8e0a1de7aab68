// A node's Service informer against a real host: updates, outages, and the cache for an agent that starts without a
// host.

import { AGENT_LIMITS } from '../../../../actors/node/agent/limits.ts';
import { FollowedServices } from '../../../../actors/node/agent/network/services/follow.ts';
import { MemoryFiles } from '../../../../actors/node/drivers/files/memory.ts';
import { subjectsOf } from '../../../../messaging/subjects.ts';
import type { KubeObject } from '../../../../schemas/object.ts';
import { KernelWorld } from '../../../support/kernel-world.ts';

let world: KernelWorld;
let client: ReturnType<KernelWorld['client']>;
let ending: AbortController;
let host: Awaited<ReturnType<KernelWorld['host']>>;
const files = () => new MemoryFiles();

const service = (name: string, spec: object = {}): KubeObject => ({
  apiVersion: 'v1',
  kind: 'Service',
  metadata: { name },
  spec: { ports: [{ port: 80 }], ...spec },
});
const slice = (name: string, of: string, ...addresses: string[]): KubeObject => ({
  apiVersion: 'discovery.k8s.io/v1',
  kind: 'EndpointSlice',
  metadata: { name, labels: { 'kubernetes.io/service-name': of } },
  addressType: 'IPv4',
  endpoints: addresses.map((address) => ({ addresses: [address] })),
});

function follower(disk = files(), name = 'n1') {
  const { signal } = ending;
  const limits = AGENT_LIMITS;
  const of = world.of(name);
  const subjects = subjectsOf(world.cluster);
  const followed = new FollowedServices({ world: of, subjects, node: name, files: disk, limits, signal });
  const heard: string[] = [];
  followed.onChange((key) => heard.push(key));
  followed.start();
  return { followed, heard, disk };
}

const addresses = ({ followed }: ReturnType<typeof follower>, key: string) =>
  followed.slices(key).flatMap(({ endpoints }) => endpoints.flatMap((one) => one.addresses));

/** The Service keys, without the `kubernetes` Service. */
const keysOf = ({ followed }: ReturnType<typeof follower>) =>
  [...followed.keys()].filter((key) => key !== 'default/kubernetes');

beforeEach(async () => {
  world = new KernelWorld();
  ending = new AbortController();
  host = await world.host('h1');
  client = world.client();
});
afterEach(() => ending.abort());

test("notifies once per change to a Service or slice, keyed by the Service", async () => {
  await world.clock.until(client.create(service('web')));
  const one = follower();
  await world.clock.until(one.followed.known(ending.signal));
  expect(keysOf(one)).toEqual(['default/web']);
  expect(one.followed.service('default/web')?.spec?.clusterIP).toMatch(/^10\./);
  one.heard.length = 0;
  await world.clock.until(client.create(slice('web-1', 'web', '10.0.0.1')));
  await world.clock.advance(20);
  expect(one.heard).toEqual(['default/web']);
  expect(addresses(one, 'default/web')).toEqual(['10.0.0.1']);
  await world.clock.until(client.delete('services', 'web'));
  await world.clock.advance(20);
  expect(one.followed.service('default/web')).toBeUndefined();
});

test("moves a relabelled slice to its new Service", async () => {
  const one = follower();
  await world.clock.until(client.create(slice('s', 'a', '10.0.0.1')));
  await world.clock.until(client.apply(slice('s', 'b', '10.0.0.2')));
  await world.clock.advance(50);
  expect(addresses(one, 'default/a')).toEqual([]);
  expect(addresses(one, 'default/b')).toEqual(['10.0.0.2']);
  expect(keysOf(one)).toEqual(['default/b']);
  expect(one.heard).toContain('default/a');
});

test("a restarted agent starts from its cache on disk, then catches up with changes", async () => {
  await world.clock.until(client.create(slice('s', 'old', '10.0.0.1')));
  await world.clock.until(client.create(slice('t', 'web', '10.0.0.2')));
  const before = follower();
  await world.clock.until(before.followed.known(ending.signal));
  await world.clock.advance(AGENT_LIMITS.servicesKeptMs + 10);
  ending.abort();
  ending = new AbortController();
  await world.clock.until(client.delete('endpointslices', 's'));

  const next = follower(before.disk, 'n2');
  const empty = follower(files(), 'n3');
  expect(empty.followed.isKnown).toBe(false);
  await Promise.resolve();
  await world.clock.advance(0);
  expect(addresses(next, 'default/web')).toEqual(['10.0.0.2']);
  await world.clock.until(empty.followed.known(ending.signal));
  await world.clock.advance(50);
  expect(keysOf(next)).toEqual(['default/web']);
});

test("keeps its state while no host responds, and catches up afterwards", async () => {
  await world.clock.until(client.create(slice('s', 'web', '10.0.0.1')));
  const one = follower();
  await world.clock.until(one.followed.known(ending.signal));
  await world.clock.until(host.stop());
  await world.clock.advance(60_000);
  expect(addresses(one, 'default/web')).toEqual(['10.0.0.1']);
  await world.host('h2');
  await world.clock.until(client.apply(slice('s', 'web', '10.0.0.9')));
  await world.clock.advance(5_000);
  expect(addresses(one, 'default/web')).toEqual(['10.0.0.9']);
});
