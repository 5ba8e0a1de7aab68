// A benchmark cluster with one real node. The registry, host, containerd and agent are separate processes.
// Disposing of it removes everything.
import { join } from 'node:path';
import { type Client, clientOf } from '../client/index.ts';
import { nodeResourceNames } from '../daemon/state/state-directory.ts';
import { realNodePaths } from '../drivers/computer/real-paths.ts';
import { removeRealNode } from '../drivers/computer/real-removal.ts';
import { connectCri } from '../drivers/runtime/cri/cri.ts';
import { pushImage } from '../lab/registry/image.ts';
import { buildBusybox, buildPause } from '../lab/registry/images.ts';
import { startRegistry } from '../lab/registry/registry.ts';
import type { World } from '../messaging/ports.ts';
import { CLUSTER, openTestbed, terminateChild } from './testbed.ts';

const NODE = 'real';
const IMAGE = 'docker.io/library/busybox:latest';

export interface RealTestbed extends AsyncDisposable {
  /** The node's state directory. */
  readonly directory: string;
  readonly world: World;
  readonly client: Client;
}

/** Resolves when the node accepts pods and has pulled the image. */
export async function openRealTestbed(): Promise<RealTestbed> {
  const testbed = await openTestbed();
  const closers: (() => Promise<void>)[] = [async () => testbed[Symbol.asyncDispose]()];
  const dispose = async () => {
    for (let close = closers.pop(); close; close = closers.pop()) await close();
  };
  try {
    const registry = await startRegistry({ directory: join(testbed.directory, 'registry') });
    closers.push(() => registry.stop());
    const busybox = await buildBusybox(join(testbed.directory, 'busybox'));
    await pushImage(registry.url, 'library/busybox', 'latest', busybox);
    await pushImage(registry.url, 'pause', '3.6', await buildPause(join(testbed.directory, 'pause')));
    await testbed.spawn('host', 'h1');
    const world = await testbed.connect('load');
    const directory = join(testbed.directory, 'node');
    const nodeOptions = { directory, cluster: CLUSTER, node: NODE, ...nodeResourceNames(testbed.directory) };
    closers.push(() => removeRealNode({ ...nodeOptions, clock: world.clock }));
    const agent = await testbed.spawn(
      'real-node',
      JSON.stringify({ ...nodeOptions, registry: registry.url }),
    );
    closers.push(() => terminateChild(agent));
    const socket = join(realNodePaths(directory).containerd, 'containerd.sock');
    const runtime = connectCri({ socket, clock: world.clock });
    closers.push(async () => runtime.close());
    await runtime.pullImage(IMAGE);
    const client = clientOf({ ...world, cluster: CLUSTER });
    closers.push(
      () => client.close(),
      () => deleteAllPods(client),
    );
    return { directory, world, client, [Symbol.asyncDispose]: dispose };
  } catch (error) {
    await dispose();
    throw error;
  }
}

/** A pod with one container whose image is already on the node. */
export function realPod(name: string, container: object = {}) {
  const main = { name: 'main', image: IMAGE, imagePullPolicy: 'IfNotPresent', command: ['sleep', '1000000'] };
  return {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name },
    spec: { terminationGracePeriodSeconds: 1, containers: [{ ...main, ...container }] },
  };
}

/** Deletes every pod and resolves when none is left. */
export async function deleteAllPods(client: Client): Promise<void> {
  const { items } = await client.list('pods');
  let left = items.length;
  if (left === 0) return;
  const facts = client.facts('pods.>');
  for (const { metadata } of items) await client.delete('pods', `default/${metadata.name}`);
  for await (const { type } of facts) {
    if (type === 'dev.troupe.pod.deleted') left -= 1;
    if (left === 0) return;
  }
}
