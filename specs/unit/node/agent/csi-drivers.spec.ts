// CSI driver discovery over real sockets, when the node plugin and the controller plugin are separate.
import { mkdir, mkdtemp, rename, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Server } from '@grpc/grpc-js';
import { VolumeProblem } from '../../../../actors/node/ports/volumes.ts';
import { isAttachedByAttacher } from '../../../../drivers/storage/csi/attaching.ts';
import { csiServices } from '../../../../drivers/storage/csi/driver.ts';
import { CsiDrivers } from '../../../../drivers/storage/csi/drivers.ts';
import { DriverSecrets } from '../../../../drivers/storage/csi/secrets.ts';
import { CsiVolumes } from '../../../../drivers/storage/csi/volumes.ts';
import { type Message, type RpcHandlers, serve } from '../../../../examples/csi-loop/server.ts';
import { silentTrace, systemClock } from '../../../../messaging/system/index.ts';

const NAME = 'disks.example.com';
const capabilities = (...types: string[]) => ({ capabilities: types.map((type) => ({ rpc: { type } })) });

/** Both plugins report the capabilities of the whole driver. */
const identity: RpcHandlers = {
  getPluginInfo: () => ({ name: NAME }),
  getPluginCapabilities: () => ({ capabilities: [{ service: { type: 'CONTROLLER_SERVICE' } }] }),
};
const node: RpcHandlers = {
  nodeGetInfo: () => ({ nodeId: 'i-1' }),
  nodeGetCapabilities: () => capabilities('STAGE_UNSTAGE_VOLUME'),
  nodeStageVolume({ publishContext }) {
    if (!publishContext.devicePath) throw new VolumeProblem('Device path not provided');
    return {};
  },
};
const controller: RpcHandlers = {
  controllerGetCapabilities: () => capabilities('CREATE_DELETE_VOLUME', 'PUBLISH_UNPUBLISH_VOLUME'),
  createVolume: ({ name }) => ({ volume: { volumeId: `vol-${name}` } }),
  controllerPublishVolume: ({ nodeId }) => ({ publishContext: { devicePath: `/dev/of-${nodeId}` } }),
};

let root: string;
let registry: string;
let servers: Server[];
let drivers: CsiDrivers;
/** The registration statuses that the driver received. */
let statuses: Message[];
/** Resolves when the set of drivers changes. */
let changed: Promise<void>;

beforeEach(async () => {
  root = await mkdtemp(join(tmpdir(), 'troupe-csi-drivers-'));
  registry = join(root, 'registry');
  await mkdir(registry);
  const { csi, pluginregistration } = csiServices();
  const endpoint = join(root, 'csi.sock');
  statuses = [];
  const registration: RpcHandlers = {
    getInfo: () => ({ type: 'CSIPlugin', name: NAME, endpoint }),
    notifyRegistrationStatus(status) {
      statuses.push(status);
      return {};
    },
  };
  servers = [
    await serve(endpoint, [
      [csi.v1.Identity, identity],
      [csi.v1.Node, node],
    ]),
    await serve(join(registry, `${NAME}-reg.sock`), [[pluginregistration.Registration, registration]]),
  ];
  let onChange = () => {};
  const options = { directory: registry, clock: systemClock(), trace: silentTrace };
  drivers = new CsiDrivers({ ...options, onChange: () => onChange() });
  await drivers.open();
  changed = new Promise((resolve) => {
    onChange = resolve;
  });
});

afterEach(async () => {
  drivers.close();
  for (const server of servers) server.forceShutdown();
  await rm(root, { recursive: true });
});

test('a node plugin alone only mounts volumes, and can provision and attach once its controller registers', async () => {
  expect(statuses).toEqual([{ pluginRegistered: true, error: '' }]);
  const volumes = new CsiVolumes((name) => drivers.byName(name), new DriverSecrets());
  const volume = {
    name: 'pv',
    source: { csi: { driver: NAME, volumeHandle: 'v' } },
    isBlock: true,
    mountOptions: [],
    accessModes: ['ReadWriteOnce'],
  };
  const at = { staged: join(root, 'staged') };
  expect(drivers.names).toEqual([]);
  const usesAttacher = () =>
    isAttachedByAttacher(drivers.byName(NAME), { ...volume, driverSettings: { attachRequired: true } });
  expect(usesAttacher()).toBe(true);
  await expect(volumes.stage(volume, at)).rejects.toThrow(
    `nodeStageVolume: Device path not provided; the controller of ${NAME} has no socket on this machine`,
  );

  const { csi } = csiServices();
  const controllerServer = await serve(join(registry, 'controller.sock'), [
    [csi.v1.Identity, identity],
    [csi.v1.Controller, controller],
  ]);
  servers.push(controllerServer);
  await changed;
  expect([drivers.names, usesAttacher()]).toEqual([[NAME], false]);
  await volumes.stage(volume, at);
  const request = { name: 'pvc-1', provisioner: NAME, parameters: {}, sizeBytes: 1, accessModes: [] };
  expect(await volumes.provision({ ...request, volumeMode: 'Block' })).toMatchObject({
    source: { csi: { volumeHandle: 'vol-pvc-1' } },
  });
});

/** Serves a driver with a controller as its pod would, in a directory whose sockets exceed the path limit. */
async function deployForKubelet(onRegistered = () => {}) {
  const { csi, pluginregistration } = csiServices();
  const short = join(root, 'kubelet');
  for (const folder of ['plugins', 'plugins_registry']) await mkdir(join(short, folder), { recursive: true });
  const staged: string[] = [];
  const nodeStageVolume = ({ stagingTargetPath }: Message) => {
    staged.push(stagingTargetPath);
    return {};
  };
  const registration: RpcHandlers = {
    getInfo: () => ({ type: 'CSIPlugin', name: NAME, endpoint: '/var/lib/kubelet/plugins/csi.sock' }),
    notifyRegistrationStatus() {
      onRegistered();
      return {};
    },
  };
  servers.push(
    await serve(join(short, 'plugins/csi.sock'), [
      [csi.v1.Identity, identity],
      [csi.v1.Controller, controller],
      [csi.v1.Node, { ...node, nodeStageVolume }],
    ]),
    await serve(join(short, 'plugins_registry/reg.sock'), [[pluginregistration.Registration, registration]]),
  );
  const kubeletRoot = join(root, 'k'.repeat(100));
  await rename(short, kubeletRoot);
  drivers.close();
  const options = { clock: systemClock(), trace: silentTrace, onChange: () => {} };
  drivers = new CsiDrivers({ ...options, directory: join(root, 'empty'), kubeletRoot });
  await drivers.open();
  return { kubeletRoot, staged };
}

test("a driver in kubelet's registry gets kubelet's paths, and its controller is left to its sidecars", async () => {
  const { kubeletRoot, staged } = await deployForKubelet();
  expect([drivers.names, drivers.registrations]).toEqual([[], [{ name: NAME, nodeID: 'i-1' }]]);
  await drivers
    .byName(NAME)
    .node('nodeStageVolume', { stagingTargetPath: join(kubeletRoot, 'plugins/stage') });
  expect(staged).toEqual(['/var/lib/kubelet/plugins/stage']);
});

test('a driver that registers while discovery is closing is disconnected', async () => {
  await deployForKubelet(() => drivers.close());
  await expect(drivers.byName(NAME).node('nodeGetInfo', {})).rejects.toThrow('Channel has been shut down');
});
