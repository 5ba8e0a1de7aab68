// NATS identities in virtual time: the declaration, who may make it, and the life of a pod's credential.

import { activeCredential } from '../../../actors/access/credentials.ts';
import { PodCredentials } from '../../../actors/cluster/joining/pod-credentials.ts';
import { type Agent, type AgentOptions, startAgent } from '../../../actors/node/agent/agent.ts';
import { AgentClient } from '../../../actors/node/agent/api/agent-client.ts';
import { AGENT_LIMITS } from '../../../actors/node/agent/limits.ts';
import type { ContainerConfig } from '../../../actors/node/ports/runtime.ts';
import { clientOf } from '../../../client/index.ts';
import type { SimulatedRuntime } from '../../../drivers/simulated/runtime.ts';
import type { MemoryVolumes } from '../../../drivers/volumes/memory.ts';
import { type Cluster, startCluster } from '../../../library/cluster.ts';
import { simulatedDrivers } from '../../../library/simulated-node.ts';
import { ManualClock } from '../../../messaging/memory/manual-clock.ts';
import { grantOf, rule } from '../../support/rbac.ts';
import { suspend } from '../../support/suspend.ts';

const manualClock = new ManualClock();
let cluster: Cluster;
let options: AgentOptions;
let agent: Agent;
let signing: PodCredentials;
let signerId = 'first';
let server = 'nats://127.0.0.1:4222';
const events: string[] = [];
/** The revoked keys, as the servers have them. */
let revoked: string[] = [];
const runs = new Map<string, ContainerConfig[]>();
const kernel = () => cluster.hosts[0]!.kernel;

/** Work outside the cluster's client does not move its virtual time. */
async function settle<T>(work: Promise<T>): Promise<T> {
  await Promise.allSettled([work, cluster.advance('2s')]);
  return work;
}

function startSigning({ hasClusterKey = true } = {}): void {
  const { world, bucket, view } = kernel();
  const signer: ConstructorParameters<typeof PodCredentials>[0]['signer'] = {
    id: () => signerId,
    sign: async (user) => ({ publicKey: user.keyName, creds: JSON.stringify({ ...user, signerId }) }),
    signInCluster: hasClusterKey ? (user) => signer.sign(user) : undefined,
    connection: () => ({ servers: [server], ca: 'PEM' }),
    publishRevocations: async () => (revoked = Object.keys(signing.revocations())),
  };
  signing = new PodCredentials({ ...world, cluster: 'dev', bucket, view, signer });
}

beforeAll(async () => {
  cluster = await startCluster({ clock: manualClock });
  const { world, limits } = kernel();
  const run = (config: ContainerConfig) => {
    runs.set(config.name, [...(runs.get(config.name) ?? []), config]);
    return config.name.startsWith('brief') ? { exitAfterMs: 20_000 } : {};
  };
  const natsRelay = {
    urlForPods: async (url: string) => url.replace('127.0.0.1', '10.244.0.1'),
    isReachable: async (urls: readonly string[]) => urls.includes('nats://stays:4222'),
  };
  const recordEvent: AgentOptions['recordEvent'] = ({ name }, { reason }) =>
    void events.push(`${name} ${reason}`);
  const drivers = simulatedDrivers({ world, node: 'real', images: { app: { run } } });
  options = {
    ...drivers,
    world,
    cluster: 'dev',
    node: 'real',
    shards: limits.shards,
    natsRelay,
    recordEvent,
  };
  agent = await settle(startAgent(options));
  await agent.ready;
  startSigning();
});

afterAll(async () => {
  signing.stop();
  await settle(agent.stop({ leavePods: true }));
  await cluster.close();
});

type Values = Record<string, string | undefined>;

/**
 * The node has no proxy at first, so an account is exempt unless `isolated` is undefined. With a lifetime, the
 * credentials of such an account expire.
 */
function account(name: string, values: Values) {
  const declared = Object.entries({ isolated: 'false', lifetime: '1h', ...values }).filter(
    ([, value]) => value,
  );
  const entries = declared.map(([key, value]) => [`nats.troupe.dev/${key}`, value]);
  const metadata = { name, annotations: Object.fromEntries(entries) };
  return { apiVersion: 'v1', kind: 'ServiceAccount', metadata };
}

function createPod(name: string, more = {}, env: object[] = []) {
  const spec = {
    nodeName: 'real',
    serviceAccountName: name,
    containers: [{ name, image: 'app', env }],
    ...more,
  };
  return cluster.create({ apiVersion: 'v1', kind: 'Pod', metadata: { name }, spec });
}

async function start(name: string, values: Values, more = {}, env: object[] = []) {
  await cluster.apply(account(name, values));
  await createPod(name, more, env);
  return cluster.pod(name).until(({ status }) => status?.phase === 'Running');
}

const lastRun = (name: string) => runs.get(name)!.at(-1)!;
const variables = (name: string): Record<string, string> =>
  Object.fromEntries((lastRun(name).env ?? []).map(({ name, value }) => [name, value]));
const file = (name: string, path: string) =>
  (options.volumes as MemoryVolumes).read(lastRun(name).mounts!, path);
const credential = (name: string) => JSON.parse(file(name, variables(name).NATS_CREDS!)!);

test('a user adds only what a rule gives, and may keep what others have added', async () => {
  const group = 'nats.troupe.dev';
  const rules = [
    rule('create update', 'serviceaccounts'),
    rule('publish', 'subjects', group, 'orders.*'),
    rule('consume', 'streams', group, 'ORDERS'),
    rule('write', 'buckets', group, 'cache'),
    rule('read', 'objectstores', group, 'files'),
    rule('request', 'services', group, 'default'),
  ];
  await cluster.apply(grantOf('eve', rules, 'default'));
  await cluster.create(account('team', { subscribe: 'audit.>' }));
  const eve = clientOf({ ...kernel().world, cluster: 'dev', onBehalfOf: { username: 'eve', groups: [] } });
  const replace = (values: Record<string, string>) => settle(eve.replace(account('team', values)));
  const given = {
    publish: 'orders.new',
    streams: 'ORDERS/worker',
    'read-only-buckets': 'cache',
    'read-only-object-stores': 'files',
    advisories: 'ORDERS',
    services: 'web',
  };
  await replace({ ...given, subscribe: 'audit.eu' });
  for (const [key, value] of [
    ['publish', 'orders.>'],
    ['subscribe', 'orders.new'],
    ['subscribe', 'audit.>'],
    ['streams', 'ORDERS2'],
    ['buckets', 'config'],
    ['object-stores', 'files'],
    ['read-only-object-stores', 'cache'],
    ['advisories', 'ORDERS2'],
    ['services', 'other/web'],
  ] as const) {
    const refusal = { code: 'FORBIDDEN', message: expect.stringContaining(`ResourceNames:["${value}"]`) };
    await expect(replace({ [key]: value })).rejects.toMatchObject(refusal);
  }
});

test('a pod gets files and variables, which its own variables can use and override', async () => {
  const env = [
    { name: 'SERVER', value: '$(NATS_URL)' },
    { name: 'NATS_CONTEXT', value: 'mine' },
  ];
  const { metadata } = await start('web', { publish: 'a.>' }, {}, env);
  const inbox = `_INBOX.${metadata.uid}`;
  expect(variables('web')).toMatchObject({
    SERVER: 'nats://10.244.0.1:4222',
    NATS_INBOX_PREFIX: expect.stringMatching(`^${inbox}\\.\\w+$`),
    NATS_CONTEXT: 'mine',
  });
  expect(file('web', variables('web').NATS_CA!)).toBe('PEM');
  expect(credential('web').permissions).toEqual({
    mayRespond: false,
    publish: [`${inbox}.>`, 'a.>'],
    subscribe: [`${inbox}.>`],
  });
  await start('plain', {});
  expect(Object.keys(variables('plain')).filter((name) => name.startsWith('NATS'))).toEqual([]);
});

test('another node gets no credential for the pod', async () => {
  const { world, limits } = kernel();
  const client = new AgentClient({
    world,
    cluster: 'dev',
    node: 'n1',
    shards: limits.shards,
    limits: AGENT_LIMITS,
  });
  const { uid } = (await cluster.get('pods', 'web')).metadata;
  const request = client.podCredential({ namespace: 'default', name: 'web', uid: uid! });
  await expect(settle(request)).rejects.toMatchObject({ code: 'FORBIDDEN' });
});

test('a credential is renewed at half of its lifetime, and at once for a new grant or signing key', async () => {
  await start('renewed', { publish: 'a', lifetime: '2m' });
  const first = credential('renewed');
  await cluster.advance('65s');
  expect(Math.round((credential('renewed').expiresAt - first.expiresAt) / 1_000)).toBe(60);
  await cluster.apply(account('renewed', { publish: 'b' }));
  await cluster.advance('3s');
  expect([credential('renewed').permissions.publish[1], revoked]).toEqual(['b', [first.keyName]]);
  signerId = 'second';
  await cluster.advance('20s');
  expect(credential('renewed').signerId).toBe('second');
  await cluster.advance('4m');
  expect(revoked).toEqual([]);
});

test('a credential is renewed soon after a suspend', async () => {
  await start('woken', { publish: 'a' });
  suspend(manualClock, 8 * 3_600_000);
  await cluster.advance('20s');
  expect(credential('woken').expiresAt).toBeGreaterThan(manualClock.now());
});

test('a credential is revoked when its pod completes, its account is deleted, or its pod went while no host signed', async () => {
  await start('brief-job', { publish: 'a' }, { restartPolicy: 'Never' });
  await start('orphan', { publish: 'a' });
  const keys = ['brief-job', 'orphan', 'web'].map((name) => credential(name).keyName);
  await cluster.delete('serviceaccounts', 'orphan');
  await cluster.advance('30s');
  expect(revoked.toSorted()).toEqual(keys.slice(0, 2).sort());
  signing.stop();
  await cluster.delete('pods', 'web');
  await cluster.advance('40s');
  startSigning();
  await cluster.advance('3s');
  expect(revoked.toSorted()).toEqual(keys.sort());
});

test('with secretsOnDisk, a pod starts with its saved credential after a reboot, and gets a new one later', async () => {
  await start('edge', { publish: 'a' });
  await settle(agent.stop({ leavePods: true }));
  agent = await settle(startAgent({ ...options, secretsOnDisk: true }));
  const before = [variables('edge'), credential('edge')];
  signing.stop();
  await settle(agent.stop({ leavePods: true }));
  (options.runtime as SimulatedRuntime).losePower();
  for (const uid of await options.volumes.list('memory')) await options.volumes.remove(`memory/${uid}`);
  agent = await settle(startAgent({ ...options, secretsOnDisk: true }));
  await cluster.advance('20s');
  expect(runs.get('edge')).toHaveLength(2);
  expect([variables('edge'), credential('edge')]).toEqual(before);
  startSigning();
  await cluster.advance('40s');
  expect(credential('edge').expiresAt).toBeGreaterThan(before[1].expiresAt);
});

test('without a signing host a new pod waits and says why, and an adopted pod restarts with its files', async () => {
  await start('brief-service', { publish: 'a' });
  const before = [variables('brief-service'), credential('brief-service')];
  signing.stop();
  await settle(agent.stop({ leavePods: true }));
  agent = await settle(startAgent(options));
  await cluster.apply(account('waiting', { publish: 'a' }));
  await createPod('waiting');
  await cluster.advance('45s');
  expect(runs.get('brief-service')!.length).toBeGreaterThan(1);
  expect([variables('brief-service'), credential('brief-service')]).toEqual(before);
  const { status } = await cluster.pod('waiting').until(() => true);
  expect(status!.containerStatuses![0]!.state!.waiting!.message).toContain('--nats-signing-key');
  startSigning();
  await cluster.pod('waiting').until((pod) => pod.status?.phase === 'Running', { withinMs: 400_000 });
  await cluster.advance('40s');
  expect(credential('brief-service').expiresAt).toBeGreaterThan(before[1].expiresAt);
});

test('a pod that started before its account gets the identity when its container restarts', async () => {
  await createPod('brief-early');
  await cluster.advance('5s');
  expect(variables('brief-early').NATS_URL).toBeUndefined();
  await cluster.apply(account('brief-early', { publish: 'a' }));
  await cluster.advance('40s');
  expect(credential('brief-early').name).toBe('pod/default/brief-early');
});

test('a pod whose address for NATS has gone is restarted, unless it runs only once', async () => {
  const restartAt = async (url: string) => {
    server = url;
    await settle(agent.stop({ leavePods: true }));
    agent = await settle(startAgent(options));
    await cluster.advance('10s');
  };
  const first = server;
  await start('moved', { publish: 'a' });
  await start('once', { publish: 'a' }, { restartPolicy: 'Never' });
  await restartAt('nats://stays:4222');
  expect([variables('moved').NATS_URL, runs.get('once')!.length]).toEqual(['nats://stays:4222', 1]);
  expect(events).toEqual(expect.arrayContaining(['moved NatsAddressChanged', 'once NatsAddressChanged']));
  await restartAt(first);
  expect(runs.get('moved')).toHaveLength(2);
});

describe('an account that is not exempt', () => {
  const values = { publish: 'a', isolated: undefined };
  const kept = new Map<string, any>();
  const restart = async () => {
    const admitted = kept.size;
    await settle(agent.stop({ leavePods: true }));
    expect(kept.size).toBe(admitted);
    kept.clear();
    const natsRelay: AgentOptions['natsRelay'] = {
      ...options.natsRelay!,
      isolate: async (uid, real) =>
        kept.set(uid, JSON.parse(real.creds)) && { ...real, creds: '"substitute"', servers: ['proxy'] },
      release: (uid) => kept.delete(uid),
    };
    agent = await settle(startAgent({ ...options, natsRelay }));
  };

  test('its pod waits on a node without the proxy', async () => {
    await cluster.apply(account('early', values));
    await createPod('early');
    await cluster.advance('5s');
    const { status } = await cluster.pod('early').until(() => true);
    expect(status!.containerStatuses![0]!.state!.waiting!.message).toMatch(
      /this node has no NATS proxy.* nats.troupe.dev\/isolated: "false"/,
    );
    await cluster.apply(account('early', { publish: 'a' }));
    await cluster.pod('early').until((pod) => pod.status?.phase === 'Running');
    await cluster.delete('pods', 'early');
    await cluster.advance('40s');
  });

  test('so does a container that restarts in a pod that is older than its account', async () => {
    await createPod('brief-first');
    await cluster.advance('5s');
    await cluster.apply(account('brief-first', values));
    const waits = ({ status }: any) =>
      /no NATS proxy/.test(status.containerStatuses[0].state.waiting?.message);
    await cluster.pod('brief-first').until(waits);
    expect(runs.get('brief-first')).toHaveLength(1);
    await cluster.delete('pods', 'brief-first');
    await cluster.advance('40s');
  });

  test('a running pod keeps its way to connect and its key, and gets an Event', async () => {
    await restart();
    await start('older', { publish: 'a' });
    const { uid = '' } = (await start('newer', values)).metadata;
    const keys = [credential('older').keyName, kept.get(uid).keyName];
    await cluster.apply(account('older', values));
    await cluster.apply(account('newer', { publish: 'a' }));
    await cluster.advance('20s');
    await restart();
    await cluster.advance('20s');
    expect([credential('older').keyName, kept.get(uid).keyName, credential('newer')]).toEqual([
      ...keys,
      'substitute',
    ]);
    expect(revoked).not.toContain(keys[0]);
    expect(signing.revocations()[keys[1]] ?? 0).toBeLessThan(kept.get(uid).issuedAt);
    expect(events).toEqual(expect.arrayContaining(['older NotIsolated', 'newer StillIsolated']));
    // Only behind the proxy may a pod reply to any subject that a caller names.
    expect(credential('older').permissions.mayRespond).toBe(false);
    await cluster.apply(account('newer', values));
    await cluster.advance('1h');
    expect(kept.get(uid).permissions.mayRespond).toBe(true);
  });

  test('the node keeps the key from the pod, also across a restart while no host signs', async () => {
    const { uid = '' } = (await start('confined', values)).metadata;
    const real = kept.get(uid);
    expect([credential('confined'), variables('confined').NATS_URL]).toEqual(['substitute', 'proxy']);
    signing.stop();
    await restart();
    expect(kept.get(uid)).toEqual(real);
    startSigning();
    await cluster.delete('pods', 'confined');
    await cluster.advance('40s');
    expect(kept.has(uid)).toBe(false);
  });

  test('only an administrator exempts it', async () => {
    const as = (username: string) =>
      clientOf({ ...kernel().world, cluster: 'dev', onBehalfOf: { username, groups: [] } });
    await cluster.apply(grantOf('bob', [rule('*', '*', '*')], 'default'));
    await cluster.apply(grantOf('bob', [rule('*', '*', 'nats.troupe.dev')]));
    await cluster.apply(grantOf('root', [rule('*', '*', '*')]));
    const refusal = { code: 'FORBIDDEN', message: expect.stringContaining('only a cluster administrator') };
    await expect(settle(as('bob').create(account('empty', {})))).rejects.toMatchObject(refusal);
    await expect(settle(as('bob').replace(account('confined', { publish: 'a' })))).rejects.toMatchObject(
      refusal,
    );
    await settle(as('root').replace(account('confined', { publish: 'a' })));
    await settle(as('bob').replace(account('confined', { publish: 'b' })));
    await settle(as('bob').replace(account('confined', values)));
  });
});

describe('an account that names kinds', () => {
  const clientFor = (username: string) =>
    clientOf({ ...kernel().world, cluster: 'dev', onBehalfOf: { username, groups: [] } });
  const refusal = (code: string, text: string) => ({ code, message: expect.stringContaining(text) });

  test('a user adds only permissions that the user has, and hosting takes a cluster-wide rule', async () => {
    const hosting = rule('host', 'kinds', 'nats.troupe.dev', 'carts.example.dev tills.other.dev');
    const rules = [rule('update', 'serviceaccounts'), rule('*', '*', 'example.dev'), hosting];
    await cluster.apply(grantOf('ann', rules, 'default'));
    await cluster.create(account('carts', { watches: 'configmaps' }));
    const replace = (values: Record<string, string>) =>
      settle(clientFor('ann').replace(account('carts', values)));
    const kinds = 'carts.example.dev';
    await replace({ calls: kinds, watches: 'cm' });
    await expect(replace({ kinds })).rejects.toMatchObject(refusal('FORBIDDEN', 'at the cluster scope'));
    await cluster.apply(grantOf('ann', [hosting]));
    await replace({ kinds, watches: 'configmaps' });
    for (const [key, value, missing] of [
      ['kinds', 'orders.example.dev', '"host"'],
      ['kinds', 'tills.other.dev', '"tills/status"'],
      ['calls', 'tills.other.dev', '"tills/send"'],
      ['watches', 'secrets', '"secrets"'],
      ['owns', 'configmaps', '"delete"'],
    ] as const)
      await expect(replace({ kinds, [key]: value })).rejects.toMatchObject(refusal('FORBIDDEN', missing));
  });

  test('an account of another namespace cannot host the same kind', async () => {
    const other = account('carts', { kinds: 'carts.example.dev' });
    const created = cluster.create({ ...other, metadata: { ...other.metadata, namespace: 'kube-public' } });
    await expect(created).rejects.toMatchObject(refusal('INVALID', '"default/carts" hosts it'));
  });

  test("hosts take a pod's grant from its account at each request, until the pod terminates", async () => {
    const name = 'brief-host';
    await start(name, { kinds: 'jobs.example.dev', owns: 'pods' }, { restartPolicy: 'Never' });
    const id = JSON.parse(file(name, variables(name).TROUPE_ACTORS_CONTEXT!)!).subject.split('.')[3];
    const find = () => settle(activeCredential(kernel(), id));
    const { keyName } = credential(name);
    expect(await find()).toMatchObject({
      username: `system:serviceaccount:default:${name}`,
      service: { owns: ['pods'], namespace: 'default' },
    });
    await cluster.apply(account(name, { kinds: 'jobs.example.dev' }));
    await cluster.advance('3s');
    expect([(await find()).service!.owns, signing.revocations('Cluster')]).toEqual([[], {}]);
    await cluster.advance('25s');
    await expect(find()).rejects.toMatchObject(refusal('UNAUTHORIZED', 'is revoked'));
    expect(Object.keys(signing.revocations('Cluster'))).toEqual([keyName]);
  });

  test("without the cluster account's key a new pod says why it waits, and an adopted pod keeps its identity", async () => {
    await start('brief-caller', { calls: 'carts.example.dev' });
    signing.stop();
    startSigning({ hasClusterKey: false });
    await settle(agent.stop({ leavePods: true }));
    agent = await settle(startAgent(options));
    await createPod('carts');
    await cluster.create(account('bot', { watches: 'pods' }));
    await createPod('bot');
    await cluster.advance('45s');
    expect(runs.get('brief-caller')!.length).toBeGreaterThan(1);
    expect(variables('brief-caller').TROUPE_ACTORS_CONTEXT).toBe('/var/run/troupe.dev/nats/actors.json');
    for (const [pod, flag] of Object.entries({ carts: '--kind', bot: '--watches' })) {
      const { status } = await cluster.pod(pod).until(() => true);
      const { message } = status!.containerStatuses![0]!.state!.waiting!;
      expect(message).toMatch(new RegExp(`on your own NATS servers: .* with ${flag} and`));
    }
  });
});
