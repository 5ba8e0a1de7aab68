// The durability report built from the servers' replies. It assumes nothing that a server does not report, and lists
// servers with different settings separately.
import { durabilityOf } from '../../../messaging/nats/durability.ts';
import { durabilityLine, serverLine } from '../../../messaging/nats/index.ts';
import { parseServerInfo, type SystemUser } from '../../../messaging/nats/servers.ts';
import type { StreamInfo } from '../../../messaging/nats/stream-api.ts';
import type { StoreServerInfo } from '../../../messaging/ports.ts';

const replyFrom = (ver: string, config?: object) => ({ server: { name: 'n1', ver }, data: { config } });

test.each([
  [
    '2.10 with sync_interval: always',
    replyFrom('2.10.27', { sync_interval: 120e9, sync_always: true }),
    true,
  ],
  ['2.10 with default settings', replyFrom('2.10.27', { sync_interval: 120e9 }), false, 120_000],
  ['2.10 that syncs more often', replyFrom('2.10.27', { sync_interval: 5e9 }), false, 5_000],
  ['2.10 that does not report the setting', replyFrom('2.10.27'), undefined],
  ['2.9, which lacks the setting', replyFrom('2.9.10', { max_memory: 1, store_dir: '/x' }), false],
])('parses the sync setting of a server: %s', (_name, reply, syncAlways, syncEveryMs = undefined) => {
  expect(parseServerInfo(reply)).toEqual({ name: 'n1', version: reply.server.ver, syncAlways, syncEveryMs });
});

test.each([[{ error: { code: 403 } }], [undefined], [{ server: {} }]])(
  'ignores the invalid reply %j',
  (reply) => {
    expect(parseServerInfo(reply)).toBeUndefined();
  },
);

const server = (name: string, version: string, syncAlways?: boolean): StoreServerInfo => {
  return { name, version, syncAlways };
};

const stream = (replicas: number, storage: 'file' | 'memory', away: readonly string[] = []) => {
  const peers = away.map((name) => ({ name, offline: true }));
  return {
    config: { num_replicas: replicas, storage },
    cluster: { replicas: peers },
  } as unknown as StreamInfo;
};

const durabilityFor = (
  servers: readonly StoreServerInfo[],
  streams: Record<string, StreamInfo>,
  syncAlways?: boolean,
  system: SystemUser = 'taken',
) =>
  durabilityOf({
    isClustered: servers.length > 1,
    servers,
    system,
    syncAlways,
    streams: new Map(Object.entries(streams)),
    lost: [],
  });

const LATE = 'Writes reach the disk up to 2 minutes late: a power cut loses them.';

test('three identical servers that sync every write produce no warnings', () => {
  const servers = ['a', 'b', 'c'].map((name) => server(name, '2.12.1', true));
  const durability = durabilityFor(servers, { objects: stream(3, 'file'), leases: stream(3, 'memory') });
  expect(durability).toMatchObject({ replicas: 3, away: [], syncAlways: true, warnings: [] });
  expect(durability.buckets).toEqual([
    { name: 'objects', replicas: 3, storage: 'file' },
    { name: 'leases', replicas: 3, storage: 'memory' },
  ]);
});

test.each([
  ['refused', 3, ['The given system user has no system account access.']],
  ['missing', 3, []],
  ['away', 3, []],
] as const)('warns as needed when the system user is %s, with %i servers', (system, count, expected) => {
  const servers = ['a', 'b', 'c'].slice(0, count).map((name) => server(name, '2.12.1', true));
  const { warnings } = durabilityFor(servers, { objects: stream(3, 'file') }, undefined, system);
  expect(warnings).toEqual(expected);
});

test('reports each server when their settings differ, and uses the weakest guarantee', () => {
  const servers = [server('a', '2.9.10', false), server('b', '2.12.1', true), server('c', '2.12.1')];
  const durability = durabilityFor(servers, {
    objects: stream(3, 'file', ['c']),
    leases: stream(1, 'memory'),
  });
  expect(durability).toMatchObject({ replicas: 3, away: ['c'], syncAlways: false });
  expect(durability.cures!['NATS server "c" is offline or lagging: writes have one replica fewer.']).toMatch(
    /^restart that server/,
  );
  expect(durability.warnings).toEqual([
    'NATS servers run different versions, so only the features of the oldest are used: "a" 2.9.10, "b" 2.12.1, "c" 2.12.1.',
    'nats-server 2.9.10 should not be clustered: replicas can diverge before 2.11.',
    'Bucket "leases" has fewer replicas than the other buckets.',
    'NATS server "c" is offline or lagging: writes have one replica fewer.',
    'On "a" writes reach the disk up to 2 minutes late: a power cut loses them.',
    'NATS server "c" does not report whether it syncs each write: set sync_interval: always.',
  ]);
});

test('uses the configured sync setting only if the server does not report its own', () => {
  const objects = { objects: stream(1, 'file') };
  const alone = 'Each write is stored on one server only: losing its disk loses the cluster.';
  expect(durabilityFor([server('a', '2.12.1')], objects).warnings).toEqual([
    alone,
    'The server does not report whether it syncs each write: set sync_interval: always.',
  ]);
  expect(durabilityFor([server('a', '2.12.1')], objects, true)).toMatchObject({
    syncAlways: true,
    warnings: [alone],
  });
  expect(durabilityFor([server('a', '2.12.1', false)], objects, true).warnings).toEqual([alone, LATE]);
});

test('summarizes the durability and each server in one sentence', () => {
  const servers = [server('a', '2.10.27'), server('b', '2.12.1')];
  const durability = { servers, buckets: [], replicas: 3, away: ['n2'], syncAlways: true, warnings: [] };
  expect(durabilityLine(durability)).toBe(
    'each write is stored on 3 servers (1 unavailable), synced immediately (nats-server 2.10.27, 2.12.1)',
  );
  expect(durabilityLine({ ...durability, replicas: 1, away: [], syncAlways: undefined })).toBe(
    'each write is stored on one server, sync interval unknown (nats-server 2.10.27, 2.12.1)',
  );
  expect(serverLine(server('a', '2.10.27', false))).toBe(
    '"a" runs nats-server 2.10.27, synced every 2 minutes',
  );
  const often = { ...server('a', '2.10.27', false), syncEveryMs: 5_000 };
  expect(serverLine(often)).toBe('"a" runs nats-server 2.10.27, synced every 5 s');
  expect(durabilityFor([often], { objects: stream(1, 'file') }).warnings).toContain(
    'Writes reach the disk up to 5 s late: a power cut loses them.',
  );
});
