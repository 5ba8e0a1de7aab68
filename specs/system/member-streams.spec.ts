// Users' streams while an encrypted store grows to three members, loses one, and is reset. Each test continues the last.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { startHost } from '../../actors/host.ts';
import { type Client, clientOf } from '../../client/index.ts';
import { streamsAtRisk } from '../../daemon/members/health.ts';
import { ownEntry, urlOf, writeMembership } from '../../daemon/members/list.ts';
import { connectAdmin, readList, writeList } from '../../daemon/members/list-store.ts';
import { removeMember } from '../../daemon/members/removal.ts';
import { type MemberRequest, sendRequest } from '../../daemon/members/requests.ts';
import { describeReset } from '../../daemon/members/reset.ts';
import { prepareTrust, readKeyFiles, saveKeyFiles, serverPaths } from '../../daemon/nats-server/index.ts';
import { DiskGuard } from '../../daemon/store/disk-guard.ts';
import { isUserStream, StoreAccounts } from '../../daemon/store/inventory.ts';
import { prepareStore } from '../../daemon/store/private-store.ts';
import { type JetStream, jetStreamOf } from '../../messaging/jetstream.ts';
import { connectNats } from '../../messaging/nats/index.ts';
import { freePort } from '../../messaging/nats-server/process.ts';
import { silentTrace, systemClock, systemRandom } from '../../messaging/system/index.ts';
import { natsObject, stateOf } from '../support/jetstream-objects.ts';
import { BareMember, BareMembers, CLUSTER, eventually } from '../support/members/bare-members.ts';
import { newerServer } from '../support/newer-server.ts';
import { until } from '../support/real-cluster.ts';
import { connectUser, createUserStreams, readUserStreams } from '../support/user-streams.ts';

jest.setTimeout(240_000);
const address = '127.0.0.1';
const ports = { clock: systemClock(), random: systemRandom(), trace: silentTrace };
const { signal } = new AbortController();
const members = new BareMembers();
members.all.push(new BareMember(members.root, 'm4'));
const [m1, m2, m3, m4] = members.all as [BareMember, BareMember, BareMember, BareMember];
const { directory } = m1.store;
let url: string;
let client: Client;
let jetStream: JetStream;
let expected: Record<string, any>;
let stopHost = async () => {};

async function runHost(): Promise<void> {
  const nats = await connectNats({ servers: url, ...members.credentials, name: 'spec', ...ports });
  const world = { ...ports, ...nats };
  const host = await startHost({ world, cluster: CLUSTER, name: 'h1' });
  client = clientOf({ ...world, cluster: CLUSTER, requestTimeoutMs: 60_000 });
  jetStream = jetStreamOf(nats.store);
  stopHost = async () => {
    stopHost = async () => {};
    await client.close();
    await host.stop();
    await nats.close();
  };
}

const request = (what: MemberRequest) =>
  sendRequest({ nats: directory, clock: ports.clock, signal, isSupervised: () => true }, what);
const read = () => eventually('the streams are read', () => readUserStreams(directory, url));
const objectOf = (name: string): Promise<any> => client.get('natsstreams', name);
const lossOf = async (name: string) => (await objectOf(name)).status.conditions[1]?.message;
const untilState = (name: string, state: string) =>
  eventually(`${name} is ${state}`, async () => stateOf(await objectOf(name)) === state);

async function declare(name: string, spec = {}): Promise<void> {
  await client.create(natsObject('Stream', name, { subjects: [`${name}.>`], ...spec }));
  await untilState(name, 'Ready');
}

async function inventory() {
  await using accounts = new StoreAccounts(m1.store, [url]);
  return (await accounts.inventory()).filter(isUserStream);
}
const streamOf = async (name: string) => (await inventory()).find((one) => one.name === name)!;

async function add(member: BareMember): Promise<void> {
  const { name, store } = member;
  await saveKeyFiles(store.directory, readKeyFiles(directory));
  await prepareTrust(serverPaths(store.directory), CLUSTER, []);
  const self = {
    name,
    server: name,
    address,
    port: await freePort(address),
    routePort: await freePort(address),
    joining: true,
  } as const;
  await using admin = await connectAdmin(m1.store, [url]);
  const stored = await eventually('the list is read', () => readList(admin, CLUSTER));
  const list = { ...stored.list, members: [...stored.list.members, self] };
  await writeList(admin, CLUSTER, { ...stored, list });
  await writeMembership(store.directory, { self: name, replicated: true, list, revision: 0 });
  member.start();
  await eventually(`${name} has joined`, async () =>
    [m1, member].every(({ membership }) => membership.revision > stored.revision + 1),
  ).catch(() => {
    throw new Error([...m1.log, ...member.log].join('\n'));
  });
  expect(m1.membership.list.removed.filter((one) => one.name === name)).toEqual([]);
}

/** Puts the only replica of a stream on a member. */
function place(name: string, member: BareMember) {
  return eventually(`${name} is on ${member.name}`, async () => {
    const { holders, cluster, config } = await streamOf(name);
    await using user = await connectUser(directory, url, 'Application');
    const isLeader = cluster?.leader === member.name;
    if (isLeader && holders.length === 1) return true;
    await user.api(`STREAM.UPDATE.${name}`, { ...config, num_replicas: isLeader ? 1 : 3 });
    if (!isLeader && holders.length === 3)
      await user.api(`STREAM.LEADER.STEPDOWN.${name}`, { placement: { preferred: member.name } });
    return false;
  });
}

beforeAll(async () => {
  process.env.NATS_SERVER = newerServer.NATS_SERVER;
  const encryptionKeyFile = join(members.root, 'key');
  writeFileSync(encryptionKeyFile, 'k'.repeat(32), { mode: 0o600 });
  await prepareStore(m1.store, { encryptionKeyFile });
  m1.start();
  await request({ action: 'invite', listen: { address } });
  url = urlOf(ownEntry(m1.membership)!);
  // Other clusters on this machine also prefer the standard route port.
  await using admin = await connectAdmin(m1.store, [url]);
  const { list, revision } = (await readList(admin, CLUSTER))!;
  await writeList(admin, CLUSTER, {
    revision,
    list: { ...list, members: [{ ...list.members[0]!, routePort: await freePort(address) }] },
  });
  await runHost();
  await createUserStreams(directory, url);
  await declare('declared');
  await declare('single', { num_replicas: 1 });
  await using user = await connectUser(directory, url, 'Application');
  for (const name of ['declared', 'single']) await user.fill(name);
  await user.addConsumer('single', 'reader');
  expected = await read();
});

afterAll(async () => {
  await stopHost();
  await members[Symbol.asyncDispose]();
});

test('new members keep the streams of both accounts, and replicate all that set no number', async () => {
  await add(m2);
  expect(await read()).toEqual(expected);
  await add(m3);
  expect(await read()).toEqual(expected);
  const replicated = (await inventory()).filter(({ name }) => name !== 'single');
  expect(
    replicated.flatMap((one) => [one, ...one.consumers]).filter(({ holders }) => holders.length < 3),
  ).toEqual([]);
  await eventually('single has one replica', async () => (await streamOf('single')).holders.length === 1);
});

test('a new stream gets three replicas, and so does one that was created with one', async () => {
  await using user = await connectUser(directory, url, 'Cluster');
  await using application = await connectUser(directory, url, 'Application');
  await application.api('STREAM.UPDATE.declared', {
    ...(await streamOf('declared')).config,
    num_replicas: 1,
  });
  await user.api('STREAM.CREATE.earlier', { name: 'earlier', subjects: ['earlier'] });
  await user.api('STREAM.CREATE.configured', { name: 'configured', subjects: ['configured'], max_msgs: 9 });
  for (const name of ['served', 'earlier', 'configured']) await jetStream.createStream(name, [name]);
  await declare('later');
  const replicasOf = async (name: string) => (await streamOf(name)).config.num_replicas;
  await eventually('declared is replicated', async () => (await replicasOf('declared')) === 3);
  expect(await Promise.all(['later', 'served', 'earlier', 'configured'].map(replicasOf))).toEqual([
    3, 3, 3, 1,
  ]);
  await jetStream.deleteStream('configured');
  expect(await read()).toMatchObject(expected);
});

test('a full disk on one member pauses its streams, until that member is down', async () => {
  await m3.stopSupervisor();
  await using user = await connectUser(directory, url, 'Application');
  {
    const measure = () => ({ freeBytes: 1e7, totalBytes: 1e10 });
    await using _guard = new DiskGuard({ store: m3.store, server: { name: 'm3', url }, measure, log() {} });
    await untilState('later', 'DiskFull');
    await expect(user.request('later.1')).rejects.toThrow('almost full');
  }
  await m3.stop();
  for (const member of [m1, m2]) member.skip(30_000);
  await eventually('a message is accepted', () => user.request('later.1', 'x'));
  m3.start();
  await eventually(
    'all streams are resumed',
    async () => !JSON.stringify(await read()).includes('DISK_FULL'),
  );
  await members.untilIntact();
});

test('a leaving member hands over the streams and consumers that only it has', async () => {
  await place('single', m3);
  await using user = await connectUser(directory, url, 'Application');
  await user.addConsumer('declared', 'three', { num_replicas: 3 });
  const isOn = async ({ name }: BareMember) =>
    (await streamOf('declared')).consumers.some(({ holders }) => String(holders) === name);
  for (let n = 0; !(await isOn(m3)); n += 1)
    await user.addConsumer('declared', `one${n}`, { num_replicas: 1 });
  expected = await read();
  expect(await streamsAtRisk(m1.store, m1.membership, await members.health())).toEqual([
    { account: 'Application', name: 'single', members: ['m3'] },
  ]);
  const stopped = until('m3 is removed', async () => !ownEntry(m3.membership) || undefined, 200_000).then(
    () => m3.stop(),
  );
  expect(await removeMember({ ...m1.store, signal }, m1.membership, 'm3')).toEqual([]);
  await stopped;
  expect(await read()).toEqual(expected);
  await add(m4);
  expect(await read()).toEqual(expected);
  expect([await lossOf('single'), await lossOf('declared')]).toEqual([undefined, undefined]);
  for (const name of Object.keys(expected['Application declared'].consumers))
    if (name !== 'three') await user.api(`CONSUMER.DELETE.declared.${name}`);
});

test('the removal of a member that is down needs consent to lose a stream, which reports DataLost', async () => {
  await place('single', m4);
  await m4.stop();
  const remove = (accepted?: string[]) =>
    removeMember({ ...m1.store, signal }, m1.membership, 'm4', accepted);
  const losses = ['stream "single" of the Application account'];
  // A member that was removed by the first call would have no losses at the second.
  expect([await remove(), await remove(), await remove(losses)]).toEqual([losses, losses, []]);
  expect(await eventually('the loss is reported', () => lossOf('single'))).toMatch(/has lost .*sequence 6/);
});

test('a reset keeps the streams and consumers of which the survivor has a replica', async () => {
  const { 'Application single': _lost, ...kept } = await read();
  await stopHost();
  await m2.stop('kill');
  expect((await describeReset(m1.store, m1.membership)).join()).toMatch(/Of your streams, .*"declared"/);
  await request({ action: 'reset' });
  expect(await read()).toMatchObject(kept);
});
