// Known failures of Redis and its client in a lab, each beside the setup that avoids it.
import { Redis } from 'ioredis';
import { type StartedLab, startLab } from 'troupe/lab';
import { imageOf } from '../support/chaos/images.ts';
import { until } from '../support/real-cluster.ts';

jest.setTimeout(600_000);

const images = [imageOf('redis:local', ['redis-server'])];
const clients: Redis[] = [];
let lab: StartedLab;

beforeAll(async () => {
  const manifests = `${__dirname}/../support/chaos/redis.yaml`;
  // The tests have assertions of their own.
  lab = await startLab({ nodes: 2, images, manifests, accept: ['no-check'] });
});
afterEach(() => {
  for (const client of clients.splice(0)) client.disconnect();
});
afterAll(() => lab?.stop());

/** The servers run on n1. */
async function connectTo(pod: string, socketTimeout?: number): Promise<Redis> {
  const { host, port } = await lab.forward(`pod/${pod}`, { port: 6379, from: 'node/n2' });
  const client = new Redis({ host, port, socketTimeout, maxRetriesPerRequest: null }).on('error', () => {});
  clients.push(client);
  return client;
}

const untilInfo = (client: Redis, line: string) =>
  until(line, async () => (await client.info()).includes(line) || undefined);

test('a blocked ioredis client hangs after a power cut of its server, unless it has a socketTimeout', async () => {
  const plain = await connectTo('store');
  const guarded = await connectTo('store', 20_000);
  const heard: string[] = [];
  plain.on('close', () => heard.push('close'));
  plain.blpop('plain', 0).then(
    () => heard.push('job'),
    () => heard.push('error'),
  );
  const errors: string[] = [];
  guarded.on('error', ({ message }) => errors.push(message));
  const job = until('a job', async () => (await guarded.blpop('guarded', 15)) ?? undefined, 300_000);
  // Until the server's kernel has acknowledged a request, TCP would send it again, and so notice the restart.
  const observer = await connectTo('store');
  const blocked = async () => String(await observer.client('LIST')).match(/idle=[2-9] flags=b/g);
  await until('both clients have been blocked for a second', async () => (await blocked())?.[1]);

  await lab.run({ type: 'node-kill', target: 'n1', duration: '3s' });
  await lab.run({ type: 'settle' });
  const producer = await connectTo('store', 5_000);
  for (const queue of ['plain', 'guarded']) await producer.rpush(queue, 'job');

  expect(await job).toEqual(['guarded', 'job']);
  expect(errors[0]).toMatch(/^Socket timeout/);
  // The client still waits on a connection that the server does not know.
  expect({ heard, status: plain.status }).toEqual({ heard: [], status: 'ready' });
  expect(await producer.info('clients')).toContain('blocked_clients:0');
  expect(await producer.lindex('plain', 0)).toBe('job');
});

test('Redis refuses writes while its disk is full, unless it goes on without its snapshot', async () => {
  const store = await connectTo('store');
  const cache = await connectTo('cache');
  for (const client of [store, cache]) {
    await client.set('key', 'saved');
    await untilInfo(client, 'rdb_changes_since_last_save:0');
  }

  const fault = await lab.inject({ type: 'disk-full', target: 'n1' });
  for (const client of [store, cache]) {
    await client.set('key', 'first');
    await untilInfo(client, 'rdb_last_bgsave_status:err');
  }
  await expect(store.set('key', 'second')).rejects.toThrow(/^MISCONF .* unable to persist to disk/);
  await cache.set('key', 'second');
  expect([await store.get('key'), await cache.get('key')]).toEqual(['first', 'second']);

  await fault.heal();
  await untilInfo(store, 'rdb_last_bgsave_status:ok');
  expect(await store.set('key', 'third')).toBe('OK');
});
