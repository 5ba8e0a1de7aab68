// A cluster under the limits that only account and user JWTs, or the servers of a NATS cluster, can set.
// nats-limits.spec.ts covers those of a single server's configuration file.

import { startCluster } from '../../index.ts';
import { freePort } from '../../messaging/nats-server/process.ts';
import { type HostedLimits, type HostedNats, hostedNats } from '../support/hosted-nats.ts';
import { newerServer } from '../support/newer-server.ts';
import { expectPodRuns, JETSTREAM, userNats } from '../support/user-nats.ts';

const MIB = 1_048_576;

const start = ({ nats }: HostedNats) => startCluster({ nats, limits: { shards: 4 } });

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
  await using server = await hostedNats({ tiers: { R1 }, account: { payload: 65_536, leaf: 0 } });
  await using cluster = await start(server);
  await expectPodRuns(cluster);
});

test.each<[string, HostedLimits]>([
  ['max_connections', { account: { conn: 1 } }],
  ['"subs"', { account: { subs: 10 } }],
  ['"subs"', { user: { subs: 10 } }],
  ['max_payload', { account: { payload: 256 } }],
  ['max_payload', { user: { payload: 256 } }],
  ['max_streams', { account: { streams: 1 } }],
  ['max_streams', { tiers: { R1: { streams: 1 } } }],
  ['max_file', { account: { disk_storage: 0 } }],
  ['tiered limit', { tiers: { R3: {} } }],
  ['JetStream', { account: { mem_storage: 0, disk_storage: 0 } }],
])('a cluster that cannot start names %s for %j', async (setting, limits) => {
  await using server = await hostedNats(limits);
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
