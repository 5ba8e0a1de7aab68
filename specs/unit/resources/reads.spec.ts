// Reads without a confirmed leader: they fail, except that a recently confirmed view answers `resourceVersion=0`.
import { RECENT_MS } from '../../../actors/runtime/store/view/freshness.ts';
import { hasCode } from '../../../schemas/errors.ts';
import { apiWorld, configMap } from '../../support/api-world.ts';
import { KernelWorld, podNamed } from '../../support/kernel-world.ts';

const STALE_WARNING = /^the store is not responding: serving cached data at resource version \d+$/;

/** A host with one pod, and a store that no longer answers reads. */
async function leaderless() {
  const world = new KernelWorld();
  await world.host('h1');
  const warnings: string[] = [];
  const client = world.client('client', (warning) => warnings.push(warning));
  const created = await world.clock.until(client.create(podNamed('web')));
  await world.clock.advance(100);
  world.network.faults = { onRead: () => 'lose' };
  return { world, client, warnings, made: created };
}

const codeOf = (promise: Promise<unknown>) =>
  promise.then(
    () => 'answered',
    (error: unknown) => (hasCode(error, 'UNAVAILABLE', 'TIMEOUT', 'NOT_FOUND') ? error.code : String(error)),
  );

describe.each(['lose', 'before'] as const)('when store reads have the fault %s', (fate) => {
  async function partitionedHost() {
    const api = await apiWorld();
    const { resourceVersion } = (await api.until(api.client.create(configMap('a')))).metadata;
    await api.ask('list', 'events');
    await api.ask('list', 'configmaps');
    api.world.network.faults = { onRead: () => fate };
    return { ...api, resourceVersion };
  }

  test.each([
    ['get', 'configmaps/a'],
    ['get', 'configmaps/missing'],
    ['list', 'configmaps'],
    ['history', 'configmaps/a'],
    ['inspect', 'configmaps/a'],
    ['list', 'events'],
    ['get', 'events/missing'],
    ['usage', 'pods'],
    ['why', 'pods/missing'],
    ['scale', 'deployments/missing'],
    ['measure', 'persistentvolumeclaims/missing'],
  ])('%s %s fails', async (verb, path) => {
    const { ask } = await partitionedHost();
    expect(['UNAVAILABLE', 'TIMEOUT']).toContain(await codeOf(ask(verb, path)));
  });

  test('reads at a revision fail', async () => {
    const { ask, resourceVersion } = await partitionedHost();
    for (const options of [{ resourceVersion }, { asOf: resourceVersion }]) {
      expect(['UNAVAILABLE', 'TIMEOUT']).toContain(await codeOf(ask('get', 'configmaps/a', options)));
      expect(['UNAVAILABLE', 'TIMEOUT']).toContain(await codeOf(ask('list', 'configmaps', options)));
    }
  });

  test('resourceVersion=0 is served with a warning, until the last confirmation is too old', async () => {
    const { world, client, until, ask } = await partitionedHost();
    const options = { resourceVersion: '0' };
    const id = { plural: 'configmaps', namespace: 'default', name: 'a' };
    expect(await until(client.raw.ask('get', id, { options }))).toMatchObject({
      value: { metadata: { name: 'a' } },
      warnings: [expect.stringMatching(STALE_WARNING)],
    });
    expect((await ask('list', 'configmaps/a', options)).items).toHaveLength(1);
    await world.clock.advance(RECENT_MS + 1);
    expect(['UNAVAILABLE', 'TIMEOUT']).toContain(await codeOf(ask('list', 'configmaps', options)));
  });

  test('a new watch is rejected, and an open one closes', async () => {
    const { world, watch } = await partitionedHost();
    const { faults } = world.network;
    world.network.faults = {};
    const open = await watch('configmaps', { sendInitialEvents: false });
    world.network.faults = faults;
    const refused = await watch('configmaps', {});
    await world.clock.advance(15_000);
    expect([open, refused]).toEqual([['UNAVAILABLE'], ['UNAVAILABLE']]);
  });
});

test('never answers NOT_FOUND from the view while the store is unavailable', async () => {
  const { world, client, warnings } = await leaderless();
  const absent = codeOf(client.get('pods', 'default/other'));
  expect(['UNAVAILABLE', 'TIMEOUT']).toContain(await world.clock.until(absent));
  expect(warnings).toEqual([]);
});

test('serves reads without warnings once the store is available again', async () => {
  const { world, client, warnings } = await leaderless();
  world.network.faults = {};
  await world.clock.until(client.get('pods', 'default/web'));
  expect(await world.clock.until(codeOf(client.get('pods', 'default/other')))).toBe('NOT_FOUND');
  expect(warnings).toEqual([]);
});

test('repeats a read that a former leader answered with a stale value', async () => {
  const { world, client, warnings, made: created } = await leaderless();
  let observed = 0;
  world.network.faults = {
    onRead: () => {
      observed += 1;
      return observed <= 3 ? 'before' : 'ok';
    },
  };
  const found = await world.clock.until(client.get('pods', 'default/web'));
  expect([observed, found.metadata.uid]).toEqual([4, created.metadata.uid]);
  expect(warnings).toEqual([]);
});

test('a host whose view lags catches up before it lists', async () => {
  const { world, client, warnings } = await leaderless();
  world.network.faults = { onWatch: () => ({ delayMs: 2_500 }) };
  await world.clock.until(client.delete('pods', 'default/web', { gracePeriodSeconds: 0 }));
  expect((await world.clock.until(client.list('pods'))).items).toEqual([]);
  expect(warnings).toEqual([]);
});

test('a self-fenced host does not answer a get from its view', async () => {
  const { world, client, warnings } = await leaderless();
  world.network.faults = {
    onRead: () => 'lose',
    onMessage: (from, to, subject) =>
      from === 'h1' && to === 'h1' && subject.includes('.host.') ? 'drop' : 'deliver',
  };
  await world.clock.advance(10_000);
  expect(['UNAVAILABLE', 'TIMEOUT']).toContain(
    await world.clock.until(codeOf(client.get('pods', 'default/web'))),
  );
  expect(warnings).toEqual([]);
});

test('a self-fenced host does not forward writes to mailboxes', async () => {
  const { world, client } = await leaderless();
  world.network.faults = {};
  await world.host('h2');
  await world.clock.advance(10_000);
  const observed: string[] = [];
  world.network.faults = {
    onMessage: (from, to, subject) => {
      if (from === 'h1' && subject.includes('.mail.')) observed.push(subject);
      return from === 'h1' && to === 'h1' && subject.includes('.host.') ? 'drop' : 'deliver';
    },
  };
  await world.clock.advance(3_600);
  for (let number = 0; number < 20; number += 1) {
    await world.clock.until(client.create(podNamed(`late-${number}`)));
  }
  expect(observed).toEqual([]);
});
