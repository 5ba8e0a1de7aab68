// Measures a service that runs its users' code in pods: the time of a whole sandbox, and the memory of a large copy.
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdtemp, rm, stat, truncate, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import type { PodRef } from '../client/pod.ts';
import { type Cluster, startCluster } from '../index.ts';
import type { Image } from '../lab/registry/image.ts';
import { buildBusybox, buildPause } from '../lab/registry/images.ts';
import { pullHandler } from '../lab/registry/memory-registry.ts';
import { tarOfFiles } from '../lab/registry/tar.ts';
import { LIMIT_MS, timed, troupe } from './command.ts';
import { type Figure, quantile, scaled } from './figures.ts';
import { IMAGE, openDocker, SANDBOX, type Sandbox } from './sandbox-docker.ts';

const ROUNDS = 5;
const AT_ONCE = 20;
const INPUT_BYTES = 1_000_000;
const COPY_BYTES = 2 ** 30;
const SAMPLE_MS = 10;

/**
 * `sandbox-alone`, `sandbox-at-once`: the median time to create a container, copy 1 MB in, run a command, copy its
 * result out and remove the container. Baseline: the same with dockerode.
 */
export function versusDockerode(): Promise<Figure[]> {
  return withCluster(async (cluster, _work, archive) => {
    const inDocker = await openDocker(archive);
    if (!inDocker) return [];
    const inTroupe: Sandbox = (input) => podSandbox(cluster, input);
    for (const side of [inTroupe, inDocker]) await sandboxesMs(side, 1);
    const figures: Figure[] = [];
    for (const [name, count] of Object.entries({ 'sandbox-alone': 1, 'sandbox-at-once': scaled(AT_ONCE) })) {
      const own: number[] = [];
      const baseline: number[] = [];
      for (let round = 0; round < scaled(ROUNDS); round += 1) {
        own.push(await sandboxesMs(inTroupe, count));
        baseline.push(await sandboxesMs(inDocker, count));
      }
      figures.push({ name, value: quantile(own, 0.5), unit: 'ms', baseline: quantile(baseline, 0.5) });
    }
    return figures;
  });
}

/** `copy-memory`: how far the resident memory of a service with an embedded node rises while 1 GiB goes in and out. */
export function copyMemory(): Promise<Figure[]> {
  return withCluster(async (cluster, work) => {
    const pod = await startPod(cluster);
    const file = join(work, 'large');
    await writeFile(file, '');
    await truncate(file, scaled(COPY_BYTES));
    const before = process.memoryUsage.rss();
    let peak = before;
    const sampler = setInterval(() => (peak = Math.max(peak, process.memoryUsage.rss())), SAMPLE_MS);
    await pod.copyIn(file, '/large');
    await pod.copyOut('/large', file);
    clearInterval(sampler);
    if ((await stat(file)).size !== scaled(COPY_BYTES)) throw new Error('the copy is not whole');
    return [
      { name: 'copy-memory', value: (peak - before) / 1e6, unit: 'MB', baseline: scaled(COPY_BYTES) / 1e6 },
    ];
  });
}

function sandboxesMs(sandbox: Sandbox, count: number): Promise<number> {
  const inputs = Array.from({ length: count }, () => randomBytes(INPUT_BYTES));
  const check = async (input: Buffer): Promise<void> => {
    if (!(await sandbox(input)).equals(input)) throw new Error('a sandbox returned other bytes');
  };
  return timed(() => Promise.all(inputs.map(check)));
}

async function podSandbox(cluster: Cluster, input: Buffer): Promise<Buffer> {
  const pod = await startPod(cluster);
  await pod.writeFile('/tmp/in', input);
  await pod.run(SANDBOX.work);
  const output = await pod.readFile('/tmp/out');
  // With a grace period, the Pod stays until its node has removed the containers.
  await pod.delete();
  await pod.untilGone({ withinMs: LIMIT_MS });
  return output;
}

export async function startPod(cluster: Cluster): Promise<PodRef> {
  const containers = [{ name: 'main', image: IMAGE, command: SANDBOX.idle }];
  const { metadata } = await cluster.resource('pods').create({
    metadata: { name: `sandbox-${randomBytes(6).toString('hex')}` },
    spec: { restartPolicy: 'Never', automountServiceAccountToken: false, containers },
  });
  const pod = cluster.pod(metadata.name);
  await pod.until(({ status }) => status?.phase === 'Running', { withinMs: LIMIT_MS });
  return pod;
}

export async function withCluster<T>(
  use: (cluster: Cluster, work: string, archive: Buffer) => Promise<T>,
): Promise<T> {
  const work = await mkdtemp('/tmp/troupe-bench-');
  const directory = join(work, 'cluster');
  const pause = { host: 'registry.k8s.io', repository: 'pause', tag: '3.6', image: await buildPause(work) };
  const registry = createServer(pullHandler([pause])).listen(0, '127.0.0.1');
  try {
    await once(registry, 'listening');
    const registryMirrors = { _default: `http://127.0.0.1:${(registry.address() as AddressInfo).port}` };
    await using cluster = await startCluster({
      runtime: 'containerd',
      directory,
      registryMirrors,
    });
    const archive = await archiveOf(await buildBusybox(work));
    await cluster.importImage(archive);
    return await use(cluster, work, archive);
  } finally {
    registry.close().closeAllConnections();
    await troupe(['down', '--yes', '--volumes', '--directory', directory]);
    await rm(work, { recursive: true, force: true });
  }
}

function archiveOf({ layer, config }: Image): Promise<Buffer> {
  const manifest = [{ Config: 'config.json', RepoTags: [IMAGE], Layers: ['layer.tar'] }];
  return tarOfFiles([
    { name: 'layer.tar', body: gunzipSync(layer) },
    { name: 'config.json', body: config },
    { name: 'manifest.json', body: Buffer.from(JSON.stringify(manifest)) },
  ]);
}
