// A node's Service informer against a real host: updates, outages, and the cache for an agent that starts without a
// host.

import { AGENT_LIMITS } from '../../../../actors/node/agent/limits.ts';
import { ServiceInformer } from '../../../../actors/node/agent/network/services/informer.ts';
import { MemoryFiles } from '../../../../drivers/files/memory.ts';
import { subjectsOf } from '../../../../messaging/subjects.ts';
import type { KubeObject } from '../../../../schemas/object.ts';
import { KernelWorld } from '../../../support/kernel-world.ts';
import { POD_KINDS } from '../../../support/kind-sets.ts';

let world: KernelWorld;
let client: ReturnType<KernelWorld['client']>;
let controller: AbortController;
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

function startInformer(disk = files(), name = 'n1') {
  const { signal } = controller;
  const limits = AGENT_LIMITS;
  const of = world.of(name);
  const subjects = subjectsOf(world.cluster);
  const informer = new ServiceInformer({ world: of, subjects, node: name, files: disk, limits, signal });
  const changedKeys: string[] = [];
  informer.onChange((key) => changedKeys.push(key));
  informer.start();
  return { informer, changedKeys, disk };
}

const addresses = ({ informer }: ReturnType<typeof startInformer>, key: string) =>
  informer.slices(key).flatMap(({ endpoints }) => endpoints.flatMap((one) => one.addresses));

/** The Service keys, without the `kubernetes` Service. */
const keysOf = ({ informer }: ReturnType<typeof startInformer>) =>
  [...informer.keys()].filter((key) => key !== 'default/kubernetes');

beforeEach(async () => {
  world = new KernelWorld().withKinds(POD_KINDS);
  controller = new AbortController();
  host = await world.host('h1');
  client = world.client();
});
afterEach(() => controller.abort());

test('notifies once per change to a Service or slice, keyed by the Service', async () => {
  await world.clock.until(client.create(service('web')));
  const one = startInformer();
  await world.clock.until(one.informer.waitForSync(controller.signal));
  expect(keysOf(one)).toEqual(['default/web']);
  expect(one.informer.service('default/web')?.spec?.clusterIP).toMatch(/^10\./);
  one.changedKeys.length = 0;
  await world.clock.until(client.create(slice('web-1', 'web', '10.0.0.1')));
  await world.clock.advance(20);
  expect(one.changedKeys).toEqual(['default/web']);
  expect(addresses(one, 'default/web')).toEqual(['10.0.0.1']);
  await world.clock.until(client.delete('services', 'web'));
  await world.clock.advance(20);
  expect(one.informer.service('default/web')).toBeUndefined();
});

test('a watch that resumes on a frozen host tries again within a second', async () => {
  const one = startInformer();
  await world.clock.until(one.informer.waitForSync(controller.signal));
  let resumed = 0;
  // The open stream falls silent, and so do the next two.
  world.network.faults = {
    onMessage(from, to, subject) {
      if (from === 'n1' && subject.includes('.watch.services')) return ++resumed > 2 ? 'deliver' : 'drop';
      return to === 'n1' && resumed === 0 ? 'drop' : 'deliver';
    },
  };
  await world.clock.until(client.create(service('web')));
  await world.clock.advance(10_500);
  expect(keysOf(one)).toEqual(['default/web']);
  await world.clock.advance(20_000);
  expect(resumed).toBe(3);
});

test('moves a relabelled slice to its new Service', async () => {
  const one = startInformer();
  await world.clock.until(client.create(slice('s', 'a', '10.0.0.1')));
  await world.clock.until(client.apply(slice('s', 'b', '10.0.0.2')));
  await world.clock.advance(50);
  expect(addresses(one, 'default/a')).toEqual([]);
  expect(addresses(one, 'default/b')).toEqual(['10.0.0.2']);
  expect(keysOf(one)).toEqual(['default/b']);
  expect(one.changedKeys).toContain('default/a');
});

test('a restarted agent starts from its cache on disk, then catches up with changes', async () => {
  await world.clock.until(client.create(slice('s', 'old', '10.0.0.1')));
  await world.clock.until(client.create(slice('t', 'web', '10.0.0.2')));
  const before = startInformer();
  await world.clock.until(before.informer.waitForSync(controller.signal));
  await world.clock.advance(AGENT_LIMITS.servicesSaveMs + 10);
  controller.abort();
  controller = new AbortController();
  await world.clock.until(client.delete('endpointslices', 's'));

  const next = startInformer(before.disk, 'n2');
  const empty = startInformer(files(), 'n3');
  expect(empty.informer.hasSynced).toBe(false);
  await Promise.resolve();
  await world.clock.advance(0);
  expect(addresses(next, 'default/web')).toEqual(['10.0.0.2']);
  await world.clock.until(empty.informer.waitForSync(controller.signal));
  await world.clock.advance(50);
  expect(keysOf(next)).toEqual(['default/web']);
});

test('keeps its state while no host responds, and catches up afterwards', async () => {
  await world.clock.until(client.create(slice('s', 'web', '10.0.0.1')));
  const one = startInformer();
  await world.clock.until(one.informer.waitForSync(controller.signal));
  await world.clock.until(host.stop());
  await world.clock.advance(60_000);
  expect(addresses(one, 'default/web')).toEqual(['10.0.0.1']);
  await world.host('h2');
  await world.clock.until(client.apply(slice('s', 'web', '10.0.0.9')));
  await world.clock.advance(5_000);
  expect(addresses(one, 'default/web')).toEqual(['10.0.0.9']);
});
