// What a rebuild copies from and what it keeps, on three real servers without hosts.
import * as fs from 'node:fs';
import { join } from 'node:path';
import { readHold } from '../../daemon/members/hold.ts';
import { damagedFolder, META_GROUP, META_REPLAY } from '../../daemon/members/rebuild.ts';
import { sendRequest } from '../../daemon/members/requests.ts';
import { describeReset } from '../../daemon/members/reset.ts';
import { restoreMembers } from '../../daemon/members/restore.ts';
import { readStoppedReplicas } from '../../daemon/members/stopped-replica.ts';
import { usableCheckpoint } from '../../daemon/store/checkpoint.ts';
import { raftFolder, streamFolder, withConnection } from '../../daemon/store/maintenance.ts';
import { clusterKey, type StoreAccess, streamName } from '../../daemon/store/object-stream.ts';
import { type Snapshot, takeSnapshot } from '../../daemon/store/snapshot.ts';
import { encode } from '../../messaging/envelope.ts';
import { accountClient } from '../support/application-client.ts';
import { injectLimits } from '../support/limits.ts';
import { type BareMember, BareMembers, CLUSTER, eventually } from '../support/members/bare-members.ts';
import { newerServer } from '../support/newer-server.ts';

jest.setTimeout(240_000);
const STREAM = streamName(CLUSTER);
const members = new BareMembers();
let [m1, m2, m3] = members.all as [BareMember, BareMember, BareMember];
const keyOf = (name: string) => `notes.default.${name}`;
const connected = <T>(work: (access: StoreAccess) => Promise<T>) =>
  withConnection(m1.store, { url: members.urls.join(','), credentials: members.credentials }, work);
const applications = () => accountClient(m1.store.directory, members.urls);
let saved: Snapshot;

/** Changes one bit, at a distance from a record's value. Returns a function that undoes it. */
async function damage({ store }: BareMember, name: string, distance = 0): Promise<() => void> {
  const folder = join((await streamFolder(store))!, 'msgs');
  const files = fs.readdirSync(folder).map((one) => join(folder, one));
  const file = files.find((one) => fs.readFileSync(one).includes(`value of ${name}`))!;
  const offset = fs.readFileSync(file).lastIndexOf(`value of ${name}`) + distance;
  flipBit(file, offset);
  return () => flipBit(file, offset);
}

function flipBit(file: string, offset: number): void {
  const bytes = fs.readFileSync(file);
  fs.writeFileSync(file, bytes.fill(bytes[offset]! ^ 1, offset, offset + 1), { flag: 'r+' });
}

/** Creates a stream with one replica twice. The member that NATS places it on becomes `m1`. */
async function createOnM1(name: string): Promise<void> {
  await using apps = await applications();
  await apps.create(name, 'x');
  await apps.streams.delete(name);
  await apps.create(name, 'abc', {}, { reader: {} });
  await apps.take(name, 'reader');
  const { leader } = (await apps.streams.info(name)).cluster!;
  while (m1.name !== leader) [m1, m2, m3] = [m2, m3, m1];
}

async function expectKept(name: string): Promise<void> {
  await using apps = await applications();
  const { config } = await eventually('the stream responds', () => apps.streams.info(name));
  expect([config.num_replicas, await apps.read(name), await apps.take(name, 'reader')]).toEqual([
    1,
    'abc',
    'b',
  ]);
}

beforeAll(async () => {
  process.env.NATS_SERVER = newerServer.NATS_SERVER;
  await members.start();
  saved = await connected(async (access) => {
    const bucket = await access.store.bucket(`troupe_${CLUSTER}`);
    await bucket.put(clusterKey(CLUSTER), encode({ object: { spec: {} }, actor: {} }));
    for (const name of ['a', 'b', 'newest']) await bucket.put(keyOf(name), encode(`value of ${name}`));
    return (await takeSnapshot(access))!;
  });
  await createOnM1('ONLY');
  for (const { store } of members.all)
    await eventually('the replica is recorded', async () => {
      const groups = JSON.parse(fs.readFileSync(join(store.directory, 'raft-groups.json'), 'utf8'));
      return (
        groups[STREAM] && (await usableCheckpoint(store.directory, CLUSTER))?.revision === saved.revision
      );
    });
  await Promise.all(members.all.map((member) => member.stop()));
});
afterAll(() => members[Symbol.asyncDispose]());
beforeEach(() => {
  for (const { log } of members.all) log.length = 0;
});

test.each([
  ['value', 0],
  ['subject', -3],
  ['checksum', 18],
  ['length', -59],
])('a bad byte in the %s of the newest record fails the check', async (_part, distance) => {
  const undo = await damage(m3, 'newest', distance);
  const [found] = await readStoppedReplicas(m3.store, m3.membership).finally(undo);
  expect(found!.damage?.objects).toContain(keyOf('newest'));
});

test('a member is rebuilt only from a source that is whole now, and keeps the only copy of a stream', async () => {
  m3.start();
  await eventually('m3 has passed its check', async () => m3.isServing);
  const undo = await damage(m3, 'newest');
  await damage(m1, 'a');
  await damage(m2, 'b');
  m1.start();

  expect(await m1.logged(/is damaged too/)).toMatch(/default\.newest.*troupe restore FILE/);
  expect([m1.isServing, readHold(m1.store.directory)?.objects]).toEqual([false, [keyOf('a')]]);
  expect(fs.existsSync(damagedFolder(m1.store, STREAM))).toBe(false);

  undo();
  m3.skip(60_000);
  await m1.logged(/rebuilding/);
  m2.start();
  for (const member of [m1, m2]) await member.logged(/is intact again/);
  expect(fs.existsSync(damagedFolder(m1.store, STREAM))).toBe(false);
  expect(await connected(takeSnapshot)).toEqual(saved);
  await expectKept('ONLY');
});

test('a rebuild of the meta group keeps the only copy of a stream whose name was used before', async () => {
  injectLimits(META_REPLAY, { safeFrom: '99.0.0' });
  await createOnM1('AGAIN');
  await m1.stop();
  const folder = join((await raftFolder(m1.store, META_GROUP))!, 'snapshots');
  for (const file of fs.readdirSync(folder)) flipBit(join(folder, file), 30);
  m1.start();
  await m1.logged(/compact their logs first/);
  m1.skip(100_000);
  await m1.logged(/rebuilding stream _meta_/);
  await members.untilIntact();
  await expectKept('AGAIN');
});

test('if every running replica loses an object, the hosts stay stopped until a restore', async () => {
  await Promise.all(members.all.map((member) => member.stopSupervisor()));
  for (const member of members.all) await damage(member, 'newest');
  // The servers keep a block in their caches for 10 s.
  await m1.store.clock.sleep(12_000);
  for (const member of members.all) member.start();

  for (const member of members.all) {
    expect(await member.logged(/No member has an intact/)).toContain(`every member (${keyOf('newest')})`);
    expect([member.isServing, await member.mayStartHost()]).toEqual([true, false]);
  }
  await restoreMembers({ ...m1.store, signal: new AbortController().signal }, m1.membership, saved);
  for (const member of members.all) await eventually('the host may start', () => member.mayStartHost());
});

test('a reset during a rebuild uses the old files', async () => {
  const { revision } = (await connected(takeSnapshot))!;
  await eventually(
    'the restore is recorded',
    async () => (await usableCheckpoint(m1.store.directory, CLUSTER))?.revision === revision,
  );
  await Promise.all(members.all.map((member) => member.stop()));
  await damage(m1, 'a');
  for (const member of [m3, m1]) member.start();
  // Until the third member votes, nothing is copied.
  await m1.logged(/rebuilding/);
  await eventually('m1 has an empty replica', () => streamFolder(m1.store));
  await m3.stop();

  expect((await describeReset(m1.store, m1.membership))[0]).toContain('has 3 records');
  await sendRequest(
    { ...m1.store, nats: m1.store.directory, signal: new AbortController().signal, isSupervised: () => true },
    { action: 'reset' },
  );
  const { records } = await eventually('the store is served', () => connected(takeSnapshot));
  expect(records.map(({ key }) => key)).toEqual([keyOf('b'), keyOf('newest'), clusterKey(CLUSTER)]);
});
