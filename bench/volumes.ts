// Measures the startup time of a pod with a volume from each provisioner of a real node, compared with the same pod
// with an emptyDir volume.
import { type ChildProcess, spawn } from 'node:child_process';
import { join } from 'node:path';
import { realNodePaths } from '../actors/node/agent/real/real-removal.ts';
import type { KubeObject } from '../schemas/object.ts';
import { type Figure, quantile } from './figures.ts';
import { createPods } from './load.ts';
import { deleteAllPods, openRealTestbed, type RealTestbed, realPod } from './real-testbed.ts';
import { terminateChild } from './testbed.ts';

const ROUNDS = 20;
const SIZE = '64Mi';
export const PROVISIONERS = ['troupe.dev/local-path', 'troupe.dev/loop', 'csi-loop.troupe.dev'];

/** `volume-…-running-p50`, `-p99`: the time from creating the claim until its pod is running. */
export async function volumesRunning(): Promise<Figure[]> {
  await using testbed = await openRealTestbed();
  const driver = startDriver(testbed);
  try {
    const plain = await timed(testbed, 'plain', undefined);
    const figures: Figure[] = [];
    for (const provisioner of PROVISIONERS) {
      const name = await createStorageClass(testbed, provisioner);
      const samples = await timed(testbed, name, name);
      for (const share of [0.5, 0.99]) {
        const baseline = quantile(plain, share);
        const value = quantile(samples, share);
        figures.push({ name: `volume-${name}-running-p${share * 100}`, value, unit: 'ms', baseline });
      }
    }
    return figures;
  } finally {
    await terminateChild(driver);
  }
}

/** Creates a StorageClass and returns its name, which is the provisioner's name without the domain. */
export async function createStorageClass(
  { client }: RealTestbed,
  provisioner: string,
  volumeBindingMode = 'WaitForFirstConsumer',
): Promise<string> {
  const name = provisioner.replace('troupe.dev/', '').replace('.troupe.dev', '');
  const metadata = { name };
  const base = { apiVersion: 'storage.k8s.io/v1', kind: 'StorageClass', metadata, provisioner };
  await client.create({ ...base, volumeBindingMode } as KubeObject);
  return name;
}

export function claimOf(name: string, storageClassName: string, storage: string): KubeObject {
  const spec = { accessModes: ['ReadWriteOnce'], storageClassName, resources: { requests: { storage } } };
  return { apiVersion: 'v1', kind: 'PersistentVolumeClaim', metadata: { name, namespace: 'default' }, spec };
}

export function startDriver({ directory }: RealTestbed): ChildProcess {
  const script = join(import.meta.dirname, '../examples/csi-loop/driver.js');
  const flags = ['--data', join(directory, 'csi'), '--registry', realNodePaths(directory).registry];
  return spawn(process.execPath, [script, ...flags], { stdio: 'inherit' });
}

/** Starts pods sequentially, each with a new claim or an emptyDir volume, and returns their startup times in ms. */
async function timed(
  testbed: RealTestbed,
  name: string,
  storageClassName: string | undefined,
): Promise<number[]> {
  const { client, world } = testbed;
  const samples: number[] = [];
  for (let index = -2; index < ROUNDS; index += 1) {
    const claimName = `${name}-${index + 2}`;
    const since = world.clock.monotonic();
    if (storageClassName !== undefined) await client.create(claimOf(claimName, storageClassName, SIZE));
    const claimedMs = world.clock.monotonic() - since;
    const source = storageClassName ? { persistentVolumeClaim: { claimName } } : { emptyDir: {} };
    const pod = (podName: string) => {
      const base = realPod(podName, { volumeMounts: [{ name: 'data', mountPath: '/data' }] });
      return { ...base, spec: { ...base.spec, volumes: [{ name: 'data', ...source }] } };
    };
    const { running } = await createPods(world, { count: 1, prefix: `${claimName}-`, pod });
    await deleteAllPods(client);
    if (storageClassName !== undefined) await client.delete('persistentvolumeclaims', `default/${claimName}`);
    // The first two rounds are a warm-up.
    if (index >= 0) samples.push(claimedMs + running[0]!);
  }
  return samples;
}
