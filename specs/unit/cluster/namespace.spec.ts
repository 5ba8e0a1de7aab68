// Namespace deletion: its contents are deleted, new objects are refused, and the namespace is removed last.
import { decode, encode } from '../../../messaging/envelope.ts';
import { hasCode } from '../../../schemas/errors.ts';
import { KernelWorld, podNamed } from '../../support/kernel-world.ts';

const namespace = { apiVersion: 'v1', kind: 'Namespace', metadata: { name: 'team' } };

async function setup(hosts = 1) {
  const world = new KernelWorld();
  for (let index = 1; index <= hosts; index += 1) await world.host(`h${index}`);
  const agent = await world.agent('n1');
  const api = world.client();
  await world.clock.until(api.create(namespace));
  const inTeam = (name: string) => {
    const pod = podNamed(name);
    return { ...pod, metadata: { ...pod.metadata, namespace: 'team' } };
  };
  const outcome = (work: Promise<unknown>) =>
    world.clock.until(
      work.then(
        () => undefined,
        (error) => error,
      ),
    );
  return { world, agent, api, inTeam, outcome };
}

test('a namespace always has the metadata.name label, even if it was stored without it', async () => {
  const { world, api } = await setup();
  const label = 'kubernetes.io/metadata.name';
  const selected = async () =>
    (await world.clock.until(api.list('namespaces', { labelSelector: `${label}=team` }))).items.length;
  await world.clock.until(api.patch('namespaces', 'team', { metadata: { labels: { [label]: 'other' } } }));
  expect(await selected()).toBe(1);

  const old = await world.clock.until(world.network.store('release').bucket('troupe_spec'));
  const entry = (await world.clock.until(old.get('namespaces._.team')))!;
  const record = decode(entry.value) as any;
  record.object.metadata = { ...record.object.metadata, name: 'old', uid: 'old', labels: undefined };
  await world.clock.until(old.update('namespaces._.old', encode(record), 0));
  await world.clock.advance(5_000);
  expect((await world.clock.until(api.get('namespaces', 'old'))).metadata.labels).toEqual({ [label]: 'old' });
  const { items } = await world.clock.until(api.list('namespaces', { labelSelector: `${label}=old` }));
  expect(items.map(({ metadata }) => metadata.labels)).toEqual([{ [label]: 'old' }]);
});

test.each([1, 3])("deletes a namespace's contents, then the namespace (%i hosts)", async (hosts) => {
  const { world, api, inTeam, outcome } = await setup(hosts);
  for (let index = 0; index < 5; index += 1) await world.clock.until(api.create(inTeam(`web-${index}`)));
  const settings = { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: 'c', namespace: 'team' } };
  await world.clock.until(api.create(settings));
  await world.clock.until(api.create(podNamed('elsewhere')));
  await world.clock.advance(2_000);
  const facts = world.facts();
  const deleted = await world.clock.until(api.delete('namespaces', 'team'));
  expect((deleted.status as { phase: string }).phase).toBe('Terminating');
  await world.clock.advance(20_000);
  expect(hasCode(await outcome(api.get('namespaces', 'team')), 'NOT_FOUND')).toBe(true);
  const { items } = await world.clock.until(api.list('pods'));
  expect(items.map(({ metadata }) => metadata.name)).toEqual(['elsewhere']);
  expect(facts.at(-1)).toBe('namespaces._.team.deleted');
  expect(facts.filter((fact) => /^pods\.team\..*\.deleted$/.test(fact))).toHaveLength(5);
});

test('a Terminating namespace waits for its pods, refuses new objects and allows updates', async () => {
  const { world, api, agent, inTeam, outcome } = await setup();
  await world.clock.until(api.create(inTeam('slow')));
  await world.clock.advance(2_000);
  world.network.faults = { connected: (client) => client !== 'n1' };
  world.network.refresh();
  await world.clock.until(api.delete('namespaces', 'team'));
  await world.clock.advance(30_000);
  const refused = await outcome(api.create(inTeam('late')));
  expect(hasCode(refused, 'FORBIDDEN')).toBe(true);
  expect((refused as unknown as Error).message).toBe(
    'pods "late" is forbidden: unable to create new content in namespace team because it is being terminated',
  );
  expect(await outcome(api.patch('pods', 'team/slow', { metadata: { labels: { a: 'b' } } }))).toBeUndefined();
  expect((await world.clock.until(api.get('namespaces', 'team'))).metadata.deletionTimestamp).toBeDefined();
  world.network.faults = {};
  world.network.refresh();
  await world.clock.advance(60_000);
  expect(agent.running.size).toBe(0);
  expect(hasCode(await outcome(api.get('namespaces', 'team')), 'NOT_FOUND')).toBe(true);
});

test.each(['default', 'kube-system', 'kube-public'])('%s may not be deleted', async (name) => {
  const { api, outcome } = await setup();
  const refused = await outcome(api.delete('namespaces', name));
  expect(hasCode(refused, 'FORBIDDEN')).toBe(true);
  expect((refused as unknown as Error).message).toBe(
    `namespaces "${name}" is forbidden: this namespace may not be deleted`,
  );
});

test('deletes pods before other objects, and its conditions say what it waits for', async () => {
  const { world, api, inTeam, outcome } = await setup();
  const until = <T>(work: Promise<T>) => world.clock.until(work);
  const { metadata, ...pod } = inTeam('slow');
  await until(api.create({ ...pod, metadata: { ...metadata, finalizers: ['example.dev/hold'] } }));
  await until(api.create({ apiVersion: 'v1', kind: 'Secret', metadata: { name: 's', namespace: 'team' } }));
  await until(api.delete('namespaces', 'team'));
  await world.clock.advance(4_000);
  expect((await until(api.get('pods', 'team/slow'))).metadata.deletionTimestamp).toBeUndefined();
  await world.clock.advance(60_000);
  expect(await outcome(api.get('secrets', 'team/s'))).toBeUndefined();
  const { conditions } = (await until(api.get('namespaces', 'team'))).status as any;
  expect(conditions).toHaveLength(5);
  expect(
    conditions.filter(({ status }: any) => status === 'True').map(({ message }: any) => message),
  ).toEqual([
    expect.stringMatching(
      /^Some resources are remaining: .*pods\. has 1 resource instances, secrets\. has 1/,
    ),
    'Some content in the namespace has finalizers remaining: example.dev/hold in 1 resource instances',
  ]);
  await until(api.patch('pods', 'team/slow', { metadata: { finalizers: null } }));
  await world.clock.advance(20_000);
  expect(hasCode(await outcome(api.get('namespaces', 'team')), 'NOT_FOUND')).toBe(true);
});

test('spec.finalizers keeps an empty namespace, and only the finalize subresource changes it', async () => {
  const { world, api, outcome } = await setup();
  const setFinalizers = (finalizers: string[], options = {}) =>
    world.clock.until(api.patch('namespaces', 'team', { spec: { finalizers } }, options));
  const spec = async () => (await world.clock.until(api.get('namespaces', 'team'))).spec;
  await setFinalizers([]);
  expect(await spec()).toEqual({ finalizers: ['kubernetes'] });
  await setFinalizers(['kubernetes', 'example.dev/audit'], { subresource: 'finalize' });
  await world.clock.until(api.delete('namespaces', 'team'));
  await world.clock.advance(30_000);
  expect(await spec()).toEqual({ finalizers: ['example.dev/audit'] });
  await setFinalizers([], { subresource: 'finalize' });
  expect(hasCode(await outcome(api.get('namespaces', 'team')), 'NOT_FOUND')).toBe(true);
});
