// Workloads on a real cluster. A Deployment of three pods behind a Service is updated and rolled back under constant
// requests, then scaled and deleted with its pods. The other workloads come from the guide.
import { readFileSync, writeFileSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import path from 'node:path';
import { busybox, type RealCluster, startRealCluster, until } from '../support/real-cluster.ts';

let cluster: RealCluster;

beforeAll(async () => {
  cluster = await startRealCluster({ runtime: 'containerd' });
}, 60_000);
afterAll(async () => {
  if (cluster) await rm(path.join(cluster.directory, 'guide.yaml'), { recursive: true, force: true });
  expect(await cluster?.remove()).toEqual([]);
}, 60_000);

/** A template for pods that serve this text. */
function templateOf(text: string) {
  const server = `mkdir /www; echo ${text} > /www/index.html; trap 'exit 0' TERM; httpd -f -p 8080 -h /www & wait`;
  const { spec }: any = busybox('web', ['sh', '-c', server]);
  const ready = { httpGet: { path: '/', port: 8080 }, periodSeconds: 1 };
  spec.containers[0].readinessProbe = ready;
  return { metadata: { labels: { app: 'web' } }, spec };
}

const pageAt = (url: string): Promise<string> =>
  fetch(url, { signal: AbortSignal.timeout(5_000) }).then(
    async (answer) => (await answer.text()).trim(),
    (error) => `no answer: ${error.cause ?? error}`,
  );

/** Runs the CLI, and returns the last line of stdout, or stderr if it fails. */
async function lastLineOf(...args: string[]) {
  const { code, stdout, stderr } = await cluster.troupe(...args);
  return code === 0 ? stdout.trim().split('\n').at(-1) : stderr;
}

test('a Deployment rolls out and back without a failed request, scales, and is deleted with its pods', async () => {
  const { client } = cluster;
  const rolled = 'deployment "web" successfully rolled out';
  const metadata = { name: 'web' };
  const selector = { matchLabels: { app: 'web' } };
  const spec = { replicas: 3, selector, template: templateOf('one') };
  await client.create({ apiVersion: 'apps/v1', kind: 'Deployment', metadata, spec } as any);
  const ports = [{ port: 80, targetPort: 8080 }];
  const service = { apiVersion: 'v1', kind: 'Service', metadata, spec: { selector: { app: 'web' }, ports } };
  const { clusterIP } = (await client.create(service as any)).spec as { clusterIP: string };
  const url = `http://${clusterIP}/`;
  expect(await lastLineOf('rollout', 'status', 'deploy/web', '--timeout=90s')).toBe(rolled);
  await until('the Service answers', async () => ((await pageAt(url)) === 'one' ? true : undefined));

  const responses = new Set<string>();
  let isRequesting = true;
  const requests = (async () => {
    while (isRequesting) responses.add(await pageAt(url));
  })();
  await client.patch('deploy', 'web', { spec: { template: templateOf('two') } });
  expect(await lastLineOf('rollout', 'status', 'deploy/web', '--timeout=90s')).toBe(rolled);
  expect(await lastLineOf('rollout', 'undo', 'deploy/web')).toBe('deployment.apps/web rolled back');
  expect(await lastLineOf('rollout', 'status', 'deploy/web', '--timeout=90s')).toBe(rolled);
  isRequesting = false;
  await requests;
  expect([...responses].sort()).toEqual(['one', 'two']);

  expect(await lastLineOf('scale', 'deploy/web', '--replicas=1')).toBe('deployment.apps/web scaled');
  expect(await lastLineOf('rollout', 'status', 'deploy/web', '--timeout=90s')).toBe(rolled);
  expect(await lastLineOf('delete', 'deploy/web', '--cascade=foreground')).toBe(
    'deployment.apps "web" deleted',
  );
  const left = await Promise.all(['rs', 'pods'].map((kind) => client.list(kind, { namespace: 'default' })));
  expect(left.flatMap(({ items }) => items)).toEqual([]);
}, 120_000);

test('the manifests of the workloads guide behave as described', async () => {
  const guide = readFileSync('docs/guides/workloads.md', 'utf8');
  const manifests = [...guide.matchAll(/^```yaml\n([\s\S]*?)^```$/gm)].map(([, text]) => text);
  const file = path.join(cluster.directory, 'guide.yaml');
  writeFileSync(file, manifests.join('---\n'));
  expect(await lastLineOf('apply', '-f', file)).toMatch(/created$/);
  const rolled = /^partitioned roll out complete: 2 new pods/;
  expect(await lastLineOf('rollout', 'status', 'sts/peer', '--timeout=90s')).toMatch(rolled);
  const name = 'peer-1.peers.default.svc.cluster.local';
  expect(await lastLineOf('exec', 'peer-0', '--', 'nslookup', name)).toMatch(/^Address: 10\.244\./);
  await cluster.client.delete('pods', 'peer-1');
  await until('peer-1 finds what it wrote before', async () => {
    const { stdout } = await cluster.troupe('logs', 'peer-1');
    return stdout === 'peer-1\npeer-1\n' || undefined;
  });
  expect(await lastLineOf('rollout', 'status', 'ds/watch', '--timeout=90s')).toBe(
    'daemon set "watch" successfully rolled out',
  );
  const { status } = await until('the Job is complete', async () => {
    const job = (await cluster.client.get('jobs', 'squares')) as any;
    return job.status.completionTime && job;
  });
  expect(status).toMatchObject({ succeeded: 3, completedIndexes: '0-2' });
  const { stdout } = await cluster.troupe('logs', '-l', 'job-name=squares');
  expect(stdout.trim().split('\n').sort()).toEqual(['0', '1', '4']);
  expect(await lastLineOf('delete', '-f', file, '--cascade=foreground')).toMatch(/deleted$/);
  for (const pod of ['peer-0', 'peer-1']) await cluster.client.delete('pvc', `data-${pod}`);
}, 60_000);
