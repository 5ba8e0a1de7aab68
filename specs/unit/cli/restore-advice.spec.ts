// What `troupe restore` and `troupe keys rotate` leave behind, and what they advise.
import { mkdtempSync, rmSync } from 'node:fs';
import { keyHolderKey, keyHolderRecord } from '../../../actors/cluster/joining/key-holder.ts';
import { memberKey, memberRecord } from '../../../actors/cluster/joining/member.ts';
import { revocationsOf, revokedKey, withRevoked } from '../../../actors/cluster/joining/revocation.ts';
import { decodeRecord, encodeRecord, plainRecord } from '../../../actors/runtime/index.ts';
import { rotate } from '../../../cli/commands/keys.ts';
import { printedConnectionFlags } from '../../../cli/connection-flags.ts';
import { storedCluster, writeCheckpoint } from '../../../daemon/store/checkpoint.ts';
import {
  credentialNames,
  credentialsOfNodes,
  withoutCredentials,
  withoutPodCredentials,
} from '../../../daemon/store/lost-credentials.ts';
import { clusterKey } from '../../../daemon/store/object-stream.ts';
import { keyOf } from '../../../messaging/identity.ts';

test('a store without a plan knows its cluster', async () => {
  const directory = mkdtempSync('/tmp/troupe-stored-');
  const before = await storedCluster(directory);
  await writeCheckpoint(directory, {
    cluster: 'prod',
    revision: 1,
    syncedRevision: 1,
    clusterRecord: '',
    keys: [],
  });
  const after = await storedCluster(directory);
  rmSync(directory, { recursive: true });
  expect([before, after]).toEqual([undefined, 'prod']);
});

test.each([
  [{ server: 'nats://u:p@ss@a:1,token@b:2,tls://c' }, " --server 'nats://a:1,b:2,tls://c'"],
  [
    { server: 'a', user: 'u', creds: 'my file', tlsfirst: true },
    " --server a --user u --creds 'my file' --tlsfirst",
  ],
  [{ context: 'prod', jsDomain: 'hub', cluster: 'dev' }, ' --context prod --js-domain hub'],
])('the connection flags %j are printed without a secret', (globals, flags) => {
  expect(printedConnectionFlags(globals)).toBe(flags);
});

test('the credentials of lost machines are revoked, and those of others are not', () => {
  const member = (name: string) => ({
    role: 'node' as const,
    name,
    publicKey: name,
    expiresAt: 9_000,
    credentialMs: 9_000,
  });
  const holder = (node: string) => {
    const host = `${node}-host`;
    const credentials = (['admin', 'host', 'node'] as const).map((role) => {
      return { role, name: { admin: role, host, node }[role], publicKey: `${node}/${role}`, issuedAt: 0 };
    });
    return [keyHolderKey(host), keyHolderRecord({ host, credentials })];
  };
  const records = [
    [revokedKey, withRevoked(undefined, member('earlier'), 0)],
    ...['m1', 'm2'].map(holder),
    ...['n1', 'n2'].map((name) => [memberKey('node', name), memberRecord(member(name), 0)]),
  ].map(([id, record]: any[], at) => ({ key: keyOf(id), value: encodeRecord(record), revision: at + 1 }));
  const backup: any = { cluster: 'dev', revision: 5, records };
  const held = credentialsOfNodes(backup, ['m2', 'n2']);
  expect(credentialNames(held)).toEqual(['host/m2-host', 'node/m2', 'node/n2']);
  const [first, second, list, ...more] = withoutCredentials(backup, held, 1_000).records;
  expect([first, second, more]).toEqual([records[1], records[3], []]);
  const revoked = revocationsOf(decodeRecord<'revocations'>(list!.value, list!.key));
  expect(revoked.map(({ publicKey }) => publicKey)).toEqual([
    'earlier',
    'm2/admin',
    'm2/host',
    'm2/node',
    'n2',
  ]);
});

describe('the credentials of pods', () => {
  const now = Date.UTC(2027, 0);
  const node = { role: 'node', name: 'n1', publicKey: 'n1', expiresAt: now + 1, credentialMs: 1 };
  const stored = (key: string, record: any) => ({ key, value: encodeRecord(record), revision: 1 });
  const holder = stored(keyOf(keyHolderKey('m1')), keyHolderRecord({ host: 'm1', credentials: [] }));
  const store = (uid: string, ...more: object[]): any => {
    const cluster = plainRecord({
      apiVersion: 'troupe.dev/v1',
      kind: 'Cluster',
      metadata: { name: 'dev', uid },
    });
    const records = [
      stored(clusterKey('dev'), cluster),
      stored(keyOf(revokedKey), withRevoked(undefined, node, now)),
    ];
    return { cluster: 'dev', revision: 1, records: [...records, ...more] };
  };

  test.each([
    ['no store', undefined],
    ['a new store', store('new')],
    ["a store that has lost the cluster's record", { cluster: 'dev', records: [holder] }],
  ])('are revoked by a restore over %s, with a time that covers no other credential', (_, current) => {
    const { value, key } = withoutPodCredentials(store('old', holder), current, now).records.at(-1)!;
    const entries = revocationsOf(decodeRecord<'revocations'>(value, key));
    expect(
      entries.map(({ publicKey, upTo }) => [publicKey, new Date(upTo * 1_000).getUTCFullYear()]),
    ).toEqual([
      ['n1', 2027],
      ['*', 1995],
    ]);
  });

  test.each([
    ['over the same store', store('old', holder), store('old')],
    ['of a cluster whose hosts cannot revoke', store('old'), undefined],
  ])('stay valid in a restore %s', (_, backup, current) => {
    expect(withoutPodCredentials(backup, current, now)).toBe(backup);
  });
});

test.each([
  [true, 'The previous keys stay valid until you run: troupe keys retire service-account'],
  [false, '  no token was issued before, so it has no previous key to retire'],
])('a rotation advises to retire only a key that exists: %s', async (hasPrevious, advice) => {
  const lines: string[] = [];
  const print = (line: string) => void lines.push(line);
  const rotator: any = {
    rotate: async () => true,
    dependents: async () => [],
    hasPrevious: async () => hasPrevious,
  };
  await rotate({ print, warn: print }, new Map([['service-account', rotator]]), '');
  expect(lines).toEqual(['key "service-account" rotated', advice]);
});
