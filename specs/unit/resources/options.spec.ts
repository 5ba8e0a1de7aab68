// Every option of every verb is either honoured or rejected.
import { HEADER_OPTIONS } from '../../../messaging/verb-options.ts';
import { apiWorld, configMap } from '../../support/api-world.ts';
import { podNamed } from '../../support/kernel-world.ts';

let api: Awaited<ReturnType<typeof apiWorld>>;
beforeEach(async () => {
  api = await apiWorld();
  await api.until(api.client.apply([configMap('a'), podNamed('a')]));
});
const refused = { code: 'BAD_REQUEST' };

async function expectUntouched(): Promise<void> {
  for (const path of ['configmaps/a', 'pods/a']) {
    expect((await api.ask('get', path)).metadata.deletionTimestamp).toBeUndefined();
  }
}

test.each([[true], ['All'], [['All']]])(
  'dryRun %j prevents a delete and an eviction, in the header or in the body',
  async (value) => {
    const options = { dryRun: value as boolean };
    await api.ask('delete', 'configmaps/a', {}, options);
    await api.ask('delete', 'configmaps/a', { dryRun: false }, options);
    await api.ask('delete', 'configmaps/a', options, { dryRun: [] });
    await api.ask('evict', 'pods/a', options);
    await api.ask('evict', 'pods/a', {}, { deleteOptions: options });
    await api.until(api.client.delete('cm', 'a', options));
    await api.until(api.client.pod('a').delete(options));
    await api.until(api.client.evict('a', options));
    await expectUntouched();
  },
);

test.each([
  { dryrun: true },
  { dryRun: ['all'] },
  { dryRun: ['', 'All'] },
  { preconditions: { UID: 'x' } },
  'All',
])('rejects the invalid DeleteOptions %j', async (body) => {
  await expect(api.ask('delete', 'configmaps/a', {}, body)).rejects.toMatchObject(refused);
  await expect(api.ask('evict', 'pods/a', {}, { deleteOptions: body })).rejects.toMatchObject(refused);
  await expect(api.ask('evict', 'pods/a', {}, body)).rejects.toMatchObject(refused);
  await expectUntouched();
});

test('checks preconditions in the header and in the body', async () => {
  const stale = { resourceVersion: '1' };
  const conflict = { code: 'CONFLICT' };
  for (const verb of ['delete', 'evict']) {
    await expect(api.ask(verb, 'pods/a', { preconditions: stale })).rejects.toMatchObject(conflict);
  }
  for (const verb of ['apply', 'replace', 'patch']) {
    await expect(api.ask(verb, 'configmaps/a', stale, configMap('a'))).rejects.toMatchObject(conflict);
  }
  await expect(api.ask('patch', 'configmaps/a', {}, { metadata: stale })).rejects.toMatchObject(conflict);
});

test('honours orphanDependents in a delete, and a label selector in the body of a list', async () => {
  expect((await api.ask('list', 'pods', {}, { labelSelector: 'x=y' })).items).toEqual([]);
  const { metadata } = await api.ask('delete', 'configmaps/a', {}, { orphanDependents: true });
  expect(metadata.finalizers).toEqual(['orphan']);
});

test('a dry run of scale changes nothing', async () => {
  const labels = { app: 'a' };
  const template = { metadata: { labels }, spec: podNamed('a').spec };
  const spec = { replicas: 0, selector: { matchLabels: labels }, template };
  await api.ask('create', 'deployments/a', {}, { apiVersion: 'apps/v1', kind: 'Deployment', spec });
  expect((await api.until(api.client.scale('deploy', 'a', 3, { dryRun: true }))).spec).toEqual({
    replicas: 3,
  });
  expect((await api.ask('get', 'deployments/a')).spec.replicas).toBe(0);
});

test('every verb and client method rejects an unknown option by name', async () => {
  const { client } = api;
  const typo = { typo: true } as never;
  for (const verb of [...Object.keys(HEADER_OPTIONS), 'why'].filter((verb) => verb !== 'watch')) {
    const path = verb === 'failures' ? 'pods' : 'pods/a';
    await expect(api.ask(verb, path, typo)).rejects.toThrow('unknown option "typo"');
  }
  expect(await api.watch('pods', typo)).toEqual(['BAD_REQUEST']);
  const calls: (() => Promise<unknown>)[] = [
    () => client.apply(configMap('b'), typo),
    () => client.patch('cm', 'a', {}, typo),
    () => client.delete('cm', 'a', typo),
    () => client.evict('a', typo),
    () => client.scale('deploy', 'a', 1, typo),
    () => client.get('cm', 'a', typo),
    () => client.list('cm', typo),
    async () => client.watch('cm', typo),
    () => client.usage('pods', typo),
    () => client.logs('a', typo)[Symbol.asyncIterator]().next(),
    () => client.exec('a', ['true'], typo),
    () => client.attach('a', typo),
    () => client.portForward('a', 80, typo),
  ];
  for (const call of calls) await expect(api.until(call())).rejects.toThrow('unknown option "typo"');
  await expect(api.ask('list', 'pods', { labelSelector: { a: 'b' } })).rejects.toThrow('must be a string');
});
