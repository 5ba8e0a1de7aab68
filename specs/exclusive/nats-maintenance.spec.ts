// Three nats-servers during routine operations: a client that pauses, a planned stop, and restarts that leave the
// in-memory buckets without a leader.
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { createConnection } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { startHost } from '../../actors/host.ts';
import { clientOf } from '../../client/index.ts';
import { type NatsCluster, type NatsServer, startNatsCluster } from '../../daemon/nats-server/index.ts';
import { decode } from '../../messaging/envelope.ts';
import { connectNats } from '../../messaging/nats/index.ts';
import { bucketsOf } from '../../messaging/subjects.ts';
import { silentTrace, systemRandom } from '../../messaging/system/index.ts';
import { clock, read, text } from '../conformance/worlds.ts';
import { newerServer } from '../support/newer-server.ts';
import { until } from '../support/real-cluster.ts';
import { untilReplicated } from '../support/replicas.ts';
import { retryUntilClustered } from '../support/steady-writer.ts';

const HANG_MS = 90_000;
const BUCKETS = bucketsOf('spec');
jest.setTimeout(3 * HANG_MS);

let directory: string;
let cluster: NatsCluster;
const open: (() => Promise<unknown>)[] = [];

beforeAll(async () => {
  directory = mkdtempSync(join(tmpdir(), 'troupe-nats-maintenance-'));
  cluster = await startNatsCluster({ directory, environment: newerServer });
});

afterEach(async () => {
  for (const close of open.splice(0).reverse()) await close();
});

afterAll(async () => {
  await Promise.all(cluster?.servers.map((server) => server.kill()) ?? []);
  rmSync(directory, { recursive: true, force: true });
});

async function connect(servers: readonly string[] = cluster.urls) {
  const logged: string[] = [];
  const trace = { ...silentTrace, log: (_level: string, message: string) => void logged.push(message) };
  const ports = { clock, random: systemRandom(), trace };
  const nats = await connectNats({ servers, ...cluster.credentials, name: 'spec', ...ports });
  open.push(() => nats.close());
  return { ...nats, ...ports, logged };
}

const eventually = <T>(work: () => Promise<T>) => retryUntilClustered(work, clock.monotonic() + HANG_MS);

async function leaderOf({ bus }: Awaited<ReturnType<typeof connect>>, bucket: string): Promise<NatsServer> {
  const request = () => bus.request(`$JS.API.STREAM.INFO.KV_${bucket}`, text(''), { timeoutMs: 1_000 });
  const name = await until(
    `${bucket} has a leader`,
    async () =>
      (decode((await eventually(request)).data) as { cluster?: { leader?: string } }).cluster?.leader,
    HANG_MS,
  );
  return cluster.servers[Number(name.split('-').at(-1)) - 1]!;
}

test('a client that answers no ping for 3 s stays connected', async () => {
  const socket = createConnection({ host: '127.0.0.1', port: cluster.servers[0]!.port });
  open.push(async () => socket.destroy());
  let received = '';
  socket.on('data', (chunk) => {
    received += chunk;
  });
  await once(socket, 'data');
  socket.write(`CONNECT ${JSON.stringify({ ...cluster.credentials, verbose: false })}\r\n`);
  await clock.sleep(3_000);
  expect(received).not.toContain('-ERR');
  socket.write('PING\r\n');
  await until('the server answers', () => received.includes('PONG') || undefined);
});

test('a planned stop uses lame duck mode, and clients move before the server exits', async () => {
  const observer = await connect();
  await eventually(() => observer.store.bucket('planned'));
  await untilReplicated(cluster, 1, HANG_MS);
  const leader = await leaderOf(observer, 'planned');
  // This client learns of the other servers only from the one that stops.
  const client = await connect([leader.url]);
  const bucket = await client.store.bucket('planned');
  await bucket.put('k', text('before'));
  await leader.stop();
  expect(client.logged).toContain('NATS server is in lame duck mode: disconnecting');
  const log = join(directory, String(cluster.servers.indexOf(leader) + 1), 'nats-server.log');
  expect(readFileSync(log, 'utf8')).toMatch(/Entering lame duck mode.*JetStream Shutdown.*Server Exiting/s);
  expect(read((await eventually(() => bucket.get('k')))!.value)).toBe('before');
  expect(await leaderOf(client, 'planned')).not.toBe(leader);
  await leader.restart();
  await eventually(() => client.store.destroy('planned'));
});

test('hosts replace in-memory buckets that cannot elect a leader, and keep the objects', async () => {
  const start = async (name: string) => {
    const world = await connect();
    const host = await eventually(() => startHost({ world, cluster: 'spec', name }));
    open.push(() => host.stop());
    return { world, host };
  };
  const [first, second] = [await start('h1'), await start('h2')];
  const world = await connect();
  const client = clientOf({ ...world, cluster: 'spec', requestTimeoutMs: HANG_MS });
  open.push(() => client.close());
  const configMap = (name: string) => ({ apiVersion: 'v1', kind: 'ConfigMap', metadata: { name } });
  await client.create(configMap('before'));
  await untilReplicated(cluster, 3, HANG_MS);
  // One server stays down, and another returns without its replicas. The third alone cannot win an election.
  const down = await leaderOf(world, BUCKETS.leases);
  const events = await leaderOf(world, BUCKETS.events);
  const restarted = events === down ? cluster.servers.find((server) => server !== down)! : events;
  await Promise.all([down.kill(), restarted.kill()]);
  await restarted.restart();
  const logged = () => [...first.world.logged, ...second.world.logged];
  const deletions = () => logged().filter((line) => line.includes('cannot elect a leader')).length;
  await until('a host deletes the leases', () => deletions() > 0 || undefined, HANG_MS);
  for (const name of [BUCKETS.leases, BUCKETS.events]) {
    const bucket = await eventually(() => second.world.store.bucket(name));
    await eventually(() => bucket.lastRevision());
  }
  // The remaining host needs new leases to serve every shard.
  await first.host.stop();
  const names = Array.from({ length: 20 }, (_, index) => `after-${index}`);
  await Promise.all(names.map((name) => client.create(configMap(name))));
  const { items } = await client.list('configmaps', { namespace: 'default' });
  expect(items.map(({ metadata }) => metadata.name)).toEqual(expect.arrayContaining(['before', ...names]));
  await down.restart();
  const hasAllReplicas = async () => {
    const { buckets } = await eventually(() => world.store.durability(Object.values(BUCKETS)));
    return buckets.filter(({ replicas }) => replicas === 3).length === 3 || undefined;
  };
  await until('every bucket has three replicas', hasAllReplicas, HANG_MS);
});

// It waits for the same recovery again, so CI omits it.
if (process.env.FAULT_SCENARIOS === 'all')
  test('a host starts when only two servers return from a power cut', async () => {
    await Promise.all(cluster.servers.map((server) => server.kill()));
    await Promise.all(cluster.servers.slice(1).map((server) => server.restart()));
    const world = await connect();
    const host = await eventually(() => startHost({ world, cluster: 'spec', name: 'h3' }));
    open.push(() => host.stop());
    const client = clientOf({ ...world, cluster: 'spec', requestTimeoutMs: HANG_MS });
    open.push(() => client.close());
    await client.create({ apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: 'cold' } });
    expect(world.logged).toContain('deleting an in-memory stream that cannot elect a leader');
  });
