// A grant in a namespace reads nothing of a deleted namespace of the same name. Stored facts need a real nats-server:
// see specs/system/access.spec.ts.
import { createMachine } from 'xstate';
import { defineKind, encodeContinueToken } from '../../../actors/resources/index.ts';
import { changesAfter } from '../../../actors/user-kinds/hosting/feed-handler.ts';
import { relayStoreRequest } from '../../../actors/user-kinds/hosting/store-relay.ts';
import { startKindHosts } from '../../../actors/user-kinds/kind-hosts.ts';
import { clientOf } from '../../../client/index.ts';
import { apiWorld, configMap } from '../../support/api-world.ts';
import { grantOf, rule } from '../../support/rbac.ts';

const namespace = 'preview';
const NAMESPACE = { apiVersion: 'v1', kind: 'Namespace', metadata: { name: namespace } };
const READ = rule('get list watch', 'configmaps secrets events namespaces');
const NO_GRANT = { kinds: [], owns: [], watches: [], sends: [], publish: [], streams: [] };
const userNamed = (username: string) => ({ username, groups: [] });

/** `ann` has a grant in the second namespace, and `auditor` one in the cluster. All former values contain "first". */
async function secondOwner(namespaceChanges: number) {
  const { world, host, client, until } = await apiWorld();
  const write = (name: string, value: string) =>
    until(client.apply({ ...configMap(name, { value }), metadata: { name, namespace } }));
  const record = (name: string) => {
    const event = { apiVersion: 'v1', kind: 'Event', metadata: { name, namespace }, reason: name };
    return until(client.create({ ...event, involvedObject: { kind: 'ConfigMap', namespace, name: 'app' } }));
  };
  await until(client.create({ ...NAMESPACE, metadata: { name: namespace, labels: { team: 'first' } } }));
  await until(client.raw.ask('inspect', { plural: 'configmaps', namespace, name: 'app' }));
  // The host follows Events from the first read.
  await until(client.list('events'));
  const before = Number((await until(client.list('configmaps'))).metadata.resourceVersion);
  await until(
    client.create({ apiVersion: 'v1', kind: 'Secret', metadata: { name: 'first-key', namespace } }),
  );
  await write('first-only', 'first');
  await write('app', 'first');
  const former = Number((await until(client.get('configmaps', `${namespace}/app`))).metadata.resourceVersion);
  const formerTime = new Date(world.clock.now()).toISOString();
  const event = await record('first-event');
  await world.clock.advance(1_000);
  await until(client.delete('namespaces', namespace));
  await world.clock.advance(5_000);
  await until(client.create(NAMESPACE));
  await world.clock.advance(1_000);
  await until(client.apply([...grantOf('ann', [READ], namespace), ...grantOf('auditor', [READ])]));
  await write('app', 'second');
  const own = Number((await until(client.get('configmaps', `${namespace}/app`))).metadata.resourceVersion);
  await record('second-event');
  for (let change = 0; change < namespaceChanges; change += 1)
    await until(client.patch('namespaces', namespace, { metadata: { labels: { change: `n${change}` } } }));
  await write('app', 'third');
  const rawOf = (user: string) =>
    clientOf({ ...client.raw.requester, cluster: 'spec', onBehalfOf: userNamed(user) }).raw;
  const idOf = (path: string) => {
    const [plural = '', name = ''] = path.split('/');
    return { plural, namespace: plural === 'namespaces' ? '' : namespace, name };
  };
  const describeError = ({ code, message }: { code: string; message: string }) => `${code} ${message}`;
  /** Resolves to the reply or the error, as text. */
  const read = (user: string, verb: string, path: string, options?: object): Promise<string> =>
    until(rawOf(user).ask(verb, idOf(path), { options })).then(
      ({ value }) => JSON.stringify(value),
      describeError,
    );
  const watch = async (user: string, path: string, resourceVersion: number) => {
    const seen: string[] = [];
    const signal = new AbortController();
    const criteria = { resourceVersion: String(resourceVersion), signal: signal.signal };
    const follow = async () => {
      for await (const one of rawOf(user).changes(idOf(path), criteria)) seen.push(JSON.stringify(one));
    };
    follow().catch((error) => seen.push(describeError(error)));
    await world.clock.advance(100);
    signal.abort();
    return seen.join('\n');
  };
  const eventRevision = Number(event.metadata.resourceVersion);
  return { world, host, until, read, watch, before, former, formerTime, own, eventRevision };
}

describe.each([
  ['is unchanged', 0],
  ['has changed', 1],
  ['has changed so often that its creation is not retained', 70],
])('if the namespace %s', (_, changes) => {
  let world: Awaited<ReturnType<typeof secondOwner>>;
  beforeAll(async () => {
    world = await secondOwner(changes);
  });

  test('only a grant in the cluster reads the former objects', async () => {
    const { read, former, formerTime, eventRevision } = world;
    const reads: [verb: string, path: string, options?: object][] = [
      ['history', 'configmaps/app'],
      ['history', 'configmaps/app', { since: former - 1 }],
      ['get', 'configmaps/app', { asOf: former }],
      ['get', 'configmaps/app', { asOf: formerTime }],
      ['get', 'configmaps/app', { resourceVersion: String(former) }],
      ['get', 'configmaps/app', { resourceVersion: String(former + 1) }],
      ['list', 'configmaps', { asOf: former }],
      ['list', 'configmaps', { asOf: formerTime }],
      ['list', 'configmaps', { resourceVersion: String(former), resourceVersionMatch: 'Exact' }],
      ['list', 'configmaps', { continue: encodeContinueToken('configmaps.a', former) }],
      ['list', 'configmaps', { continue: `past.${encodeContinueToken('configmaps.a', former)}` }],
      ['list', 'secrets', { asOf: former }],
      ['list', 'events'],
      ['list', 'events', { resourceVersion: '0' }],
      ['list', 'events', { resourceVersion: String(eventRevision), resourceVersionMatch: 'Exact' }],
    ];
    if (changes < 64) reads.push(['get', 'namespaces/preview', { asOf: former }]);
    for (const request of reads) {
      // The diffs of a history have no values of a creation, but its first change has the former revision.
      const leak = request[0] === 'history' ? `"revision":"${former}"` : 'first';
      expect([request, await read('auditor', ...request)]).toEqual([request, expect.stringContaining(leak)]);
      expect([request, await read('ann', ...request)]).toEqual([request, expect.not.stringContaining(leak)]);
    }
    for (const request of [
      ['history', 'configmaps/first-only'],
      ['get', 'events/first-event'],
      ['get', 'events/first-event', { resourceVersion: '0' }],
      ['get', 'events/first-event', { resourceVersion: String(eventRevision) }],
    ] as [string, string, object?][])
      expect([await read('auditor', ...request), await read('ann', ...request)]).toEqual([
        expect.stringMatching(/^\{/),
        expect.stringMatching(/^NOT_FOUND/),
      ]);
  });

  test('a watch from before the namespace is too old, and one of Events skips the former ones', async () => {
    const { watch, before, eventRevision } = world;
    expect(await watch('auditor', 'configmaps', before)).toContain('first');
    expect(await watch('ann', 'configmaps', before)).toMatch(/^GONE too old resource version/);
    const events = await watch('ann', 'events', eventRevision - 1);
    expect([events.includes('first-event'), events.includes('second-event')]).toEqual([false, true]);
  });

  test('the recorded messages of the former actor are left out', async () => {
    const revisions = async (user: string) =>
      JSON.parse(await world.read(user, 'inspect', 'configmaps/app')).owner.messages.map(
        (one: any) => one.revision,
      );
    expect(await revisions('auditor')).toContain(world.former);
    expect(Math.min(...(await revisions('ann')).filter(Boolean))).toBe(world.own);
  });

  test("a service's feed from before the namespace is too old", async () => {
    const { host, until, before } = world;
    const grant = { ...NO_GRANT, watches: ['configmaps'], namespace };
    const caller = { credential: 'ann', user: userNamed('ann'), grant };
    const part = { head: { plurals: ['configmaps'], after: before } };
    await expect(
      until(changesAfter(host.kernel, caller, part, new AbortController().signal)),
    ).rejects.toMatchObject({ code: 'GONE' });
  });

  test('the grant reads the past of its own objects', async () => {
    const { read, own } = world;
    expect(JSON.parse(await read('ann', 'history', 'configmaps/app'))).toMatchObject({
      complete: true,
      changes: [{ type: 'ADDED', revision: String(own) }, { type: 'MODIFIED' }],
    });
    expect(await read('ann', 'get', 'configmaps/app', { resourceVersion: String(own) })).toContain('second');
    expect(await read('ann', 'list', 'configmaps', { asOf: own })).toContain('second');
    expect(await read('ann', 'list', 'events')).toContain('second-event');
    if (changes < 64) expect(await world.watch('ann', 'configmaps', own)).toContain('third');
  });
});

test('a service that hosts a kind reads only the deletion of a former actor', async () => {
  const { world, host, client, until } = await apiWorld();
  const Thing = defineKind({ kind: 'Thing', machine: createMachine({}) });
  await until(startKindHosts({ world: world.of('s1'), cluster: 'spec', name: 's1', definitions: [Thing] }));
  const { apiVersion, plural } = Thing.kind;
  const create = async () => {
    await until(client.create(NAMESPACE));
    const thing = await until(
      client.create({ apiVersion, kind: 'Thing', metadata: { name: 'a', namespace } }),
    );
    return Number(thing.metadata.resourceVersion);
  };
  const former = await create();
  await until(client.delete('namespaces', namespace));
  await world.clock.advance(10_000);
  const own = await create();
  const { bucket } = host.kernel;
  const buckets = { objects: bucket, leases: bucket, events: bucket };
  const key = `${plural}.${namespace}.a`;
  const ask = (scope: string | undefined, method: string, revision = 0) => {
    const grant = { ...NO_GRANT, kinds: [plural], namespace: scope };
    const part = { head: { bucket: 'objects', method, key, revision }, data: new Uint8Array() };
    return until(
      relayStoreRequest(host.kernel, buckets, { credential: 'ann', user: userNamed('ann'), grant }, part),
    );
  };
  expect(await ask(undefined, 'getRevision', former)).toHaveLength(1);
  expect(await ask(namespace, 'getRevision', former)).toEqual([]);
  expect(await ask(namespace, 'getRevision', own)).toHaveLength(1);
  const deletion = (await until(bucket.history(key))).find(({ operation }) => operation === 'delete')!;
  expect(await ask(namespace, 'revisions')).toEqual([{ head: [deletion.revision, own] }]);
});

test('the owner of a namespace that comes back with the store reads nothing of the later one', async () => {
  const { world, client, until } = await apiWorld();
  const app = { plural: 'configmaps', namespace, name: 'app' };
  const write = async (value: string) => {
    const event = { apiVersion: 'v1', kind: 'Event', metadata: { name: value, namespace }, reason: value };
    await until(client.create({ ...event, involvedObject: { kind: 'ConfigMap', namespace, name: 'app' } }));
    await until(client.apply({ ...configMap('app', { value }), metadata: { name: 'app', namespace } }));
    return until(client.get('configmaps', `${namespace}/app`));
  };
  await until(client.create(NAMESPACE));
  await until(client.apply([...grantOf('ann', [READ], namespace), ...grantOf('auditor', [READ])]));
  await until(client.raw.ask('inspect', app));
  await write('first');
  const goBack = world.network.buckets.get('troupe_spec')!.mark();
  await until(client.delete('namespaces', namespace));
  await world.clock.advance(5_000);
  await until(client.create(NAMESPACE));
  const later = (await write('second')).metadata.resourceVersion!;
  await world.clock.advance(2_000);
  goBack();
  await until(client.create(configMap('next')));
  await world.clock.advance(15_000);
  await write('third');
  const rawOf = (user: string) =>
    clientOf({ ...client.raw.requester, cluster: 'spec', onBehalfOf: userNamed(user) }).raw;
  const read = (user: string, verb: string, id: typeof app, options?: object) =>
    until(rawOf(user).ask(verb, id, { options })).then(
      ({ value }) => JSON.stringify(value),
      ({ code }) => code,
    );
  const events = { plural: 'events', namespace, name: '' };
  expect(await read('auditor', 'list', events)).toContain('second');
  expect((await read('ann', 'list', events)).match(/"reason":"\w+"/g)).toEqual(['"reason":"third"']);
  expect(await read('ann', 'get', { ...events, name: 'second' })).toBe('NOT_FOUND');
  expect(await read('ann', 'get', app, { asOf: Number(later) })).toBe('GONE');
  expect(await read('ann', 'history', app)).toMatch(/^(?!.*second).*third/);
  expect(await read('ann', 'inspect', app)).not.toContain(`"revision":${later}`);
  const changes = rawOf('ann').changes({ ...app, name: '' }, { resourceVersion: String(Number(later) - 1) });
  await expect(until(changes[Symbol.asyncIterator]().next())).rejects.toMatchObject({ code: 'GONE' });
});
