// Machines that join with a token, using the compiled CLI, a real nats-server and TLS. Containers are simulated.
import { mkdtemp, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { isIP } from 'node:net';
import path from 'node:path';
import { connect, credsAuthenticator } from '@nats-io/transport-node';
import type { TokenSpec } from '../../actors/cluster/joining/token.ts';
import { errorText } from '../../cli/errors.ts';
import { loadContext } from '../../daemon/context.ts';
import { joinCluster } from '../../daemon/join/join.ts';
import { encodeJoinToken, parseJoinToken } from '../../daemon/join/token-text.ts';
import { createToken } from '../../daemon/join/tokens.ts';
import { newAuthority } from '../../daemon/nats-server/certificate.ts';
import { createStateDirectory, statePaths } from '../../daemon/state/state-directory.ts';
import { commandLineOf, roleProcesses, serverProcesses } from '../../daemon/supervision/roles.ts';
import { readComputerInfo } from '../../drivers/computer/real-computer.ts';
import { connectNats } from '../../messaging/nats/index.ts';
import { readCreds } from '../../messaging/nats/trust.ts';
import { silentTrace, systemClock, systemRandom } from '../../messaging/system/index.ts';
import { codeOf } from '../conformance/worlds.ts';
import { waitLimit } from '../support/load.ts';
import {
  type CommandResult,
  leftovers,
  type RealCluster,
  startRealCluster,
  troupe,
  until,
} from '../support/real-cluster.ts';

let cluster: RealCluster;
/** Parent of the joining machines' state directories. */
let machines: string;
const secrets: string[] = [];

beforeAll(async () => {
  machines = await mkdtemp('/tmp/troupe-join-');
  const { address } = await readComputerInfo();
  cluster = await startRealCluster({ runtime: 'simulated', flags: ['--listen', address] });
}, 120_000);

afterAll(async () => {
  if (cluster) await rm(path.join(cluster.directory, 'token'), { recursive: true, force: true });
  const left: string[] = [];
  for (const name of await readdir(machines)) {
    const directory = path.join(machines, name);
    const { code, stderr } = await troupe(['down', '--yes', '--directory', directory]);
    if (code !== 0) left.push(stderr);
    left.push(...(await leftovers(directory)));
  }
  await rm(machines, { recursive: true });
  expect([...left, ...(await cluster.remove())]).toEqual([]);
}, 120_000);

/** Creates a token with the CLI's code, in this process to avoid a spawn per token. */
async function newToken(more: Partial<TokenSpec> = {}): Promise<{ id: string; token: string }> {
  const context = (await loadContext(statePaths(cluster.directory).context))!;
  const now = Date.now();
  const spec = {
    role: 'node' as const,
    uses: 1,
    expiresAt: now + 3_600_000,
    credentialMs: 3_600_000,
    ...more,
  };
  const { id, text } = await createToken({ bus: cluster.nats.bus, clock: systemClock(), context }, spec);
  secrets.push(text, readCreds(parseJoinToken(text).creds, 'token').seed);
  return { id, token: text };
}

const machineDirectory = (name: string) => path.join(machines, name);

function join(
  role: 'node' | 'host',
  name: string,
  token: string,
  ...flags: string[]
): Promise<CommandResult> {
  const runtime = role === 'node' ? ['--runtime', 'simulated'] : [];
  const words = [role, 'join', '--name', name, '--directory', machineDirectory(name), ...runtime, ...flags];
  return troupe(words, () => {}, { TROUPE_TOKEN: token });
}

/** Joins in this process with the CLI's code, and returns the error text. */
async function joinError(role: 'node' | 'host', name: string, token: string): Promise<string> {
  const paths = createStateDirectory(machineDirectory(`refused-${name}`));
  const clock = systemClock();
  try {
    const { signal } = new AbortController();
    await joinCluster({ token: parseJoinToken(token), role, name, paths: paths, clock, signal });
    return 'joined';
  } catch (error) {
    return errorText(error);
  } finally {
    await rm(paths.directory, { recursive: true });
  }
}

test("plain nats.js connects over TLS to the server's IP address with the values of a credential", async () => {
  const out = path.join(cluster.directory, 'program');
  const made = await cluster.troupe(
    'credential',
    'create',
    'program',
    '--publish',
    'orders.>',
    '--nats',
    out,
  );
  expect(made.stderr).toMatch(/issued to "service\/program"/);
  const { url, creds, ca } = JSON.parse(await readFile(made.stdout.trim(), 'utf8'));
  const authenticator = credsAuthenticator(await readFile(creds));
  try {
    expect(isIP(new URL(url).hostname)).toBe(4);
    const connection = await connect({ servers: url, tls: { caFile: ca }, authenticator });
    const isEncrypted = connection.info?.tls_required;
    await connection.close();
    expect(isEncrypted).toBe(true);
    await expect(connect({ servers: url, authenticator })).rejects.toThrow(/certificate/);
  } finally {
    await rm(out, { recursive: true });
  }
});

test('a node joins with a single-use token, runs pods, and keeps its files private', async () => {
  const created = await cluster.troupe('token', 'create', '--directory', cluster.directory, '-o', 'json');
  expect([created.code, created.stderr]).toEqual([0, '']);
  const { id, token } = JSON.parse(created.stdout) as { id: string; token: string };
  secrets.push(token, readCreds(parseJoinToken(token).creds, 'token').seed);
  const joined = await join('node', 'n2', token);
  expect([joined.code, joined.stdout.split('\n')[0]]).toEqual([0, 'node "n2" has joined cluster "spec"']);
  const spec = { nodeName: 'n2', containers: [{ name: 'a', image: 'nginx' }] };
  await cluster.client.create({ apiVersion: 'v1', kind: 'Pod', metadata: { name: 'far' }, spec });
  await cluster.client.pod('far').until((pod) => pod.status?.phase === 'Running', waitLimit(45_000));
  for (const name of ['node.creds', 'context.json', 'up.json']) {
    expect([name, (await stat(path.join(machineDirectory('n2'), name))).mode & 0o777]).toEqual([name, 0o600]);
  }
  expect((await readdir(machineDirectory('n2'))).sort()).not.toContain('token.creds');
  const context = (await loadContext(statePaths(machineDirectory('n2')).context))!;
  expect(context.server).toMatch(/^tls:\/\//);
  secrets.push(readCreds(await readFile(context.creds!, 'utf8'), 'n2').seed);
  const again = await join('node', 'n3', token);
  expect(again.stderr).toBe('Error from server (Unauthorized): the token was used: ask for a new one\n');
  expect(await readdir(machines)).toEqual(['n2']);
  const listed = await cluster.troupe('token', 'list', '--directory', cluster.directory);
  expect(listed.stdout).toMatch(new RegExp(`^ID +ROLE +USED +EXPIRES\n(.*\n)*${id} +node +1/1 +in \\d+h`));
  expect(listed.stdout).not.toContain(token);
}, 120_000);

test('a joined host serves requests, and with signing keys admits nodes while the first host is unresponsive', async () => {
  const { token } = await newToken({ role: 'host', signs: true });
  expect(await joinError('node', 'n4', token)).toBe(
    'Error from server (Unauthorized): the token is for a host and not for a node: ask for a new one',
  );
  const joined = await join('host', 'h2', token);
  expect([joined.code, joined.stderr, joined.stdout.split('\n')[0]]).toEqual([
    0,
    '',
    'host "h2" has joined cluster "spec"',
  ]);
  // While the first host is paused, the second takes over and serves requests alone.
  const first = await cluster.pidOf('host');
  process.kill(first, 'SIGSTOP');
  try {
    const nodes = await cluster.client.list('nodes');
    expect(nodes.items.map(({ metadata }) => metadata.name).sort()).toEqual(['n1', 'n2']);
    const own = ['--context-file', statePaths(machineDirectory('h2')).context];
    const created = await troupe([...own, 'token', 'create', '-o', 'json']);
    expect([created.code, created.stderr]).toEqual([0, '']);
    const issued = JSON.parse(created.stdout) as { token: string };
    secrets.push(issued.token, readCreds(parseJoinToken(issued.token).creds, 'token').seed);
    const { code, stdout, stderr } = await join('node', 'n4', issued.token);
    expect([code, stderr, stdout.split('\n')[0]]).toEqual([0, '', 'node "n4" has joined cluster "spec"']);
  } finally {
    process.kill(first, 'SIGCONT');
  }
  expect((await stat(path.join(statePaths(machineDirectory('h2')).nats, 'trust.json'))).mode & 0o777).toBe(
    0o600,
  );
}, 180_000);

test('rejects the name of a live node, and lets the node itself rejoin with its saved credential', async () => {
  const { token } = await newToken({ uses: 2 });
  for (const name of ['n1', 'n2']) {
    expect(await joinError('node', name, token)).toMatch(
      new RegExp(`^Error from server \\(AlreadyExists\\): node "${name}" already exists: .*, run "troupe `),
    );
  }
  const running = await join('node', 'n2', token);
  expect(running.stdout).toContain('node "n2" is already running in cluster');
  await troupe(['down', '--keep-data', '--directory', machineDirectory('n2')]);
  const rejoined = await join('node', 'n2', '');
  expect([rejoined.code, rejoined.stderr, rejoined.stdout.split('\n').slice(0, 2)]).toEqual([
    0,
    '',
    [
      'node "n2" has already joined: starting with its saved credential and settings',
      'node "n2" has rejoined cluster "spec"',
    ],
  ]);
  // The join waited for the new agent process, although the previous one still counted as live.
  const [, ...starts] = (await readFile(statePaths(machineDirectory('n2')).log('node'), 'utf8')).split(
    'node is ready',
  );
  expect(starts).toHaveLength(2);
}, 120_000);

test('a revoked credential is rejected, and a new token issues a new one', async () => {
  const own = statePaths(machineDirectory('n2')).context;
  const connectErrorCode = () => codeOf(connectWith(own));
  expect(await connectErrorCode()).toBe('none');
  const listed = await cluster.troupe('credential', 'list', '--directory', cluster.directory);
  expect(listed.stdout).toMatch(
    /^NAME +STATE +SIGNS +EXPIRES\nadmin +good +no +never\nhost\/h2 +good +yes +in /,
  );
  expect(listed.stdout).toMatch(/\nnode\/n1 +good +no +never\nnode\/n2 +good +no +in /);
  const revoked = await cluster.troupe('credential', 'revoke', 'node/n2', '--directory', cluster.directory);
  expect([revoked.stderr, revoked.stdout]).toEqual([
    '',
    'credential "node/n2" revoked: notified the NATS server\n',
  ]);
  expect(await connectErrorCode()).toBe('UNAUTHORIZED');
  // The server also closes the node's existing connection.
  const log = statePaths(machineDirectory('n2')).log('node');
  await until(
    'n2 is cut off',
    async () => /NATS disconnected/.test(await readFile(log, 'utf8')) || undefined,
  );
  await troupe(['down', '--keep-data', '--directory', machineDirectory('n2')]);
  expect((await join('node', 'n2', '')).stderr).toBe(
    'Error from server (Unauthorized): the credential of node "n2" is no longer valid: join with a new token\n',
  );
  const again = await cluster.troupe('credential', 'revoke', 'node/n2', '--directory', cluster.directory);
  expect(again.stderr).toBe('Error from server (NotFound): no node "n2" has joined\n');
  const { token } = await newToken();
  const file = path.join(cluster.directory, 'token');
  await writeFile(file, `${token}\n`, { mode: 0o600 });
  const rejoined = await join('node', 'n2', '', '--token-file', file);
  expect([rejoined.code, rejoined.stderr, rejoined.stdout.split('\n')[0]]).toEqual([
    0,
    '',
    'node "n2" has joined cluster "spec"',
  ]);
}, 180_000);

test('a machine that joins again at once after a revocation gets a valid credential', async () => {
  const paths = createStateDirectory(await mkdtemp('/tmp/troupe-rejoin-'));
  const token = parseJoinToken((await newToken({ uses: 2 })).token);
  const options = { token, role: 'node' as const, name: 'n9', paths, clock: systemClock() };
  const joinNow = () => joinCluster({ ...options, signal: AbortSignal.timeout(30_000) });
  await joinNow();
  const revoked = await cluster.troupe('credential', 'revoke', 'node/n9', '--directory', cluster.directory);
  await joinNow();
  const code = await codeOf(connectWith(paths.context));
  await rm(paths.directory, { recursive: true });
  expect([revoked.code, code]).toEqual([0, 'none']);
}, 60_000);

/** Connects with the credential in a context file, then disconnects. */
async function connectWith(file: string): Promise<void> {
  const { server, creds, ca } = (await loadContext(file))!;
  const ports = { clock: systemClock(), random: systemRandom(), trace: silentTrace };
  const nats = await connectNats({ ...ports, servers: server.split(','), creds, ca, name: 'spec' });
  await nats.close();
}

test("rejects an expired token, a revoked token, and a server that the token's CA does not verify", async () => {
  const expired = await newToken({ expiresAt: Date.now() - 5_000 });
  expect(await joinError('node', 'n5', expired.token)).toBe(
    'Error from server (Unauthorized): the token has expired: ask for a new one',
  );
  const revoked = await newToken();
  const deleted = await cluster.troupe('token', 'delete', revoked.id, '--directory', cluster.directory);
  expect(deleted.stdout).toBe(`token "${revoked.id}" deleted\n`);
  expect(await joinError('node', 'n5', revoked.token)).toBe(
    'Error from server (Unauthorized): the token was revoked: ask for a new one',
  );
  const foreign = (await newAuthority('other', Date.now(), 1_000_000)).certificate;
  const wrongCaToken = encodeJoinToken({ ...parseJoinToken(revoked.token), ca: foreign });
  expect(await joinError('node', 'n5', wrongCaToken)).toContain('could not be verified as this cluster');
}, 120_000);

test('no secret appears in a log, a plan, a stored record or a process command line', async () => {
  const seeds = JSON.parse(
    await readFile(path.join(cluster.directory, 'nats', 'trust.json'), 'utf8'),
  ) as object;
  const hidden = [...secrets, ...(Object.values(seeds) as string[])];
  const directories = [cluster.directory, ...(await readdir(machines)).map(machineDirectory)];
  const texts: string[] = [];
  for (const directory of directories) {
    const pids = [
      ...roleProcesses(directory).map(({ pid }) => pid),
      ...serverProcesses(statePaths(directory).nats),
    ];
    texts.push(...pids.flatMap(commandLineOf));
    for (const name of await readdir(directory)) {
      if (name.endsWith('.log') || name.endsWith('.json'))
        texts.push(await readFile(path.join(directory, name), 'utf8'));
    }
  }
  texts.push(await readFile(path.join(cluster.directory, 'nats', 'nats-server.log'), 'utf8'));
  const bucket = await cluster.nats.store.bucket('troupe_spec');
  for await (const event of bucket.watch({ filter: '*._.*' })) {
    if (event.type === 'current') break;
    texts.push(Buffer.from(event.entry.value).toString());
  }
  expect(texts.length).toBeGreaterThan(40);
  const allText = texts.join('\n');
  expect(hidden.filter((secret) => allText.includes(secret)).length).toBe(0);
});
