// `troupe demo --docker`: runs the demo on real containers in one privileged container, and then fetches nginx's page
// from this computer through a published port.
import { once } from 'node:events';
import { mkdtempSync } from 'node:fs';
import { join } from 'node:path';
import type { Client } from '../../client/index.ts';
import { statePaths } from '../../daemon/state/state-directory.ts';
import { removeIfEmpty } from '../../daemon/state/state-files.ts';
import { openDashboard } from '../../dashboard/server/cluster-source.ts';
import { choosePorts, freePort, LOOPBACK } from '../docker/access.ts';
import { DockerCluster } from '../docker/cluster.ts';
import { runContainer } from '../docker/start.ts';
import type { Io } from '../io.ts';
import { type DemoOptions, temporaryDirectory } from './context.ts';
import { printKeptCluster, printNextSteps } from './next-steps.ts';
import { showPage } from './page.ts';
import { CLUSTER, connectToDemo } from './real-cluster.ts';

const NODE_PORT = 30_080;
const WITHOUT_DOCKER =
  'Without --docker, the demo needs only Node.js, as does --runtime simulated for a cluster.';

/** With `keep`, it runs until `signal` is aborted. It always removes the container and its volume. */
export async function dockerDemo(options: DemoOptions, env: Io['env']): Promise<void> {
  const directory = mkdtempSync(join(temporaryDirectory(), 'troupe-demo-'));
  let cluster: DockerCluster | undefined;
  try {
    cluster = await DockerCluster.create({ ...options, directory, env }, CLUSTER, WITHOUT_DOCKER);
    await runSteps(cluster, options);
  } finally {
    await (cluster?.remove() ?? removeIfEmpty(directory));
  }
  options.print(`\nremoved the container and its volume; kept the image ${cluster.record.image}`);
  if (!options.keep) printNextSteps(options, 'docker');
}

async function runSteps(cluster: DockerCluster, options: DemoOptions): Promise<void> {
  const { print, signal } = options;
  const { directory } = cluster.options;
  const ports = await choosePorts(cluster);
  const address = `${LOOPBACK}:${await freePort(Object.values(ports))}`;
  await cluster.ensureVolume();
  await runContainer(cluster, {
    image: cluster.record.image,
    ports,
    publish: [`${address}:${NODE_PORT}/tcp`],
    command: cluster.innerCommand('demo', ['--in-container']),
    activity: 'running the demo',
    print,
  });
  await using connection = await connectToDemo(directory, options);
  print('\n6. Reach nginx-pod from this machine, through a node port that the container publishes');
  await exposeFirstPod(connection.client);
  await showPage(`http://${address}/`, options);
  if (!options.keep) return;
  await using dashboard = await openDashboard(connection.client, {});
  printKeptCluster(options, dashboard.url, statePaths(directory).kubeconfig);
  print('Use another terminal. Press Ctrl-C to remove the cluster.');
  if (!signal.aborted) await once(signal, 'abort');
}

async function exposeFirstPod(client: Client): Promise<void> {
  const labels = { app: 'nginx' };
  await client.resource('pods').patch('nginx-pod', { metadata: { labels } });
  await client.create({
    apiVersion: 'v1',
    kind: 'Service',
    metadata: { name: 'nginx' },
    spec: { type: 'NodePort', selector: labels, ports: [{ port: 80, nodePort: NODE_PORT }] },
  });
}
