// Writes to a fixed set of actors through `serve`, and compares the servers at the end with those after a tenth of the
// writes. Time is compressed: the history is small, and servers sync and originals wait for seconds instead of minutes.
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { KERNEL_LIMITS } from '../actors/resources/index.ts';
import { CLEANER_LIMITS } from '../actors/runtime/index.ts';
import { findServer } from '../daemon/nats-server/index.ts';
import { defineHandlers, serve } from '../library/actors/index.ts';
import { ORIGIN_HEADER } from '../messaging/copies.ts';
import { decode, encode } from '../messaging/envelope.ts';
import type { StreamInfo } from '../messaging/nats/stream-api.ts';
import { freePort } from '../messaging/nats-server/process.ts';
import { inParallel } from '../messaging/parallel.ts';
import type { Bus } from '../messaging/ports.ts';
import { type Figure, scaled } from './figures.ts';
import { diskBytes, residentMebibytes } from './process-usage.ts';
import { connectTo, withNewerServer } from './testbed.ts';

const MIB = 2 ** 20;
const WRITES = scaled(Number(process.env.AGEING_WRITES ?? 2_000_000));
/** Each has one call in flight, so that each call is one write. */
const BUSY_ACTORS = Math.max(4, scaled(128));
/** Each is changed once during the run, which leaves old records all over the log. */
const IDLE_ACTORS = scaled(1_000);
const HISTORY_BYTES = scaled(16) * MIB;
const SYNC_MS = 2_000;
const GRACE_MS = 2_500;
const SAMPLE_MS = 1_000;
const START_MS = 120_000;
const HOST = '127.0.0.1';
const BUCKET = 'troupe_dev';
const UNITS = { disk: 'MiB', files: 'files', memory: 'MiB', removed: 'entries' } as const;

type Sample = Record<keyof typeof UNITS | 'writes' | 'ms' | 'at', number> & { readonly isCleaning: boolean };

const counter = (kind: string) =>
  defineHandlers({ kind, state: { count: 0 }, mutations: { add: ({ state }) => (state.count += 1) } });

class Servers implements Disposable {
  readonly directory = mkdtempSync(join(tmpdir(), 'troupe-bench-'));
  readonly urls: string[] = [];
  children: ChildProcess[] = [];

  async start(count: number): Promise<void> {
    process.once('exit', () => this[Symbol.dispose]());
    const routes: string[] = [];
    while (routes.length < count) {
      this.urls.push(`${HOST}:${await freePort(HOST)}`);
      routes.push(`${HOST}:${await freePort(HOST)}`);
    }
    for (const [at, url] of this.urls.entries()) {
      const peers = JSON.stringify(routes.map((route) => `nats://${route}`));
      const lines = [
        `server_name: s${at}\nlisten: ${url}`,
        `jetstream { store_dir: s${at}, sync_interval: "${SYNC_MS}ms" }`,
        count > 1 ? `cluster { name: bench, listen: ${routes[at]}, routes: ${peers} }` : '',
      ];
      writeFileSync(join(this.directory, `${at}.conf`), lines.join('\n'));
    }
    await this.spawnUntilAnswered('STREAM.NAMES');
  }

  /** Resolves to the milliseconds from the start of the servers until a record can be read. */
  async killAndRestart(): Promise<number> {
    await Promise.all(this.children.map((child) => child.kill('SIGKILL') && once(child, 'exit')));
    const last_by_subj = `$KV.${BUCKET}.clusters._.dev`;
    return this.spawnUntilAnswered(`STREAM.MSG.GET.KV_${BUCKET}`, { last_by_subj });
  }

  private async spawnUntilAnswered(api: string, body = {}): Promise<number> {
    const program = findServer(withNewerServer());
    const startedAt = performance.now();
    this.children = this.urls.map((_, at) =>
      spawn(program, ['-c', `${at}.conf`], { cwd: this.directory, stdio: 'ignore' }),
    );
    const isAnswered = async () => {
      await using connection = await connect(this);
      const { data } = await connection.bus.request(`$JS.API.${api}`, encode(body), { timeoutMs: 250 });
      return !(decode(data) as { error?: object }).error;
    };
    // Not retry(): the pause is the resolution of the measurement.
    for (; performance.now() - startedAt < START_MS; await sleep(5))
      if (await isAnswered().catch(() => false)) return performance.now() - startedAt;
    throw new Error(`nats-server did not answer ${api}`);
  }

  [Symbol.dispose](): void {
    for (const child of this.children) child.kill('SIGKILL');
    rmSync(this.directory, { recursive: true, force: true, maxRetries: 5 });
  }
}

async function connect({ urls }: Servers): Promise<AsyncDisposable & { readonly bus: Bus }> {
  const { bus, close } = await connectTo({ servers: urls }, 'ageing');
  return { bus, [Symbol.asyncDispose]: close };
}

function override<Limits extends object>(limits: Limits, values: Partial<Limits>): Disposable {
  const before = { ...limits };
  Object.assign(limits, values);
  return { [Symbol.dispose]: () => void Object.assign(limits, before) };
}

/** A sample counts as cleaning if an idle actor was copied, or if the start of the log has moved. */
async function sampleUntil(
  end: number,
  written: () => number,
  servers: Servers,
  bus: Bus,
): Promise<Sample[]> {
  const samples: Sample[] = [];
  let copies = 0;
  bus.subscribe(`$KV.${BUCKET}.orders_actors_troupe_dev.>`, ({ headers }) => {
    if (headers[ORIGIN_HEADER]) copies += 1;
  });
  const read = async () => {
    const reply = await bus.request(`$JS.API.STREAM.INFO.KV_${BUCKET}`, encode({}), { timeoutMs: START_MS });
    return { ...(decode(reply.data) as StreamInfo).state, copies, at: written(), ms: performance.now() };
  };
  let before = await read();
  do {
    await sleep(SAMPLE_MS);
    const now = await read();
    const blocks = (at: number) => join(servers.directory, `s${at}/jetstream/$G/streams/KV_${BUCKET}/msgs`);
    samples.push({
      at: now.at,
      writes: now.at - before.at,
      ms: now.ms - before.ms,
      isCleaning: now.copies > before.copies || now.first_seq > before.first_seq,
      disk: diskBytes(servers.directory) / MIB,
      files: servers.urls.flatMap((_, at) => readdirSync(blocks(at))).length,
      memory: servers.children.reduce((sum, { pid }) => sum + residentMebibytes(pid!), 0),
      removed: now.num_deleted ?? 0,
    });
    before = now;
  } while (before.at < end);
  return samples;
}

async function write(servers: Servers, from: number, to: number): Promise<Sample[]> {
  const Cart = counter('Cart');
  const Order = counter('Order');
  const historyRetention = { maxBytes: HISTORY_BYTES };
  await using app = await serve({ nats: { servers: servers.urls }, kinds: [Cart, Order], historyRetention });
  await using connection = await connect(servers);
  const orders = Array.from({ length: IDLE_ACTORS }, (_, at) => Order.of(app, `o${at}`));
  if (from === 0) await inParallel(orders, BUSY_ACTORS, (order) => order.add());
  const spacing = Math.ceil(WRITES / IDLE_ACTORS);
  let written = from;
  const callers = Array.from({ length: BUSY_ACTORS }, async (_, at) => {
    const cart = Cart.of(app, `c${at}`);
    while (written < to) {
      const number = written++;
      if (number % spacing !== 0) await cart.add();
      else if ((await orders[number / spacing]!.add()) !== 2)
        throw new Error('an idle actor has lost its state');
    }
  });
  const [samples] = await Promise.all([sampleUntil(to, () => written, servers, connection.bus), ...callers]);
  return samples;
}

export async function* ageing(serverCount: number): AsyncIterable<Figure> {
  if (!(WRITES >= 10)) throw new Error('AGEING_WRITES must be a number of at least 10');
  using _originals = override(CLEANER_LIMITS, {
    originalMs: GRACE_MS,
    removed: scaled(CLEANER_LIMITS.removed),
  });
  using _tombstones = override(KERNEL_LIMITS, { tombstoneGraceMs: GRACE_MS });
  using servers = new Servers();
  await servers.start(serverCount);
  const tenth = Math.ceil(WRITES / 10);
  const young = await write(servers, 0, tenth);
  const youngRestartMs = await servers.killAndRestart();
  const later = await write(servers, tenth, WRITES);
  const old = later.filter(({ at }) => at > WRITES - tenth);
  for (const key of Object.keys(UNITS) as (keyof typeof UNITS)[]) {
    const peak = (samples: Sample[]) => Math.max(...samples.map((sample) => sample[key]));
    yield { name: `ageing-${key}`, value: peak(old), unit: UNITS[key], baseline: peak(young) };
  }
  yield {
    name: 'ageing-restart',
    value: await servers.killAndRestart(),
    unit: 'ms',
    baseline: youngRestartMs,
  };
  const rate = (isCleaning: boolean) => {
    // The first and the last sample include the start and the end of the load.
    const samples = later.slice(1, -1).filter((sample) => sample.isCleaning === isCleaning);
    const sum = (key: 'writes' | 'ms') => samples.reduce((total, sample) => total + sample[key], 0);
    return (1_000 * sum('writes')) / sum('ms');
  };
  if (rate(true) > 0)
    yield { name: 'ageing-rate', value: rate(true), unit: 'calls/s', baseline: rate(false) };
  else console.log('# the run was too short for the cleaner');
}
