// One process of a benchmark cluster: `host NAME`, `retaining-host NAME`, `api-host NAME`, `counter-service NAME`,
// `noise OPTIONS`, `nodes COUNT [no-tokens]` or `real-node OPTIONS`. SIGTERM terminates it.
import { readFileSync } from 'node:fs';
import { parse } from 'yaml';
import { startHost } from '../actors/host.ts';
import { KERNEL_LIMITS } from '../actors/resources/index.ts';
import { startKindHosts } from '../actors/user-kinds/kind-hosts.ts';
import { limitHeapGrowth } from '../daemon/heap.ts';
import { workerThread } from '../daemon/worker/worker-thread.ts';
import { startRealNode } from '../drivers/computer/real.ts';
import { withLocalCalls } from '../messaging/local-bus.ts';
import { Counter } from './restate/counter-machine.ts';
import { SHORT_HISTORY } from './retention.ts';
import { startBenchNode } from './simulated-node.ts';
import { CLUSTER, connectTo, type Target } from './testbed.ts';

const [part = '', argument = ''] = process.argv.slice(2);
const target = JSON.parse(process.env.BENCH_TARGET ?? '{}') as Target;
process.once('SIGTERM', () => process.exit(0));
// The parent process has exited.
process.once('disconnect', () => process.exit(1));

if (part === 'host') {
  limitHeapGrowth();
  const world = await connectTo(target, argument);
  // The default pod network has room for 256 nodes.
  await startHost({ world, cluster: CLUSTER, name: argument, services: { podNetwork: '10.244.0.0/14' } });
} else if (part === 'retaining-host') {
  limitHeapGrowth();
  const world = await connectTo(target, argument);
  await startHost({ world, cluster: CLUSTER, name: argument, historyRetention: SHORT_HISTORY });
} else if (part === 'counter-service') {
  const world = await connectTo(target, argument);
  await startKindHosts({
    world,
    cluster: CLUSTER,
    name: argument,
    definitions: [Counter],
  });
} else if (part === 'api-host') {
  limitHeapGrowth();
  const connected = await connectTo(target, argument);
  let disconnects = 0;
  const { world, gatewayWorld } = withLocalCalls({ ...connected, worker: workerThread() });
  world.bus.onStatus((status) => {
    if (status === 'disconnected') disconnects += 1;
  });
  const { kernel } = await startHost({ world, cluster: CLUSTER, name: argument });
  const { serveOnLoopback } = await import('../daemon/gateway/loopback.ts');
  const api = await serveOnLoopback(CLUSTER, gatewayWorld);
  const { clusters, users } = parse(readFileSync(api.kubeconfigPath, 'utf8'));
  const [{ cluster }, { user }] = [clusters[0], users[0]];
  const pem = (data: string) => Buffer.from(data, 'base64').toString();
  const access = {
    server: cluster.server,
    authority: pem(cluster['certificate-authority-data']),
    administrator: { cert: pem(user['client-certificate-data']), key: pem(user['client-key-data']) },
  };
  process.on('message', () => process.send?.({ ...access, ...kernel.shardEvents, disconnects }));
  process
    .removeAllListeners('SIGTERM')
    .once('SIGTERM', () => void api.close().finally(() => process.exit(0)));
} else if (part === 'noise') {
  const { load, access } = JSON.parse(argument);
  const { startLoad } = await import('./fairness-loads.ts');
  const codes = startLoad(load, access, (await connectTo(target, 'noise')).bus);
  process.on('message', () => process.send?.(codes));
} else if (part === 'nodes') {
  const world = await connectTo(target, 'nodes');
  const nodes = [];
  for (let index = 0; index < Number(argument); index += 1)
    nodes.push(await startBenchNode(world, index, !process.argv.includes('no-tokens')));
  await Promise.all(nodes.map(({ ready }) => ready));
} else if (part === 'real-node') {
  const { registry, ...nodeOptions } = JSON.parse(argument);
  const registryMirrors = { 'docker.io': registry, 'registry.k8s.io': registry };
  const world = await connectTo(target, 'real-node');
  const { shards } = KERNEL_LIMITS;
  const node = await startRealNode({ ...nodeOptions, world, shards, version: 'bench', registryMirrors });
  await node.agent.ready;
} else {
  throw new Error(`a bench has no part "${part}"`);
}
process.send?.('ready');
