// Measures what `troupe up --docker` adds to the time until a new cluster runs its first pod.
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { findEngine, PROGRAMS } from '../cli/docker/engine.ts';
import { ensureImage } from '../cli/docker/image.ts';
import { readComputerInfo } from '../drivers/computer/real-computer.ts';
import { buildBusybox, buildPause } from '../lab/registry/images.ts';
import { pullHandler } from '../lab/registry/memory-registry.ts';
import { connect } from '../library/connect.ts';
import { systemClock } from '../messaging/system/index.ts';
import { isConditionTrue } from '../schemas/conditions.ts';
import { LIMIT_MS, timed, troupe } from './command.ts';
import { type Figure, quantile, scaled } from './figures.ts';

const ROUNDS = 5;

/**
 * `docker-first-pod`: the median time from `troupe up --docker`, with the image built, until a pod is Ready.
 * Baseline: the same without `--docker`. Both pull from a registry in this process.
 */
export async function dockerFirstPod(): Promise<Figure[]> {
  const engine = await findEngine(process.env, PROGRAMS, 'docker-first-pod is skipped.').catch(
    ({ message }) => console.error(message),
  );
  if (!engine) return [];
  const progress = { log: console.error, step: () => ({ update() {}, done() {} }) };
  await ensureImage(engine, { clock: systemClock(), progress, signal: new AbortController().signal });
  const work = await mkdtemp('/tmp/troupe-bench-');
  const { address } = await readComputerInfo();
  const images = [
    { host: 'registry.k8s.io', repository: 'pause', tag: '3.6', image: await buildPause(work) },
    { host: 'docker.io', repository: 'library/busybox', tag: 'latest', image: await buildBusybox(work) },
  ];
  const registry = createServer(pullHandler(images)).listen(0, address);
  try {
    await once(registry, 'listening');
    const mirror = `--registry-mirror=http://${address}:${(registry.address() as AddressInfo).port}`;
    const plain: number[] = [];
    const docker: number[] = [];
    for (let round = 0; round < scaled(ROUNDS); round += 1) {
      plain.push(await firstPodMs(join(work, 'plain'), [mirror]));
      docker.push(await firstPodMs(join(work, 'docker'), [mirror, '--docker']));
    }
    return [
      { name: 'docker-first-pod', value: quantile(docker, 0.5), unit: 'ms', baseline: quantile(plain, 0.5) },
    ];
  } finally {
    registry.close().closeAllConnections();
    await rm(work, { recursive: true, force: true });
  }
}

function firstPodMs(directory: string, flags: readonly string[]): Promise<number> {
  return timed(async () => {
    await troupe(['up', '--detach', '--cluster', 'bench', '--directory', directory, ...flags]);
    await using client = await connect({ contextFile: join(directory, 'context.json') });
    const spec = { containers: [{ name: 'main', image: 'busybox', command: ['sleep', '999'] }] };
    await client.create({ apiVersion: 'v1', kind: 'Pod', metadata: { name: 'first' }, spec });
    await client
      .pod('first')
      .until(({ status }) => isConditionTrue(status?.conditions, 'Ready'), { withinMs: LIMIT_MS });
  }).finally(() => troupe(['down', '--yes', '--volumes', '--grace-period', '0', '--directory', directory]));
}
