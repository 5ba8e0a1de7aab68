// A small, working CSI driver. Volumes are image files on this computer's disk, attached as loop devices, and snapshots
// are copies of these files. It registers with the node through the kubelet plugin registration protocol.
//
// node dist/examples/csi-loop/driver.js --data /var/lib/csi-loop --registry /var/lib/troupe/dev/node/plugins_registry
import { existsSync } from 'node:fs';
import { mkdir, readdir, rm, stat, statfs } from 'node:fs/promises';
import { hostname } from 'node:os';
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import type { NodeVolume } from '../../actors/node/ports/storage.ts';
import { VolumeProblem } from '../../actors/node/ports/volumes.ts';
import { csiServices } from '../../drivers/storage/csi/driver.ts';
import { createDiskImage, enlargeImage, growImage, releaseImage } from '../../drivers/storage/real-images.ts';
import { pathKind } from '../../drivers/storage/real-kinds.ts';
import { bytesOf } from '../../schemas/quantity.ts';
import { assertDetached, attach, detach } from './attachment.ts';
import { copyImage, thawAll } from './image-copy.ts';
import { type Message, type RpcHandlers, serve } from './server.ts';

const NAME = 'csi-loop.troupe.dev';
const DEFAULT_BYTES = 2 ** 30;
/** The file name suffix of snapshots, which are stored in the same directory as volumes. */
const SNAPSHOT = '.snapshot';
/** An ephemeral inline volume is created at publish time, with the `size` attribute, and deleted with its pod. */
const EPHEMERAL = 'csi.storage.k8s.io/ephemeral';
const ephemeralNameOf = ({ volumeId }: Message) => `${volumeId}.own`;

interface Settings {
  readonly data: string;
  readonly node: string;
}

const identity: RpcHandlers = {
  getPluginInfo: () => ({ name: NAME, vendorVersion: '1' }),
  getPluginCapabilities: () => ({
    capabilities: [
      { service: { type: 'CONTROLLER_SERVICE' } },
      { service: { type: 'VOLUME_ACCESSIBILITY_CONSTRAINTS' } },
      { volumeExpansion: { type: 'ONLINE' } },
    ],
  }),
  probe: () => ({}),
};

/** Validates the volume id, because it is untrusted input that becomes a file name. */
function imageOf({ data }: Settings, id: string): string {
  if (!/^[A-Za-z0-9][A-Za-z0-9.-]*$/.test(id)) throw new VolumeProblem(`${JSON.stringify(id)} is no volume`);
  return join(data, id);
}

function controller(settings: Settings): RpcHandlers {
  const topology = topologyOf(settings);
  return {
    controllerGetCapabilities: () =>
      capabilities(
        'CREATE_DELETE_VOLUME',
        'PUBLISH_UNPUBLISH_VOLUME',
        'EXPAND_VOLUME',
        'CREATE_DELETE_SNAPSHOT',
        'LIST_SNAPSHOTS',
        'CLONE_VOLUME',
      ),
    async createVolume({ name, capacityRange, volumeCapabilities, volumeContentSource: contentSource }) {
      const path = imageOf(settings, name);
      const wantedBytes = capacityRange?.requiredBytes || DEFAULT_BYTES;
      const { snapshot, volume } = contentSource ?? {};
      if (contentSource) {
        await copyImage(imageOf(settings, snapshot?.snapshotId ?? volume.volumeId), path, wantedBytes);
      } else {
        const [capability = {}] = volumeCapabilities as Message[];
        await createDiskImage(path, wantedBytes, capability.block ? undefined : fsTypeOf(capability));
      }
      const { size: capacityBytes } = await stat(path);
      return { volume: { volumeId: name, capacityBytes, contentSource, accessibleTopology: [topology] } };
    },
    async deleteVolume({ volumeId }) {
      const path = imageOf(settings, volumeId);
      await assertDetached(path);
      await releaseImage(path);
      return emptyResponse(rm(path, { force: true }));
    },
    controllerPublishVolume: ({ volumeId, nodeId }) =>
      emptyResponse(attach(imageOf(settings, volumeId), nodeId)),
    controllerUnpublishVolume: ({ volumeId, nodeId }) =>
      emptyResponse(detach(imageOf(settings, volumeId), nodeId)),
    async controllerExpandVolume({ volumeId, capacityRange }) {
      const path = imageOf(settings, volumeId);
      const capacityBytes = Math.max((await stat(path)).size, capacityRange.requiredBytes);
      await enlargeImage(path, capacityBytes);
      return { capacityBytes, nodeExpansionRequired: true };
    },
    async createSnapshot({ name, sourceVolumeId }) {
      const snapshotId = `${name}${SNAPSHOT}`;
      await copyImage(imageOf(settings, sourceVolumeId), imageOf(settings, snapshotId));
      return { snapshot: { ...(await snapshotOf(settings, snapshotId)), sourceVolumeId } };
    },
    async deleteSnapshot({ snapshotId }) {
      const path = imageOf(settings, snapshotId);
      for (const file of [path, `${path}.new`]) await rm(file, { force: true });
      return {};
    },
    async listSnapshots({ snapshotId }) {
      const ids = snapshotId ? [snapshotId] : await readdir(settings.data);
      const found = ids.filter((id: string) => id.endsWith(SNAPSHOT) && existsSync(imageOf(settings, id)));
      const snapshots = found.map((id: string) => snapshotOf(settings, id));
      return { entries: (await Promise.all(snapshots)).map((snapshot) => ({ snapshot })) };
    },
  };
}

async function snapshotOf(settings: Settings, snapshotId: string): Promise<Message> {
  const { size: sizeBytes, mtimeMs } = await stat(imageOf(settings, snapshotId));
  const creationTime = { seconds: Math.floor(mtimeMs / 1_000), nanos: Math.floor((mtimeMs % 1_000) * 1e6) };
  return { snapshotId, sizeBytes, creationTime, readyToUse: true };
}

function node(settings: Settings): RpcHandlers {
  const volumeOf = ({ volumeId, volumeCapability }: Message): NodeVolume => ({
    name: volumeId,
    source: {
      local: { path: imageOf(settings, volumeId), fsType: fsTypeOf(volumeCapability) },
    },
    isBlock: Boolean(volumeCapability?.block),
    mountOptions: volumeCapability?.mount?.mountFlags ?? [],
    accessModes: [],
  });
  return {
    nodeGetInfo: () => ({ nodeId: settings.node, accessibleTopology: topologyOf(settings) }),
    nodeGetCapabilities: () => capabilities('STAGE_UNSTAGE_VOLUME', 'EXPAND_VOLUME', 'GET_VOLUME_STATS'),
    nodeStageVolume: (request) =>
      emptyResponse(pathKind.stage(volumeOf(request), { staged: request.stagingTargetPath })),
    async nodePublishVolume(request) {
      const { stagingTargetPath: staged, targetPath: target, readonly: isReadOnly, volumeContext } = request;
      if (volumeContext[EPHEMERAL] !== 'true') {
        return emptyResponse(pathKind.publish(volumeOf(request), { staged, target }, { isReadOnly }));
      }
      const ephemeral = volumeOf({ ...request, volumeId: ephemeralNameOf(request) });
      const { size } = volumeContext;
      await createDiskImage(
        imageOf(settings, ephemeral.name),
        size ? bytesOf(size) : DEFAULT_BYTES,
        fsTypeOf(request.volumeCapability),
      );
      return emptyResponse(pathKind.stage(ephemeral, { staged: target }));
    },
    async nodeUnpublishVolume(request) {
      await pathKind.unpublish(volumeOf(request), { staged: '', target: request.targetPath });
      const ephemeral = imageOf(settings, ephemeralNameOf(request));
      await releaseImage(ephemeral);
      await rm(ephemeral, { force: true });
      return {};
    },
    async nodeUnstageVolume(request) {
      await pathKind.unstage(volumeOf(request), { staged: request.stagingTargetPath });
      // The unstage request does not indicate whether this was a block volume, so always detach the loop device.
      await releaseImage(imageOf(settings, request.volumeId));
      return {};
    },
    async nodeGetVolumeStats({ volumePath }) {
      const { blocks, bfree, bavail, bsize } = await statfs(volumePath);
      const bytes = { total: blocks * bsize, used: (blocks - bfree) * bsize, available: bavail * bsize };
      return { usage: [{ ...bytes, unit: 'BYTES' }] };
    },
    async nodeExpandVolume({ volumeId }) {
      const path = imageOf(settings, volumeId);
      const { size } = await stat(path);
      if (await growImage(path, size)) return { capacityBytes: size };
      throw new VolumeProblem('the kernel does not let its files grow while they are in use');
    },
  };
}

const fsTypeOf = (capability: Message | null) => capability?.mount?.fsType || 'ext4';

async function emptyResponse(work: Promise<void>): Promise<Message> {
  await work;
  return {};
}

const topologyOf = ({ node: name }: Settings) => ({ segments: { [`${NAME}/node`]: name } });
const capabilities = (...types: string[]) => ({ capabilities: types.map((type) => ({ rpc: { type } })) });

async function main(): Promise<void> {
  const options = {
    data: { type: 'string' },
    registry: { type: 'string' },
    node: { type: 'string' },
  } as const;
  const { values } = parseArgs({ options });
  if (!values.data || !values.registry) throw new Error('--data and --registry: directories');
  const settings = { data: resolve(values.data), node: values.node ?? hostname() };
  await mkdir(settings.data, { recursive: true, mode: 0o700 });
  await thawAll(settings.data);
  const endpoint = join(settings.data, 'csi.sock');
  const { csi, pluginregistration } = csiServices();
  await serve(endpoint, [
    [csi.v1.Identity, identity],
    [csi.v1.Controller, controller(settings)],
    [csi.v1.Node, node(settings)],
  ]);
  const registration: RpcHandlers = {
    getInfo: () => ({ type: 'CSIPlugin', name: NAME, endpoint, supportedVersions: ['1.0.0'] }),
    notifyRegistrationStatus: () => ({}),
  };
  const socket = join(resolve(values.registry), `${NAME}-reg.sock`);
  await serve(socket, [[pluginregistration.Registration, registration]]);
  const shutDown = () => rm(socket, { force: true }).then(() => process.exit(0));
  process.once('SIGTERM', shutDown).once('SIGINT', shutDown);
}

void main();
