// Troupe under the limits that only account and user JWTs, or the servers of a NATS cluster, can set.
// nats-limits.spec.ts covers those of a single server's configuration file.
import { join } from 'node:path';
import {
  createAccount,
  createOperator,
  createUser,
  encodeAccount,
  encodeOperator,
  encodeUser,
  fmtCreds,
} from '@nats-io/jwt';
import { type ClusterOptions, startCluster } from '../../index.ts';
import { freePort } from '../../messaging/nats-server/process.ts';
import { newerServer } from '../support/newer-server.ts';
import { expectPodRuns, JETSTREAM, type UserNats, userNats } from '../support/user-nats.ts';

const MIB = 1_048_576;
const CORE = { conn: -1, subs: -1, data: -1, payload: -1, imports: -1, exports: -1, wildcards: true };
const STORAGE = { mem_storage: -1, disk_storage: -1, streams: -1, consumer: -1 };

interface Limits {
  readonly account?: object;
  /** JetStream's limits by the number of replicas. They replace those of the whole account. */
  readonly tiers?: Record<string, object>;
  readonly user?: object;
}

/** An operator-mode server, with the credentials of its one user in `app.creds`. */
async function serverWith({ account, tiers, user }: Limits): Promise<UserNats> {
  const [operator, system, app, login] = [createOperator(), createAccount(), createAccount(), createUser()];
  const limits = { ...CORE, ...(tiers ? { tiered_limits: tiers } : STORAGE), ...account };
  const jwts = [
    `${system.getPublicKey()}: "${await encodeAccount('SYS', system, { limits: CORE }, { signer: operator })}"`,
    `${app.getPublicKey()}: "${await encodeAccount('APP', app, { limits }, { signer: operator })}"`,
  ];
  const creds = new TextDecoder().decode(fmtCreds(await encodeUser('app', login, app, user), login));
  const configuration = `${JETSTREAM}
operator: "${await encodeOperator('own', operator)}"
system_account: ${system.getPublicKey()}
resolver: MEMORY
resolver_preload { ${jwts.join(', ')} }`;
  return userNats(configuration, { 'app.creds': creds }, newerServer);
}

function start({ url, directory }: UserNats, options: ClusterOptions = {}) {
  const nats = { servers: url, creds: join(directory, 'app.creds') };
  return startCluster({ nats, limits: { shards: 4 }, ...options });
}

test('pods run in a small tier that has no memory storage and requires max_bytes', async () => {
  const R1 = {
    mem_storage: 0,
    disk_storage: 32 * MIB,
    disk_max_stream_bytes: 8 * MIB,
    max_bytes_required: true,
    max_ack_pending: 1,
    streams: 4,
    consumer: 4,
  };
  await using server = await serverWith({ tiers: { R1 }, account: { payload: 65_536, leaf: 0 } });
  await using cluster = await start(server);
  await expectPodRuns(cluster);
});

test.each<[string, Limits]>([
  ['max_connections', { account: { conn: 1 } }],
  ['"subs"', { account: { subs: 10 } }],
  ['"subs"', { user: { subs: 10 } }],
  ['max_payload', { account: { payload: 256 } }],
  ['max_payload', { user: { payload: 256 } }],
  ['max_streams', { account: { streams: 1 } }],
  ['max_streams', { tiers: { R1: { ...STORAGE, streams: 1 } } }],
  ['max_file', { account: { disk_storage: 0 } }],
  ['tiered limit', { tiers: { R3: STORAGE } }],
  ['JetStream', { account: { mem_storage: 0, disk_storage: 0 } }],
])('a cluster that cannot start names %s for %j', async (setting, limits) => {
  await using server = await serverWith(limits);
  await expect(start(server)).rejects.toThrow(setting);
});

test('a cluster whose servers may hold too few replicated streams names max_ha_assets', async () => {
  const ports = [await freePort('127.0.0.1'), await freePort('127.0.0.1'), await freePort('127.0.0.1')];
  const routes = ports.map((port) => `"nats://127.0.0.1:${port}"`).join(', ');
  const member = (port: number) => {
    const configuration = `server_name: s${port}
${JETSTREAM.replace('}', '\nlimits { max_ha_assets: 1 } }')}
cluster { name: own, listen: "127.0.0.1:${port}", routes: [${routes}] }`;
    return userNats(configuration, {}, newerServer);
  };
  await using first = await member(ports[0]!);
  await using second = await member(ports[1]!);
  await using third = await member(ports[2]!);
  await first.logged(/JetStream cluster new metadata leader|Self is new JetStream cluster metadata leader/);
  const servers = [first.url, second.url, third.url];
  await expect(startCluster({ nats: { servers }, nodes: 0 })).rejects.toThrow('max_ha_assets');
});
