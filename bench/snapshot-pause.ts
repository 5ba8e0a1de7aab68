// Measures how long a later snapshot of 1 GiB pauses its pod, after 1% of the data has changed. The pod keeps
// rewriting that part, as a database does.
import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { appendFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { poll } from '../messaging/retry.ts';
import type { KubeObject } from '../schemas/object.ts';
import { LOCAL_PATH } from '../schemas/volume/local-path.ts';
import type { PersistentVolume } from '../schemas/volume/persistent-volume.ts';
import { SNAPSHOT_API, type VolumeSnapshot } from '../schemas/volume/snapshot.ts';
import type { Figure } from './figures.ts';
import { createPods } from './load.ts';
import { deleteAllPods, openRealTestbed, type RealTestbed, realPod } from './real-testbed.ts';

const MIB = 2 ** 20;
const VOLUME_MIB = 1_024;
/** The size of each file in MiB. */
const LAYOUTS = { 'small-files': 1, 'one-file': VOLUME_MIB };
const CHANGED_MIB = 10;
const WAIT = { delayMs: 500, withinMs: 900_000 };

/** `snapshot-pause-small-files`, `snapshot-pause-one-file`: the pause that the second snapshot reports. */
export async function snapshotPause(): Promise<Figure[]> {
  await using testbed = await openRealTestbed();
  const { client, directory } = testbed;
  const repository = join(directory, 'repository');
  const stringData = { RESTIC_PASSWORD: randomBytes(16).toString('hex') };
  execFileSync('restic', ['init', '--repo', repository], { env: { ...process.env, ...stringData } });
  const metadata = { name: 'restic' };
  await client.create({ apiVersion: 'v1', kind: 'Secret', metadata, stringData } as KubeObject);
  const parameters = { repository, secret: 'default/restic', maxPause: '1m' };
  const settings = { driver: LOCAL_PATH, deletionPolicy: 'Retain', parameters };
  await client.create({
    apiVersion: SNAPSHOT_API,
    kind: 'VolumeSnapshotClass',
    metadata,
    ...settings,
  } as KubeObject);
  const storageClassName = 'local-path';
  await client.create({
    apiVersion: 'storage.k8s.io/v1',
    kind: 'StorageClass',
    metadata: { name: storageClassName },
    provisioner: LOCAL_PATH,
    volumeBindingMode: 'WaitForFirstConsumer',
  } as KubeObject);
  const figures: Figure[] = [];
  for (const [name, fileMib] of Object.entries(LAYOUTS)) {
    await client.create(claimOf(name, storageClassName));
    const path = await startWriter(testbed, name, fileMib);
    for (let mib = 0; mib < VOLUME_MIB; mib += 1)
      appendFileSync(join(path, String(Math.floor(mib / fileMib))), randomBytes(MIB));
    await pauseOf(testbed, name, `${name}-1`);
    writeFileSync(join(path, 'start'), '');
    figures.push({
      name: `snapshot-pause-${name}`,
      value: await pauseOf(testbed, name, `${name}-2`),
      unit: 'ms',
    });
    await deleteAllPods(client);
  }
  return figures;
}

/** Starts a pod that writes once the volume has the file `start`. Resolves to the volume's directory. */
async function startWriter(
  { client, world }: RealTestbed,
  claimName: string,
  fileMib: number,
): Promise<string> {
  const writes = Array.from({ length: CHANGED_MIB }, (_, index) => {
    const place = `of=${Math.floor((index * 100) / fileMib)} seek=${(index * 100) % fileMib}`;
    return `dd if=/dev/urandom bs=1M count=1 conv=notrunc ${place}`;
  });
  const command = ['sh', '-c', `cd /data; while sleep 0.5; do test -e start && ${writes.join(' && ')}; done`];
  const pod = (name: string) => {
    const base = realPod(name, { command, volumeMounts: [{ name: 'data', mountPath: '/data' }] });
    return {
      ...base,
      spec: { ...base.spec, volumes: [{ name: 'data', persistentVolumeClaim: { claimName } }] },
    };
  };
  await createPods(world, { count: 1, prefix: `${claimName}-`, pod });
  const { spec } = await client.get('persistentvolumeclaims', claimName);
  const volume: PersistentVolume = await client.get('persistentvolumes', String(spec?.volumeName));
  return volume.spec!.local!.path;
}

async function pauseOf({ client, world }: RealTestbed, claim: string, name: string): Promise<number> {
  const spec = { volumeSnapshotClassName: 'restic', source: { persistentVolumeClaimName: claim } };
  await client.create({ apiVersion: SNAPSHOT_API, kind: 'VolumeSnapshot', metadata: { name }, spec });
  const content = await poll({ clock: world.clock, ...WAIT }, undefined, async () => {
    const { status } = (await client.get('volumesnapshots', name)) as VolumeSnapshot;
    if (status?.error) throw new Error(status.error.message);
    return status?.readyToUse && status.boundVolumeSnapshotContentName;
  });
  if (!content) throw new Error(`snapshot ${name} is not ready`);
  const { metadata } = await client.get('volumesnapshotcontents', content);
  return Number(metadata.annotations?.['troupe.dev/paused-ms']);
}

function claimOf(name: string, storageClassName: string): KubeObject {
  const spec = {
    accessModes: ['ReadWriteOnce'],
    storageClassName,
    resources: { requests: { storage: '2Gi' } },
  };
  return { apiVersion: 'v1', kind: 'PersistentVolumeClaim', metadata: { name, namespace: 'default' }, spec };
}
