// The short form of the recovery spec, on three nats-servers. Traffic runs on every path while one fault follows another.
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connectApp } from 'troupe/actors';
import { type NatsCluster, startNatsCluster } from '../../daemon/nats-server/index.ts';
import { decode } from '../../messaging/envelope.ts';
import { seededRandom } from '../../messaging/memory/index.ts';
import { connectNats } from '../../messaging/nats/index.ts';
import { silentTrace, systemClock, systemRandom } from '../../messaging/system/index.ts';
import { slowdown } from '../support/load.ts';
import { newerServer } from '../support/newer-server.ts';
import { until } from '../support/real-cluster.ts';
import { kindsOf } from '../support/recovery/kinds.ts';
import { authorize, type Callers, PATHS, type PathName } from '../support/recovery/paths.ts';
import { Reminders } from '../support/recovery/reminders.ts';
import { Traffic } from '../support/recovery/traffic.ts';

const DESIGN = { concurrency: 4, callsPeer: true };
const FAULT_MS = 3_000;
const REMINDER_MS = 2_000;
/** These times are for an idle machine, and grow with its load. */
const RECOVERY_MS = 30_000;
const TOLERANCE_MS = 400;
const INTERVAL_MS = 700 * Math.sqrt(slowdown());
/** A path has recovered when it has been undisturbed for this long, beyond its latency. An operation starts meanwhile. */
const WINDOW_MS = 2 * INTERVAL_MS;

const clock = systemClock();
const closers: (() => unknown)[] = [];
const replicas: ChildProcess[] = [];
let cluster: NatsCluster;
let callers: Callers;
let reminders: Reminders;
let all: Traffic[] = [];
let formerMs: number[];

async function startReplica(name: string, nats: object): Promise<void> {
  const support = join(import.meta.dirname, '../support');
  const args = [join(support, 'recovery/replica.ts'), JSON.stringify({ nats, name, design: DESIGN })];
  const child = fork(join(support, 'typescript-hook.cjs'), args, { execArgv: [] });
  const exited = once(child, 'exit');
  closers.push(() => child.kill('SIGKILL') && exited);
  replicas.push(child);
  child.on('message', (operation: string) => {
    reminders?.applied(operation);
    for (const traffic of all) traffic.applied(operation);
  });
  expect(await Promise.race([once(child, 'message'), exited])).toContain('ready');
}

/** Resolves when each path has had a window in which no operation failed or took longer than its `latencyMs`. */
async function untilUndisturbed(latencyMs: (at: number) => number): Promise<void> {
  const startedAt = clock.monotonic();
  const disturbed = new Set(all);
  const check = () => {
    for (const [at, traffic] of all.entries()) {
      const limitMs = latencyMs(at) + TOLERANCE_MS * slowdown();
      const sinceMs = Math.max(startedAt, traffic.disturbedUntil(limitMs));
      if (clock.monotonic() - sinceMs > limitMs + WINDOW_MS) disturbed.delete(traffic);
    }
    return disturbed.size === 0 || undefined;
  };
  await until('every path is undisturbed', check, RECOVERY_MS).catch(() => {});
  expect([...disturbed].map(({ name, backlog, errors }) => ({ name, backlog, errors }))).toEqual([]);
}

beforeAll(async () => {
  const directory = mkdtempSync(join(tmpdir(), 'troupe-recovery-'));
  closers.push(() => rmSync(directory, { recursive: true }));
  cluster = await startNatsCluster({ directory, environment: newerServer });
  closers.push(() => cluster.stop());
  const nats = { servers: [...cluster.urls], ...cluster.credentials };
  await Promise.all([startReplica('first', nats), startReplica('second', nats)]);
  const kinds = kindsOf(DESIGN, { name: 'spec', work: async () => {}, applied() {} });
  const logger = { debug() {}, info() {}, warn() {}, error() {} };
  const connect = () => connectApp({ nats, kinds: Object.values(kinds), logger });
  const client = await connect();
  const web = await connect();
  const plain = await connectNats({
    ...nats,
    name: 'plain',
    clock,
    random: systemRandom(),
    trace: silentTrace,
  });
  closers.push(() => Promise.all([client.close(), web.close(), plain.close()]));
  const handler = web.handler({ authorize });
  const fetch: Callers['fetch'] = (url, init) => handler(new Request(url, init));
  const closing = new AbortController();
  closers.push(() => closing.abort());
  callers = { kinds, clock, client, bus: plain.bus, fetch, closed: closing.signal };
  reminders = new Reminders(callers);
  const plan = { shards: { Room: 0, Job: 0 }, intervalMs: INTERVAL_MS, burst: 1 };
  const random = seededRandom(1);
  all = Object.keys(PATHS).map((name) => new Traffic(name as PathName, callers, plan, random.fork(name)));
  closers.push(() => all.map((traffic) => traffic.stop()));
  // The first operations create the actors, while the replicas still balance their shards.
  await clock.sleep(FAULT_MS);
  await until('the first operations end', () => all.every(({ backlog }) => backlog < 3) || undefined);
  const measuredAt = clock.monotonic();
  await clock.sleep(FAULT_MS);
  formerMs = all.map((traffic) => traffic.latencySince(measuredAt));
}, 120_000);

afterAll(async () => {
  for (const close of closers.reverse()) await close();
});

const FAULTS = {
  async freeze() {
    for (const replica of replicas) replica.kill('SIGSTOP');
    await clock.sleep(FAULT_MS);
    for (const replica of replicas) replica.kill('SIGCONT');
  },
  async 'slow handler'() {
    for (const replica of replicas) replica.send(FAULT_MS);
    await clock.sleep(FAULT_MS);
    for (const replica of replicas) replica.send(0);
  },
  async election() {
    const leader = await until('the store has a leader', async () => {
      const asked = callers.bus.request('$JS.API.STREAM.INFO.KV_troupe_dev', new Uint8Array(), {
        timeoutMs: 5_000,
      });
      return asked.then(({ data }) => (decode(data) as any).cluster?.leader as string).catch(() => undefined);
    });
    await cluster.servers[Number(leader.split('-').at(-1)) - 1]!.kill();
  },
  async kill() {
    replicas.shift()!.kill('SIGKILL');
  },
};

test.each(Object.entries(FAULTS))(
  '%s: every path returns to its latency, and every due timer fires',
  async (_, inject) => {
    await Promise.all([1, 2, 3, 4, 5, 6].map(() => reminders.arm(REMINDER_MS)));
    await inject();
    await untilUndisturbed((at) => formerMs[at]!);
    await until('the timers have fired', () => reminders.missing(Infinity).length === 0 || undefined);
  },
  180_000,
);

test('each operation that has not failed is stored once', async () => {
  for (const traffic of all) traffic.stop();
  await until('every operation has ended', () => all.every(({ backlog }) => backlog === 0) || undefined);
  for (const traffic of all) {
    const { name, started, errors } = traffic;
    const stored = await until(`the operations of ${name} are stored`, async () => {
      const count = await traffic.stored();
      return count >= started - errors.length ? count : undefined;
    });
    expect([name, stored <= started]).toEqual([name, true]);
  }
}, 180_000);
