// The private nats-server: file permissions, authentication, adoption of a running server, and shutdown.
import { once } from 'node:events';
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { findServer, type NatsServer, startNatsServer } from '../../daemon/nats-server/index.ts';
import { connectNats } from '../../messaging/nats/index.ts';
import { silentTrace, systemRandom } from '../../messaging/system/index.ts';
import { clock, codeOf, connectTo, read, text, untilStatus } from '../conformance/worlds.ts';

let directory: string;
const started: NatsServer[] = [];

async function start(options: Partial<Parameters<typeof startNatsServer>[0]> = {}): Promise<NatsServer> {
  const server = await startNatsServer({ directory, ...options });
  started.push(server);
  return server;
}

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'troupe-nats-server-'));
});

afterEach(async () => {
  for (const server of started.splice(0)) await server.stop();
  rmSync(directory, { recursive: true });
});

const world = { name: 'spec', clock, random: systemRandom(), trace: silentTrace };
const isAlive = (pid: number) => {
  try {
    return !/^State:\s+Z/m.test(readFileSync(`/proc/${pid}/status`, 'utf8'));
  } catch {
    return false;
  }
};

test('only its owner can read its files or connect', async () => {
  const server = await start();
  expect(server.url).toBe(`nats://127.0.0.1:${server.port}`);
  expect(server.version).toMatch(/^\d+\.\d+\.\d+/);
  expect(statSync(directory).mode & 0o777).toBe(0o700);
  expect(statSync(join(directory, 'jetstream')).mode & 0o777).toBe(0o700);
  for (const file of ['nats-server.conf', 'access.json', 'nats-server.log']) {
    expect([file, statSync(join(directory, file)).mode & 0o777]).toEqual([file, 0o600]);
  }
  expect(readdirSync(directory).filter((name) => name.endsWith('.new'))).toEqual([]);
  const { user = '', pass = '' } = server.credentials;
  expect(pass.length).toBeGreaterThanOrEqual(32);
  expect(readFileSync(`/proc/${server.pid}/cmdline`, 'utf8')).not.toContain(pass);
  const wrong = connectNats({ servers: server.url, user, pass: 'guess', ...world });
  await expect(wrong).rejects.toMatchObject({ code: 'UNAUTHORIZED' });
  await expect(connectNats({ servers: server.url, ...world })).rejects.toMatchObject({
    code: 'UNAUTHORIZED',
  });
});

test('keeps its port, credentials and store across a restart', async () => {
  const server = await start();
  const client = await connectTo(server, 'spec');
  const bucket = await client.store.bucket('kept');
  await bucket.update('k', text('value'), 0);
  const before = [server.port, server.credentials, server.pid];
  await server.stop();
  expect(isAlive(before[2] as number)).toBe(false);
  const again = await start();
  expect([again.port, again.credentials]).toEqual(before.slice(0, 2));
  expect(again.adopted).toBe(false);
  await untilStatus(client.bus, 'connected');
  expect(read((await bucket.get('k'))!.value)).toBe('value');
  await client.close();
});

test('adopts a server that is still running', async () => {
  const first = await start({ detached: true });
  const second = await start();
  expect([second.adopted, second.pid, second.port]).toEqual([true, first.pid, first.port]);
  expect(second.credentials).toEqual(first.credentials);
  // The server has its own process group, so signals to this process's group do not reach it.
  const stat = readFileSync(`/proc/${first.pid}/stat`, 'utf8');
  expect(Number(stat.slice(stat.lastIndexOf(')') + 2).split(' ')[2])).toBe(first.pid);
  await second.stop();
  expect(isAlive(first.pid)).toBe(false);
  await second.stop();
});

test('stop kills a server that does not respond to SIGTERM', async () => {
  const server = await start();
  const { pid } = server;
  process.kill(pid, 'SIGSTOP');
  await server.stop();
  expect(isAlive(pid)).toBe(false);
}, 20_000);

test('removes a client that answers no pings from its queue group, but not after a short pause', async () => {
  const server = await start();
  const client = await connectTo(server, 'client');
  const stalled = connect(server.port, '127.0.0.1');
  try {
    let received = '';
    stalled.on('data', (data) => {
      received += data;
    });
    const since = clock.monotonic();
    stalled.write(`CONNECT ${JSON.stringify(server.credentials)}\r\nSUB work q 1\r\n`);
    await once(stalled, 'end');
    expect(received).toContain('Stale Connection');
    expect(clock.monotonic() - since).toBeGreaterThan(10_000);
    const isAbandoned = async () =>
      (await codeOf(client.bus.request('work', text(''), { timeoutMs: 500 }))) === 'UNAVAILABLE';
    while (!(await isAbandoned())) await clock.sleep(20);
  } finally {
    stalled.destroy();
    await client.close();
  }
}, 90_000);

test('reports a missing executable and how to install it', async () => {
  expect(() => findServer({ PATH: directory }, [])).toThrow(
    expect.objectContaining({
      code: 'SETUP',
      message: expect.stringContaining('troupe doctor --fix'),
    }),
  );
  const environment = { NATS_SERVER: join(directory, 'none') };
  await expect(start({ environment })).rejects.toMatchObject({
    code: 'SETUP',
    message: `NATS_SERVER is "${join(directory, 'none')}", which is not an executable`,
  });
});

test('reports that its port is in use', async () => {
  const other = createServer();
  await new Promise<void>((resolve) => other.listen(0, '127.0.0.1', resolve));
  const { port } = other.address() as { port: number };
  await expect(start({ port })).rejects.toMatchObject({
    code: 'SETUP',
    message: expect.stringContaining('address already in use'),
  });
  await new Promise((resolve) => other.close(resolve));
});

test('an unreachable server gives UNAVAILABLE, and the error omits the password', async () => {
  const server = await start();
  await server.stop();
  const servers = `nats://someone:secret@127.0.0.1:${server.port}`;
  const failure = await connectNats({ servers, ...world }).catch((error: Error) => error);
  expect(failure).toMatchObject({ code: 'UNAVAILABLE' });
  expect((failure as Error).message).toContain(`nats://127.0.0.1:${server.port}`);
  expect((failure as Error).message).not.toContain('secret');
});

test('a client can close while its server is down', async () => {
  const server = await start();
  const client = await connectTo(server, 'spec');
  await server.kill();
  await untilStatus(client.bus, 'disconnected');
  await client.close();
  expect(await codeOf(client.bus.request('x', text(''), { timeoutMs: 100 }))).toBe('UNAVAILABLE');
});
