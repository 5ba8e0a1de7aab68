// The consumers of a real nats-server go back with a volume, or the restore says what their stream has lost.
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { supports } from '../../messaging/nats/features.ts';
import { REWIND_TO } from '../../schemas/jetstream/positions.ts';
import { type AccountClient, accountClient } from '../support/application-client.ts';
import { newerServer } from '../support/newer-server.ts';
import { type RealCluster, startRealCluster, troupe, until } from '../support/real-cluster.ts';
import { claim, snapshot, snapshotClass } from '../support/storage-world.ts';

jest.setTimeout(300_000);
const root = mkdtempSync('/tmp/troupe-consumers-');
const env = {};
let cluster: RealCluster;
let apps: AccountClient;

const STREAMS = { plain: {}, fresh: {}, purged: {}, queue: { retention: 'workqueue' }, idle: {}, reset: {} };
const CONSUMERS: Record<string, object> = {
  plain: { deliver_policy: 'all' },
  fresh: { deliver_policy: 'new' },
};
const ACTIVE = ['plain', 'fresh', 'purged', 'queue'];

const statusOf = async (plural: string, name: string): Promise<any> =>
  (await cluster.client.get(plural, name)).status;
const untilStatus = (plural: string, name: string, isDone: (status: any) => unknown) =>
  until(`${plural}/${name}`, async () => isDone((await statusOf(plural, name)) ?? {}) || undefined, 90_000);

async function take(name: string, count: number): Promise<string> {
  let texts = '';
  while (texts.length < count) texts += (await apps.take(name, name)) ?? '-';
  return texts;
}

async function connect(): Promise<void> {
  const { server } = JSON.parse(readFileSync(join(cluster.directory, 'context.json'), 'utf8'));
  apps = await accountClient(join(cluster.directory, 'nats'), [server]);
}

async function must(line: string, expected = 0): Promise<string> {
  const { code, stdout, stderr } = await troupe([...line.split(' '), '--directory', cluster.directory]);
  expect(code === expected ? '' : `${line}: ${stdout}${stderr}`).toBe('');
  return stdout + stderr;
}

const getJson = async (what: string) =>
  JSON.parse((await cluster.troupe(...`get ${what} -o json`.split(' '))).stdout);

/** Resolves to the command's output when the restarted cluster has set the consumers back. */
async function restoreWhole(file: string, code = 0): Promise<string> {
  await apps[Symbol.asyncDispose]();
  await must('stop');
  const output = await must(`restore ${file} --yes`, code);
  expect(await cluster.up()).toMatchObject({ code: 0 });
  await connect();
  const isDone = async () => !JSON.stringify(await getJson('natsconsumers')).includes(`"${REWIND_TO}"`);
  await until('the consumers have gone back', async () => (await isDone()) || undefined, 90_000);
  return output;
}

const volumeOtherThan = (former?: string) =>
  until('the claim is bound', async () => {
    const { spec, status } = await getJson('pvc data');
    return status.phase === 'Bound' && spec.volumeName !== former ? (spec.volumeName as string) : undefined;
  });
let firstVolume: string;

beforeAll(async () => {
  cluster = await startRealCluster({ runtime: 'simulated', env });
  await connect();
  const create = (kind: string, name: string, spec: object) =>
    cluster.client.create({ apiVersion: 'jetstream.troupe.dev/v1', kind, metadata: { name }, spec });
  for (const [name, spec] of Object.entries(STREAMS)) {
    await create('NatsStream', name, { subjects: [`${name}.>`], ...spec });
    await create('NatsConsumer', name, { stream_name: name, ...CONSUMERS[name] });
  }
  for (const name of Object.keys(STREAMS))
    await untilStatus('natsconsumers', name, ({ conditions }) => conditions?.[0].status === 'True');
  await cluster.troupe('create', 'secret', 'generic', 'restic', '--from-literal=RESTIC_PASSWORD=p');
  const driver = 'troupe.dev/local-path';
  const parameters = { repository: '/backups', secret: 'default/restic' };
  await cluster.client.create(snapshotClass('offsite', { driver, parameters }, true));
  const metadata = { name: 'now' };
  await cluster.client.create({
    apiVersion: 'storage.k8s.io/v1',
    kind: 'StorageClass',
    metadata,
    provisioner: driver,
  });
  await cluster.client.create(claim('data', '1Mi', { storageClassName: 'now' }));
  firstVolume = await volumeOtherThan();
});

afterAll(async () => {
  rmSync(root, { recursive: true });
  await apps?.[Symbol.asyncDispose]();
  expect(await cluster?.remove()).toEqual([]);
});

test('a rollback delivers the later messages again, and counts those that are gone', async () => {
  for (const name of ACTIVE) {
    await apps.publish(name, 'abc');
    await take(name, 2);
  }
  await cluster.client.create(snapshot('early', 'data'));
  await untilStatus('volumesnapshots', 'early', ({ readyToUse }) => readyToUse);
  for (const name of ACTIVE) {
    await apps.publish(name, 'def');
    await take(name, 4);
  }
  await apps.consumers.add('plain', { durable_name: 'own', ack_policy: 'explicit' });
  for (const _text of 'abcd') await apps.take('plain', 'own');
  await apps.streams.purge('purged', { seq: 4 });
  await apps.streams.deleteMessage('purged', 5);
  // The object must have seen the deliveries, or it could not mistake going back for a loss.
  await untilStatus('natsstreams', 'plain', ({ last_seq }) => last_seq === 6);

  const rollBack = () => cluster.troupe(...'volume restore data --snapshot early --yes'.split(' '));
  expect(await rollBack()).toMatchObject({
    code: 1,
    stderr: expect.stringContaining('consumer plain/own may be ahead'),
  });
  await apps.consumers.delete('plain', 'own');
  const { code, stdout, stderr } = await rollBack();
  expect([code, stderr]).toEqual([0, expect.not.stringContaining('idle')]);
  expect(stdout).toContain('stream "purged" has lost 2 messages after sequence 2');
  expect(stdout).toContain('stream "queue" has lost 4 messages after sequence 2');
  for (const name of ['plain', 'fresh']) {
    await cluster.client.patch('natsconsumers', name, { spec: { max_deliver: 9 } });
    await untilStatus('natsconsumers', name, ({ observedGeneration }) => observedGeneration === 2);
    expect((await statusOf('natsconsumers', name)).conditions).toMatchObject([
      { type: 'Ready', status: 'True' },
    ]);
    expect(await take(name, 4)).toBe('cdef');
  }
  const { deliver_policy, metadata } = (await apps.consumers.info('plain', 'plain')).config;
  const isReset = supports(metadata?.['_nats.ver'] ?? '2.10.0', 'consumerReset');
  expect(deliver_policy).toBe(isReset ? 'all' : 'by_start_sequence');
  expect(await take('purged', 2)).toBe('df');
  expect((await cluster.troupe('get', 'events')).stdout).not.toContain('DataLost');
});

test('a whole restore sets the consumers back with an earlier volume, and so does its undo', async () => {
  const secondVolume = await volumeOtherThan(firstVolume);
  const file = join(root, 'second.backup');
  await must(`backup ${file}`);
  await apps.publish('plain', 'gh');
  expect(await take('plain', 2)).toBe('gh');
  await must(`volume restore data --volume ${firstVolume} --yes`);
  await volumeOtherThan(secondVolume);
  await apps.publish('plain', 'ij');
  expect(await take('plain', 4)).toBe('ghij');
  await apps.publish('queue', 'xyz');
  await take('queue', 3);

  const output = await restoreWhole(file);
  expect(output).toMatch(
    /default\/plain goes back with the earlier volume of claim default\/data to sequence 8/,
  );
  expect(await take('plain', 2)).toBe('ij');
  const hasLoss = async () =>
    (await cluster.troupe('get', 'events')).stdout.includes(
      'stream "queue" has lost 3 messages after sequence 6',
    );
  await until('an Event counts the lost messages', async () => (await hasLoss()) || undefined);

  // The backup has brought back the first volume's moment from the first rollback, which only repeats more.
  await restoreWhole(/troupe restore (\S+)/.exec(output)![1]!);
  expect(await take('plain', 4)).toBe('ghij');
  expect((await getJson('natsconsumers plain')).status.conditions).toMatchObject([
    { type: 'Ready', status: 'True' },
  ]);
});

test("a restore fails if it leaves a program's consumer ahead of an earlier volume", async () => {
  const former = await volumeOtherThan();
  const file = join(root, 'own.backup');
  const add = (name: string, start: object = {}) =>
    apps.consumers.add('idle', { durable_name: name, ack_policy: 'explicit', ...start });
  const named = (output: string) =>
    [...new Set(output.match(/(?<=onsumer idle\/)\w+(?= may be ahead)/g))].sort();
  await apps.publish('idle', 'a');
  for (const name of ['adopted', 'ahead', 'resting', 'unused']) await add(name);
  await add('late', { deliver_policy: 'new' });
  expect(await apps.take('idle', 'resting')).toBe('a');
  // The message is older than the volume's last moment by more than clocks may differ, and waits for two consumers.
  await new Promise((resolve) => setTimeout(resolve, 3_000));
  await must(`backup ${file}`);
  const other = (await getJson('pv')).items.find(({ metadata }: any) => metadata.name !== former);
  await must(`volume restore data --volume ${other.metadata.name} --keep-consumers --yes`);
  await volumeOtherThan(former);
  for (const name of ['adopted', 'ahead']) expect(await apps.take('idle', name)).toBe('a');
  await apps.publish('idle', 'b');
  await add('skipping', { deliver_policy: 'new' });
  // A restore creates a consumer again in this way, without its deliveries.
  const afterA = { deliver_policy: 'by_start_sequence', opt_start_seq: 2 };
  await add('placed', afterA);
  await add('filtered', { ...afterA, filter_subject: 'idle.other' });
  const goBack = `volume restore data --volume ${former} --yes`;
  expect(named(await must(goBack, 1))).toEqual(['adopted', 'ahead', 'placed', 'skipping']);

  await cluster.client.create({
    apiVersion: 'jetstream.troupe.dev/v1',
    kind: 'NatsConsumer',
    metadata: { name: 'adopted' },
    spec: { stream_name: 'idle', adopt: true },
  });
  await untilStatus('natsconsumers', 'adopted', ({ conditions }) => conditions?.[0].status === 'True');
  const output = await restoreWhole(file, 1);
  // The server has restarted, and no longer knows since when a consumer rests.
  expect(named(output)).toEqual(['adopted', 'ahead', 'placed', 'resting', 'skipping']);
  expect(output).toMatch(/ahead of .* claim default\/data\. Delete it\. After the restore, .* policy "all"/);
  expect(await volumeOtherThan()).toBe(former);
  for (const name of [...named(output), 'late']) {
    await apps.consumers.delete('idle', name);
    await add(name);
  }
  await must(`volume restore data --volume ${other.metadata.name} --yes`);
  expect(await apps.take('idle', 'ahead')).toBe('a');
});

test('a reset does not hide that a consumer has passed a backlog', async () => {
  // A reset needs nats-server 2.14.
  await apps[Symbol.asyncDispose]();
  await must('stop');
  Object.assign(env, newerServer);
  expect(await cluster.up()).toMatchObject({ code: 0 });
  await connect();
  const add = (stream: string, name: string, start: object) =>
    apps.consumers.add(stream, { durable_name: name, ack_policy: 'explicit', ...start });
  const starts = {
    all: {},
    by_start_sequence: { opt_start_seq: 2 },
    by_start_time: { opt_start_time: new Date().toISOString() },
    last: {},
    last_per_subject: { filter_subject: 'reset.>' },
    new: {},
  };
  await apps.publish('reset', 'a');
  for (const [name, start] of Object.entries(starts))
    await add('reset', name, { deliver_policy: name, ...start });
  await apps.publish('reset', 'bc');
  await new Promise((resolve) => setTimeout(resolve, 3_000));
  await add('reset', 'unused', { deliver_policy: 'new' });
  await add('purged', 'unused', { deliver_policy: 'all' });
  await cluster.client.create(snapshot('backlog', 'data'));
  await untilStatus('volumesnapshots', 'backlog', ({ readyToUse }) => readyToUse);
  // A server answers a reset only under the usual prefix.
  const { consumers } = await apps.js.jetstreamManager(false);
  for (const name of Object.keys(starts)) {
    expect(await apps.take('reset', name)).toMatch(/[ab]/);
    await consumers.reset('reset', name);
    expect((await apps.consumers.info('reset', name)).delivered.consumer_seq).toBe(0);
  }
  const output = await must('volume restore data --snapshot backlog --yes', 1);
  expect(output.match(/(?<=onsumer (reset|purged)\/)\w+(?= may be ahead)/g)!.sort()).toEqual(
    Object.keys(starts),
  );
});
