// Three nats-servers configured by `troupe nats create` and started with the commands that it prints. Each has a
// private mount at the same install path, as on three machines. A cluster runs on them, and other machines join it.
import { type ChildProcess, spawn } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { connectWithContext } from '../../daemon/connect.ts';
import { loadContext } from '../../daemon/context.ts';
import { readSeeds } from '../../daemon/nats-server/index.ts';
import { statePaths } from '../../daemon/state/state-directory.ts';
import { connectNats } from '../../messaging/nats/index.ts';
import { silentTrace, systemRandom } from '../../messaging/system/index.ts';
import { runProgram } from '../../messaging/system/programs.ts';
import { clock, codeOf, text } from '../conformance/worlds.ts';
import { waitLimit } from '../support/load.ts';
import { newerServer } from '../support/newer-server.ts';
import { leftovers, type RealCluster, startRealCluster, troupe, until } from '../support/real-cluster.ts';
import { servesCertificate } from '../support/served-certificate.ts';
import { retryUntilClustered } from '../support/steady-writer.ts';

const LINK = `own${process.pid % 1_000_000}`;
const HOSTS = [1, 2, 3].map((last) => `10.231.${process.pid % 250}.${last}`);

let root: string;
let cluster: RealCluster;
const servers = new Map<string, ChildProcess>();
const hasExited = (server: ChildProcess) => server.exitCode !== null || server.signalCode !== null;

async function ip(...args: string[]): Promise<void> {
  const { exitCode, stderr } = await runProgram('ip', args);
  expect([exitCode, stderr]).toEqual([0, '']);
}

/** Starts a server in a mount namespace whose install directory holds only that server's files. */
function startServer(host: string, installed: string, lines: readonly string[]): void {
  const disk = join(root, `disk-${host}`);
  mkdirSync(disk);
  const script = [`mount --bind ${disk} ${installed}`, ...lines.slice(0, -1), `exec ${lines.at(-1)}`].join(
    ' && ',
  );
  const env = { PATH: `${dirname(newerServer.NATS_SERVER)}:${process.env.PATH}` };
  servers.set(host, spawn('unshare', ['--mount', 'sh', '-c', script], { env, stdio: 'inherit' }));
}

async function kill(host: string): Promise<void> {
  const server = servers.get(host)!;
  server.kill('SIGKILL');
  await until(`the server at ${host} has ended`, () => hasExited(server) || undefined);
}

beforeAll(async () => {
  root = mkdtempSync('/tmp/troupe-own-');
  // The addresses are local but not loopback, so the servers require TLS.
  await ip('link', 'add', LINK, 'type', 'bridge');
  await ip('link', 'set', LINK, 'up');
  for (const host of HOSTS) await ip('address', 'add', `${host}/32`, 'dev', LINK);
  const installed = join(root, 'installed');
  mkdirSync(installed);
  const directoryFlags = ['--directory', join(root, 'made'), '--install-directory', installed];
  const created = await troupe(
    ['nats', 'create', ...HOSTS, '--cluster', 'spec', ...directoryFlags],
    undefined,
    newerServer,
  );
  expect([created.code, created.stderr]).toEqual([0, '']);
  const lines = created.stdout.split('\n').filter((line) => !line.startsWith('#'));
  const [start, up] = lines.slice(HOSTS.length);
  for (const [index, host] of HOSTS.entries()) startServer(host, installed, [lines[index]!, start!]);
  const flags = up!.split(' ').slice(-2);
  expect(flags).toEqual(['--nats-keys', join(root, 'made', 'keys')]);
  cluster = await startRealCluster({ runtime: 'simulated', flags });
}, 120_000);

afterAll(async () => {
  const joined = ['n2', 'h2'].map((name) => join(root, name));
  const shutdowns = joined.map((directory) => troupe(['down', '--yes', '--directory', directory]));
  const left = (await cluster?.remove()) ?? [];
  await Promise.all(shutdowns);
  for (const directory of joined) left.push(...(await leftovers(directory)));
  for (const host of servers.keys()) await kill(host);
  await ip('link', 'delete', LINK);
  rmSync(root, { recursive: true });
  expect(left).toEqual([]);
}, 120_000);

test('all generated files are private, and no server gets the signing keys', () => {
  const created = join(root, 'made');
  const files = readdirSync(created, { recursive: true, encoding: 'utf8' }).map((name) =>
    join(created, name),
  );
  expect(new Set(files.map((file) => statSync(file).mode & 0o777))).toEqual(new Set([0o700, 0o600]));
  const folder = join(created, HOSTS[1]!);
  expect(readdirSync(folder).sort()).toEqual(['ca.crt', 'nats-server.conf', 'server.crt', 'server.key']);
  const configuration = readFileSync(join(folder, 'nats-server.conf'), 'utf8');
  expect(
    Object.values(readSeeds(join(created, 'keys'))!).filter((seed) => configuration.includes(seed)),
  ).toEqual([]);
});

test('running servers load new certificates with the commands that nats renew prints', async () => {
  const created = join(root, 'made');
  const directoryFlags = ['--directory', created, '--install-directory', join(root, 'installed')];
  const renewed = await troupe(['nats', 'renew', ...directoryFlags]);
  expect([renewed.code, renewed.stderr]).toEqual([0, '']);
  const lines = renewed.stdout.trimEnd().split('\n').slice(1);
  for (const [index, host] of HOSTS.entries()) {
    const machine = ['--mount', '--target', String(servers.get(host)!.pid)];
    const { exitCode, stderr } = await runProgram('nsenter', [...machine, 'sh', '-c', lines[index]!]);
    expect([exitCode, stderr]).toEqual([0, '']);
    const { fingerprint256 } = new X509Certificate(readFileSync(join(created, host, 'server.crt')));
    expect([host, await servesCertificate(`tls://${host}:4222`, fingerprint256)]).toEqual([host, true]);
  }
}, 60_000);

/** Joins with a token that `troupe token create` issued with its defaults. */
async function joinAs(role: 'node' | 'host', name: string, ...more: string[]): Promise<void> {
  const created = await cluster.troupe('token', 'create', '--role', role, '--directory', cluster.directory);
  expect([created.code, created.stderr]).toEqual([0, '']);
  const args = [role, 'join', '--name', name, '--directory', join(root, name), ...more];
  const joined = await troupe(args, () => {}, { TROUPE_TOKEN: created.stdout.trim() });
  const expectedLine = `${role} "${name}" has joined cluster "spec"`;
  expect([joined.code, joined.stdout.split('\n')[0]]).toEqual([0, expectedLine]);
}

/** Kills the leader of the cluster's bucket, then reads a node's record as a joined host and returns its key. */
async function readWithoutLeader(directory: string): Promise<string | undefined> {
  const { signal } = new AbortController();
  const { context: contextFile } = statePaths(directory);
  const options = { contextFile, name: 'spec', clock, trace: silentTrace, signal, withinMs: 45_000 };
  const { nats } = await connectWithContext({ ...options, useSystemAccount: true });
  try {
    const bucket = await nats.store.bucket('troupe_spec');
    const { warnings } = await nats.store.durability();
    expect(warnings).not.toContainEqual(expect.stringContaining('system user'));
    const info = await nats.bus.request('$JS.API.STREAM.INFO.KV_troupe_spec', text(''), { timeoutMs: 5_000 });
    await kill(JSON.parse(new TextDecoder().decode(info.data)).cluster.leader);
    return (await retryUntilClustered(() => bucket.get('nodes._.n1'), clock.monotonic() + 60_000))?.key;
  } finally {
    await nats.close();
  }
}

test('machines join with tokens, and pods start and credentials are revoked while one server is down', async () => {
  // Only the system account can read the servers' sync settings.
  expect(cluster.upOutput).toMatch(/each write is stored on 3 servers, synced immediately/);
  await joinAs('node', 'n2', '--runtime', 'simulated');
  const { server, user } = (await loadContext(statePaths(join(root, 'n2')).context))!;
  expect([server, user]).toEqual([HOSTS.map((host) => `tls://${host}:4222`).join(','), undefined]);

  await joinAs('host', 'h2');
  const h2 = join(root, 'h2');
  expect(readSeeds(statePaths(h2).nats)).toBeUndefined();
  expect(statSync(join(h2, 'system.creds')).mode & 0o777).toBe(0o600);
  // Pauses the only host with the signing keys, as if it were lost together with that server.
  const first = await cluster.pidOf('host');
  process.kill(first, 'SIGSTOP');
  try {
    expect(await readWithoutLeader(h2)).toBe('nodes._.n1');
  } finally {
    process.kill(first, 'SIGCONT');
  }
  const spec = { nodeName: 'n2', containers: [{ name: 'a', image: 'nginx' }] };
  await cluster.client.create({ apiVersion: 'v1', kind: 'Pod', metadata: { name: 'far' }, spec });
  await cluster.client.pod('far').until((pod) => pod.status?.phase === 'Running', waitLimit(45_000));
  const names = ['node/n2', 'host/h2'];
  const revoked = await cluster.troupe('credential', 'revoke', ...names, '--directory', cluster.directory);
  const lines = names.map((name) => `credential "${name}" revoked: notified 2 NATS servers\n`);
  expect([revoked.stderr, revoked.stdout]).toEqual(['', lines.join('')]);
  const { ca } = (await loadContext(statePaths(h2).context))!;
  const ports = { clock, random: systemRandom(), trace: silentTrace, name: 'spec' };
  for (const host of HOSTS.filter((one) => !hasExited(servers.get(one)!))) {
    for (const file of ['host.creds', 'system.creds']) {
      const connecting = connectNats({ ...ports, servers: `tls://${host}:4222`, ca, creds: join(h2, file) });
      expect([host, file, await codeOf(connecting)]).toEqual([host, file, 'UNAUTHORIZED']);
    }
  }
}, 120_000);
