// An HTTP service that gives each branch a preview environment: a web server with its own URL and volume. The cluster
// holds all of the state, so the service has nothing to recover after a crash.
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type IncomingMessage } from 'node:http';
import type { AddressInfo } from 'node:net';
import { type Cluster, type ClusterOptions, startCluster, TroupeError } from 'troupe';

const BRANCH = 'example.com/branch';
const WAIT = { withinMs: 120_000 };
/** Replace this with your application. Its page lists the commit of each start, which it keeps on the volume. */
const SITE = 'echo "$COMMIT" >> /data/index.html && exec httpd -f -p 8080 -h /data';

/** A branch name such as `fix/Login` is not a valid object name. */
function namespaceOf(branch: string): string {
  return `preview-${createHash('sha256').update(branch).digest('hex').slice(0, 16)}`;
}

/** Each step is idempotent, so a caller can repeat a request that a crash has interrupted. */
async function deploy(cluster: Cluster, branch: string, commit: string): Promise<void> {
  const namespace = namespaceOf(branch);
  const labels = { app: 'preview' };
  const metadata = { name: 'site', namespace, labels, annotations: { [BRANCH]: branch } };
  await cluster.resource('namespaces').apply({ metadata: { name: namespace } });
  await cluster.resource('persistentvolumeclaims').apply({
    metadata,
    spec: { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Gi' } } },
  });
  await cluster.resource('services').apply({
    metadata,
    spec: { type: 'NodePort', selector: labels, ports: [{ port: 8080 }] },
  });
  const container = {
    name: 'site',
    image: 'busybox',
    command: ['sh', '-c', SITE],
    env: [{ name: 'COMMIT', value: commit }],
    volumeMounts: [{ name: 'data', mountPath: '/data' }],
    readinessProbe: { httpGet: { port: 8080 }, periodSeconds: 1 },
  };
  const volumes = [{ name: 'data', persistentVolumeClaim: { claimName: 'site' } }];
  const spec = { containers: [container], volumes, terminationGracePeriodSeconds: 1 };
  const deployments = cluster.resource('deployments');
  await deployments.apply({
    metadata,
    spec: { selector: { matchLabels: labels }, template: { metadata: { labels }, spec } },
  });
  await deployments.ref(`${namespace}/site`).rollout.untilComplete(WAIT);
}

async function list(cluster: Cluster): Promise<{ branch?: string; url: string }[]> {
  const node = await cluster.resource('nodes').get('n1');
  const host = node.status?.addresses?.find(({ type }) => type === 'InternalIP')?.address;
  const { items } = await cluster.resource('services').list({ labelSelector: 'app=preview' });
  return items.map(({ metadata, spec }) => ({
    branch: metadata.annotations?.[BRANCH],
    url: `http://${host}:${spec?.ports?.[0]?.nodePort}/`,
  }));
}

async function handle(cluster: Cluster, { method, url = '' }: IncomingMessage): Promise<[number, unknown]> {
  const { pathname, searchParams } = new URL(url, 'http://localhost');
  if (pathname !== '/previews') return [404, { error: 'the only path is /previews' }];
  if (method === 'GET') return [200, await list(cluster)];
  const branch = searchParams.get('branch');
  if (!branch) return [400, { error: 'branch is required' }];
  if (method === 'DELETE') {
    const namespace = cluster.resource('namespaces').ref(namespaceOf(branch));
    await namespace.delete();
    await namespace.untilGone(WAIT);
    return [200, { branch }];
  }
  if (method !== 'PUT') return [405, { error: 'use GET, PUT or DELETE' }];
  const commit = searchParams.get('commit') ?? '';
  if (!/^[0-9a-f]{7,64}$/.test(commit)) return [400, { error: 'commit must be a Git hash' }];
  await deploy(cluster, branch, commit);
  return [200, (await list(cluster)).find((preview) => preview.branch === branch)];
}

/** Listens on loopback, because the service has no authentication. */
export async function startPreviews(options: ClusterOptions, port = 0) {
  const cluster = await startCluster({ ...options, defaultStorageClass: true });
  const server = createServer(async (request, response) => {
    const [status, body] = await handle(cluster, request).catch((error: Error): [number, unknown] => [
      error instanceof TroupeError && error.code === 'NOT_FOUND' ? 404 : 500,
      { error: error.message },
    ]);
    response.writeHead(status, { 'content-type': 'application/json' }).end(`${JSON.stringify(body)}\n`);
  });
  await once(server.listen(port, '127.0.0.1'), 'listening');
  const close = (): Promise<void> => {
    server.close().closeAllConnections();
    return cluster.close({ keepContainers: true });
  };
  return { cluster, close, url: `http://127.0.0.1:${(server.address() as AddressInfo).port}/previews` };
}
