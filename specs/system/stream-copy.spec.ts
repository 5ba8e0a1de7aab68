// The copy of a stream between two servers, by which the first member's store becomes a replicated one.
import { mkdtempSync, rmSync } from 'node:fs';
import { type AddressInfo, createConnection, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type NatsServer, startNatsServer } from '../../daemon/nats-server/index.ts';
import { NatsAdmin } from '../../messaging/nats/admin.ts';
import { connectNats } from '../../messaging/nats/index.ts';
import { silentTrace, systemClock, systemRandom } from '../../messaging/system/index.ts';
import { newerServer } from '../support/newer-server.ts';

const CHUNK = 'PUB $JS.SNAPSHOT.RESTORE.';
const LOST_CHUNK = 'PUB lost.chunk.ofRESTORE.';
const root = mkdtempSync(join(tmpdir(), 'troupe-copy-'));
const cleanups: (() => unknown)[] = [];
let source: NatsServer;
let target: NatsServer;

const optionsFor = (server: NatsServer, servers = server.url) => ({
  ...server.credentials,
  servers,
  name: 'spec',
  clock: systemClock(),
  random: systemRandom(),
  trace: silentTrace,
});

async function connect(server: NatsServer) {
  const connection = await connectNats(optionsFor(server));
  cleanups.push(connection.close);
  return connection;
}

async function admin(server: NatsServer, url?: string) {
  const connected = await NatsAdmin.connect(optionsFor(server, url));
  cleanups.push(() => connected[Symbol.asyncDispose]());
  return connected;
}

/** A proxy that sends the first chunk of a restore to another subject. */
async function losingProxy(server: NatsServer): Promise<string> {
  let hasLost = false;
  const proxy = createServer((client) => {
    const upstream = createConnection(Number(server.url.split(':').at(-1)), '127.0.0.1');
    client.on('data', (data) => {
      const at = hasLost ? -1 : data.indexOf(CHUNK);
      if (at >= 0) hasLost = data.write(LOST_CHUNK, at) > 0;
      upstream.write(data);
    });
    upstream.on('error', () => client.destroy()).pipe(client);
    client.on('error', () => {}).on('close', () => upstream.destroy());
  });
  await new Promise<void>((resolve) => proxy.listen(0, '127.0.0.1', resolve));
  cleanups.push(() => proxy.close());
  return `127.0.0.1:${(proxy.address() as AddressInfo).port}`;
}

beforeAll(async () => {
  source = await startNatsServer({ directory: join(root, 'source'), environment: newerServer });
  target = await startNatsServer({ directory: join(root, 'target'), environment: newerServer });
});

afterAll(async () => {
  for (const cleanup of cleanups.reverse()) await cleanup();
  await Promise.all([source.stop(), target.stop()]);
  rmSync(root, { recursive: true, force: true });
});

test('starts again when a chunk is lost, and keeps every revision', async () => {
  const bucket = await (await connect(source)).store.bucket('lossy');
  for (let index = 1; index <= 200; index += 1) await bucket.put(`k.${index}`, Buffer.from(`value ${index}`));
  const { bus, store } = await connect(target);
  let lost = 0;
  bus.subscribe('lost.>', () => (lost += 1));
  await bus.flush();
  await (await admin(source)).copyStream('KV_lossy', await admin(target, await losingProxy(target)));
  const entry = await (await store.bucket('lossy')).get('k.200');
  expect([lost, entry?.revision, Buffer.from(entry!.value).toString()]).toEqual([1, 200, 'value 200']);
}, 400_000);

test('fails, and deletes nothing, if the target already has the stream', async () => {
  await (await connect(source)).store.bucket('taken');
  const bucket = await (await connect(target)).store.bucket('taken');
  await bucket.put('k', Buffer.from('kept'));
  const copy = (await admin(source)).copyStream('KV_taken', await admin(target));
  await expect(copy).rejects.toThrow('already in use');
  expect((await bucket.get('k'))?.revision).toBe(1);
});
