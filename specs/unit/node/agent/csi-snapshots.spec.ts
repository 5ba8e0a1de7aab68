// CSI snapshots over a real socket, with drivers that lack support, support them partly or return invalid responses.
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type CsiDriver, connectDriver, csiServices } from '../../../../drivers/storage/csi/driver.ts';
import { DriverSecrets } from '../../../../drivers/storage/csi/secrets.ts';
import { removeSnapshot, takeSnapshot } from '../../../../drivers/storage/csi/snapshots.ts';
import { CsiVolumes } from '../../../../drivers/storage/csi/volumes.ts';
import { type RpcHandlers, serve } from '../../../../examples/csi-loop/server.ts';
import { systemClock } from '../../../../messaging/system/index.ts';

const directory = mkdtempSync(join(tmpdir(), 'troupe-csi-'));
const closers: (() => void)[] = [];
afterAll(() => {
  for (const close of closers) close();
  rmSync(directory, { recursive: true });
});

/** Starts a driver with these capabilities and handlers. */
async function driverWith(rpcTypes: readonly string[], calls: RpcHandlers): Promise<CsiDriver> {
  const socket = join(directory, `${closers.length}.sock`);
  const { csi } = csiServices();
  const capabilities = rpcTypes.map((type) => ({ rpc: { type } }));
  const server = await serve(socket, [
    [
      csi.v1.Identity,
      {
        getPluginInfo: () => ({ name: 'odd.example.com' }),
        getPluginCapabilities: () => ({ capabilities: [{ service: { type: 'CONTROLLER_SERVICE' } }] }),
      },
    ],
    [csi.v1.Controller, { controllerGetCapabilities: () => ({ capabilities }), ...calls }],
    [csi.v1.Node, { nodeGetInfo: () => ({ nodeId: 'n' }), nodeGetCapabilities: () => ({}) }],
  ]);
  const driver = await connectDriver(socket, systemClock());
  closers.push(() => {
    driver.close();
    server.forceShutdown();
  });
  return driver;
}

const SNAPSHOT_REQUEST = {
  name: 's',
  driver: 'odd.example.com',
  source: { volumeHandle: 'v' },
  parameters: {},
};
const PROVISION = {
  name: 'pvc',
  provisioner: 'odd.example.com',
  parameters: {},
  sizeBytes: 1,
  accessModes: ['ReadWriteOnce'],
  volumeMode: 'Filesystem' as const,
};

test('does not call a driver for a capability that it lacks', async () => {
  const driver = await driverWith([], {});
  const unsupported = (what: string) =>
    `CSI driver odd.example.com does not support ${what}: it does not offer`;
  await expect(takeSnapshot(driver, SNAPSHOT_REQUEST)).rejects.toThrow(
    `${unsupported('snapshots')} CREATE_DELETE_SNAPSHOT`,
  );
  const removal = removeSnapshot(driver, { name: 's', driver: driver.name, handle: 'h' });
  await expect(removal).rejects.toThrow(unsupported('snapshots'));
  const volumes = new CsiVolumes(() => driver, new DriverSecrets());
  await expect(volumes.provision({ ...PROVISION, from: { snapshotHandle: 'h' } })).rejects.toThrow(
    unsupported('snapshot restore'),
  );
  await expect(volumes.provision({ ...PROVISION, from: { volumeHandle: 'v' } })).rejects.toThrow(
    `${unsupported('clone operations')} CLONE_VOLUME`,
  );
  // Like Kubernetes, treats a pre-provisioned snapshot as ready if the driver cannot list snapshots.
  expect(await takeSnapshot(driver, { ...SNAPSHOT_REQUEST, source: { snapshotHandle: 'h' } })).toEqual({
    done: true,
    handle: 'h',
    isReady: true,
  });
});

test('deletes the volume if the driver ignores the content source', async () => {
  const deleted: string[] = [];
  const driver = await driverWith(['CREATE_DELETE_SNAPSHOT'], {
    createVolume: ({ name }) => ({ volume: { volumeId: name, capacityBytes: 1 } }),
    deleteVolume: ({ volumeId }) => {
      deleted.push(volumeId);
      return {};
    },
  });
  const volumes = new CsiVolumes(() => driver, new DriverSecrets());
  await expect(volumes.provision({ ...PROVISION, from: { snapshotHandle: 'h' } })).rejects.toThrow(
    'createVolume: volume content source missing: the driver created an empty volume',
  );
  expect(deleted).toEqual(['pvc']);
});

test('omits reserved parameters from CreateSnapshot, and rejects a response without a snapshot', async () => {
  const requests: object[] = [];
  const driver = await driverWith(['CREATE_DELETE_SNAPSHOT'], {
    createSnapshot: ({ name, sourceVolumeId, parameters, secrets }) => {
      requests.push({ name, sourceVolumeId, parameters, secrets });
      const snapshot = { snapshotId: 'h', creationTime: { seconds: 5, nanos: 7_000_000 } };
      return requests.length === 1 ? { snapshot } : {};
    },
  });
  const parameters = { tier: 'cold', 'csi.storage.k8s.io/snapshotter-secret-name': 'key' };
  const request = { ...SNAPSHOT_REQUEST, parameters, secrets: { password: 'p' } };
  expect(await takeSnapshot(driver, request)).toEqual({
    done: true,
    handle: 'h',
    isReady: false,
    takenAt: 5_007,
  });
  expect(requests).toEqual([
    { name: 's', sourceVolumeId: 'v', parameters: { tier: 'cold' }, secrets: { password: 'p' } },
  ]);
  await expect(takeSnapshot(driver, request)).rejects.toThrow('the driver returned no snapshot');
});
