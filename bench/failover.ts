// Measures how long writes stall when a part of the control plane dies: a host, or the NATS server that leads the
// objects stream. Each is killed with SIGKILL 20 times. Baseline: the longest gap between two replies without a fault.
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { performance } from 'node:perf_hooks';
import { KERNEL_LIMITS } from '../actors/resources/index.ts';
import { clientOf } from '../client/index.ts';
import { type NatsServer, startNatsCluster } from '../daemon/nats-server/index.ts';
import { decode } from '../messaging/envelope.ts';
import { shardOf } from '../messaging/identity.ts';
import type { World } from '../messaging/ports.ts';
import { bucketsOf } from '../messaging/subjects.ts';
import { hasCode } from '../schemas/errors.ts';
import { type Figure, quantile } from './figures.ts';
import { CLUSTER, createProcessGroup, openTestbed } from './testbed.ts';

const KILLS = Number(process.env.KILLS ?? 20);
/** Time limit for all kills. On a slow computer the benchmark makes fewer kills and prints a warning. */
const ALL_KILLS_MS = 600_000;
const BASELINE_MS = 5_000;
const LIMIT_MS = 60_000;
/** Delay between faults, which keeps them independent. */
const FAULT_SPACING_MS = 20_000;

/** `failover-host-*`: the time from the kill to the next acknowledged write to an actor that the killed host owned. */
export async function failoverHost(): Promise<Figure[]> {
  await using testbed = await openTestbed();
  const names = ['h1', 'h2', 'h3', 'h4'];
  const hosts = new Map(
    await Promise.all(names.map(async (name) => [name, await testbed.spawn('host', name)] as const)),
  );
  const world = await testbed.connect('load');
  const writer = new WriteLoop(world);
  await writer.start();
  const baseline = await measureBaseline(writer);
  let starting: Promise<unknown> = Promise.resolve();
  const gaps = await measureKills('failover-host', async () => {
    await starting;
    const holder = await holderOf(world, writer.shard);
    const since = performance.now();
    hosts.get(holder)!.kill('SIGKILL');
    const gap = await writer.nextAckAfter(since);
    starting = testbed.spawn('host', holder).then((child) => hosts.set(holder, child));
    return gap;
  });
  await starting;
  await writer.stop();
  return figuresOf('failover-host', gaps, baseline);
}

/** `failover-leader-*`: the longest gap between writes while the stream's leader is killed, paused or stopped. */
export async function failoverLeader(fault: 'killed' | 'paused' | 'stopped'): Promise<Figure[]> {
  const name = fault === 'killed' ? 'failover-leader' : `failover-leader-${fault}`;
  const directory = mkdtempSync(join(tmpdir(), 'troupe-bench-'));
  const servers = await startNatsCluster({ directory });
  try {
    const { urls, credentials, system } = servers;
    await using testbed = createProcessGroup({ servers: urls, ...credentials, system }, directory);
    await testbed.spawn('host', 'h1');
    const world = await testbed.connect('load');
    const writer = new WriteLoop(world);
    await writer.start();
    const baseline = await measureBaseline(writer);
    const gaps = await measureKills(name, async () => {
      const leader = servers.servers[await leaderOf(world)]!;
      const since = performance.now();
      writer.takeLongestGapMs();
      if (fault === 'paused') process.kill(leader.pid, 'SIGSTOP');
      else await (fault === 'killed' ? leader.kill() : leader.stop());
      const repair = () => (fault === 'paused' ? process.kill(leader.pid, 'SIGCONT') : leader.restart());
      await writer.nextAckAfter(performance.now()).finally(repair);
      const gap = writer.takeLongestGapMs();
      await waitForReplicas(world, servers.servers);
      await world.clock.sleep(FAULT_SPACING_MS - (performance.now() - since));
      return gap;
    });
    await writer.stop();
    return figuresOf(name, gaps, baseline);
  } finally {
    await servers.stop();
    rmSync(directory, { recursive: true, force: true });
  }
}

/** Repeats the kill and returns the duration of each stall. */
async function measureKills(name: string, kill: () => Promise<number>): Promise<number[]> {
  const gaps: number[] = [];
  const until = performance.now() + ALL_KILLS_MS;
  while (gaps.length < KILLS && performance.now() < until) gaps.push(await kill());
  if (gaps.length < KILLS) console.error(`${name}: ${gaps.length} kills instead of ${KILLS}`);
  return gaps;
}

function figuresOf(name: string, gaps: readonly number[], baseline: number): Figure[] {
  return [
    { name: `${name}-p50`, value: quantile(gaps, 0.5), unit: 'ms', baseline },
    { name: `${name}-max`, value: Math.max(...gaps), unit: 'ms', baseline },
  ];
}

/** Writes to one object in a loop, with a new request id each time, and records when writes are acknowledged. */
class WriteLoop {
  readonly shard: number;
  private readonly client;
  private readonly world: World;
  private readonly id = { plural: 'configmaps', namespace: 'default', name: 'failover' };
  private acknowledgedAt = performance.now();
  private longestMs = 0;
  private isRunning = true;
  private running: Promise<void> | undefined;

  constructor(world: World) {
    this.world = world;
    this.client = clientOf({ ...world, cluster: CLUSTER, requestTimeoutMs: LIMIT_MS });
    this.shard = shardOf(this.id, KERNEL_LIMITS.shards);
  }

  async start(): Promise<void> {
    await this.write(0);
    this.running = (async () => {
      for (let value = 1; this.isRunning; value += 1) await this.write(value);
    })();
  }

  private async write(value: number): Promise<void> {
    const { name, namespace } = this.id;
    const metadata = { name, namespace };
    await this.client.apply({
      apiVersion: 'v1',
      kind: 'ConfigMap',
      metadata,
      data: { value: String(value) },
    });
    const now = performance.now();
    this.longestMs = Math.max(this.longestMs, now - this.acknowledgedAt);
    this.acknowledgedAt = now;
    await this.world.clock.sleep(5);
  }

  /** Milliseconds from `since` to the first reply to a request that was in flight at that time or sent later. */
  async nextAckAfter(since: number): Promise<number> {
    // A write that is acknowledged right after the fault may have been committed before it.
    while (this.acknowledgedAt - since < 50) {
      if (performance.now() - since > LIMIT_MS) throw new Error('no host responds');
      await this.world.clock.sleep(1);
    }
    return this.acknowledgedAt - since;
  }

  takeLongestGapMs(): number {
    const longest = this.longestMs;
    this.longestMs = 0;
    return longest;
  }

  async stop(): Promise<void> {
    this.isRunning = false;
    await this.running;
    await this.client.close();
  }
}

async function measureBaseline(writer: WriteLoop): Promise<number> {
  writer.takeLongestGapMs();
  await new Promise((resolve) => setTimeout(resolve, BASELINE_MS));
  return writer.takeLongestGapMs();
}

/** The host that holds the shard's lease. */
async function holderOf({ store, clock }: World, shard: number): Promise<string> {
  const bucket = await store.bucket(bucketsOf(CLUSTER).leases);
  for (const until = performance.now() + LIMIT_MS; performance.now() < until; await clock.sleep(50)) {
    const entry = await bucket.get(`shards.${shard}`);
    const { host = '' } = (entry ? decode(entry.value) : {}) as { host?: string };
    if (host !== '') return host;
  }
  throw new Error(`no host holds shard ${shard}`);
}

interface StreamCluster {
  readonly leader?: string;
  readonly replicas?: readonly { readonly current?: boolean; readonly offline?: boolean }[];
}

async function infoOf({ bus }: World, bucket: string): Promise<StreamCluster | undefined> {
  try {
    const subject = `$JS.API.STREAM.INFO.KV_${bucket}`;
    const { data } = await bus.request(subject, new Uint8Array(0), { timeoutMs: 500 });
    return (decode(data) as { cluster?: object }).cluster;
  } catch (error) {
    if (hasCode(error, 'UNAVAILABLE', 'TIMEOUT')) return undefined;
    throw error;
  }
}

/** The index of the server that leads the objects stream. */
async function leaderOf(world: World): Promise<number> {
  for (const until = performance.now() + LIMIT_MS; performance.now() < until; await world.clock.sleep(50)) {
    const leader = (await infoOf(world, bucketsOf(CLUSTER).objects))?.leader;
    if (leader) return Number(leader.split('-').at(-1)) - 1;
  }
  throw new Error('no server is the leader');
}

/** Resolves when every replica of every bucket is current. Otherwise the next kill could lose the in-memory buckets. */
async function waitForReplicas(world: World, servers: readonly NatsServer[]): Promise<void> {
  const buckets = Object.values(bucketsOf(CLUSTER));
  for (const until = performance.now() + LIMIT_MS; performance.now() < until; await world.clock.sleep(50)) {
    const infos = await Promise.all(buckets.map((bucket) => infoOf(world, bucket)));
    const replicas = infos.map((info) =>
      info?.replicas?.filter(({ current, offline }) => current && !offline),
    );
    if (replicas.every((found) => found?.length === servers.length - 1)) return;
  }
  throw new Error('a server does not catch up');
}
