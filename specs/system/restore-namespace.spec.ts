// `troupe restore -n` on a real nats-server, and the dry run of a whole restore.
import * as fs from 'node:fs';
import { join } from 'node:path';
import { type AccountClient, accountClient } from '../support/application-client.ts';
import { type RealCluster, startRealCluster, troupe, until } from '../support/real-cluster.ts';

jest.setTimeout(300_000);
const root = fs.mkdtempSync('/tmp/troupe-namespace-');
const file = join(root, 'all.backup');
let cluster: RealCluster;

async function must(line: string, directory = cluster.directory) {
  const result = await troupe([...line.split(' '), '--cluster', 'spec', '--directory', directory]);
  expect(result.code === 0 ? '' : `${line}: ${result.stdout}${result.stderr}`).toBe('');
  return result;
}

async function withStreams<T>(work: (apps: AccountClient) => Promise<T>): Promise<T> {
  const { server } = JSON.parse(fs.readFileSync(join(cluster.directory, 'context.json'), 'utf8'));
  await using apps = await accountClient(join(cluster.directory, 'nats'), [server]);
  return await work(apps);
}

const OBJECTS = [
  ['NatsStream', 'shop/orders', { name: 'ORDERS', subjects: ['orders'], retention: 'workqueue' }],
  ['NatsStream', 'shop/news', { name: 'NEWS', subjects: ['news'] }],
  ['NatsConsumer', 'shop/reader', { stream_name: 'NEWS' }],
  ['NatsBucket', 'shop/carts', {}],
  ['NatsStream', 'default/other', { name: 'OTHER', subjects: ['other'] }],
] as const;

async function untilReady(): Promise<void> {
  for (const [kind, path] of OBJECTS.slice(0, -1))
    await until(
      `${path} is ready`,
      async () => {
        const { status }: any = await cluster.client.get(`${kind.toLowerCase()}s`, path);
        return (
          status?.conditions?.some((one: any) => one.type === 'Ready' && one.status === 'True') || undefined
        );
      },
      90_000,
    );
}

async function deleteShop(): Promise<void> {
  await cluster.client.delete('namespaces', 'shop');
  const isGone = () =>
    cluster.client.get('namespaces', 'shop').then(
      () => undefined,
      () => true,
    );
  await until('the namespace is gone', isGone, 90_000);
}

/** The messages of each stream, and how many of them the consumer has yet to get. */
const contents = () =>
  withStreams(async ({ streams, js }) => {
    const found: Record<string, number | undefined> = {};
    for await (const { config, state } of streams.list()) found[config.name] = state.messages;
    if ('NEWS' in found) found.unread = (await (await js.consumers.get('NEWS', 'reader')).info()).num_pending;
    return found;
  });
const SAVED = { ORDERS: 3, NEWS: 3, KV_carts: 3, unread: 2 };

beforeAll(async () => {
  cluster = await startRealCluster({ runtime: 'simulated' });
  await cluster.client.create({ apiVersion: 'v1', kind: 'Namespace', metadata: { name: 'shop' } });
  for (const [kind, path, spec] of OBJECTS) {
    const [namespace, name] = path.split('/');
    const object = { kind, metadata: { namespace, name }, spec: { ...spec, deletionPolicy: 'Delete' } };
    await cluster.client.create({ apiVersion: 'jetstream.troupe.dev/v1', ...object } as never);
  }
  await untilReady();
  await withStreams(async ({ js }) => {
    for (const key of 'abc')
      for (const subject of ['orders', 'news', `$KV.carts.${key}`, 'other']) await js.publish(subject, key);
    await (await (await js.consumers.get('NEWS', 'reader')).next())!.ackAck();
  });
  await must(`backup ${file}`);
  await cluster.client.delete('natsstreams', 'default/other');
});

afterAll(async () => {
  expect(await cluster?.remove().finally(() => fs.rmSync(root, { recursive: true }))).toEqual([]);
});

test("restores the streams and buckets of one namespace, with their consumers' positions", async () => {
  await deleteShop();
  const { stdout } = await must(`restore ${file} -n shop --dry-run`);
  expect(stdout).toContain('"ORDERS" of the Application account restored (dry run): with 3 messages');
  expect(await contents()).toEqual({});
  await must(`restore ${file} -n shop`);
  await untilReady();
  expect(await contents()).toEqual(SAVED);
});

test('after --no-streams, a restore replaces only the streams that have had no message', async () => {
  await deleteShop();
  expect((await must(`restore ${file} -n shop --no-streams`)).stdout).toContain('the messages of streams');
  await untilReady();
  await withStreams(({ js }) => js.publish('orders', 'new'));
  const { stdout } = await must(`restore ${file} -n shop --streams`);
  expect(stdout).toContain('"ORDERS" of the Application account exists: it is kept');
  await untilReady();
  expect(await contents()).toEqual({ ...SAVED, ORDERS: 1 });
});

test('the dry run of a whole restore lists the losses of a running or stopped cluster, and changes nothing', async () => {
  await cluster.client.create({ apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: 'later' } });
  const expectLosses = async () =>
    expect(await must(`restore ${file} --dry-run`)).toMatchObject({
      stdout: expect.stringMatching(/^\S+ is valid: .*\nIt holds .*\n$/),
      stderr: expect.stringMatching(/will be deleted:.*ConfigMap: default\/later/s),
    });
  await expectLosses();
  await must('stop');
  await expectLosses();
  await expectLosses();
  expect(fs.existsSync(join(cluster.directory, 'replaced-stores'))).toBe(false);
  const { stderr } = await must(`restore ${file} --dry-run`, join(root, 'new'));
  expect([stderr, fs.existsSync(join(root, 'new'))]).toEqual(['', false]);
});
