// A mistyped replica count on a real server is either rejected or can be corrected.
import { type RealCluster, startRealCluster, until } from '../support/real-cluster.ts';

const labels = { app: 'web' };
const template = { metadata: { labels }, spec: { containers: [{ name: 'main', image: 'nginx' }] } };
const deployment = (replicas: number) => ({
  apiVersion: 'apps/v1',
  kind: 'Deployment',
  metadata: { name: 'web' },
  spec: { replicas, selector: { matchLabels: labels }, template },
});

let cluster: RealCluster;
beforeAll(async () => {
  const flags = ['--max-replicas=100000', '--max-cluster-pods=100000'];
  cluster = await startRealCluster({ runtime: 'simulated', flags });
});
afterAll(async () => {
  expect(await cluster?.remove()).toEqual([]);
});

test('a million replicas are refused; 90,000 survive a host crash and are corrected to one pod', async () => {
  const { client } = cluster;
  await expect(client.apply(deployment(1_000_000))).rejects.toMatchObject({ code: 'INVALID' });
  await client.apply(deployment(90_000));
  const replicas = async () => ((await client.get('deployments', 'web')).status as any)?.replicas;
  await until('pods are being created', async () => (await replicas()) > 500 || undefined, 90_000);
  await cluster.restarted('host', await cluster.kill('host'));
  await client.apply(deployment(1));
  await until('the Deployment has scaled down', async () => (await replicas()) === 1 || undefined, 120_000);
  await until(
    'one pod is left',
    async () => (await client.list('pods')).items.length === 1 || undefined,
    60_000,
  );
}, 300_000);
