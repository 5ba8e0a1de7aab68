// `--volume-directory` with real containers: volumes from before and after the flag, a restart, a reclaim and `down`.
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { KubeObject } from '../../schemas/object.ts';
import { loopDevicesUnder } from '../support/loop-devices.ts';
import { busybox, type RealCluster, startRealCluster, troupe, until } from '../support/real-cluster.ts';

const TEST_MS = 300_000;
const disk = mkdtempSync('/tmp/troupe-disk-');
let cluster: RealCluster;

beforeAll(async () => {
  writeFileSync(join(disk, 'mine'), '');
  cluster = await startRealCluster({ runtime: 'containerd', flags: ['--wait', '240s'] });
}, TEST_MS);

afterAll(async () => {
  await troupe(['down', '--yes', '--volumes', '--directory', cluster.directory]);
  const left = await cluster.remove();
  rmSync(disk, { recursive: true });
  expect(left).toEqual([]);
}, TEST_MS);

async function succeeds(...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await troupe([...args, '--directory', cluster.directory]);
  expect([code, stderr]).toEqual([0, expect.any(String)]);
  return stdout + stderr;
}

async function restart(...flags: string[]): Promise<void> {
  await succeeds('stop');
  await succeeds('up', '--detach', '--wait', '240s', ...flags);
}

function createClaim(name: string, storageClassName: string) {
  const spec = {
    storageClassName,
    accessModes: ['ReadWriteOnce'],
    resources: { requests: { storage: '16Mi' } },
  };
  return cluster.client.create({
    apiVersion: 'v1',
    kind: 'PersistentVolumeClaim',
    metadata: { name },
    spec,
  } as KubeObject);
}

/** Runs a pod that appends its name to a file in each claim. Resolves to the contents of those files. */
async function append(name: string, claims: string[]): Promise<string> {
  const script = claims
    .map((claim) => `echo -n ${name} >> /${claim}/file; cat /${claim}/file; echo`)
    .join('; ');
  const volumes = claims.map((claimName) => ({ name: claimName, persistentVolumeClaim: { claimName } }));
  const pod: any = busybox(name, ['sh', '-c', script], { restartPolicy: 'Never', volumes });
  pod.spec.containers[0].volumeMounts = claims.map((claim) => ({ name: claim, mountPath: `/${claim}` }));
  await cluster.client.create(pod);
  const phase = async () => (await cluster.client.get('pods', name)).status?.phase;
  await until(`${name} has succeeded`, async () => (await phase()) === 'Succeeded' || undefined, 90_000);
  const { stdout } = await cluster.troupe('logs', name);
  await cluster.troupe('delete', 'pod', name);
  return stdout;
}

const volumesOnDisk = () =>
  ['local-path', 'loop'].map((folder) => readdirSync(join(disk, 'troupe-spec-n1', folder)).length);

test(
  'new volumes go to the directory, earlier ones keep working, and only volumes are deleted',
  async () => {
    const loop = {
      apiVersion: 'storage.k8s.io/v1',
      kind: 'StorageClass',
      metadata: { name: 'loop' },
      provisioner: 'troupe.dev/loop',
    };
    await cluster.client.create({ ...loop, volumeBindingMode: 'WaitForFirstConsumer' } as KubeObject);
    await createClaim('early', 'troupe-local-path');
    expect(await append('a', ['early'])).toBe('a\n');

    await restart('--volume-directory', disk);
    await createClaim('image', 'loop');
    expect(await append('b', ['early', 'image'])).toBe('ab\nb\n');

    await restart();
    for (const name of ['late', 'short']) await createClaim(name, 'troupe-local-path');
    expect(await append('c', ['early', 'image', 'late', 'short'])).toBe('abc\nbc\nc\nc\n');
    expect(volumesOnDisk()).toEqual([2, 1]);

    await cluster.client.delete('persistentvolumeclaims', 'short');
    await until('the reclaim', () => volumesOnDisk()[0] === 1 || undefined);
    expect(await succeeds('down', '--yes')).toMatch(
      /kept 3 persistent volumes in \S+troupe-spec-n1 and \S+persistent;/,
    );
    expect([volumesOnDisk(), await loopDevicesUnder(disk)]).toEqual([[1, 1], []]);
    await succeeds('down', '--yes', '--volumes');
    expect(readdirSync(disk)).toEqual(['mine']);
  },
  TEST_MS,
);
