// One process of a benchmark cluster: `host NAME`, `soak-host NAME`, `nodes COUNT` or `real-node OPTIONS`. SIGTERM
// terminates it.
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { startHost } from '../actors/host.ts';
import { KERNEL_LIMITS } from '../actors/kernel/limits.ts';
import { startRealNode } from '../actors/node/agent/real/real.ts';
import { limitHeapGrowth } from '../daemon/heap.ts';
import { startSimulatedNode } from '../library/simulated-node.ts';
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
} else if (part === 'soak-host') {
  const world = await connectTo(target, argument);
  const limits = { tombstoneGraceMs: 5_000, eventTtlMs: 30_000 };
  await startHost({
    world,
    cluster: CLUSTER,
    name: argument,
    limits,
    historyRetention: { maxAgeMs: 30_000 },
  });
  setFlagsFromString('--expose-gc');
  process.on('message', () => {
    runInNewContext('gc')();
    process.send?.(process.memoryUsage().heapUsed);
  });
} else if (part === 'nodes') {
  const world = await connectTo(target, 'nodes');
  const nodes = [];
  for (let index = 0; index < Number(argument); index += 1) {
    const node = `n${index}`;
    nodes.push(await startSimulatedNode({ world, cluster: CLUSTER, node, shards: KERNEL_LIMITS.shards }));
  }
  await Promise.all(nodes.map(({ agent }) => agent.ready));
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
