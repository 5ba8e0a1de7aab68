// Zero values are equivalent to absent fields. Objects that were stored with zero values, or before a validation rule
// existed, keep working.
import { decode, encode } from '../../../messaging/envelope.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { HeartbeatWorld } from '../../support/heartbeat-world.ts';
import { podNamed } from '../../support/kernel-world.ts';
import { activePodsOf, daemonSet, deployment, statefulSet, template } from '../../support/workloads.ts';

const ZEROS = { hostNetwork: false, priorityClassName: '', nodeSelector: {}, volumes: [] };
const withZeros = { template: { ...template(), spec: { ...template().spec, ...ZEROS } } };
const WORKLOADS: [string, (more?: object) => KubeObject][] = [
  ['deployments', (more) => deployment(1, more)],
  ['statefulsets', (more) => statefulSet(1, more)],
  ['daemonsets', daemonSet],
];

async function setup(object: KubeObject) {
  const world = await HeartbeatWorld.start(1);
  const until = (work: Promise<unknown>): Promise<any> => world.clock.until(work);
  await until(world.api.create(object));
  await world.advanceSeconds(3);
  /** Writes to the store without validation, to simulate a record from an older release. */
  const store = async (plural: string, change: (spec: any) => void, name = 'web') => {
    const key = `${plural}.default.${name}`;
    const bucket = await world.network.store('release').bucket('troupe_spec');
    const entry = await until(bucket.get(key));
    const record = decode(entry.value) as any;
    change(record.object.spec);
    await until(bucket.update(key, encode(record), entry.revision));
    await until(world.api.patch(plural, name, { metadata: { labels: { reloaded: 'yes' } } }));
    await world.advanceSeconds(5);
  };
  const pods = async () => (await activePodsOf(world)).map(({ metadata }) => metadata.uid);
  return { world, api: world.api, until, store, pods };
}

test.each(WORKLOADS)(
  '%s: zero values are not stored and do not change the generation',
  async (_plural, make) => {
    const { api, until } = await setup(make(withZeros));
    for (const more of [{}, withZeros, { minReadySeconds: 0 }]) {
      const { metadata, spec } = await until(api.replace(make(more)));
      expect([metadata.generation, spec.template.spec.hostNetwork]).toEqual([1, undefined]);
    }
    const pointer = { template: { ...template(), spec: { ...template().spec, enableServiceLinks: false } } };
    expect((await until(api.replace(make(pointer)))).metadata.generation).toBe(2);
  },
);

test.each(WORKLOADS)('%s: stored zero values cause no rollout', async (plural, make) => {
  const { world, api, until, store, pods } = await setup(make());
  await store(plural, (spec) => Object.assign(spec.template.spec, ZEROS));
  const before = await pods();
  expect(before).toHaveLength(1);
  for (const more of [{ revisionHistoryLimit: 3 }, withZeros]) {
    expect((await until(api.replace(make(more)))).spec.template.spec).toMatchObject(ZEROS);
    await world.advanceSeconds(5);
    expect(await pods()).toEqual(before);
  }
  await until(api.replace(make({ template: template('httpd') })));
  await world.advanceSeconds(5);
  expect((await activePodsOf(world)).map(({ spec }) => spec.containers[0].image)).toEqual(['httpd']);
});

test('keeps the current one of two stored ReplicaSets that differ only in zero values', async () => {
  const { world, api, until, store, pods } = await setup(deployment(1, { template: template('httpd') }));
  const [old] = (await until(api.list('replicasets'))).items;
  await until(api.replace(deployment(1)));
  await world.advanceSeconds(5);
  const before = await pods();
  const change = (spec: any) =>
    Object.assign(spec.template.spec.containers[0], { image: 'nginx', tty: false });
  await store('replicasets', change, old.metadata.name);
  expect(await pods()).toEqual(before);
});

test('a pod with stored zero values can be patched, and its fields stay immutable', async () => {
  const { api, until, store } = await setup(podNamed('web'));
  await store('pods', (spec) => Object.assign(spec, ZEROS));
  const patch = (spec: object) => until(api.patch('pods', 'web', { spec }));
  expect((await patch({ hostNetwork: null, hostPID: false })).metadata.generation).toBe(1);
  await expect(patch({ hostNetwork: true })).rejects.toThrow('pod updates may not change');
});

test("empty fields from a Go client do not count as changes to a StatefulSet's immutable fields", async () => {
  const spec = { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Gi' } } };
  const { api, until } = await setup(
    statefulSet(0, { volumeClaimTemplates: [{ metadata: { name: 'd' }, spec }] }),
  );
  const volumeClaimTemplates = [{ metadata: { name: 'd', creationTimestamp: null }, spec, status: {} }];
  const replaced = await until(api.replace(statefulSet(0, { serviceName: '', volumeClaimTemplates })));
  expect(replaced.metadata.generation).toBe(1);
});

test.each(['', null])('clusterIP: %j keeps the allocated address', async (clusterIP) => {
  const spec = { clusterIP, ports: [{ port: 80 }] };
  const { api, until } = await setup({ apiVersion: 'v1', kind: 'Service', metadata: { name: 'web' }, spec });
  const before = await until(api.get('services', 'web'));
  expect((await until(api.patch('services', 'web', { spec }))).spec).toEqual(before.spec);
});

test('an invalid stored object can be edited and deleted, but an edit cannot add validation errors', async () => {
  const { world, api, until, store } = await setup(statefulSet(0));
  const claim = { apiVersion: 'v1', kind: 'PersistentVolumeClaim', metadata: { name: 'd' } };
  const invalid = { volumeClaimTemplates: [{ ...claim, spec: { volumeMode: 'Filesystem' } }] };
  await store('statefulsets', (spec) => Object.assign(spec, invalid));
  const patch = (body: object) => until(api.patch('statefulsets', 'web', body));
  await patch({ metadata: { finalizers: ['example.dev/hold'] }, spec: { minReadySeconds: 1 } });
  await expect(patch({ spec: { replicas: -1 } })).rejects.toThrow('spec.replicas');
  await until(api.delete('statefulsets', 'web'));
  await patch({ metadata: { finalizers: null } });
  await world.advanceSeconds(1);
  await expect(until(api.create(statefulSet(0, invalid)))).rejects.toThrow(
    'spec.volumeClaimTemplates[0].spec.accessModes: Required value',
  );
});
