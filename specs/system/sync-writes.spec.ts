// Every private nats-server syncs each write, also version 2.9, unless the user has turned that off.
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { connect } from '@nats-io/transport-node';
import { openEmbeddedStore } from '../../daemon/embedded-store.ts';
import { type NatsServer, startNatsServer } from '../../daemon/nats-server/index.ts';
import { readPlan, statePaths, writePlan } from '../../daemon/state/state-directory.ts';
import { connectNats } from '../../messaging/nats/index.ts';
import { openLocalStore } from '../../messaging/nats-server/local-store.ts';
import { freePort } from '../../messaging/nats-server/process.ts';
import { silentTrace, systemClock, systemRandom } from '../../messaging/system/index.ts';
import { createExistingBucket } from '../support/existing-bucket.ts';
import { untilStopped } from '../support/local-store.ts';
import { newerServer } from '../support/newer-server.ts';
import { troupe } from '../support/real-cluster.ts';
import { userNats } from '../support/user-nats.ts';
import { createVolatileDisk, type VolatileDisk } from '../support/volatile-disk.ts';

/** That of Debian 12. */
const oldServer = { NATS_SERVER: '/usr/sbin/nats-server' };
const ports = { clock: systemClock(), random: systemRandom(), trace: silentTrace };

jest.setTimeout(180_000);

let directory: string;
beforeEach(() => {
  directory = mkdtempSync('/tmp/troupe-sync-');
});
afterEach(() => rmSync(directory, { recursive: true, force: true }));

const hasAttribute = (path: string) =>
  /^\S*S/.test(execFileSync('lsattr', ['-d', path], { encoding: 'utf8' }));

/** Returns a PATH on which this script comes first. */
function shadow(program: string, script: string): string {
  mkdirSync(join(directory, 'bin'), { recursive: true });
  writeFileSync(join(directory, 'bin', program), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
  return `${directory}/bin:${process.env.PATH}`;
}

describe('troupe up', () => {
  const run = (env: Record<string, string>, ...args: string[]) =>
    troupe([...args, '--directory', join(directory, 'state')], undefined, env);
  async function syncAfter(env: Record<string, string>, ...flags: string[]): Promise<string> {
    const { stdout, stderr } = await run(env, 'up', '--detach', '--runtime', 'simulated', ...flags);
    await run(env, 'stop');
    const [, setting] = /synced (immediately|every 2 minutes)/.exec(stdout) ?? [];
    if (setting) expect(stderr.includes('a power cut loses')).toBe(setting !== 'immediately');
    return setting ?? stderr;
  }
  afterEach(() => run({}, 'down', '--yes'));

  test('remembers only the choice not to sync', async () => {
    const paths = statePaths(join(directory, 'state'));
    const store = join(paths.nats, 'jetstream');
    expect([await syncAfter(oldServer), hasAttribute(store)]).toEqual(['immediately', true]);
    expect([await syncAfter(oldServer, '--no-sync-always'), hasAttribute(store)]).toEqual([
      'every 2 minutes',
      false,
    ]);
    expect(await syncAfter(oldServer)).toBe('every 2 minutes');
    // The plan of 0.11 after its fallback on nats-server 2.9.
    writePlan(paths, { ...readPlan(paths)!, syncAlways: false, flags: { runtime: 'simulated' } });
    expect(await syncAfter(oldServer)).toBe('immediately');
    expect([await syncAfter(newerServer), hasAttribute(store)]).toEqual(['immediately', false]);
  });

  test('refuses a file system without the attribute, unless it need not sync', async () => {
    const env = { ...oldServer, PATH: shadow('chattr', 'echo Operation not supported >&2; exit 1') };
    expect(await syncAfter(env)).toMatch(
      /cannot sync each write.*not supported.*doctor --fix.*--no-sync-always/,
    );
    expect(await syncAfter(env, '--no-sync-always')).toBe('every 2 minutes');
  });
});

describe.each([
  ['2.9', oldServer],
  ['a newer server', newerServer],
])('a power cut on %s', (_, environment) => {
  type Server = Pick<NatsServer, 'url' | 'credentials'>;
  let disk: VolatileDisk;
  beforeEach(async () => {
    disk = await createVolatileDisk();
    process.env.NATS_SERVER = environment.NATS_SERVER;
  });
  const chosen = process.env.NATS_SERVER ?? '';
  afterEach(() => {
    process.env.NATS_SERVER = chosen;
    return untilStopped(disk.path).then(disk.remove);
  });

  async function put({ url, credentials }: Server, bucket: string, key: string): Promise<void> {
    const nats = await connectNats({ ...ports, ...credentials, servers: url, name: 'spec' });
    await (await nats.store.bucket(bucket)).put(key, Buffer.from(key)).finally(nats.close);
  }

  /** Writes to an existing bucket and to a new one, and returns the values that a power cut leaves. */
  async function survivors(server: Server, folder: string): Promise<unknown[]> {
    await put(server, 'old', 'after');
    await put(server, 'new', 'after');
    return disk.readDurable(async (path) => {
      rmSync(join(path, folder, 'access.json'));
      const copy = await startNatsServer({ directory: join(path, folder), maintenance: true });
      await using _copy = { [Symbol.asyncDispose]: () => copy.stop() };
      const nats = await connectNats({ ...ports, ...copy.credentials, servers: copy.url, name: 'spec' });
      await using _nats = { [Symbol.asyncDispose]: nats.close };
      const read = async (name: string) => (await (await nats.store.bucket(name)).get('after'))?.key;
      return [await read('old'), await read('new')];
    });
  }

  async function startUnsynced(): Promise<NatsServer> {
    const server = await startNatsServer({ directory: join(disk.path, 'nats'), syncAlways: false });
    await put(server, 'old', 'before');
    await disk.sync();
    return server;
  }

  test('loses writes with syncAlways: false', async () => {
    const server = await startUnsynced();
    expect(await survivors(server, 'nats').finally(() => server.stop())).toEqual([undefined, undefined]);
  });

  test.each(['stopped', 'running'])(
    'keeps those of an embedded store that was %s unsynced',
    async (state) => {
      const earlier = await startUnsynced();
      if (state === 'stopped') await earlier.stop();
      const store = await openEmbeddedStore({ ...ports, directory: join(disk.path, 'nats'), cluster: 'dev' });
      expect(await survivors(store, 'nats').finally(store.close)).toEqual(['after', 'after']);
    },
  );

  test('keeps those of a local store', async () => {
    const store = await openLocalStore({ ...ports, directory: disk.path, environment });
    expect(await survivors(store, 'troupe-store').finally(store.close)).toEqual(['after', 'after']);
  });
});

describe('a local store on 2.9', () => {
  const open = () => openLocalStore({ ...ports, directory, environment: oldServer });

  test('syncs once this release joins a server that 0.11 has started', async () => {
    const first = await open();
    await using _first = { [Symbol.asyncDispose]: first.close };
    const [store, file] = ['jetstream', 'nats-server.conf'].map((name) =>
      join(directory, 'troupe-store', name),
    );
    execFileSync('chattr', ['-R', '-S', store!]);
    writeFileSync(file!, readFileSync(file!, 'utf8').replace(/.*sync_interval.*/, ''));
    await (await open()).close();
    expect(hasAttribute(join(store!, 'jetstream'))).toBe(true);
  });

  test('is refused where new files do not inherit the attribute', async () => {
    const { PATH } = process.env;
    process.env.PATH = shadow('chattr', 'exit 0');
    await expect(open().finally(() => Object.assign(process.env, { PATH }))).rejects.toMatchObject({
      code: 'SETUP',
      message: expect.stringContaining('new files do not inherit it'),
    });
  });
});

test('a NATS cluster of 2.9 gets no new replicated store, and an existing one opens', async () => {
  const routePorts = [await freePort('127.0.0.1'), await freePort('127.0.0.1'), await freePort('127.0.0.1')];
  const routes = JSON.stringify(routePorts.map((port) => `nats://127.0.0.1:${port}`));
  const member = (port: number) =>
    userNats(
      `server_name: s${port}\njetstream { store_dir: store }
      cluster { name: old, listen: "127.0.0.1:${port}", routes: ${routes} }`,
      {},
      oldServer,
    );
  await using first = await member(routePorts[0]!);
  await using _second = await member(routePorts[1]!);
  await using _third = await member(routePorts[2]!);
  await using tool = await connect({ servers: first.url });
  await createExistingBucket(async (subject, body) => (await tool.request(subject, body)).json(), 'existing');
  const { store, close } = await connectNats({ ...ports, servers: first.url, name: 'spec' });
  await using _nats = { [Symbol.asyncDispose]: close };
  const refusal = /should not be clustered.*Upgrade the servers, or set --replicas/;
  await expect(store.bucket('new')).rejects.toMatchObject({
    code: 'SETUP',
    message: expect.stringMatching(refusal),
  });
  const flags = ['--runtime', 'simulated', '--server', first.url, '--directory', directory];
  expect(await troupe(['up', '--detach', ...flags])).toMatchObject({
    code: 1,
    stderr: expect.stringMatching(refusal),
  });
  await store.bucket('existing');
  await store.bucket('single', { replicas: 1 });
  await store.bucket('leases', { storage: 'memory' });
  expect((await store.durability()).buckets.map(({ name, replicas }) => [name, replicas])).toEqual([
    ['existing', 3],
    ['single', 1],
    ['leases', 3],
  ]);
});
