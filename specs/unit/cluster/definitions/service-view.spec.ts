// A service follows only the kinds that it needs, and the cluster's hosts do the work that needs the others.

import { decodeParts, encodeParts } from '../../../../actors/user-kinds/hosting/protocol.ts';
import { startKindHosts } from '../../../../actors/user-kinds/kind-hosts.ts';
import { seededRandom } from '../../../../messaging/memory/index.ts';
import { KernelWorld, podNamed } from '../../../support/kernel-world.ts';
import { denyPolicy, SECRET, shopKind } from '../../../support/shop-kinds.ts';
import { startKinds } from '../../../support/user-kinds.ts';

const Shop = shopKind();
const configMap = (name: string, more: object = {}, data = {}) => ({
  apiVersion: 'v1',
  kind: 'ConfigMap',
  metadata: { name, ...more },
  data,
});
const referenceTo = ({ apiVersion, kind, metadata: { name, uid } }: any) => ({ apiVersion, kind, name, uid });
const keysIn = ({ hosts }: any): string[] => [...hosts[0].view.everything()].map(({ key }) => key).sort();

test('the view of a service has the kinds that it hosts, owns and watches, and no Secret or pod', async () => {
  const { api, run, serve, service } = await startKinds(Shop);
  await run(Promise.all([api.create(SECRET), api.create(podNamed('web')), api.actor(Shop, 'a').apply({})]));
  await run(api.create({ apiVersion: 'v1', kind: 'ServiceAccount', metadata: { name: 'clerk' } }));
  expect((await run(api.actor(Shop, 'a').get())).status).toMatchObject({ phase: 'open', seen: ['clerk'] });
  for (const replica of [service, await serve('s2')]) {
    expect([...new Set(keysIn(replica).map((key) => key.split('.')[0]))]).toEqual([
      'clusters',
      'configmaps',
      'customresourcedefinitions',
      'serviceaccounts',
      'shops_spec_dev',
    ]);
  }
});

test('a view that loads in pages during writes, and loses its host, ends equal to the store', async () => {
  const world = new KernelWorld(64 * 1024);
  const [first, second] = [await world.host('h1'), await world.host('h2')];
  const api = world.client();
  const write = (index: number, text: string) =>
    api.apply(configMap(`c${index}`, {}, { text: text.repeat(4_000) }));
  const indexes = Array.from({ length: 60 }, (_, index) => index);
  await world.clock.until(Promise.all(indexes.map((index) => write(index, 'a'))));
  const churn = async (from: number) => {
    for (const index of indexes.slice(from, from + 30))
      await (index % 3 === 0 ? api.delete('configmaps', `c${index}`) : write(index, 'b'));
  };
  const starting = startKindHosts({ world: world.of('s'), cluster: 'spec', name: 's', definitions: [Shop] });
  const [service] = await world.clock.until(Promise.all([starting, churn(0)]));
  first.crash();
  await world.clock.until(churn(30));
  await world.clock.advance(10_000);
  const revisions = ({ view }: any) =>
    Object.fromEntries([...view.all('configmaps')].map(({ key, revision }) => [key, revision]));
  expect(Object.keys(revisions(second.kernel)).filter((key) => /\.c\d+$/.test(key))).toHaveLength(40);
  expect(revisions(service.hosts[0])).toEqual(revisions(second.kernel));
  expect(service.hosts[0]!.view.revision).toBe(second.kernel.view.revision);
});

test('owners and dependents of kinds that the service does not follow are still collected', async () => {
  const { api, run, world } = await startKinds(Shop);
  const secret = await run(api.create(SECRET));
  const metadata = { name: 'owned', ownerReferences: [referenceTo(secret)] };
  await run(api.create({ apiVersion: 'spec.dev/v1', kind: 'Shop', metadata, spec: {} }));
  const owner = await run(api.actor(Shop, 'owner').apply({}));
  await run(api.create({ ...SECRET, metadata: { name: 'kept', ownerReferences: [referenceTo(owner)] } }));
  await run(api.delete('secrets', 'key', { propagationPolicy: 'Foreground' }));
  await run(api.delete('shops', 'owner', { propagationPolicy: 'Orphan' }));
  await world.clock.advance(3_000);
  expect((await run(api.list('shops'))).items).toEqual([]);
  const { items } = await run(api.list('secrets', { namespace: 'default' }));
  expect(items.map((one) => [one.metadata.name, one.metadata.ownerReferences ?? []])).toEqual([['kept', []]]);
});

test('policies and quotas apply to the kinds of a service', async () => {
  const { api, run } = await startKinds(Shop);
  for (const object of denyPolicy('spec.dev', 'shops')) await run(api.create(object));
  const spec = { hard: { 'count/shops.spec.dev': '2' } };
  await run(api.create({ apiVersion: 'v1', kind: 'ResourceQuota', metadata: { name: 'few' }, spec }));
  await expect(run(api.actor(Shop, 'denied-shops').apply({}))).rejects.toThrow('not for ');
  const results = await run(Promise.allSettled([...'abcd'].map((name) => api.actor(Shop, name).apply({}))));
  const refusals = results.flatMap((one) => (one.status === 'rejected' ? [one.reason.message] : []));
  expect(refusals).toEqual([
    expect.stringContaining('exceeded quota'),
    expect.stringContaining('exceeded quota'),
  ]);
});

test('any parts survive encoding, and a truncated message is refused', () => {
  const random = seededRandom(7);
  for (let round = 0; round < 200; round += 1) {
    const parts = Array.from({ length: 1 + random.below(4) }, () => ({
      head: { text: `é\n${random.token(random.below(20))}` },
      data: Uint8Array.from({ length: 1 + random.below(40) }, () => random.below(256)),
    }));
    const bytes = encodeParts(parts);
    expect(decodeParts(bytes)).toEqual(parts);
    expect(() => decodeParts(bytes.subarray(0, bytes.length - 1 - random.below(8)))).toThrow('truncated');
  }
});
