// A registry mirror in this process, with the images that a busybox pod needs.
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { buildBusybox, buildPause } from '../lab/registry/images.ts';
import { pullHandler } from '../lab/registry/memory-registry.ts';

export interface Mirror extends Disposable {
  /** The flag of `troupe up` that selects it. */
  readonly flag: string;
}

export async function startMirror(): Promise<Mirror> {
  const work = await mkdtemp('/tmp/troupe-bench-');
  const images = [
    { host: 'registry.k8s.io', repository: 'pause', tag: '3.6', image: await buildPause(work) },
    { host: 'docker.io', repository: 'library/busybox', tag: 'latest', image: await buildBusybox(work) },
  ];
  await rm(work, { recursive: true });
  const registry = createServer(pullHandler(images)).listen(0, '127.0.0.1');
  await once(registry, 'listening');
  return {
    flag: `--registry-mirror=http://127.0.0.1:${(registry.address() as AddressInfo).port}`,
    [Symbol.dispose]: () => registry.close().closeAllConnections(),
  };
}
