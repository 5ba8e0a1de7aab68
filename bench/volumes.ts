// Measures the startup time of a pod with a volume from each provisioner of a real node, compared with the same pod
// with an emptyDir volume.
import { type ChildProcess, spawn } from 'node:child_process';
import { join } from 'node:path';
import { realNodePaths } from '../actors/node/agent/real/real-removal.ts';
import type { KubeObject } from '../schemas/object.ts';
import { type Figure, quantile } from './figures.ts';
import { createPods } from './load.ts';
import { realPod } from './real.ts';
import { openRealStage, type RealStage, removeAll } from './real-stage.ts';
import { end } from './worlds.ts';

const IN_TURN = 20;
const SIZE = '64Mi';
export const PROVISIONERS = ['troupe.dev/local-path', 'troupe.dev/loop', 'csi-loop.troupe.dev'];

/** `volume-…-running-p50`, `-p99`: the time from creating the claim until its pod is running. */
export async function volumesRunning(): Promise<Figure[]> {
  await using stage = await openRealStage();
  const driver = startDriver(stage);
  try {
    const plain = await timed(stage, 'plain', undefined);
    const figures: Figure[] = [];
    for (const provisioner of PROVISIONERS) {
      const name = await makeClass(stage, provisioner);
      const samples = await timed(stage, name, name);
      for (const share of [0.5, 0.99]) {
        const baseline = quantile(plain, share);
        const value = quantile(samples, share);
        figures.push({ name: `volume-${name}-running-p${share * 100}`, value, unit: 'ms', baseline });
      }
    }
    return figures;
  } finally {
    await end(driver);
  }
}

/** Creates a StorageClass and returns its name, which is the provisioner's name without the domain. */
export async function makeClass(
  { client }: RealStage,
  provisioner: string,
  volumeBindingMode = 'WaitForFirstConsumer',
): Promise<string> {
  const name = provisioner.replace('troupe.dev/', '').replace('.troupe.dev', '');
  const metadata = { name };
  const made = { apiVersion: 'storage.k8s.io/v1', kind: 'StorageClass', metadata, provisioner };
  await client.create({ ...made, volumeBindingMode } as KubeObject);
  return name;
}

export function claimOf(name: string, storageClassName: string, storage: string): KubeObject {
  const spec = { accessModes: ['ReadWriteOnce'], storageClassName, resources: { requests: { storage } } };
  return { apiVersion: 'v1', kind: 'PersistentVolumeClaim', metadata: { name, namespace: 'default' }, spec };
}

export function startDriver({ directory }: RealStage): ChildProcess {
  const script = join(import.meta.dirname, '../examples/csi-loop/driver.js');
  const places = ['--data', join(directory, 'csi'), '--registry', realNodePaths(directory).registry];
  return spawn(process.execPath, [script, ...places], { stdio: 'inherit' });
}

/** Starts pods sequentially, each with a new claim or an emptyDir volume, and returns their startup times in ms. */
async function timed(
  stage: RealStage,
  name: string,
  storageClassName: string | undefined,
): Promise<number[]> {
  const { client, world } = stage;
  const samples: number[] = [];
  for (let index = -2; index < IN_TURN; index += 1) {
    const claimName = `${name}-${index + 2}`;
    const since = world.clock.monotonic();
    if (storageClassName !== undefined) await client.create(claimOf(claimName, storageClassName, SIZE));
    const claimedMs = world.clock.monotonic() - since;
    const source = storageClassName ? { persistentVolumeClaim: { claimName } } : { emptyDir: {} };
    const pod = (podName: string) => {
      const made = realPod(podName, { volumeMounts: [{ name: 'data', mountPath: '/data' }] });
      return { ...made, spec: { ...made.spec, volumes: [{ name: 'data', ...source }] } };
    };
    const { running } = await createPods(world, { count: 1, prefix: `${claimName}-`, pod });
    await removeAll(client);
    if (storageClassName !== undefined) await client.delete('persistentvolumeclaims', `default/${claimName}`);
    // The first two rounds are a warm-up.
    if (index >= 0) samples.push(claimedMs + running[0]!);
  }
  return samples;
}
