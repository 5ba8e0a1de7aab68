// Damage to the files of a member's replica, on three real servers, while a host serves the history checker's workload.
import * as fs from 'node:fs';
import { join } from 'node:path';
import { startHost } from '../../actors/host.ts';
import { type Client, clientOf } from '../../client/index.ts';
import { checkQuorum, failuresTolerated } from '../../daemon/members/health.ts';
import { acceptDataLoss, readHold } from '../../daemon/members/hold.ts';
import { connectAdmin } from '../../daemon/members/list-store.ts';
import { damagedFolder, META_GROUP } from '../../daemon/members/rebuild.ts';
import { describeReset } from '../../daemon/members/reset.ts';
import { restoreMembers } from '../../daemon/members/restore.ts';
import { serverPaths } from '../../daemon/nats-server/index.ts';
import { usableCheckpoint } from '../../daemon/store/checkpoint.ts';
import { raftFolder, streamFolder } from '../../daemon/store/maintenance.ts';
import { streamName } from '../../daemon/store/object-stream.ts';
import { takeVerifiedSnapshot } from '../../daemon/store/verified-snapshot.ts';
import { libraryClient } from '../../lab/history/api-client.ts';
import { checkHistory, summarize } from '../../lab/history/check.ts';
import { defineCounter } from '../../lab/history/counter-machine.ts';
import { hasSucceeded } from '../../lab/history/history.ts';
import { Workload } from '../../lab/history/workload.ts';
import { connectNats } from '../../messaging/nats/index.ts';
import { silentTrace, systemClock, systemRandom } from '../../messaging/system/index.ts';
import { type BareMember, BareMembers, CLUSTER, eventually } from '../support/members/bare-members.ts';
import { newerServer } from '../support/newer-server.ts';

jest.setTimeout(180_000);
const [clock, random] = [systemClock(), systemRandom()];
const STREAM = streamName(CLUSTER);
/** Blocks have 4 MB, so these records fill the first, and `r7` is in the second, which is not the last. */
const RECORDS = Array.from({ length: 14 }, (_, index) => `r${index}`);
const RECORD_BYTES = 700_000;
const KEY = 'configmaps.default.r7';
/** A key that is written without a host, and holds no object. */
const NOTE = 'notes.default.newest';
const MARKER = 'value of r7';
/** The longest interval between comparisons. */
const HOUR_MS = 3_600_000;
const serverBefore = process.env.NATS_SERVER;
const members = new BareMembers();
const [m1, m2, m3] = members.all as [BareMember, BareMember, BareMember];
let client: Client;
let stopHost = async () => {};

async function runHost(): Promise<void> {
  const ports = { clock, random, trace: silentTrace };
  const nats = await connectNats({ servers: members.urls, ...members.credentials, name: 'spec', ...ports });
  const world = { ...ports, ...nats };
  const host = await startHost({ world, cluster: CLUSTER, name: 'h1', definitions: [defineCounter()] });
  client = clientOf({ ...world, cluster: CLUSTER, requestTimeoutMs: 60_000 });
  stopHost = async () => {
    stopHost = async () => {};
    await client.close();
    await host.stop();
    await nats.close();
  };
}

const hasKey = async ({ store }: BareMember) =>
  (await usableCheckpoint(store.directory, CLUSTER))?.keys.some(([key]) => key === 'configmaps.default.r13');

beforeAll(async () => {
  process.env.NATS_SERVER = newerServer.NATS_SERVER;
  await members.start();
  await runHost();
  for (const name of RECORDS) {
    const data = { value: `value of ${name}`.padEnd(RECORD_BYTES, '.') };
    await client.create({
      apiVersion: 'v1',
      kind: 'ConfigMap',
      metadata: { name, namespace: 'default' },
      data,
    });
  }
  for (const member of members.all) await eventually('the checkpoint is written', () => hasKey(member));
  for (const { store } of members.all)
    await eventually('the replicas are compared', async () =>
      fs.existsSync(join(store.directory, 'raft-groups.json')),
    );
});

afterAll(async () => {
  await stopHost();
  await members[Symbol.asyncDispose]();
  if (serverBefore === undefined) delete process.env.NATS_SERVER;
});

beforeEach(() => {
  for (const { log } of members.all) log.length = 0;
});

/** The block file that holds a text, and its offset there. */
async function locate({ store }: BareMember, text = MARKER): Promise<{ file: string; offset: number }> {
  const folder = join((await streamFolder(store))!, 'msgs');
  const files = fs.readdirSync(folder).filter((name) => name.endsWith('.blk'));
  const found = files
    .map((name) => join(folder, name))
    .map((file) => ({ file, offset: fs.readFileSync(file).indexOf(text) }));
  return found.find(({ offset }) => offset >= 0)!;
}

function flipBit(file: string, offset: number): void {
  const descriptor = fs.openSync(file, 'r+');
  fs.writeSync(descriptor, Uint8Array.of(fs.readFileSync(file)[offset]! ^ 1), 0, 1, offset);
  fs.closeSync(descriptor);
}

const DAMAGE = {
  'a flipped bit': (member: BareMember) => locate(member).then(({ file, offset }) => flipBit(file, offset)),
  'a truncated block': (member: BareMember) =>
    locate(member).then(({ file, offset }) => fs.truncateSync(file, offset)),
  'a missing block': (member: BareMember) => locate(member).then(({ file }) => fs.rmSync(file)),
  'an emptied store': async ({ store }: BareMember) =>
    fs.rmSync(serverPaths(store.directory).store, { recursive: true }),
};

async function untilRebuilt(member: BareMember): Promise<void> {
  await member.logged(/is intact again/);
  expect(fs.existsSync(damagedFolder(member.store, STREAM))).toBe(false);
  await members.untilIntact();
}

const backUp = async () =>
  takeVerifiedSnapshot(
    { cluster: CLUSTER, clock },
    { url: members.urls.join(','), credentials: members.credentials },
    await usableCheckpoint(m1.store.directory, CLUSTER),
  );

describe('under the history checker', () => {
  let workload: Workload;

  beforeAll(async () => {
    await client.create({ apiVersion: 'v1', kind: 'Namespace', metadata: { name: 'history' } });
    const clients = [libraryClient('library', client, random)];
    workload = new Workload({ clients, namespace: 'history', clock, random, callers: 2, intervalMs: 1_500 });
    await workload.start();
  });
  afterAll(() => workload.stop());

  const cases = Object.keys(DAMAGE).flatMap((kind, index) =>
    ['leader', 'follower'].map((role, turn) => [kind, role, (index + turn) % 2 ? 'kill' : 'gracefully']),
  ) as [keyof typeof DAMAGE, string, 'kill' | 'gracefully'][];

  test.each(cases)('%s on a %s is found before its server starts (stopped: %s)', async (kind, role, how) => {
    await members.makeLeader(role === 'leader' ? m2 : m1);
    await m2.stop(how);
    await DAMAGE[kind](m2);
    m2.start();

    const found = await m2.logged(/is damaged/);
    expect(found).toContain(kind === 'an emptied store' ? 'missing or unreadable' : KEY);
    await untilRebuilt(m2);
    await members.makeLeader(m2);
    await using admin = await connectAdmin(m2.store, members.urls);
    expect(await admin.lastMessage(STREAM, `$KV.troupe_${CLUSTER}.${KEY}`)).toBeDefined();
    expect([...m1.log, ...m3.log].filter((line) => /damaged/.test(line))).toEqual([]);
  });

  test('a bit that flips on a running leader is reported, left out of backups, and repaired', async () => {
    await members.makeLeader(m3);
    // It would repair the damage at any time.
    await m3.stopSupervisor();
    await DAMAGE['a flipped bit'](m3);

    // The server may have the block in its cache for some seconds.
    const health = await eventually('the damage is reported', async () => {
      const found = await members.health();
      return found.members[2]!.store === 'damaged' ? found : clock.sleep(11_000).then(() => undefined);
    });
    expect(health.members.map(({ damage }) => damage?.objects)).toEqual([undefined, undefined, [KEY]]);
    expect(failuresTolerated(health)).toBe(0);
    const { snapshot, warnings } = await backUp();
    expect(snapshot.records.map(({ key }) => key)).toContain(KEY);
    expect(warnings).toEqual([expect.stringMatching(/replica on m3 is damaged.*default\.r7/)]);
    m3.start();
    await untilRebuilt(m3);
  });

  test('no request had a wrong outcome', async () => {
    const history = await workload.finish();
    expect(summarize(checkHistory(history))).toEqual([]);
    expect(history.operations.filter(hasSucceeded).length).toBeGreaterThan(100);
  });
});

test.each([STREAM, META_GROUP])('a damaged Raft snapshot of %s is rebuilt', async (name) => {
  await stopHost();
  await using system = await connectAdmin(m1.store, members.urls, 'system');
  const stream = (await system.server('m1'))!.streams.find(({ config }) => config.name === name);
  await m2.stop();
  const folder = join((await raftFolder(m2.store, stream?.cluster?.raft_group ?? name))!, 'snapshots');
  for (const file of fs.readdirSync(folder)) flipBit(join(folder, file), 30);
  m2.start();

  await eventually('the rebuild starts', async () => {
    if ((await members.health()).members[1]!.store === 'behind' && name === STREAM) m2.skip(HOUR_MS);
    return m2.log.includes(`rebuilding stream ${name} from the others`);
  });
  await members.untilIntact();
});

test('a leader that lost its newest writes does not take them from the others when all restart', async () => {
  await members.makeLeader(m2);
  await using admin = await connectAdmin(m1.store, members.urls);
  const subject = `$KV.troupe_${CLUSTER}.${NOTE}`;
  await admin.compareAndSet(subject, { value: 'the newest write' }, 0);
  await members.untilIntact();
  for (const member of [m1, m3, m2]) await member.stop();
  const { file, offset } = await locate(m2, 'the newest write');
  fs.truncateSync(file, offset);
  for (const member of [m2, m1, m3]) member.start();

  await members.untilIntact();
  await members.makeLeader(m2);
  await using again = await connectAdmin(m1.store, members.urls);
  expect((await again.lastMessage(STREAM, subject))?.value).toEqual({ value: 'the newest write' });
});

test('two damaged replicas are rebuilt from the third', async () => {
  await Promise.all(members.all.map((member) => member.stop()));
  await DAMAGE['a missing block'](m1);
  await DAMAGE['a flipped bit'](m2);
  m1.start();
  await m1.logged(/does not start until the replica can be rebuilt: no other member/);
  expect(m1.isServing).toBe(false);
  m3.start();
  await m1.logged(/rebuilding/);
  await using system = await connectAdmin(m3.store, members.urls, 'system');
  await eventually('m1 has an empty replica', async () =>
    (await system.server('m1'))?.streams.some(({ config }) => config.name === STREAM),
  );
  m2.start();

  for (const member of [m1, m2]) await untilRebuilt(member);
  expect((await backUp()).snapshot.records.map(({ key }) => key)).toContain(KEY);
});

test('with no intact replica, the objects are named, a backup fails, and a restore repairs all members', async () => {
  const { snapshot } = await backUp();
  const checkpoint = await usableCheckpoint(m1.store.directory, CLUSTER);
  await Promise.all(members.all.map((member) => member.stop()));
  expect((await describeReset(m1.store, m1.membership)).at(-1)).toBe('It has every record that it knows of.');
  for (const member of members.all) await DAMAGE['a flipped bit'](member);
  expect((await describeReset(m1.store, m1.membership)).at(-1)).toContain(`missing or outdated (${KEY})`);
  for (const member of members.all) member.start();

  for (const member of members.all) {
    await member.logged(/does not start/);
    expect([member.isServing, readHold(member.store.directory)?.objects]).toEqual([false, [KEY]]);
  }
  await expect(checkQuorum(m1.store, m1.membership)).rejects.toThrow(/default\.r7.*--accept-data-loss/);
  for (const { store } of members.all) await acceptDataLoss(store.directory);
  await m1.logged(/No member has an intact replica/);
  const servers = { url: members.urls.join(','), credentials: members.credentials };
  for (const [expected, text] of [
    [checkpoint, KEY],
    [undefined, '1 revision is missing or unreadable'],
  ] as const)
    await expect(takeVerifiedSnapshot({ cluster: CLUSTER, clock }, servers, expected)).rejects.toThrow(text);

  const records = snapshot.records.filter(({ key }) => key !== NOTE);
  const store = { ...m1.store, signal: new AbortController().signal };
  await restoreMembers(store, m1.membership, { ...snapshot, records });
  await members.untilIntact();
  await runHost();
  expect((await client.get('configmaps', 'r7')).data).toEqual({ value: MARKER.padEnd(RECORD_BYTES, '.') });
});
