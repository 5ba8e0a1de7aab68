// In virtual time: the credentials of pods on servers where hosts can revoke, judged by a model of a server's checks.
import { NEVER } from '../../../actors/cluster/joining/key-holder.ts';
import { LastingKeys, MAX_KEYS, withLastingRevoked } from '../../../actors/cluster/joining/lasting-keys.ts';
import { PodCredentials, type PodSigner } from '../../../actors/cluster/joining/pod-credentials.ts';
import { revocationsOf, revokedKey, withEntries } from '../../../actors/cluster/joining/revocation.ts';
import { startAgent } from '../../../actors/node/agent/agent.ts';
import { AgentClient } from '../../../actors/node/agent/api/agent-client.ts';
import { AGENT_LIMITS } from '../../../actors/node/agent/limits.ts';
import { readPlainRecord, updatePlainRecord } from '../../../actors/runtime/index.ts';
import { simulatedDrivers } from '../../../library/simulated-node.ts';
import { coversSubject } from '../../../schemas/access/nats-grant.ts';
import type { PodCredential } from '../../../schemas/protocols/nats-identity.ts';
import { apiWorld } from '../../support/api-world.ts';

type User = Parameters<PodSigner['sign']>[0];
const SHORT = { lifetime: '20s' };

async function cluster({ canRevoke = true } = {}) {
  const { world, host, client, until } = await apiWorld();
  const { clock, cluster } = world;
  const { bucket, view } = host.kernel;
  const state = { signer: 'first', revoked: {} as Record<string, number>, clusterPushes: 0, closes: 0 };
  const startSigning = () => {
    const sign: PodSigner['sign'] = async (user) => ({
      publicKey: user.keyName,
      creds: JSON.stringify(user),
    });
    const publishRevocations = async (isClusterChanged: boolean) => {
      state.revoked = signing.revocations();
      state.clusterPushes += Number(isClusterChanged);
    };
    const signer: PodSigner = {
      id: () => state.signer,
      sign,
      signInCluster: sign,
      seedOf: (keyName) => keyName,
      connection: () => ({ servers: ['nats://10.0.0.1:4222'] }),
      ...(canRevoke && { publishRevocations }),
    };
    const signing = new PodCredentials({ ...host.kernel.world, cluster, bucket, view, signer });
    return signing;
  };
  const options = { world: world.of('n1'), cluster, node: 'n1', shards: 64 };
  const drivers = simulatedDrivers(options);
  /** By UID: what the proxy has, and the file of each pod. */
  const [kept, files] = [new Map<string, PodCredential>(), new Map<string, string>()];
  const publish = drivers.volumes.publish.bind(drivers.volumes);
  drivers.volumes.publish = (folder, given, ...rest) => {
    const creds = given.get('user.creds');
    if (creds) files.set(folder.split('/')[1]!, Buffer.from(creds.content).toString());
    return publish(folder, given, ...rest);
  };
  const natsRelay = {
    urlForPods: async (url: string) => url,
    isolate: async (uid: string, real: PodCredential) =>
      kept.set(uid, real) && { ...real, creds: real.substituteSeed! },
    connectionsOf: async () => ({ close: async () => void state.closes++ }),
  };
  const startNode = () => until(startAgent({ ...drivers, ...options, natsRelay }));
  const [signing, agent] = [startSigning(), await startNode()];
  await until(agent.ready);
  const declare = (values: Record<string, string>, name = 'app') => {
    const entries = Object.entries({ publish: 'a', ...values });
    const annotations = Object.fromEntries(entries.map(([key, value]) => [`nats.troupe.dev/${key}`, value]));
    return until(client.apply({ apiVersion: 'v1', kind: 'ServiceAccount', metadata: { name, annotations } }));
  };
  const start = async (name: string, serviceAccountName = 'app') => {
    const spec = { nodeName: 'n1', serviceAccountName, containers: [{ name: 'main', image: 'app' }] };
    const pod = await until(client.create({ apiVersion: 'v1', kind: 'Pod', metadata: { name }, spec }));
    await clock.advance(500);
    return pod.metadata.uid!;
  };
  const remove = async (name: string) => {
    await until(client.delete('pods', name, { gracePeriodSeconds: 0 }));
    await clock.advance(1_500);
  };
  const userOf = (uid: string): User => JSON.parse(kept.get(uid)?.creds ?? files.get(uid)!);
  const accepts = ({ keyName, issuedAt = clock.now() / 1_000, expiresAt = Infinity }: User) =>
    clock.now() < expiresAt && [keyName, '*'].every((key) => issuedAt > (state.revoked[key] ?? -1));
  const stopNode = () => until(agent.stop({ leavePods: true }));
  const stored = async () => revocationsOf((await until(readPlainRecord(bucket, revokedKey)))?.record);
  const askAs012 = (name: string, uid: string) =>
    until(
      new AgentClient({ ...options, limits: AGENT_LIMITS }).podCredential({
        namespace: 'default',
        name,
        uid,
      }),
    );
  const restore = () =>
    until(updatePlainRecord(bucket, revokedKey, (list) => withLastingRevoked(list, clock.now())));
  const revokeHost = () => {
    const entry = { role: 'host', name: 'h1', publicKey: 'h1', upTo: 1, until: NEVER };
    return until(updatePlainRecord(bucket, revokedKey, (list) => withEntries(list, [entry], clock.now())));
  };
  const processes = { revokeHost, restore, signing, startSigning, startNode, stopNode, askAs012 };
  return { clock, view, state, kept, files, declare, start, remove, userOf, accepts, stored, ...processes };
}

test.each([
  ['an isolated pod', SHORT, 100_000],
  ['a pod that uses actors', { ...SHORT, calls: 'carts.example.dev' }, 100_000],
  ['an exempt pod', { isolated: 'false' }, 1_900_000],
])('renewals close no connection of %s, and do not change its credential', async (_, values, ms) => {
  const { clock, state, files, kept, declare, start, userOf, accepts } = await cluster();
  await declare(values);
  const uid = await start('a');
  const read = () => [userOf(uid), files.get(uid), kept.get(uid)?.actors?.creds];
  const first = read();
  await clock.advance(ms);
  expect([state.closes, accepts(userOf(uid)), userOf(uid).expiresAt, read()]).toEqual([
    0,
    true,
    undefined,
    first,
  ]);
});

test.each([
  ['on servers where hosts cannot revoke', false, SHORT],
  ['of an exempt account with a lifetime', true, { ...SHORT, isolated: 'false' }],
])('credentials %s expire, and the node closes connections before that', async (_, canRevoke, values) => {
  const { clock, state, declare, start, userOf, accepts } = await cluster({ canRevoke });
  await declare(values);
  const uid = await start('a');
  const first = userOf(uid);
  await clock.advance(19_000);
  expect(state.closes).toBe(1);
  await clock.advance(2_000);
  expect([accepts(first), accepts(userOf(uid))]).toEqual([false, true]);
});

test('a revoked credential never works again, and the list grows only with the pods that run at one time', async () => {
  const { clock, view, state, declare, start, remove, userOf, accepts, stored } = await cluster();
  await declare({});
  const steady = userOf(await start('steady'));
  const ended: User[] = [];
  for (let index = 0; index < 12; index += 1) {
    const user = userOf(await start(`job-${index}`));
    expect([accepts(user), ended.filter(accepts)]).toEqual([true, []]);
    await remove(`job-${index}`);
    ended.push(user);
    expect([accepts(steady), ended.filter(accepts)]).toEqual([true, []]);
    await clock.advance(20_000);
  }
  expect([Object.keys(state.revoked).length, view.count('podcredentials'), state.clusterPushes]).toEqual([
    3, 1, 0,
  ]);
  // A host of 0.12 knows only the stored list.
  expect(Object.fromEntries((await stored()).map((one) => [one.publicKey, one.upTo]))).toEqual(state.revoked);
});

test('a new host revokes what ended while none ran, and sends the list also when no pod is left', async () => {
  const { clock, state, signing, startSigning, declare, start, remove, userOf, accepts } = await cluster();
  await declare({ calls: 'carts.example.dev' });
  const user = userOf(await start('a'));
  signing.stop();
  await remove('a');
  for (const clusterPushes of [1, 2]) {
    state.revoked = {};
    const next = startSigning();
    await clock.advance(2_000);
    expect([accepts(user), state.clusterPushes]).toEqual([false, clusterPushes]);
    next.stop();
  }
});

test('two hosts give no key to two pods, and exempt pods have keys of their own', async () => {
  const { clock, startSigning, declare, start, remove, userOf } = await cluster();
  startSigning();
  await declare({});
  await declare({ isolated: 'false' }, 'exempt');
  const exempt = userOf(await start('exempt', 'exempt'));
  await remove('exempt');
  await clock.advance(70_000);
  const uids = await Promise.all([...'abcdefgh'].map((name) => start(name)));
  expect(new Set([exempt, ...uids.map(userOf)].map(({ keyName }) => keyName)).size).toBe(9);
});

test('less access is revoked within 10 s, more access when it lapses, and the pod keeps its substitute', async () => {
  const { clock, view, state, files, declare, start, userOf, accepts } = await cluster();
  await declare({ lifetime: '1m' });
  const uid = await start('a');
  const [narrow, substitute] = [userOf(uid), files.get(uid)];
  await declare({ lifetime: '1m', publish: 'a, b' });
  await clock.advance(20_000);
  const wide = userOf(uid);
  expect([state.closes, accepts(narrow), wide.permissions.publish.at(-1)]).toEqual([1, true, 'b']);
  await declare({ lifetime: '1m', publish: 'a, c' });
  await clock.advance(4_000);
  expect([state.closes, accepts(wide)]).toEqual([2, true]);
  await clock.advance(6_000);
  expect([narrow, wide, userOf(uid)].map(accepts)).toEqual([true, false, true]);
  await clock.advance(100_000);
  expect([narrow, wide, userOf(uid)].map(accepts)).toEqual([false, false, true]);
  expect([state.closes, files.get(uid), view.count('podcredentials')]).toEqual([2, substitute, 1]);
});

test('a new signing key reaches the connections, and a new agent closes none', async () => {
  const { clock, state, signing, stopNode, startNode, declare, start } = await cluster();
  await declare({});
  await start('a');
  await stopNode();
  await startNode();
  await clock.advance(20_000);
  expect(state.closes).toBe(0);
  state.signer = 'second';
  signing.updateSoon();
  await clock.advance(10_000);
  expect(state.closes).toBe(1);
});

test('the credentials of a node that stops renewing are revoked, and it gets new ones when it returns', async () => {
  const { clock, view, stopNode, startNode, declare, start, userOf, accepts } = await cluster();
  await declare(SHORT);
  const uid = await start('a');
  const first = userOf(uid);
  await stopNode();
  await clock.advance(60_000);
  expect(accepts(first)).toBe(true);
  await clock.advance(22_000);
  expect([accepts(first), view.count('podcredentials')]).toEqual([false, 0]);
  await startNode();
  await clock.advance(2_000);
  expect([first, userOf(uid)].map(accepts)).toEqual([false, true]);
});

test('access that returns does not bring back a revoked credential', async () => {
  const { clock, view, stopNode, startNode, declare, start, userOf, accepts } = await cluster();
  await declare({});
  const uid = await start('a');
  const first = userOf(uid);
  await stopNode();
  await declare({ publish: 'b' });
  await clock.advance(10_000);
  await declare({});
  await clock.advance(2_000);
  expect([accepts(first), view.count('podcredentials')]).toEqual([false, 1]);
  await startNode();
  await clock.advance(2_000);
  expect([accepts(first), accepts(userOf(uid)), view.count('podcredentials')]).toEqual([false, true, 1]);
});

test('the restore of a lost store ends the credentials that it has no record of, and running pods get new ones', async () => {
  const { clock, state, restore, declare, start, userOf, accepts } = await cluster();
  await declare({});
  const uid = await start('a');
  const first = userOf(uid);
  const unrecorded = { ...first, keyName: 'exempt-7' };
  const service = { ...first, keyName: 'service', issuedAt: clock.now() / 1_000 - 365 * 86_400 };
  await restore();
  const next = userOf(await start('b'));
  await clock.advance(2_000);
  expect([first, unrecorded, service, userOf(uid), next].map(accepts)).toEqual([
    false,
    false,
    true,
    true,
    true,
  ]);
  expect(state.clusterPushes).toBe(1);
});

test('an outage of the hosts that is longer than the lifetime closes no connection', async () => {
  const { clock, state, signing, startSigning, declare, start, userOf, accepts } = await cluster();
  await declare(SHORT);
  const first = userOf(await start('a'));
  signing.stop();
  await clock.advance(100_000);
  startSigning();
  await clock.advance(70_000);
  expect([state.closes, accepts(first)]).toEqual([0, true]);
});

test('an agent of 0.12 gets a credential that expires, with the inbox and the key from which it derives the substitute', async () => {
  const { kept, askAs012, declare, start } = await cluster();
  await declare({});
  const uid = await start('a');
  const { creds, inboxPrefix } = (await askAs012('a', uid)).credential!;
  const expected = { keyName: kept.get(uid)!.substituteSeed, expiresAt: expect.any(Number) };
  expect([inboxPrefix, JSON.parse(creds)]).toMatchObject([`_INBOX.${uid}`, expected]);
});

test('a credential that expires is revoked with its pod, and forgotten after its expiry', async () => {
  const { clock, view, state, declare, start, remove, userOf } = await cluster();
  await declare({ ...SHORT, isolated: 'false' });
  const { keyName, expiresAt } = userOf(await start('a'));
  await remove('a');
  expect([state.revoked, state.clusterPushes]).toEqual([{ [keyName]: Math.ceil(expiresAt! / 1_000) }, 0]);
  await clock.advance(60_000);
  expect(view.count('podcredentials')).toBe(1);
  await clock.advance(40_000);
  expect(view.count('podcredentials')).toBe(0);
});

test('a host that has stopped neither issues nor revokes', async () => {
  const { clock, state, signing, askAs012, declare, start, remove } = await cluster();
  await declare({});
  const uid = await start('a');
  signing.stop();
  await expect(askAs012('a', uid)).rejects.toMatchObject({ code: 'UNAVAILABLE' });
  await remove('a');
  await clock.advance(20_000);
  expect(state.revoked).toEqual({});
});

test("a running pod keeps its way to connect when its account's exemption changes", async () => {
  const { clock, view, kept, declare, start, userOf } = await cluster();
  await declare({});
  const uid = await start('a');
  await declare({ isolated: 'false' });
  await clock.advance(3_000);
  expect([kept.get(uid)!.isIsolated, userOf(uid).keyName, view.count('podcredentials')]).toEqual([
    false,
    'isolated-0',
    1,
  ]);
});

test('the revocation of a machine is not among those of pods', async () => {
  const { clock, signing, revokeHost } = await cluster();
  await revokeHost();
  await clock.advance(2_000);
  expect(signing.revocations()).toEqual({});
});

test('a full pool has no key', () => {
  const clock = { now: () => 2e12, monotonic: () => 0 };
  const keys = new LastingKeys({ view: { get() {}, onEach() {} }, clock } as never);
  const claimed = Array.from({ length: MAX_KEYS + 1 }, () => keys.keyFor('uid', 'grant', 'isolated')?.name);
  expect([new Set(claimed).size, claimed.at(-1)]).toEqual([MAX_KEYS + 1, undefined]);
});

test("a pod that uses streams may subscribe to the inboxes of its account's pods, and of no others", async () => {
  const { kept, declare, start, userOf } = await cluster();
  for (const name of ['app', 'other']) await declare({ streams: 'ORDERS' }, name);
  await declare({}, 'plain');
  const accounts = ['app', 'app', 'other', 'plain', 'plain'];
  const uids = await Promise.all(accounts.map((account, index) => start(`p${index}`, account)));
  const reads = (reader: string) =>
    uids.map((uid) =>
      Number(
        userOf(reader).permissions.subscribe.some((one) =>
          coversSubject(one, `${kept.get(uid)!.inboxPrefix}.x`),
        ),
      ),
    );
  expect(uids.map((uid) => reads(uid).join(''))).toEqual(['11000', '11000', '00100', '00010', '00001']);
});

test('the proxy learns whether another pod serves while one reconnects', async () => {
  const { clock, kept, declare, start } = await cluster({ canRevoke: false });
  await declare(SHORT);
  await declare(SHORT, 'other');
  const uids = [await start('a'), await start('b'), await start('c', 'other')];
  await clock.advance(19_000);
  expect(uids.map((uid) => kept.get(uid)!.isOnlyReplica)).toEqual([false, false, true]);
});
