// `serve({ directory })` with real servers. The child processes run one bundled file, away from node_modules.
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import * as fs from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { connect } from '@nats-io/transport-node';
import { chooseLocalStore } from '../../cli/local-store.ts';
import { connectApp, defineHandlers, type ServeOptions, serve } from '../../library/actors/index.ts';
import { findServer } from '../../messaging/nats-server/binary.ts';
import { openLocalStore } from '../../messaging/nats-server/local-store.ts';
import { fetchServerInfo, freePort } from '../../messaging/nats-server/process.ts';
import { silentTrace, systemClock } from '../../messaging/system/index.ts';
import { serversOf, startJob, storeProcesses, untilStopped } from '../support/local-store.ts';
import { newerServer } from '../support/newer-server.ts';
import { until } from '../support/real-cluster.ts';

const ROOT = resolve(import.meta.dirname, '../..');
const PROGRAM = `
  const { defineHandlers, serve } = require('./dist/lib/actors.cjs');
  async function slow({ state }) {
    console.log('running');
    await new Promise((done) => process.stdin.once('end', done));
    return ++state.n;
  }
  const Counter = defineHandlers({ kind: 'Counter', state: { n: 0 }, mutations: { add: ({ state }) => ++state.n }, handlers: { slow } });
  serve({ directory: process.argv[2], kinds: [Counter], drain: '60s' }).then(async (app) => {
    for await (const name of require('node:readline').createInterface(process.stdin)) console.log(await Counter.of(app, 'a')[name]());
    await app.close();
  });`;

const Counter = defineHandlers({
  kind: 'Counter',
  state: { n: 0 },
  mutations: { add: ({ state }) => ++state.n },
});
const kinds = [Counter];
let work: string;
let directory: string;
let logged: string[];
const log = (_fields: unknown, message?: string) => void logged.push(message!);
const logger = { debug() {}, info() {}, warn: log, error: log };

jest.setTimeout(120_000);
beforeAll(() => {
  work = fs.realpathSync(fs.mkdtempSync(join(tmpdir(), 'troupe-local-')));
  fs.chmodSync(work, 0o755);
  const flags = ['--bundle', '--platform=node', '--log-level=error', `--outfile=${work}/main.cjs`];
  execFileSync(join(ROOT, 'node_modules/.bin/esbuild'), flags, { cwd: ROOT, input: PROGRAM });
});
beforeEach(() => {
  directory = fs.mkdtempSync(join(work, 'data-'));
  logged = [];
});
afterEach(() => untilStopped(work));
afterAll(() => fs.rmSync(work, { recursive: true }));

const start = (options = {}) =>
  startJob(process.execPath, [join(work, 'main.cjs'), directory], { cwd: work, ...options });
const open = (options: Partial<ServeOptions> = {}) => serve({ directory, kinds, logger, ...options });
const fileOf = (name: string, at = directory) => join(at, 'troupe-store', name);
const accessOf = (at = directory) => JSON.parse(fs.readFileSync(fileOf('access.json', at), 'utf8'));
const setupError = (text: string) => ({ code: 'SETUP', message: expect.stringContaining(text) });

async function addOnce(at = directory): Promise<number> {
  await using app = await open({ directory: at });
  return await Counter.of(app, 'a').add();
}

test.each([
  ['installed', process.env],
  ['newer', newerServer],
])('health has no warning on the %s server', async (_, environment) => {
  const local = await openLocalStore({
    directory,
    cluster: 'dev',
    environment,
    clock: systemClock(),
    trace: silentTrace,
  });
  await using _local = { [Symbol.asyncDispose]: local.close };
  await using app = await open();
  expect(await app.health()).toEqual({ live: true, ready: true });
});

describe('processes', () => {
  test('that start together share one server, which lives until the last is killed', async () => {
    await using first = start();
    await using second = start();
    expect((await Promise.all([first.ask('add'), second.ask('add')])).sort()).toEqual(['1', '2']);
    expect(serversOf(directory)).toHaveLength(1);
    await Promise.all([first.signal('SIGKILL'), second.signal('SIGKILL')]);
    await untilStopped(directory);
    expect(await addOnce()).toBe(3);
  });

  test.each(['end', 'SIGINT', 'SIGKILL'] as const)(
    'keep the server after %s of the one that started it',
    async (how) => {
      await using first = start();
      await first.ask('add');
      const servers = serversOf(directory);
      await using app = await open();
      expect(await (how === 'end' ? first.end() : first.signal(how))).toEqual(
        how === 'end' ? [0, null] : [null, how],
      );
      expect(await Counter.of(app, 'a').add()).toBe(2);
      expect(serversOf(directory)).toEqual(servers);
    },
  );

  test('commit their running work after Ctrl-C to the group', async () => {
    await using job = start();
    expect(await job.ask('slow')).toBe('running');
    void job.signal('SIGINT');
    await job.end();
    expect(await job.line()).toBe('1');
    expect(job.stderr()).toBe('');
    expect(serversOf(directory)).toEqual([]);
  });

  test.each(['SIGTERM', 'SIGKILL'] as const)('start right after %s', async (signal) => {
    await using job = start();
    await job.ask('add');
    await job.signal(signal);
    expect(await addOnce()).toBe(2);
  });

  test("need no root, and root does not use another user's store", async () => {
    fs.chownSync(directory, 65_534, 65_534);
    fs.copyFileSync(findServer(process.env), join(work, 'nats-server'));
    await using job = start({ uid: 65_534, gid: 65_534, env: { PATH: work } });
    expect(await job.ask('add')).toBe('1');
    await expect(open()).rejects.toMatchObject(setupError('belongs to another user'));
  });

  test('need no /proc', async () => {
    const hide = `const fs = require('fs');
      for (const name of ['existsSync', 'readFileSync', 'readlinkSync']) {
        const real = fs[name];
        fs[name] = (path, ...rest) => real(String(path).startsWith('/proc/') ? '/missing' : path, ...rest);
      }`;
    fs.writeFileSync(join(work, 'hide.cjs'), hide);
    await using job = start({ env: { ...process.env, NODE_OPTIONS: '--require ./hide.cjs' } });
    await job.ask('add');
    expect(fs.existsSync(fileOf(`.nats-server.${serversOf(directory)}.alive`))).toBe(true);
    process.kill(storeProcesses(directory).find(({ isServer }) => !isServer)!.pid, 'SIGKILL');
    await until('a restart', () => job.stderr().includes('was restarted') || undefined);
    expect(await job.ask('add')).toBe('2');
  });
});

describe('the server', () => {
  test('runs once, however its users come and go', async () => {
    const clock = systemClock();
    const user = async (index: number) => {
      for (let round = 0; round < 8; round += 1) {
        const store = await openLocalStore({
          directory,
          clock,
          trace: silentTrace,
          environment: process.env,
        });
        const { port } = accessOf();
        await until('an answer', () => fetchServerInfo('127.0.0.1', port));
        const found = [store.url, serversOf(directory).length];
        await store.close();
        expect(found).toEqual([`nats://127.0.0.1:${port}`, 1]);
        await clock.sleep((index * round * 37) % 200);
      }
    };
    await Promise.all([0, 1, 2, 3, 4, 5].map(user));
  });

  test.each(['server', 'watchdog'])('is restarted after its %s is killed', async (part) => {
    await using app = await open();
    await using web = await connectApp({ directory, kinds, logger });
    await Counter.of(app, 'a').add();
    process.kill(
      storeProcesses(directory).find(({ isServer }) => isServer === (part === 'server'))!.pid,
      'SIGKILL',
    );
    await until('a restart', () => logged.find((line) => line.includes('was restarted')));
    expect(await Counter.of(web, 'a').add()).toBe(2);
    expect(serversOf(directory)).toHaveLength(1);
  });

  test('stays through a hot reload, unless the directory changes', async () => {
    await Counter.of(await open({ hotReload: true }), 'a').add();
    const servers = serversOf(directory);
    expect(await Counter.of(await open({ hotReload: true }), 'a').add()).toBe(2);
    expect(serversOf(directory)).toEqual(servers);
    await using other = await open({ hotReload: true, directory: `${directory}-other` });
    expect([await Counter.of(other, 'a').add(), serversOf(directory)]).toEqual([1, []]);
  });

  test.each(['installed', 'newer'])('is private, and syncs or says that it cannot: %s', async (which) => {
    if (which === 'newer') process.env.NATS_SERVER = newerServer.NATS_SERVER;
    await using _web = await connectApp({ directory, kinds, logger });
    const { port } = accessOf();
    const info = await fetchServerInfo('127.0.0.1', port);
    expect(info).toMatchObject({ host: '127.0.0.1', auth_required: true });
    expect(fs.readFileSync(fileOf('nats-server.conf'), 'utf8')).toContain('sync_interval: always');
    expect(logged).toEqual([]);
    expect(
      ['.', 'access.json', 'nats-server.conf'].map((name) => fs.statSync(fileOf(name)).mode & 0o777),
    ).toEqual([0o700, 0o600, 0o600]);
  });
});

describe('the directory', () => {
  test('can have a long path and other files, and shows git only those', async () => {
    directory = join(directory, `it's my $HOME; é ${'long '.repeat(40)}`);
    fs.mkdirSync(directory, { mode: 0o755 });
    fs.writeFileSync(join(directory, 'access.json'), 'mine');
    expect([await addOnce(), await addOnce()]).toEqual([1, 2]);
    const options = { cwd: directory, env: { PATH: process.env.PATH } };
    expect(String(execFileSync('sh', ['-c', 'git init -q; git status -s; cat access.json'], options))).toBe(
      '?? access.json\nmine',
    );
    expect(fs.statSync(directory).mode & 0o777).toBe(0o755);
  });

  test('opens after a reboot, when other programs have its pid and port', async () => {
    await addOnce();
    await using bystander = startJob('sh', ['-c', 'echo $$; exec cat']);
    fs.writeFileSync(fileOf('nats-server.pid'), await bystander.line());
    execFileSync(
      'mkfifo',
      ['lock', 'users'].map((name) => fileOf(`0123456789abcdef.${name}`)),
    );
    await using squatter = createServer().listen(accessOf().port, '127.0.0.1');
    await once(squatter, 'listening');
    expect([await addOnce(), await bystander.ask('alive')]).toEqual([2, 'alive']);
    expect(fs.readdirSync(fileOf('.'), { withFileTypes: true }).filter((entry) => entry.isFIFO())).toEqual(
      [],
    );
  });

  test('is a separate store when it is copied, and the same one when it is linked or moved', async () => {
    await using app = await open();
    await Counter.of(app, 'a').add();
    execFileSync('cp', ['-a', directory, `${directory}-copy`]);
    fs.symlinkSync(directory, `${directory}-link`);
    expect([await addOnce(`${directory}-copy`), await addOnce(`${directory}-link`)]).toEqual([2, 2]);
    expect(accessOf(`${directory}-copy`).credentials).not.toEqual(accessOf().credentials);
    await app.close();
    fs.renameSync(directory, `${directory}-moved`);
    expect(await addOnce(`${directory}-moved`)).toBe(3);
  });

  test.each(['mv "$0" "$0-moved"', 'rm -r "$0"'])(
    'gets no writes from its earlier server after %s',
    async (script) => {
      await using job = start();
      await job.ask('add');
      const { port, credentials } = accessOf();
      const earlier = await connect({ servers: `127.0.0.1:${port}`, ...credentials });
      await using _connection = { [Symbol.asyncDispose]: () => earlier.close() };
      void job.signal('SIGSTOP');
      execFileSync('sh', ['-c', script, directory]);
      expect(await addOnce()).toBe(1);
      const files = () => fs.readdirSync(fileOf('jetstream'), { recursive: true });
      const before = files();
      await earlier.request('$JS.API.STREAM.CREATE.late', '{"name":"late"}', { timeout: 30_000 });
      expect(files()).toEqual(before);
    },
  );

  test('is not opened by a nats-server that is too old for it', async () => {
    await addOnce();
    const [major, minor] = fs.readFileSync(fileOf('nats-server.version'), 'utf8').split('.').map(Number);
    const log = fs.readFileSync(fileOf('nats-server.log'), 'utf8');
    expect(log).toContain(` ${major}.${minor}.`);
    fs.writeFileSync(fileOf('nats-server.version'), `${major! + 1}.0\n`);
    await expect(open()).rejects.toMatchObject(setupError('could damage it: set NATS_SERVER'));
    expect(fs.readFileSync(fileOf('nats-server.log'), 'utf8')).toBe(log);
  });

  test("is not mistaken for a store because of a folder's name", async () => {
    expect(await addOnce(fileOf('.'))).toBe(1);
    expect(chooseLocalStore({}, {}, directory)).toBeUndefined();
    await expect(open()).rejects.toMatchObject(setupError('is not a local store'));
    expect(fs.readdirSync(fileOf('.'))).toEqual(['troupe-store']);
  });

  test('stops its server if it is deleted while in use', async () => {
    await using _web = await connectApp({ directory, kinds, logger });
    fs.rmSync(directory, { recursive: true });
    await untilStopped(directory);
    expect(logged).toContain('the nats-server of the local store cannot be restarted');
  });

  test.each([
    ['up.json', '.', 'holds the state of a cluster'],
    ['jetstream', '.', 'holds the store of another nats-server'],
    ['file', 'file', 'ENOTDIR'],
  ])('is refused and unchanged with %s', async (file, path, text) => {
    fs.writeFileSync(join(directory, file), '');
    await expect(open({ directory: join(directory, path) })).rejects.toMatchObject(setupError(text));
    expect(fs.readdirSync(directory)).toEqual([file]);
  });
});

test('a server that fails to start gives its reason', async () => {
  process.env.NATS_SERVER = join(directory, 'broken');
  fs.writeFileSync(process.env.NATS_SERVER, '#!/bin/sh\necho v2.11.0; echo "[FTL] no space"', {
    mode: 0o755,
  });
  await expect(open()).rejects.toMatchObject(setupError('failed to start: [FTL] no space'));
});

test('with nothing listening, the option nats gives the next step', async () => {
  const nats = `nats://127.0.0.1:${await freePort('127.0.0.1')}`;
  const message = expect.stringMatching(/^cannot reach NATS.*nats-server --jetstream.*directory/);
  await expect(serve({ nats, kinds })).rejects.toMatchObject({ code: 'UNAVAILABLE', message });
});
