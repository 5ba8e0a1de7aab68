// A real nats-server that is killed during writes and watches. No acknowledged write is lost, no watch has a gap or a
// duplicate, and no consumer leaks.
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect, type NatsConnection } from '@nats-io/transport-node';
import { type NatsServer, startNatsServer } from '../../daemon/nats-server/index.ts';
import type { NatsWorld } from '../../messaging/nats/index.ts';
import type { Bucket } from '../../messaging/ports.ts';
import { hasCode } from '../../schemas/errors.ts';
import { clock, codeOf, connectTo, observe, read, text } from '../conformance/worlds.ts';

const RESTARTS = 20;
/** Enough keys that no value drops out of the history while a watch is disconnected. */
const KEYS_PER_WRITER = 200;

let directory: string;
let server: NatsServer;
let world: NatsWorld;
let bucket: Bucket;

beforeEach(async () => {
  directory = mkdtempSync(join(tmpdir(), 'troupe-nats-faults-'));
  server = await startNatsServer({ directory });
  world = await connectTo(server, 'faults');
  bucket = await world.store.bucket('objects');
});

afterEach(async () => {
  await world.close();
  await server.stop();
  rmSync(directory, { recursive: true });
});

/** Counts the consumers of the bucket's stream, over a separate connection. */
async function consumers(): Promise<number> {
  const { user, pass } = server.credentials;
  const connection: NatsConnection = await connect({ servers: server.url, user, pass });
  try {
    const answer = await connection.request('$JS.API.STREAM.INFO.KV_objects');
    return answer.json<{ state: { consumer_count: number } }>().state.consumer_count;
  } finally {
    await connection.close();
  }
}

/** Waits for a consumer count. The timeout is shorter than the server's own cleanup of an abandoned consumer. */
async function untilConsumers(wanted: number): Promise<number> {
  const until = clock.monotonic() + 30_000;
  for (;;) {
    const count = await consumers();
    if (count === wanted || clock.monotonic() > until) return count;
    await clock.sleep(100);
  }
}

/**
 * Writes its keys in turn with compare-and-set, and rereads a key after an UNSURE write, as an actor does. Records each
 * acknowledged revision.
 */
function writer(names: readonly string[]) {
  const acknowledged = new Map<number, string>();
  let unsure = 0;
  let isRunning = true;
  const write = async (name: string): Promise<void> => {
    const known = new Map<string, number>();
    for (let value = 1; isRunning; value += 1) {
      const key = `${name}.${value % KEYS_PER_WRITER}`;
      const expected = known.get(key) ?? 0;
      try {
        const revision = await bucket.update(key, text(`${key}=${value}`), expected);
        known.set(key, revision);
        acknowledged.set(revision, `${key}=${value}`);
      } catch (error) {
        if (!hasCode(error, 'UNSURE', 'UNAVAILABLE', 'STALE_REVISION')) throw error;
        if (error.code === 'UNSURE') unsure += 1;
        known.set(key, await latestRevision(key, expected));
      }
    }
  };
  const latestRevision = async (key: string, known: number): Promise<number> => {
    while (isRunning) {
      try {
        return (await bucket.get(key))?.revision ?? 0;
      } catch (error) {
        if (!hasCode(error, 'UNAVAILABLE', 'TIMEOUT')) throw error;
        await clock.sleep(20);
      }
    }
    return known;
  };
  const all = Promise.all(names.map(write));
  return {
    acknowledged,
    get unsure() {
      return unsure;
    },
    async stop() {
      isRunning = false;
      await all;
    },
  };
}

async function untilAcknowledged(acknowledged: ReadonlyMap<number, string>, more: number): Promise<void> {
  const wanted = acknowledged.size + more;
  const until = clock.monotonic() + 20_000;
  while (acknowledged.size < wanted) {
    if (clock.monotonic() > until) throw new Error(`${acknowledged.size} of ${wanted} writes acknowledged`);
    await clock.sleep(10);
  }
}

test(`${RESTARTS} kills during writes cause no lost write, watch gap, duplicate or leaked consumer`, async () => {
  expect(await consumers()).toBe(0);
  const watch = observe(bucket, { fromRevision: 1 });
  const second = observe(bucket, { filter: 'w.1.*' });
  await watch.arrivals.count(1);
  await second.arrivals.count(1);
  const writing = writer(Array.from({ length: 8 }, (_, index) => `w.${index}`));
  for (let restart = 0; restart < RESTARTS; restart += 1) {
    await untilAcknowledged(writing.acknowledged, 100);
    await server.kill();
    await server.restart();
  }
  await untilAcknowledged(writing.acknowledged, 100);
  await writing.stop();

  const last = await bucket.lastRevision();
  const seen = await watch.arrivals.until((all) => all.at(-1)!.endsWith(`@${last}`));
  const revisions = seen.filter((name) => name.startsWith('put')).map((name) => Number(name.split('@')[1]));
  expect(revisions).toEqual(Array.from({ length: last }, (_, index) => index + 1));
  for (const [revision, written] of writing.acknowledged) {
    const entry = await bucket.getRevision(written.split('=')[0]!, revision);
    expect(entry && read(entry.value)).toBe(written);
  }
  const acknowledged = [...writing.acknowledged.keys()];
  expect(acknowledged.length).toBeGreaterThan(RESTARTS * 100);
  expect(writing.unsure).toBeGreaterThan(0);
  expect(Math.max(...acknowledged)).toBeLessThanOrEqual(last);

  expect(await untilConsumers(2)).toBe(2);
  await Promise.all([watch.stop(), second.stop()]);
  expect(await untilConsumers(0)).toBe(0);
}, 120_000);

test('a write in flight when the server dies is UNSURE, and a later read shows its outcome', async () => {
  await bucket.update('k', text('1'), 0);
  const outcomes: Promise<unknown>[] = [];
  for (let index = 0; index < 2_000; index += 1) {
    outcomes.push(bucket.update(`p.${index}`, text('x'), 0).catch((error: unknown) => error));
  }
  const killed = server.kill();
  const results = await Promise.all(outcomes);
  await killed;
  await server.restart();
  await untilReadable(bucket);
  const errors = results.filter((result) => typeof result !== 'number');
  for (const error of errors) expect(hasCode(error, 'UNSURE', 'UNAVAILABLE')).toBe(true);
  for (const [index, result] of results.entries()) {
    const entry = await bucket.get(`p.${index}`);
    if (typeof result === 'number') expect(entry?.revision).toBe(result);
    if (hasCode(result, 'UNAVAILABLE')) expect(entry).toBeUndefined();
  }
}, 60_000);

test('a paused server makes writes UNSURE and requests time out, and applies in-flight writes when it resumes', async () => {
  const other = await connectTo(server, 'other');
  other.bus.subscribe('echo', (message) => message.respond(message.data));
  await other.bus.flush();
  const watch = observe(bucket);
  await watch.arrivals.count(1);
  process.kill(server.pid, 'SIGSTOP');
  // The signal is asynchronous, and the server may still reply until it has stopped.
  const isStopped = () => readFileSync(`/proc/${server.pid}/stat`, 'utf8').includes(') T ');
  for (const until = clock.monotonic() + 30_000; !isStopped() && clock.monotonic() < until; )
    await clock.sleep(5);
  try {
    const since = clock.monotonic();
    const outcomes = await Promise.all([
      codeOf(bucket.update('k', text('1'), 0)),
      codeOf(bucket.get('k')),
      codeOf(world.bus.request('echo', text(''), { timeoutMs: 500 })),
    ]);
    expect(outcomes).toEqual(['UNSURE', 'TIMEOUT', 'TIMEOUT']);
    const waitedMs = clock.monotonic() - since;
    expect(waitedMs).toBeGreaterThanOrEqual(2_000);
  } finally {
    process.kill(server.pid, 'SIGCONT');
  }
  expect(await watch.arrivals.count(2)).toEqual(['current@0', 'put k@1']);
  expect(await bucket.update('k', text('2'), 1)).toBe(2);
  await watch.stop();
  await other.close();
}, 30_000);

test('a memory bucket is recreated after the server dies, and a lost file bucket is not', async () => {
  const leases = await world.store.bucket('leases', { storage: 'memory', history: 1 });
  await leases.update('shard.1', text('h1'), 0);
  await server.kill();
  rmSync(join(directory, 'jetstream'), { recursive: true });
  await server.restart();
  await untilReadable(leases);
  expect(await leases.update('shard.1', text('h2'), 0)).toBe(1);
  await expect(bucket.update('k', text('x'), 0)).rejects.toMatchObject({ code: 'NOT_FOUND' });
  await expect(bucket.get('k')).rejects.toMatchObject({ code: 'NOT_FOUND' });
  await expect(world.store.bucket('objects')).rejects.toMatchObject({ code: 'NOT_FOUND' });
}, 60_000);

async function untilReadable(one: Bucket): Promise<void> {
  const until = clock.monotonic() + 20_000;
  for (;;) {
    try {
      await one.lastRevision();
      return;
    } catch (error) {
      if (!hasCode(error, 'UNAVAILABLE', 'TIMEOUT') || clock.monotonic() > until) throw error;
    }
    await clock.sleep(20);
  }
}
