// Connection options of the library and the CLI for a user's own NATS.
import { readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { connect as dial, type NatsConnectionImpl, nkeys } from '@nats-io/transport-node';
import {
  newAuthority,
  newClientCertificate,
  newServerCertificate,
} from '../../daemon/nats-server/certificate.ts';
import { connect, startCluster } from '../../index.ts';
import { startRealCluster, troupe } from '../support/real-cluster.ts';
import { expectPodRuns, JETSTREAM, userNats } from '../support/user-nats.ts';

const HOUR_MS = 3_600_000;
const NODES = ['get', 'nodes', '-o', 'name'];
const LISTED = { code: 0, stdout: 'node/n1\n', stderr: '' };

const cli = (home: string, args: string[], env: Record<string, string> = {}) =>
  troupe(args, undefined, { XDG_CONFIG_HOME: home, XDG_STATE_HOME: home, ...env });

afterEach(() => jest.restoreAllMocks());

test("the caller's connection serves a cluster, and is left open with only its own subscriptions", async () => {
  await using server = await userNats(`${JETSTREAM}
authorization { users: [{ user: app, password: spec, permissions: { subscribe: { deny: ["_INBOX.>"] } } }] }`);
  await using connection = await dial({
    servers: server.url,
    user: 'app',
    pass: 'spec',
    inboxPrefix: '_APP',
  });
  connection.subscribe('echo', { callback: (_, message) => void message.respond(message.data) });
  const logger = { debug: jest.fn(), info: jest.fn(), warn: jest.fn(), error: jest.fn() };
  {
    await using _cluster = await startCluster({ nats: { connection }, hosts: 2, logger });
    await using client = await connect({ connection });
    await expectPodRuns(client);
  }
  await connection.flush();
  const { protocol } = connection as NatsConnectionImpl;
  expect(protocol.subscriptions.all().map(({ subject }) => subject)).toEqual(['echo']);
  expect(protocol.listeners).toEqual([]);
  expect((await connection.request('echo', 'open', { timeout: 10_000 })).string()).toBe('open');
  expect(logger.info).toHaveBeenCalledWith({}, 'NATS closed');
  await expect(connect({ connection, token: 'x' })).rejects.toThrow(
    'connection cannot be combined with token',
  );
});

test.each([
  ['token: "s3cret"', 's3cret'],
  ['user: app, password: "12@3"', 'app:12%403'],
])('the URL can carry %s', async (authorization, login) => {
  await using server = await userNats(`${JETSTREAM}\nauthorization { ${authorization} }`);
  const url = server.url.replace('//', `//${login}@`);
  await using _cluster = await startCluster({ nats: { servers: url } });
  expect(await cli(server.directory, NODES, { NATS_URL: url })).toEqual(LISTED);
  const { stderr } = await cli(server.directory, [...NODES, '--server', url.replace('@', 'x@')]);
  expect(stderr).toContain(`${server.url} does not accept these credentials`);
  expect(stderr).not.toContain(login);
});

test('troupe up, later commands and the library connect with an NKey, mutual TLS and a domain', async () => {
  const user = nkeys.createUser();
  const authority = await newAuthority('spec', Date.now(), HOUR_MS);
  const own = await newServerCertificate(authority, ['127.0.0.1'], Date.now(), HOUR_MS);
  const peer = await newClientCertificate(authority, { name: 'app', groups: [] }, Date.now(), HOUR_MS);
  await using server = await userNats(
    `jetstream { store_dir: store, domain: hub }
tls { cert_file: own-cert, key_file: own-key, ca_file: tlsca, verify: true, timeout: 10 }
authorization { timeout: 20, users: [{ nkey: ${user.getPublicKey()}, permissions: { subscribe: { deny: ["_INBOX.>"] } } }] }`,
    {
      'own-cert': own.certificate,
      'own-key': own.key,
      tlsca: authority.certificate,
      tlscert: peer.certificate,
      tlskey: peer.key,
      nkey: `${Buffer.from(user.getSeed())}\r\n`,
    },
  );
  const home = server.directory;
  const file = (name: string) => join(home, name);
  const flags = ['nkey', 'tlsca', 'tlscert', 'tlskey'].flatMap((name) => [`--${name}`, file(name)]);
  flags.push('--server', server.url, '--js-domain', 'hub', '--inbox-prefix', '_APP');
  try {
    const up = await cli(home, ['up', '--detach', '--runtime', 'simulated', '--node', 'n1', ...flags]);
    expect(up).toMatchObject({ code: 0 });
    expect(await cli(home, ['nats', 'context', 'mine'])).toMatchObject({ code: 0 });
    expect(await cli(home, ['backup', file('backup')])).toMatchObject({ code: 0 });
    expect((await cli(home, ['doctor', '--context', 'mine'])).stdout).toMatch(/streams +none captures/);
    jest.replaceProperty(process, 'env', { ...process.env, XDG_CONFIG_HOME: home });
    await using client = await connect({ context: 'mine' });
    await expectPodRuns(client);
    const tls = { caFile: file('tlsca'), certFile: file('tlscert'), keyFile: file('tlskey') };
    await using direct = await connect({
      servers: server.url,
      nkey: file('nkey'),
      inboxPrefix: '_APP',
      ...tls,
    });
    expect((await direct.list('pods')).items).toHaveLength(1);
    await using second = await startCluster({ cluster: 'second', nats: { context: 'mine' } });
    expect((await second.list('pods')).items).toEqual([]);
  } finally {
    await cli(home, ['down', '--yes']);
  }
}, 120_000);

test('troupe nats context writes a private context for the local cluster', async () => {
  await using other = await userNats('');
  const home = other.directory;
  const cluster = await startRealCluster({ runtime: 'simulated' });
  try {
    const { stdout } = await cli(home, ['nats', 'context', '--directory', cluster.directory]);
    expect(stdout).toContain('nats --context troupe-spec micro ls');
    const path = join(home, 'nats/context/troupe-spec.json');
    expect(statSync(path).mode & 0o777).toBe(0o600);
    const { url, creds, inbox_prefix } = JSON.parse(readFileSync(path, 'utf8'));
    expect(inbox_prefix).toBe('_INBOX.troupe-admin');
    expect(await cli(home, [...NODES, '--context', 'troupe-spec'], { NATS_URL: other.url })).toEqual(LISTED);
    expect(await cli(home, [...NODES, '--cluster', 'spec', '--server', url, '--creds', creds])).toEqual(
      LISTED,
    );
  } finally {
    await cluster.remove();
  }
}, 120_000);

test('troupe up reports the subject for which its host has no permission', async () => {
  await using server = await userNats(`${JETSTREAM}
authorization { users: [{ user: app, password: spec, permissions: { publish: { deny: ["$KV.>"] } } }] }`);
  const env = { TROUPE_SERVER: server.url.replace('//', '//app:spec@') };
  try {
    const { code, stderr } = await cli(server.directory, ['up', '--detach', '--runtime', 'simulated'], env);
    expect(code).toBe(1);
    expect(stderr).toMatch(/\$KV\.troupe_dev\.\S+: this NATS user has no permission/);
    expect(stderr).not.toContain('app:spec');
  } finally {
    await cli(server.directory, ['down', '--yes']);
  }
}, 120_000);

test('a cluster closes after the caller has drained the connection', async () => {
  await using server = await userNats(JETSTREAM);
  const connection = await dial({ servers: server.url });
  const cluster = await startCluster({ nats: { connection } });
  await expectPodRuns(cluster);
  await connection.drain();
  await expect(cluster.close()).resolves.toBeUndefined();
  await expect(connect({ connection })).rejects.toThrow('the NATS connection is closed');
});
