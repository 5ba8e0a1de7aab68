// `serve` on a nats-server that runs nothing else: replicas, signals, commands, permissions and adoption by a cluster.
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { Dirent, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import os, { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Kvm } from '@nats-io/kv';
import { connect as connectToNats } from '@nats-io/transport-node';
import { connect, hostKinds, startCluster } from 'troupe';
import { type App, connectApp, defineKind, type ServeOptions, serve } from 'troupe/actors';
import { assign, createMachine } from 'xstate';
import { serversOf, storeProcesses } from '../support/local-store.ts';
import { MAIN, troupe, until } from '../support/real-cluster.ts';
import { expectPodRuns, JETSTREAM, userNats } from '../support/user-nats.ts';

const ADD = { type: 'add' } as const;
const Counter = defineKind({
  kind: 'Counter',
  machine: createMachine({
    context: { n: 0 },
    on: { add: { actions: assign({ n: ({ context }) => context.n + 1 }) } },
  }),
  replies: { add: ({ context }) => context.n },
});

jest.setTimeout(120_000);

let logged: string[];
const children: ChildProcess[] = [];
beforeEach(() => {
  logged = [];
});
afterEach(() => {
  for (const child of children.splice(0)) child.kill('SIGKILL');
});

const log = (fields: object, message: string) => logged.push(`${message} ${JSON.stringify(fields)}`);
const logger = { debug: log, info: log, warn: log, error: log };
const start = (nats: ServeOptions['nats']) => serve({ nats, kinds: [Counter], logger });
const addToEach = (app: Pick<App, 'actor'>) =>
  Promise.all(Array.from({ length: 20 }, (_, index) => app.actor(Counter, `c${index}`).ask(ADD)));
const each = (count: number) => Array(20).fill(count);

/** Resolves when the program has printed something. */
async function run(...args: string[]) {
  const child = spawn(process.execPath, args);
  children.push(child);
  const output = { stdout: '', stderr: '' };
  for (const name of ['stdout', 'stderr'] as const) child[name].on('data', (text) => (output[name] += text));
  const closed = once(child, 'close');
  await Promise.race([once(child.stdout, 'data'), closed]);
  return { child, output, closed };
}
const replica = (url: string, ...more: string[]) =>
  run(join(import.meta.dirname, '../support/serve-replica.mjs'), JSON.stringify(url), ...more);

test('replicas start together from a URL, options and a connection, and their actors outlive them', async () => {
  await using server = await userNats(JETSTREAM);
  const connection = await connectToNats({ servers: server.url });
  try {
    const apps = await Promise.all([server.url, { servers: server.url }, connection].map(start));
    for (const [index, app] of apps.entries()) expect(await addToEach(app)).toEqual(each(index + 1));
    await Promise.all(apps.map((app) => app.close()));
    expect(connection.isClosed()).toBe(false);
  } finally {
    await connection.close();
  }
  await using later = await start([server.url]);
  expect(await addToEach(later)).toEqual(each(4));
});

test('the error for a server without JetStream names its flag', async () => {
  await using server = await userNats('');
  await expect(start(server.url)).rejects.toThrow('nats-server --jetstream');
});

test('SIGTERM hands the actors over, and ends a program that has no listener of its own', async () => {
  await using server = await userNats(JETSTREAM);
  const [plain, listening] = [await replica(server.url), await replica(server.url, 'listens')];
  listening.child.kill('SIGTERM');
  expect(await listening.closed).toEqual([0, null]);
  expect(listening.output.stdout).toBe('2\n3\n');
  plain.child.kill('SIGTERM');
  expect(await plain.closed).toEqual([null, 'SIGTERM']);
  // A crash would leave the replica's name in its leases.
  const connection = await connectToNats({ servers: server.url });
  const leases = await new Kvm(connection).open('troupe_dev_leases');
  const keys = [];
  for await (const key of await leases.keys()) keys.push(key);
  const entries = await Promise.all(keys.map((key) => leases.get(key)));
  await connection.close();
  expect(new Set(entries.map((entry) => entry!.json<{ host: string }>().host))).toEqual(new Set(['']));
});

test("after SIGTERM, the last replica ends its streams and answers its program's requests", async () => {
  await using server = await userNats(JETSTREAM);
  const { child, closed, output } = await replica(server.url, 'listens');
  child.kill('SIGTERM');
  expect(await closed).toEqual([0, null]);
  expect(output.stdout).toBe('1\n2\n');
});

describe('a local store among development tools', () => {
  let directory: string;
  beforeEach(() => {
    directory = mkdtempSync(join(tmpdir(), 'troupe-tools-'));
  });
  afterEach(() => rmSync(directory, { recursive: true }));
  const open = () => connectApp({ directory, kinds: [Counter], logger });

  test('starts again without writing a file that nodemon watches', async () => {
    const watched = () =>
      readdirSync(directory, { recursive: true, encoding: 'utf8' })
        .filter((name) => /\.([cm]?[jt]s|json)$/.test(name))
        .map((name) => [name, statSync(join(directory, name)).mtimeMs]);
    await (await open()).close();
    const before = watched();
    await using _app = await open();
    expect(watched()).toEqual(before);
  });

  test('has no process that descends from the program', async () => {
    await using _app = await open();
    const parents = storeProcesses(directory).map(({ pid }) =>
      Number(/PPid:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))![1]),
    );
    expect(parents).toHaveLength(2);
    expect(parents).not.toContain(process.pid);
  });

  test('is shared if readdir does not recognize pipes, as under Deno', async () => {
    jest.spyOn(Dirent.prototype, 'isFIFO').mockReturnValue(false);
    await using _first = await open();
    const [server] = serversOf(directory);
    await using _second = await open();
    expect(serversOf(directory)).toEqual([server]);
  });
});

test('a replica without a logger writes warnings to standard error', async () => {
  const server = await userNats(JETSTREAM);
  const { output } = await replica(server.url).finally(() => server[Symbol.asyncDispose]());
  const line = await until('a warning', () => /^.*\n/.exec(output.stderr)?.[0]);
  expect(JSON.parse(line)).toMatchObject({ level: 'warn', message: expect.any(String) });
});

test('replicas and commands work with only the documented permissions', async () => {
  const guide = readFileSync(join(import.meta.dirname, '../../docs/guides/shared-nats.md'), 'utf8');
  await using server = await userNats(`${JETSTREAM}\n${/^authorization \{.*?^\}/ms.exec(guide)![0]}`);
  const nats = { servers: server.url, user: 'cluster', pass: 'CHANGE-ME', inboxPrefix: '_TROUPE.cluster' };
  await using first = await start(nats);
  {
    await using second = await start(nats);
    expect(await addToEach(second)).toEqual(each(1));
  }
  expect(await addToEach(first)).toEqual(each(2));
  expect(await first.health()).toStrictEqual({ live: true, ready: true });
  expect(logged).toContainEqual(expect.stringContaining('one server only'));
  const asClient = { ...nats, user: 'client', inboxPrefix: '_TROUPE.client' };
  await using web = await connectApp({ nats: asClient, kinds: [Counter], logger });
  expect([await web.actor(Counter, 'c1').ask(ADD), (await web.health()).ready]).toEqual([3, true]);
  const as = (user: string) => {
    const url = server.url.replace('//', `//${user}:CHANGE-ME@`);
    return ['--server', url, '--inbox-prefix', `_TROUPE.${user}`];
  };
  const command = async (line: string, user = 'client') => {
    const { code, stdout, stderr } = await troupe([...as(user), ...line.split(' ')]);
    return code === 0 ? stdout : `exit ${code}: ${stderr}`;
  };
  expect(await command('actor send counter/c0 add')).toContain('c0 handled add');
  expect(await command('get counters')).toMatch(/^c19 /m);
  expect(await command('describe counter c0')).toMatch(/N: +3\n/);
  expect(await command('why counter/c0')).toBe('Counter default/c0 has no problem.\n');
  expect((await command('history counter/c0')).match(/ADDED|MODIFIED/g)).toHaveLength(3);
  // This user may not list the streams.
  const backup = `backup ${server.directory}/backup`;
  expect(await command(backup, 'cluster')).toMatch(/^exit 1: .*lacks all streams.*STREAM\.NAMES/s);
  expect(await command(`${backup} --no-streams`, 'cluster')).toMatch(/^saved \d+ records/);
  await using empty = await userNats(JETSTREAM);
  const { stdout } = await troupe(['--server', empty.url, 'restore', `${server.directory}/backup`]);
  expect(stdout).toContain("start your application's replicas");
  await using restored = await start(empty.url);
  expect(await restored.actor(Counter, 'c0').ask(ADD)).toBe(4);
  const { output } = await run(MAIN, ...as('client'), 'dashboard');
  expect(output.stdout + output.stderr).toContain('http://127.0.0.1:');
  expect(logged.filter((line) => line.includes('Permissions Violation'))).toEqual([]);
});

test('a plain client with the least permissions asks and watches an actor as the guide shows', async () => {
  const guide = (name: string) =>
    readFileSync(join(import.meta.dirname, `../../docs/guides/${name}.md`), 'utf8');
  await using server = await userNats(
    `${JETSTREAM}\n${/^authorization \{.*?^\}/ms.exec(guide('shared-nats'))![0]}`,
  );
  const as = (user: string) => ({
    servers: server.url,
    user,
    pass: 'CHANGE-ME',
    inboxPrefix: `_TROUPE.${user}`,
  });
  await using _replica = await start(as('cluster'));
  const nc = await connectToNats(as('client'));
  await using _connection = { [Symbol.asyncDispose]: () => nc.close() };
  const facts = nc.subscribe('troupe.dev.fact.counters_actors_troupe_dev.>');
  const subject = 'troupe.dev.actor.ask.counters.default.Ada@example.com';
  const ask = async () => (await nc.request(subject, JSON.stringify(ADD), { timeout: 30_000 })).json();
  expect(await ask()).toEqual({ kind: 'Reply', value: 1 });

  const seen: unknown[] = [];
  const watched = subject.replace('.ask.', '.watch.');
  const code = /^```js\n(.*?)^```/ms.exec(guide('nats'))![1]!.replace(/troupe\.dev\.[\w.]+/, watched);
  const watching = new Function('nc', 'console', `return (async () => { ${code} })()`)(nc, {
    log: (type: string, status: { context: { n: number } }) => seen.push([type, status.context.n]),
  });
  await until('the watch starts', () => seen[0]);
  await ask();
  await until('the change arrives', () => seen[1]);
  expect([seen, facts.getReceived()]).toEqual([
    [
      ['ADDED', 1],
      ['MODIFIED', 2],
    ],
    1,
  ]);
  await nc.close();
  await watching;
});

test('a cluster adopts the store while replicas run, and serve then acts as a service', async () => {
  await using server = await userNats(JETSTREAM);
  const nats = { servers: server.url };
  const apps = [await start(nats), await start(nats)];
  try {
    const inShop = { namespace: 'shop', id: 'cus_AbC' };
    await addToEach(apps[0]!);
    await apps[0]!.actor(Counter, inShop).ask(ADD);
    await expect(hostKinds({ ...nats, definitions: [Counter], withinMs: 0 })).rejects.toThrow(
      'only replicas of serve() run under the name "dev"',
    );
    await using cluster = await startCluster({ nats });
    // A request waits for the replicas to join.
    expect(await apps[1]!.actor(Counter, inShop).ask(ADD)).toBe(2);
    await expectPodRuns(cluster);
    expect((await cluster.get('namespaces', 'shop')).status).toEqual({ phase: 'Active' });
    apps.push(await start(nats));
    expect(await addToEach(apps[2]!)).toEqual(each(2));
    await expect(apps[2]!.actor(Counter, { namespace: 'absent', id: 'a' }).ask(ADD)).rejects.toThrow(
      'namespaces "absent" not found',
    );
    await apps[2]!.close();
    await using client = await connect(nats);
    expect(await addToEach(client)).toEqual(each(3));
    expect(logged.filter((line) => /older than this service|cannot join/.test(line))).toEqual([]);
    await Promise.all(apps.map((app) => app.close()));
  } finally {
    await Promise.all(apps.map((app) => app.close()));
  }
});

test('a cluster that cannot start does not adopt the store', async () => {
  await using server = await userNats(JETSTREAM);
  const nats = { servers: server.url };
  const door = (state: string) =>
    defineKind({ kind: 'Door', machine: createMachine({ initial: state, states: { [state]: {} } }) });
  await using app = await serve({ nats, kinds: [Counter, door('open')], logger });
  await addToEach(app);
  await expect(startCluster({ nats, definitions: [Counter, Counter] })).rejects.toThrow('is listed twice');
  await expect(startCluster({ nats, definitions: [door('ajar')] })).rejects.toThrow('needs an upgrade');
  const directory = mkdtempSync(join(tmpdir(), 'troupe-spec-'));
  try {
    const real = { nats, runtime: 'containerd', directory } as const;
    await expect(startCluster({ ...real, directory: join(directory, 'x'.repeat(90)) })).rejects.toThrow(
      'too long',
    );
    writeFileSync(join(directory, 'unshare'), '#!/bin/sh\necho not permitted >&2; exit 1', { mode: 0o755 });
    jest.replaceProperty(process, 'env', { ...process.env, PATH: `${directory}:${process.env.PATH}` });
    await expect(startCluster(real)).rejects.toThrow('cannot create a mount namespace: not permitted');
    jest.spyOn(os, 'tmpdir').mockReturnValue(join(directory, 'none'));
    await expect(startCluster({ nats, api: true })).rejects.toThrow('ENOENT');
  } finally {
    jest.restoreAllMocks();
    rmSync(directory, { recursive: true });
  }
  expect(await addToEach(app)).toEqual(each(2));
  await using cluster = await startCluster({ nats, definitions: [Counter] });
  expect(await addToEach(cluster)).toEqual(each(3));
  await app.close();
});

test('troupe up adopts the store while a replica runs', async () => {
  await using server = await userNats(JETSTREAM);
  await using app = await start(server.url);
  await addToEach(app);
  const directory = ['--directory', join(server.directory, 'state')];
  const flags = ['--detach', '--runtime', 'simulated', '--wait', '5m', '--server', server.url];
  try {
    expect(await troupe(['up', ...flags, ...directory])).toMatchObject({ code: 0 });
    const add = () => app.actor(Counter, 'c0').ask(ADD, { requestId: 'second' });
    expect(await until('the replica has joined', () => add().catch(() => undefined))).toBe(2);
  } finally {
    await app.close();
    await troupe(['stop', ...directory]);
  }
});

test('a second embedded cluster without nodes takes another host name', async () => {
  await using server = await userNats(JETSTREAM);
  const options = { nats: { servers: server.url }, nodes: 0, definitions: [Counter] };
  await using first = await startCluster(options);
  await using second = await startCluster(options);
  expect([first, second].map(({ hosts }) => hosts[0]!.kernel.name)).toEqual([
    'h1',
    expect.stringMatching(/^h1-/),
  ]);
  expect([await addToEach(first), await addToEach(second)]).toEqual([each(1), each(2)]);
});
