// Reads, writes and watches on a cluster of three nats-servers while one server is killed, paused or partitioned. No
// acknowledged write is lost, no watch has a gap, and no consumer leaks.
import { mkdtempSync, readFileSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { startHost } from '../../actors/host.ts';
import { clientOf } from '../../client/index.ts';
import { type NatsCluster, type NatsServer, startNatsCluster } from '../../daemon/nats-server/index.ts';
import { connectNats, type NatsWorld } from '../../messaging/nats/index.ts';
import type { Login } from '../../messaging/nats/options.ts';
import type { Bucket, Durability } from '../../messaging/ports.ts';
import { silentTrace, systemRandom } from '../../messaging/system/index.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import { clock, observe, text } from '../conformance/worlds.ts';
import { newerServer } from '../support/newer-server.ts';
import { pauseProcess } from '../support/pause-process.ts';
import { partitionProcess } from '../support/process-partition.ts';
import { steadyReader } from '../support/steady-reader.ts';
import { expectGapless, expectStored, retryUntilClustered, steadyWriter } from '../support/steady-writer.ts';

const CLUSTER = 'spec';
const FAULT_SETTLE_MS = 500;

/** Enough keys that no value drops out of the history while a watch is disconnected. */
const KEYS = 200;
/** Timeout that only guards against hangs. It is generous enough for a busy machine. */
const HANG_MS = 40_000;
/** A server whose request to delete a consumer failed retries after 30 to 60 s. The delay is compiled in. */
const CONSUMER_REMOVAL_MS = 90_000;

let directory: string;
let cluster: NatsCluster;

beforeAll(async () => {
  directory = mkdtempSync(join(tmpdir(), 'troupe-nats-cluster-'));
  cluster = await startNatsCluster({ directory, environment: newerServer });
}, 60_000);

/** Resources of the current test. They are closed even if it fails, so that jest exits and tests stay independent. */
const open: { close(): Promise<unknown> }[] = [];

afterEach(async () => {
  for (const one of open.splice(0).reverse()) await one.close();
});

afterAll(async () => {
  await cluster?.stop();
  rmSync(directory, { recursive: true, force: true });
}, 60_000);

async function connect(name: string, system: Login = cluster.system): Promise<NatsWorld> {
  const options = { name, clock, random: systemRandom(), trace: silentTrace };
  const own = { ...cluster.credentials, system };
  const world = await connectNats({ servers: cluster.urls, ...own, ...options });
  open.push(world);
  return world;
}

interface StreamInfo {
  readonly config: { readonly num_replicas: number };
  readonly state: { readonly consumer_count: number };
  readonly cluster: {
    readonly leader?: string;
    readonly replicas?: readonly { readonly current?: boolean; readonly offline?: boolean }[];
  };
}

async function streamInfo(world: NatsWorld, stream: string): Promise<StreamInfo | undefined> {
  try {
    const { data } = await world.bus.request(`$JS.API.STREAM.INFO.${stream}`, text(''), { timeoutMs: 500 });
    const info = JSON.parse(new TextDecoder().decode(data)) as Partial<StreamInfo>;
    return info.config ? (info as StreamInfo) : undefined;
  } catch (error) {
    if (hasCode(error, 'TIMEOUT', 'UNAVAILABLE')) return undefined;
    throw error;
  }
}

/** Fails with `TIMEOUT` or `UNAVAILABLE` while the meta group elects a leader. */
async function updateStream(world: NatsWorld, stream: string, config: object): Promise<void> {
  const subject = `$JS.API.STREAM.UPDATE.${stream}`;
  const { data } = await world.bus.request(subject, text(JSON.stringify(config)), { timeoutMs: 3_000 });
  const { error } = JSON.parse(new TextDecoder().decode(data)) as { error?: { description: string } };
  if (error) throw new TroupeError('UNAVAILABLE', error.description);
}

/** Returns the leader of the bucket's stream. */
async function leaderOf(world: NatsWorld, bucket: string): Promise<NatsServer> {
  for (const until = clock.monotonic() + HANG_MS; ; ) {
    const name = (await streamInfo(world, `KV_${bucket}`))?.cluster.leader;
    if (name) return cluster.servers[Number(name.split('-').at(-1)) - 1]!;
    if (clock.monotonic() > until) throw new Error(`no leader of ${bucket}`);
    await clock.sleep(50);
  }
}

/** A server that returns from a fault starts an election, which can take longer than a read waits for a leader. */
function lastRevisionOf(bucket: Bucket): Promise<number> {
  return retryUntilClustered(() => bucket.lastRevision(), clock.monotonic() + HANG_MS);
}

test("only the owner can read the servers' configuration, and routes have a separate password", () => {
  const { routes } = JSON.parse(readFileSync(join(directory, 'cluster.json'), 'utf8'));
  expect(routes.pass.length).toBeGreaterThanOrEqual(32);
  expect(routes.pass).not.toBe(cluster.credentials.pass);
  expect(statSync(join(directory, 'cluster.json')).mode & 0o777).toBe(0o600);
  for (const [index, { pid }] of cluster.servers.entries()) {
    const configuration = join(directory, String(index + 1), 'nats-server.conf');
    expect(statSync(configuration).mode & 0o777).toBe(0o600);
    expect(readFileSync(`/proc/${pid}/cmdline`, 'utf8')).not.toContain(routes.pass);
    expect(readFileSync(join(directory, String(index + 1), 'nats-server.log'), 'utf8')).not.toContain(
      routes.pass,
    );
  }
});

test('a new bucket has a replica on each server, and an existing bucket keeps its replica count', async () => {
  const world = await connect('replicas');
  await world.store.bucket('kept', {});
  await world.store.bucket('volatile', { storage: 'memory', history: 1 });
  await world.store.bucket('single', { replicas: 1 });
  for (const [name, replicas] of [
    ['kept', 3],
    ['volatile', 3],
    ['single', 1],
  ] as const) {
    expect([name, (await streamInfo(world, `KV_${name}`))?.config.num_replicas]).toEqual([name, replicas]);
  }
  await world.store.bucket('single');
  await expect(world.store.bucket('single', { replicas: 3 })).rejects.toMatchObject({
    code: 'CONFLICT',
    message: 'bucket "single" has replicas 1, not 3',
  });
  await world.store.destroy('single');
  await expect(world.store.bucket('five', { replicas: 5 })).rejects.toMatchObject({
    code: 'SETUP',
    message: expect.stringContaining('too few NATS servers for 5 replicas'),
  });
}, 60_000);

test("durability() reports the servers' versions, sync settings and replicas, and any offline server", async () => {
  const world = await connect('durability');
  await world.store.bucket('told');
  const healthy = await untilDurability(
    world,
    ({ away, servers }) => away.length === 0 && servers.length === 3,
  );
  const { version: serverVersion } = cluster.servers[0]!;
  expect(healthy).toMatchObject({ replicas: 3, syncAlways: true });
  expect(healthy.servers).toEqual(
    [1, 2, 3].map((number) => ({
      name: `troupe-${number}`,
      version: serverVersion,
      syncAlways: true,
    })),
  );
  expect(healthy.buckets).toContainEqual({ name: 'told', replicas: 3, storage: 'file' });
  expect(healthy.warnings).not.toContainEqual(expect.stringContaining('one server only'));
  const leader = await leaderOf(world, 'told');
  const other = cluster.servers.find((one) => one !== leader)!;
  const name = `troupe-${cluster.servers.indexOf(other) + 1}`;
  await other.kill();
  const degraded = await untilDurability(world, ({ away }) => away.length > 0);
  expect(degraded.away).toEqual([name]);
  expect(degraded.servers.map((server) => server.name)).not.toContain(name);
  expect(degraded.warnings).toContain(
    `NATS server "${name}" is offline or lagging: writes have one replica fewer.`,
  );
  await other.restart();
  await untilDurability(world, ({ away }) => away.length === 0);
}, 90_000);

test.each([
  ['a wrong password', () => ({ ...cluster.system, pass: 'wrong' })],
  ['a user of another account', () => cluster.credentials],
])(
  'warns when the system user has no system account access: %s',
  async (_which, system) => {
    const world = await connect('no-system', system());
    await world.store.bucket('told');
    const { warnings, servers } = await untilDurability(world, ({ away }) => away.length === 0);
    expect(servers.map(({ name }) => name)).toEqual(['troupe-1', 'troupe-2', 'troupe-3']);
    expect(warnings).toContainEqual(
      expect.stringMatching(/^The given system user has no system account access/),
    );
  },
  60_000,
);

async function untilDurability(
  world: NatsWorld,
  predicate: (durability: Durability) => boolean,
): Promise<Durability> {
  for (const until = clock.monotonic() + HANG_MS; ; await clock.sleep(200)) {
    try {
      const durability = await world.store.durability();
      if (predicate(durability) || clock.monotonic() > until) return durability;
    } catch (error) {
      if (!hasCode(error, 'UNAVAILABLE', 'TIMEOUT') || clock.monotonic() > until) throw error;
    }
  }
}

test.each([
  ['on_disk', 'file', false],
  ['in_memory', 'memory', false],
  ['deny_delete', 'file', true],
] as const)(
  'a leader without a quorum serves plain reads and rejects confirmed reads: %s',
  async (name, storage, denies) => {
    const world = await connect('quorum');
    const until = clock.monotonic() + HANG_MS;
    await retryUntilClustered(() => world.store.bucket(name, { storage }), until);
    const config = { ...(await streamInfo(world, `KV_${name}`))!.config, deny_delete: denies };
    await retryUntilClustered(() => updateStream(world, `KV_${name}`, config), until);
    const leader = await leaderOf(world, name);
    const ports = { clock, random: systemRandom(), trace: silentTrace };
    const leaderConnection = await connectNats({
      servers: leader.url,
      ...cluster.credentials,
      name: 'near',
      ...ports,
    });
    open.push(leaderConnection);
    const bucket = await leaderConnection.store.bucket(name);
    for (const value of ['1', '2']) await bucket.put('k', text(value));
    expect(await Promise.all(Array.from({ length: 200 }, () => bucket.lastRevision()))).toEqual(
      Array(200).fill(2),
    );
    expect(await bucket.history('k')).toHaveLength(2);
    const repairs = await Promise.all(
      cluster.servers.filter((one) => one !== leader).map((one) => injectFault(one, 'paused')),
    );
    try {
      const reads = [bucket.get('k'), bucket.get('k', { confirmed: true }), bucket.lastRevision()];
      const results = await Promise.allSettled(reads);
      expect(results.map(({ status }) => status)).toEqual(['fulfilled', 'rejected', 'rejected']);
    } finally {
      for (const repair of repairs) await repair();
    }
    expect(await lastRevisionOf(bucket)).toBe(2);
  },
  120_000,
);

const FAULTS = ['killed -9', 'paused', 'cut off'] as const;
const FAULT_CASES = (['another server', 'the leader'] as const).flatMap((which) =>
  FAULTS.map((how) => [which, how] as const),
);

/** Injects a fault into a server. Resolves to a function that heals it. */
async function injectFault(server: NatsServer, how: (typeof FAULTS)[number]): Promise<() => Promise<void>> {
  if (how === 'killed -9') {
    await server.kill();
    return () => server.restart();
  }
  if (how === 'cut off') return partitionProcess(server.pid, routePorts(server));
  await pauseProcess(server.pid);
  return async () => void process.kill(server.pid, 'SIGCONT');
}

/** The route ports of the other servers, to which this server connects. */
function routePorts(server: NatsServer): number[] {
  const { ports } = JSON.parse(readFileSync(join(directory, 'cluster.json'), 'utf8')) as {
    ports: { client: number; route: number }[];
  };
  return ports.filter(({ client }) => client !== server.port).map(({ route }) => route);
}

/** Waits until all replicas of both streams are current and the streams have the same leader. */
async function sameLeader(world: NatsWorld, one: string, other: string): Promise<NatsServer> {
  for (const until = clock.monotonic() + HANG_MS; ; await clock.sleep(50)) {
    const [left, right] = await Promise.all([
      streamInfo(world, `KV_${one}`),
      streamInfo(world, `KV_${other}`),
    ]);
    const isReplicated = [left, right].every(
      (info) => info?.cluster.replicas?.filter(({ current, offline }) => current && !offline).length === 2,
    );
    if (isReplicated && left?.cluster.leader === right?.cluster.leader) return leaderOf(world, one);
    if (clock.monotonic() > until) throw new Error(`${one} and ${other} are not led by the same server`);
    if (!isReplicated || !right?.cluster.leader) continue;
    const subject = `$JS.API.STREAM.LEADER.STEPDOWN.KV_${other}`;
    await world.bus.request(subject, text(''), { timeoutMs: 2_000 }).catch(() => {});
  }
}

/** One host per server. Each host connects to whichever server it reaches first. */
const HOSTS = ['h1', 'h2', 'h3'];

async function startHostOn(name: string, until: number): Promise<void> {
  const nats = await connect(name);
  const world = { ...nats, clock, random: systemRandom(), trace: silentTrace };
  const host = await retryUntilClustered(() => startHost({ world, cluster: CLUSTER, name }), until);
  open.push({ close: () => host.stop() });
}

test.each(FAULT_CASES)(
  '%s %s: writes, reads and watches continue without data loss',
  async (which, how) => {
    const name = bucketNameOf(which, how);
    const isLeader = which === 'the leader';
    const [world, secondWorld] = await Promise.all([connect('writer'), connect('aside')]);
    // The server that the previous test disrupted may still be recovering.
    const until = clock.monotonic() + HANG_MS;
    const bucket = await retryUntilClustered(() => world.store.bucket(name), until);
    const ports = { clock, random: systemRandom(), trace: silentTrace };
    await Promise.all(HOSTS.map((host) => startHostOn(host, until)));
    const client = clientOf({ ...secondWorld, ...ports, cluster: CLUSTER });
    open.push(client);
    const watch = observe(bucket, { fromRevision: 1 });
    const writing = steadyWriter(bucket, { names: ['k'], keys: KEYS, pauseMs: 10, hangMs: HANG_MS });
    const reading = steadyReader(client, HANG_MS);
    open.push(
      { close: () => watch.stop() },
      { close: () => writing.stop() },
      { close: () => reading.stop() },
    );
    const leader = await sameLeader(secondWorld, `troupe_${CLUSTER}`, name);
    const target = isLeader ? leader : cluster.servers.find((one) => one !== leader)!;
    await Promise.all([writing.untilProgress(5), reading.untilProgress()]);
    const repair = await injectFault(target, how);
    try {
      // A write that was in flight when the fault began proves nothing, so let it finish.
      await clock.sleep(FAULT_SETTLE_MS);
      await writing.untilProgress(10);
      await reading.untilProgress();
      // The watch delivers new writes while the server is still unavailable.
      const last = await lastRevisionOf(bucket);
      await watch.arrivals.until((all) => Number(all.at(-1)?.split('@')[1]) >= last, HANG_MS);
    } finally {
      await repair();
    }
    await Promise.all([writing.stop(), reading.stop()]);
    const last = await lastRevisionOf(bucket);
    const seen = await watch.arrivals.until((all) => Number(all.at(-1)?.split('@')[1]) >= last, HANG_MS);
    expectGapless(seen, last);
    await expectStored(bucket, writing);
  },
  240_000,
);

test('the watches leave no consumers behind', async () => {
  const world = await connect('consumers');
  const left = async () => {
    const infos = FAULT_CASES.map(async ([which, how]) => [
      which,
      how,
      await consumersOf(world, bucketNameOf(which, how)),
    ]);
    return (await Promise.all(infos)).filter(([, , consumers]) => consumers !== 0);
  };
  let found = await left();
  for (
    const until = clock.monotonic() + CONSUMER_REMOVAL_MS;
    found.length > 0 && clock.monotonic() < until;
  ) {
    await clock.sleep(200);
    found = await left();
  }
  expect(found).toEqual([]);
}, 120_000);

const bucketNameOf = (which: string, how: string) => `${which} ${how}`.replace(/\W+/g, '_');

async function consumersOf(world: NatsWorld, bucket: string): Promise<number | undefined> {
  return (await streamInfo(world, `KV_${bucket}`))?.state.consumer_count;
}
