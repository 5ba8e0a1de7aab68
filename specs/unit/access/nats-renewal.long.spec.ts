// In virtual time: a node closes the connections of its pods after their NATS credentials were replaced.
import { PodCredentials, type PodSigner } from '../../../actors/cluster/joining/pod-credentials.ts';
import { type Agent, type AgentOptions, startAgent } from '../../../actors/node/agent/agent.ts';
import type { ContainerConfig } from '../../../actors/node/ports/runtime.ts';
import type { MemoryVolumes } from '../../../drivers/volumes/memory.ts';
import { type Cluster, startCluster } from '../../../library/cluster.ts';
import { simulatedDrivers } from '../../../library/simulated-node.ts';
import { ManualClock } from '../../../messaging/memory/manual-clock.ts';

const manualClock = new ManualClock();
const replicas = ['prices', 'prices-2', 'prices-3'];
const runs = new Map<string, ContainerConfig>();
const events: string[] = [];
/** When connections were closed. */
const closed: number[] = [];
let cluster: Cluster;
let options: AgentOptions;
let agent: Agent;
let signing: PodCredentials;
let signerId = 'first';
let canClose = true;
let searched: readonly string[] = [];
/** The revoked keys, as the servers have them. */
let revoked: string[] = [];

/** Work outside the cluster's client does not move its virtual time. */
async function settle<T>(work: Promise<T>): Promise<T> {
  await Promise.allSettled([work, cluster.advance('2s')]);
  return work;
}

function startSigning(): void {
  const { world, bucket, view } = cluster.hosts[0]!.kernel;
  const signer: PodSigner = {
    id: () => signerId,
    sign: async (user) => ({ publicKey: user.keyName, creds: JSON.stringify(user) }),
    connection: () => ({ servers: ['nats://10.0.0.1:4222'] }),
    advertised: () => ['10.0.0.2:4223'],
    publishRevocations: async () => (revoked = Object.keys(signing.revocations())),
  };
  signing = new PodCredentials({ ...world, cluster: 'dev', bucket, view, signer });
}

async function restart(): Promise<void> {
  await settle(agent.stop({ leavePods: true }));
  agent = await settle(startAgent(options));
}

function declare(publish: string) {
  const annotations = {
    'nats.troupe.dev/publish': publish,
    'nats.troupe.dev/lifetime': '2m',
    'nats.troupe.dev/isolated': 'false',
  };
  return cluster.apply({
    apiVersion: 'v1',
    kind: 'ServiceAccount',
    metadata: { name: 'prices', annotations },
  });
}

/** The turns while `time` passes. */
async function turnsIn(time: string): Promise<number[]> {
  const from = closed.length;
  await cluster.advance(time);
  return closed.slice(from);
}

const credential = (name: string) =>
  JSON.parse(
    (options.volumes as MemoryVolumes).read(runs.get(name)!.mounts!, '/var/run/troupe.dev/nats/user.creds')!,
  );
const keys = () => replicas.map((name) => credential(name).keyName);
const revokedOf = (names: string[]) => names.filter((name) => revoked.includes(name));
/** In seconds. */
const gaps = (turns: number[]) => turns.slice(1).map((at, index) => Math.round((at - turns[index]!) / 1_000));

beforeAll(async () => {
  cluster = await startCluster({ clock: manualClock });
  const { world, limits } = cluster.hosts[0]!.kernel;
  const run = (config: ContainerConfig) => {
    runs.set(config.name, config);
    return {};
  };
  const close = async () => {
    if (!canClose) throw new Error('no support');
    closed.push(manualClock.now());
  };
  const connectionsOf = async (_: unknown, servers: readonly string[]) => {
    searched = servers;
    return { close };
  };
  options = {
    ...simulatedDrivers({ world, node: 'real', images: { app: { run } } }),
    world,
    cluster: 'dev',
    node: 'real',
    shards: limits.shards,
    natsRelay: { urlForPods: async (url) => url, connectionsOf },
    recordEvent: (_, { message }) => void events.push(message),
  };
  agent = await settle(startAgent(options));
  await agent.ready;
  startSigning();
  await declare('a.b');
  for (const name of replicas) {
    const spec = { nodeName: 'real', serviceAccountName: 'prices', containers: [{ name, image: 'app' }] };
    await cluster.create({ apiVersion: 'v1', kind: 'Pod', metadata: { name }, spec });
  }
  for (const name of replicas) await cluster.pod(name).until(({ status }) => status?.phase === 'Running');
});

afterAll(async () => {
  signing.stop();
  await settle(agent.stop({ leavePods: true }));
  await cluster.close();
});

test('replicas reconnect in turns, after the renewal and before the expiry', async () => {
  const { expiresAt } = credential('prices');
  expect(await turnsIn('60s')).toEqual([]);
  expect(gaps(await turnsIn('45s'))).toEqual([5, 5]);
  expect(manualClock.now()).toBeLessThan(expiresAt);
  expect(searched).toEqual(['nats://10.0.0.1:4222', '10.0.0.2:4223']);
});

test('more access revokes nothing, and reaches each replica in its turn', async () => {
  const before = keys();
  await declare('a.*, c');
  expect(gaps(await turnsIn('20s'))).toEqual([5, 5]);
  expect([credential('prices').permissions.publish.slice(1), revokedOf(before)]).toEqual([['a.*', 'c'], []]);
});

test('a return to the earlier access revokes the wider keys within 10 s, after the last turn', async () => {
  const wider = keys();
  await declare('a.b');
  expect([(await turnsIn('6s')).length, revokedOf(wider)]).toEqual([3, []]);
  await cluster.advance('3s');
  expect([revokedOf(wider), revokedOf(keys())]).toEqual([wider, []]);
  expect(credential('prices').permissions.publish.slice(1)).toEqual(['a.b']);
  signing.stop();
  startSigning();
  expect(Object.keys(signing.revocations())).toEqual(expect.arrayContaining(wider));
});

test('a new agent closes no connection, and a new signing key starts a round at once', async () => {
  const from = closed.length;
  await restart();
  await cluster.advance('20s');
  expect(closed.slice(from)).toEqual([]);
  signerId = 'third';
  signing.updateSoon();
  expect(gaps(await turnsIn('20s'))).toEqual([5, 5]);
});

test('a new agent closes the connections whose turn its predecessor has missed', async () => {
  await declare('a.b, f');
  await cluster.advance('1500ms');
  const from = closed.length;
  await restart();
  await cluster.advance('20s');
  expect(closed.slice(from)).toHaveLength(3);
});

test('less access is revoked within 10 s while the agent is down', async () => {
  const before = keys();
  await settle(agent.stop({ leavePods: true }));
  await declare('d');
  await cluster.advance('9s');
  expect(revokedOf(before)).toEqual(before);
  await restart();
  await cluster.advance('20s');
});

test('if closing fails, the pod gets an Event, and a revocation brings it the added access', async () => {
  const before = keys();
  canClose = false;
  await declare('d, e');
  await cluster.advance('30s');
  canClose = true;
  expect(revokedOf(before)).toEqual(before);
  expect(events).toContain('cannot close the NATS connections that use the previous credential: no support');
});

test('the revocations end with their credentials', async () => {
  const uids = keys().map((key) => key.slice(0, 36));
  for (const name of replicas) await cluster.delete('pods', name);
  await cluster.advance('4m');
  expect(revoked.filter((key) => uids.includes(key.slice(0, 36)))).toEqual([]);
});
