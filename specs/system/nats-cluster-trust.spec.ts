// Three nats-servers with JWT authentication and TLS for clients and routes. Every server enforces the same
// permissions.
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect as connectTls } from 'node:tls';
import { newAuthority } from '../../daemon/nats-server/certificate.ts';
import { issueTrust, type NatsCluster, readSeeds, startNatsCluster } from '../../daemon/nats-server/index.ts';
import { readComputerInfo } from '../../drivers/computer/real-computer.ts';
import { connectNats, type NatsWorld, pushAccountClaims } from '../../messaging/nats/index.ts';
import {
  buildTrustConfig,
  credsText,
  newSeeds,
  newUser,
  readCreds,
  revocationsIn,
  userJwt,
} from '../../messaging/nats/trust.ts';
import { type Member, permissionsOf } from '../../messaging/permissions.ts';
import { subjectsOf } from '../../messaging/subjects.ts';
import { silentTrace, systemRandom } from '../../messaging/system/index.ts';
import { hasCode } from '../../schemas/errors.ts';
import { Arrivals, clock, codeOf, text, untilStatus } from '../conformance/worlds.ts';
import { newerServer } from '../support/newer-server.ts';

const CLUSTER = 'trusted';
const subjects = subjectsOf(CLUSTER);

let directory: string;
let cluster: NatsCluster;
const open: NatsWorld[] = [];

beforeAll(async () => {
  directory = mkdtempSync(join(tmpdir(), 'troupe-cluster-trust-'));
  const { address } = await readComputerInfo();
  cluster = await startNatsCluster({
    directory,
    host: address,
    environment: newerServer,
    trust: { cluster: CLUSTER, members: [{ role: 'host', name: 'h1' }] },
  });
}, 60_000);

afterAll(async () => {
  for (const nats of open) await nats.close();
  await cluster?.stop();
  rmSync(directory, { recursive: true, force: true });
}, 60_000);

async function connect(creds: string, servers: readonly string[], ca = cluster.credentials.ca) {
  const ports = { clock, random: systemRandom(), trace: silentTrace };
  const nats = await connectNats({ servers, creds, ca, name: 'spec', ...ports });
  open.push(nats);
  return nats;
}

async function credsOf(member: Member): Promise<string> {
  const { publicKey, seed } = newUser();
  const name = `${member.role}-${member.name}`;
  const claims = { name, publicKey, permissions: permissionsOf(member, CLUSTER) };
  const path = join(directory, `${name}.creds`);
  writeFileSync(path, credsText(await userJwt(readSeeds(cluster.keys)!, claims), seed), { mode: 0o600 });
  return path;
}

/**
 * Opens a route connection, with or without a client certificate. Returns the server's greeting, or '' if it is
 * rejected.
 */
function routeInfoLine(
  host: string,
  port: number,
  clientCertificate?: { cert: string; key: string },
): Promise<string> {
  return new Promise((resolve) => {
    const socket = connectTls({ host, port, rejectUnauthorized: false, ...clientCertificate });
    let received = '';
    socket.on('data', (chunk) => {
      received += chunk.toString();
      socket.destroy();
    });
    socket.on('error', () => {});
    socket.on('close', () => resolve(received));
  });
}

test("a node's credential has the same permissions on every server, and its messages cross routes", async () => {
  const host = await connect(cluster.creds({ role: 'host', name: 'h1' }), [cluster.urls[0]!]);
  const received = new Arrivals<string>();
  host.bus.subscribe(subjects.fromNodes.facts, ({ subject }) => received.add(subject));
  await host.bus.flush();
  const fact = subjects.fromNode('n1').fact({ plural: 'pods', namespace: 'default', name: 'web' }, 'ready');
  const creds = await credsOf({ role: 'node', name: 'n1' });
  for (const [index, url] of cluster.urls.entries()) {
    const { bus } = await connect(creds, [url]);
    bus.publish(fact, text('{}'));
    await received.until((all) => all.length > index);
    expect(
      await codeOf(
        bus.request(subjects.api('list', { plural: 'secrets', namespace: '', name: '' }), text('{}'), {
          timeoutMs: 5_000,
        }),
      ),
    ).toBe('FORBIDDEN');
  }
});

test("every server rejects another cluster's credential, and clients reject another cluster's certificate", async () => {
  const foreignCreds = join(directory, 'stranger.creds');
  const { publicKey, seed } = newUser();
  const jwt = await userJwt(newSeeds(), { name: 'admin', publicKey, permissions: undefined });
  writeFileSync(foreignCreds, credsText(jwt, seed), { mode: 0o600 });
  const foreign = (await newAuthority('other', clock.now(), 1_000_000)).certificate;
  for (const url of cluster.urls) {
    // The servers advertise each other even to an unauthenticated client.
    await expect(connect(foreignCreds, [url])).rejects.toMatchObject({ code: 'UNAUTHORIZED' });
    await expect(connect(cluster.creds('admin'), [url], foreign)).rejects.toMatchObject({
      message: expect.stringContaining('could not be verified as this cluster'),
    });
  }
});

test('routes require a certificate of the cluster, and no server holds the signing keys', async () => {
  const seeds = Object.values(readSeeds(cluster.keys)!) as string[];
  const { ports } = JSON.parse(readFileSync(join(directory, 'cluster.json'), 'utf8'));
  for (const [index, url] of cluster.urls.entries()) {
    const { hostname } = new URL(url);
    const serverDirectory = join(directory, String(index + 1));
    const read = (name: string) => readFileSync(join(serverDirectory, name), 'utf8');
    const clientCertificate = { cert: read('server.crt'), key: read('server.key') };
    const { certificate: cert, key } = await newAuthority('other', clock.now(), 1_000_000);
    const { route } = ports[index];
    expect(await routeInfoLine(hostname, route)).toBe('');
    expect(await routeInfoLine(hostname, route, { cert, key })).toBe('');
    expect(await routeInfoLine(hostname, route, clientCertificate)).toContain('"auth_required":true');
    const texts = ['nats-server.conf', 'issued.json', 'nats-server.log'].map(read);
    expect(seeds.filter((seed) => texts.join('').includes(seed)).length).toBe(0);
    expect(readSeeds(serverDirectory)).toBeUndefined();
  }
});

test('a bucket has three replicas, and a client fails over to another server', async () => {
  const { bus, store } = await connect(cluster.creds('admin'), cluster.urls);
  const bucket = await store.bucket('kept');
  await bucket.put('a', text('1'));
  const { data } = await bus.request('$JS.API.STREAM.INFO.KV_kept', text(''), { timeoutMs: 5_000 });
  const { config, cluster: raftGroup } = JSON.parse(new TextDecoder().decode(data));
  expect(config.num_replicas).toBe(3);
  const leader = cluster.servers[Number(raftGroup.leader.split('-').at(-1)) - 1]!;
  const other = cluster.servers.find((one) => one !== leader)!;
  await other.kill();
  for (const until = clock.monotonic() + 30_000; ; await clock.sleep(20)) {
    const value = await bucket.get('a').catch((error: Error) => error);
    if (!(value instanceof Error)) {
      expect(new TextDecoder().decode(value!.value)).toBe('1');
      break;
    }
    // The client may have been connected to the killed server.
    if (!hasCode(value, 'UNAVAILABLE', 'TIMEOUT') || clock.monotonic() > until) throw value;
  }
  await other.restart();
  expect((await connect(cluster.creds('admin'), [other.url])).bus.status).toBe('connected');
}, 60_000);

test('every server rejects a revoked node, also after restarts, and other nodes stay connected', async () => {
  const [revoked, other] = [
    await credsOf({ role: 'node', name: 'n8' }),
    await credsOf({ role: 'node', name: 'n9' }),
  ];
  const { publicKey } = readCreds(readFileSync(revoked, 'utf8'), revoked);
  const [first, second, offline] = cluster.servers;
  const revokedConnections = await Promise.all([first!, second!].map(({ url }) => connect(revoked, [url])));
  const otherConnections = await Promise.all([first!, second!].map(({ url }) => connect(other, [url])));
  await offline!.kill();
  const texts = await buildTrustConfig(readSeeds(cluster.keys)!, CLUSTER, {
    [publicKey]: Math.ceil(clock.now() / 1_000),
  });
  const options = { name: 'spec', clock, random: systemRandom(), trace: silentTrace };
  const system = {
    ...options,
    servers: cluster.urls,
    ca: cluster.credentials.ca,
    creds: cluster.creds('system'),
  };
  expect(await pushAccountClaims(system, Object.values(texts.accounts))).toEqual(['troupe-1', 'troupe-2']);
  for (const { bus } of revokedConnections) {
    await untilStatus(bus, 'disconnected');
    const request = bus.request(subjects.fromNode('n8').cluster('shape'), text('{}'), { timeoutMs: 5_000 });
    expect(await codeOf(request)).toBe('UNAVAILABLE');
  }
  expect(otherConnections.map(({ bus }) => bus.status)).toEqual(['connected', 'connected']);
  await offline!.restart();
  // The restarted server learns of the revocation from the others.
  for (const until = clock.monotonic() + 40_000; ; await clock.sleep(100)) {
    const code = await codeOf(connect(revoked, [offline!.url]));
    if (code === 'UNAUTHORIZED') break;
    if (clock.monotonic() > until) expect(code).toBe('UNAUTHORIZED');
  }
  await first!.kill();
  await first!.restart();
  for (const { url } of cluster.servers) {
    expect([url, await codeOf(connect(revoked, [url])), await codeOf(connect(other, [url]))]).toEqual([
      url,
      'UNAUTHORIZED',
      'none',
    ]);
  }
  // Reissuing the trust files keeps the revocation.
  const directories = cluster.servers.map((_, index) => join(directory, String(index + 1)));
  const issued = directories.map((one) => ({ directory: one, host: new URL(first!.url).hostname }));
  await issueTrust(cluster.keys, issued, CLUSTER, clock.now());
  const { accounts } = JSON.parse(readFileSync(join(directories[0]!, 'issued.json'), 'utf8'));
  expect(Object.keys(revocationsIn(accounts[texts.account]))).toEqual([publicKey]);
}, 120_000);
