// A backup without streams is restored after its namespace has gone to another owner, who has a pod there.
import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { type Client, connect } from '../../index.ts';
import { configMap } from '../support/api-world.ts';
import { natsObject, stateOf } from '../support/jetstream-objects.ts';
import { podNamed } from '../support/kernel-world.ts';
import { grantOf, rule } from '../support/rbac.ts';
import { type RealCluster, startRealCluster, troupe, until } from '../support/real-cluster.ts';

jest.setTimeout(200_000);
const root = mkdtempSync('/tmp/troupe-later-owner-');
const file = join(root, 'objects.backup');
const early = join(root, 'early.backup');
const NAMESPACE = { apiVersion: 'v1', kind: 'Namespace', metadata: { name: 'shop' } };
const inShop = <T extends { metadata: object }>(object: T): T => ({
  ...object,
  metadata: { ...object.metadata, namespace: 'shop' },
});
let cluster: RealCluster;
let admin: Client;
let ann: Client;
let since: Date;
let question: string;
let hadSettings: boolean;

const run = (...args: string[]) => troupe([...args, '--directory', cluster.directory]);
const untilState = (client: Client, name: string, state: string) =>
  until(
    `${name} is ${state}`,
    async () => stateOf(await client.get('natsstreams', name)) === state || undefined,
    90_000,
  );

beforeAll(async () => {
  cluster = await startRealCluster({ runtime: 'simulated', flags: ['--fact-retention', '1h'] });
  const { client } = cluster;
  expect(await run('backup', early)).toMatchObject({ code: 0 });
  await client.create(NAMESPACE);
  await client.apply(grantOf('ann', [rule('get list watch', 'configmaps events')], 'shop'));
  const issued = await cluster.troupe('kubeconfig', 'create', 'ann', '--nats', join(root, 'ann'));
  for (const name of ['kept', 'orders']) {
    await client.create(natsObject('Stream', name, { subjects: [`${name}.>`], deletionPolicy: 'Delete' }));
    await untilState(client, name, 'Ready');
  }
  expect(await run('backup', file, '--no-streams')).toMatchObject({ code: 0 });

  await client.delete('natsstreams', 'orders');
  await client.delete('namespaces', 'shop');
  await until('the name is free', () => client.create(NAMESPACE).catch(() => undefined));
  since = new Date();
  await client.create(inShop(configMap('later')));
  await client.create(inShop(podNamed('later')));
  await client.pod('shop/later').until(({ status }) => status?.phase === 'Running');

  expect(await run('stop')).toMatchObject({ code: 0 });
  question = (await run('restore', file)).stderr;
  expect(await run('restore', file, '--yes')).toMatchObject({ code: 0 });
  hadSettings = existsSync(join(cluster.directory, 'node/agent/cluster.json'));
  expect(await cluster.up()).toMatchObject({ code: 0 });
  admin = await connect({ contextFile: join(cluster.directory, 'context.json') });
  ann = await connect({ contextFile: issued.stdout.trim() });
});

afterAll(async () => {
  await Promise.all([admin?.close(), ann?.close()]);
  rmSync(root, { recursive: true });
  expect(await cluster?.remove()).toEqual([]);
});

test("the first owner gets none of the later one's facts, and its own from the restore on", async () => {
  await admin.create(inShop(configMap('own')));
  const subjectsAfter = async (client: Client, since: Date | number) => {
    const seen: string[] = [];
    await using facts = client.facts('configmaps.shop.*', { since });
    for await (const { subject } of facts) if (seen.push(subject) && subject.endsWith('.own')) break;
    return seen;
  };
  expect(await subjectsAfter(admin, since)).toContain('configmaps.shop.later');
  const refusal = await subjectsAfter(ann, since).catch((error) => error);
  expect(refusal).toMatchObject({ code: 'GONE' });
  expect(await subjectsAfter(ann, Number(refusal.details.oldestRevision))).toEqual(['configmaps.shop.own']);
});

test('the node waits for a host, and does not start the later pod', async () => {
  expect(hadSettings).toBe(false);
  await admin.create(podNamed('next'));
  await admin.pod('next').until(({ status }) => status?.phase === 'Running');
  const events = async (namespace: string) => (await admin.list('events', { namespace })).items;
  await until('the node records Events', async () =>
    (await events('default')).find(({ reason }) => reason === 'Started'),
  );
  expect(await events('shop')).toEqual([]);
});

test('the question names the stream that is lost, and doctor does afterwards', async () => {
  expect(question).toMatch(/the store no longer has them: "orders"\. .*--yes/s);
  await untilState(admin, 'orders', 'DataLost');
  expect((await run('doctor', '--cluster', 'spec')).stdout).toMatch(
    /^WARNING +lost data +NatsStream default\/orders is DataLost/m,
  );
});

test('a backup from before the default roles were stored does not lose them', async () => {
  const { stderr } = await run('restore', early, '--dry-run');
  expect(stderr).toContain('  Role: shop/ann\n');
  expect(stderr).not.toContain('ClusterRole');
});
