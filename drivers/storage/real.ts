// The real Storage adapter. Provisioned volumes are stored in a dedicated directory, which is emptied only on request.
// Mounts are created in the node's volumes directory, where the container runtime sees them and a restarted agent finds
// them.
//
// Port names: `follow` watches the CSI drivers, `nameFor` returns this node's CSI node ID, `takeFrom` force-detaches a
// volume from lost nodes, and `isGroupKept` stands for `fsGroupChangePolicy: OnRootMismatch`.

import { mkdir, readlink, rm, statfs, symlink, unlink } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import type { References } from '../../actors/node/ports/references.ts';
import { pauseNothing } from '../../actors/node/ports/snapshot-rules.ts';
import {
  BUILT_IN_TOPOLOGY_KEYS,
  type InternalStorage,
  LOCAL_PATH,
  LOOP,
  type NodeVolume,
  type Storage,
  type VolumeStats,
  type VolumeUse,
} from '../../actors/node/ports/storage.ts';
import {
  checkProvisionRequest,
  fileSystemOf,
  unknownProvisioner,
} from '../../actors/node/ports/storage-rules.ts';
import { VolumeProblem, type Volumes } from '../../actors/node/ports/volumes.ts';
import type { Clock, Trace } from '../../messaging/ports.ts';
import { isMounted } from '../../messaging/system/mounts.ts';
import type {
  CheckRepository,
  RemoveSnapshot,
  SnapshotAnswer,
  TakeSnapshot,
} from '../../schemas/protocols/snapshot.ts';
import type {
  Expand,
  ExpandAnswer,
  Provision,
  ProvisionAnswer,
  Unprovision,
} from '../../schemas/protocols/volume.ts';
import { checkUnmounted, removeUnmounted } from '../files/real-remove-tree.ts';
import * as userPaths from '../files/real-user-paths.ts';
import { COPIES } from '../volumes/real.ts';
import { isAttachedByAttacher } from './csi/attaching.ts';
import { CsiDrivers } from './csi/drivers.ts';
import { kubeletStagingPath, kubeletTargetPath, type VolumeLocation } from './csi/kubelet.ts';
import { DriverSecrets } from './csi/secrets.ts';
import { removeSnapshot, takeSnapshot } from './csi/snapshots.ts';
import { CsiVolumes, exists } from './csi/volumes.ts';
import { fileSystemStats, reallocateDiskSpace } from './disk-space.ts';
import { moveCopyAside } from './real-copies.ts';
import { applyFsGroup, supportsFsGroup } from './real-group.ts';
import { createDiskImage, growImage, releaseImage } from './real-images.ts';
import { isSupported, nfsKind, pathKind, removeIfEmpty, type VolumeKind } from './real-kinds.ts';
import {
  checkIsOwn,
  checkReachable,
  claimRecordOf,
  dataOf,
  ensureDataFolder,
  entryOf,
  FOLDERS,
  isForeignVolume,
  PRIVATE_MODE,
  placeVolume,
  recordClaim,
  removeWorkFolders,
  syncNewVolume,
  trashOf,
} from './real-locations.ts';
import { limitDirectory, projectQuotaMount } from './real-quota.ts';
import { ResticSnapshots } from './real-snapshots/snapshots.ts';

const STAGED = 'staged';
/** Writable for any container user. */
const WORLD_WRITABLE_MODE = 0o777;

export interface RealStorageOptions {
  /** The free bytes below which the node evicts pods, for a disk of this size. Default: it evicts none. */
  readonly evictionBytes?: (diskBytes: number) => number;
  /** Has an entry for each volume that was provisioned on this node. */
  readonly directory: string;
  /** Holds the data of new volumes. Default: `directory`. */
  readonly folder?: string;
  /** The volumes directory, below which volumes are mounted. */
  readonly volumes: Volumes;
  /** Where CSI drivers register. */
  readonly registry: string;
  readonly clock: Clock;
  readonly trace: Trace;
}

/** Resolves after the existing CSI drivers are registered. */
export async function openStorage(options: RealStorageOptions): Promise<Storage> {
  const { directory } = options;
  for (const folder of FOLDERS) await mkdir(join(directory, folder), { recursive: true, mode: PRIVATE_MODE });
  await removeWorkFolders(directory).catch((error: unknown) => {
    options.trace.log('warn', 'cannot delete the temporary copy of a volume', { error: String(error) });
  });
  if (options.folder !== undefined)
    await ensureDataFolder(directory, options.folder).catch((error: Error) =>
      options.trace.log('warn', 'new volumes cannot be created', { error: error.message }),
    );
  const storage = new RealStorage(options);
  await storage.open();
  return storage;
}

const BUILT_IN = Object.keys(BUILT_IN_TOPOLOGY_KEYS);

class RealStorage implements InternalStorage {
  private readonly directory: string;
  private readonly folder: string | undefined;
  private readonly volumes: Volumes;
  private readonly trace: Trace;
  private readonly evictionBytes: RealStorageOptions['evictionBytes'];
  private readonly drivers: CsiDrivers;
  private readonly csi: CsiVolumes;
  private readonly snapshots: ResticSnapshots;
  private readonly secrets = new DriverSecrets();
  /** For each folder with local-path volumes: the mount point of its disk, if that supports project quotas. */
  private readonly quotaMounts = new Map<string, string | undefined>();
  private readonly listeners = new Set<() => void>();

  constructor({ directory, folder, volumes, registry, clock, trace, evictionBytes }: RealStorageOptions) {
    this.directory = directory;
    this.folder = folder;
    this.volumes = volumes;
    this.trace = trace;
    this.evictionBytes = evictionBytes;
    this.snapshots = new ResticSnapshots(directory, clock, evictionBytes);
    const onChange = () => {
      for (const changed of this.listeners) changed();
    };
    const kubeletRoot = dirname(volumes.absolute(STAGED));
    this.drivers = new CsiDrivers({ directory: registry, kubeletRoot, clock, trace, onChange });
    this.csi = new CsiVolumes((name) => this.drivers.byName(name), this.secrets);
  }

  async open(): Promise<void> {
    await this.drivers.open();
  }

  get provisioners(): readonly string[] {
    return [...BUILT_IN, ...this.drivers.names];
  }

  get topology(): Readonly<Record<string, string>> {
    return this.drivers.topology;
  }

  get topologyKeys(): Storage['topologyKeys'] {
    return { ...BUILT_IN_TOPOLOGY_KEYS, ...this.drivers.topologyKeys };
  }

  get volumeLimits(): Storage['volumeLimits'] {
    return this.drivers.volumeLimits;
  }

  get csiDrivers(): Storage['csiDrivers'] {
    return this.drivers.registrations;
  }

  follow(changed: () => void): () => void {
    const listener = () => changed();
    this.listeners.add(listener);
    return () => this.listeners.delete(listener);
  }

  readSecretsFrom(references: Pick<References, 'get'>): void {
    this.secrets.readFrom(references);
  }

  async provision(request: Provision): Promise<ProvisionAnswer> {
    if (this.isCsiProvisioner(request)) return this.csi.provision(request);
    const answer = await this.provisionLocal(request);
    const { name, claim } = request;
    if (claim) recordClaim(this.directory, name, `${claim.namespace}/${claim.name}`);
    return answer;
  }

  private async provisionLocal(request: Provision): Promise<ProvisionAnswer> {
    const entry = entryOf(this.directory, request);
    const { provisioner, sizeBytes } = request;
    checkProvisionRequest(request);
    const path = await placeVolume(entry, this.folder);
    const result = { done: true, capacityBytes: sizeBytes, isOnNode: true } as const;
    if (provisioner === LOOP) {
      const fsType = request.volumeMode === 'Filesystem' ? fileSystemOf(request.parameters) : undefined;
      await createDiskImage(path, sizeBytes, fsType, await this.keptBytes(path));
      await syncNewVolume(entry, path);
      return { ...result, source: { local: { path, ...(fsType && { fsType }) } } };
    }
    if (request.from && 'snapshotHandle' in request.from) {
      const limit = (empty: string) => this.limit(empty, sizeBytes, dirname(path));
      await this.snapshots
        .restore(request.from.snapshotHandle, request.secrets, path, limit)
        .catch(async (error: unknown) => {
          // The claim may move to another node, so no link to `--volume-directory` must stay.
          if (!(await userPaths.isPresent(path))) await rm(entry, { force: true });
          throw error;
        });
    } else {
      await userPaths.mkdir(path, { recursive: true });
      await userPaths.chmod(path, WORLD_WRITABLE_MODE);
      await this.limit(path, sizeBytes);
    }
    await syncNewVolume(entry, path);
    return { ...result, source: { local: { path } } };
  }

  /** The space that an image must leave free. Eviction frees no image, so pressure from one would not end. */
  private async keptBytes(image: string): Promise<number> {
    const pods = dirname(this.volumes.absolute(STAGED));
    if (
      !this.evictionBytes ||
      (await userPaths.stat(dirname(image))).dev !== (await userPaths.stat(pods)).dev
    )
      return 0;
    const { blocks, bsize } = await statfs(pods);
    return this.evictionBytes(blocks * bsize);
  }

  async unprovision(request: Unprovision): Promise<void> {
    if (this.isCsiProvisioner(request)) return this.csi.unprovision(request);
    const entry = entryOf(this.directory, request);
    await checkReachable(entry);
    const path = dataOf(entry);
    if (request.provisioner === LOOP) await releaseImage(path);
    await checkUnmounted(path);
    // Rename first, so that the volume disappears immediately even if deleting it is slow.
    const trashPath = trashOf(path);
    await userPaths.rename(path, trashPath).catch((error: NodeJS.ErrnoException) => {
      if (error.code !== 'ENOENT' && error.code !== 'ENOTEMPTY') throw error;
    });
    await removeUnmounted(trashPath);
    await removeUnmounted(path);
    for (const one of [claimRecordOf(this.directory, request.name), entry]) await rm(one, { force: true });
  }

  async expand(request: Expand, usedAt?: string): Promise<ExpandAnswer> {
    // A node finishes an external resizer's expansion without the driver's controller.
    if (this.drivers.find(request.source.csi?.driver) || this.isCsiProvisioner(request)) {
      const volume = { ...request, isBlock: request.volumeMode === 'Block' };
      const target = usedAt && this.targetOf(volume, usedAt);
      return this.csi.expand(request, { ...this.stagingPathOf(volume), ...(target && { target }) });
    }
    const path = dataOf(entryOf(this.directory, request));
    const { provisioner, sizeBytes } = request;
    if (provisioner !== LOOP) await this.limit(path, sizeBytes);
    else if (!(await growImage(path, sizeBytes, await this.keptBytes(path))))
      return { done: false, isInUse: true };
    return { done: true, capacityBytes: sizeBytes };
  }

  async snapshot(request: TakeSnapshot, pausePods = pauseNothing): Promise<SnapshotAnswer> {
    if (request.driver === LOCAL_PATH) return this.snapshots.take(request, pausePods);
    return takeSnapshot(this.drivers.byName(request.driver), request);
  }

  async unsnapshot(request: RemoveSnapshot): Promise<void> {
    if (request.driver === LOCAL_PATH) return this.snapshots.remove(request);
    await removeSnapshot(this.drivers.byName(request.driver), request);
  }

  async checkRepository(request: CheckRepository): Promise<string | undefined> {
    return this.snapshots.check(request);
  }

  async isMissingAsync(path: string): Promise<boolean> {
    return !(await userPaths.isPresent(path)) || isForeignVolume(this.directory, path);
  }

  nameFor({ source, driverSettings }: NodeVolume): string | undefined {
    const nodeId = source.csi && this.drivers.nodeIdFor(source.csi.driver as string);
    return driverSettings?.attachRequired === false ? undefined : nodeId;
  }

  needsAttacher(volume: NodeVolume): boolean {
    const { csi } = volume.source;
    return csi !== undefined && isAttachedByAttacher(this.drivers.byName(csi.driver as string), volume);
  }

  async takeFrom(lostMachines: readonly string[], volume: NodeVolume): Promise<void> {
    if (volume.source.csi) await this.csi.detachFrom(lostMachines, volume);
  }

  async stage(volume: NodeVolume): Promise<void> {
    const path = volume.source.local?.path;
    if (typeof path === 'string') await checkIsOwn(this.directory, path);
    // A retained volume can be bound to another claim.
    if (typeof path === 'string' && volume.claim) recordClaim(this.directory, basename(path), volume.claim);
    const isOwnImage =
      typeof path === 'string' && path === dataOf(join(this.directory, 'loop', basename(path)));
    if (isOwnImage && (await userPaths.isPresent(path))) await reallocateDiskSpace(path);
    // `discard` would release the space that is reserved for the image.
    const mountOptions = volume.mountOptions.filter((option) => !isOwnImage || option !== 'discard');
    if (!volume.source.csi) await this.clearMountPoint(volume, this.stagingPathOf(volume).staged);
    await this.kindOf(volume).stage({ ...volume, mountOptions }, this.stagingPathOf(volume));
  }

  async publish(volume: NodeVolume, path: string, use: VolumeUse): Promise<void> {
    const source = this.volumes.mountPoint(path);
    const target = this.targetOf(volume, path);
    if (target !== source && !(await exists(source))) {
      await mkdir(dirname(source), { recursive: true, mode: PRIVATE_MODE });
      await symlink(target, source);
    }
    if (!volume.source.csi) await this.clearMountPoint(volume, target);
    await this.kindOf(volume).publish(volume, { ...this.stagingPathOf(volume), target }, use);
    const { csi } = volume.source;
    if (csi && !(await this.isPublished(path))) {
      throw new VolumeProblem(
        `CSI driver ${csi.driver} reported success, but nothing is mounted at ${target}: ` +
          "a driver in a pod must mount the node's volumes directory with mountPropagation: Bidirectional",
      );
    }
    if (use.group === undefined || use.isReadOnly || !supportsFsGroup(volume)) return;
    await applyFsGroup(use.group, target, use.isGroupKept === true);
  }

  async isPublished(path: string): Promise<boolean> {
    const target = this.volumes.absolute(path);
    // The mount table comes first, because any access to an unreachable network volume blocks.
    if (await isMounted(target)) return true;
    if (await isMounted(await readlink(target).catch(() => target))) return true;
    // A CSI driver can also create a device node, or a symlink to its own mount.
    const resolved = await userPaths.realpath(target).catch(userPaths.whenRefused(undefined));
    return (
      resolved !== undefined &&
      ((await isMounted(resolved)) || (await userPaths.stat(resolved)).isBlockDevice())
    );
  }

  async usedBytes(volume: NodeVolume, path: string): Promise<number | undefined> {
    return (await this.stats(volume, path))?.usedBytes;
  }

  async stats(volume: NodeVolume, path: string): Promise<VolumeStats | undefined> {
    if (volume.isBlock) return undefined;
    const reported = volume.source.csi && (await this.csi.stats(volume, this.targetOf(volume, path)));
    if (reported !== undefined) return reported;
    // A volume with its own file system does not need a scan of its files.
    const { staged } = this.stagingPathOf(volume);
    if (await isMounted(staged)) return fileSystemStats(staged);
    if (this.kubeletRootOf(volume) !== undefined) return undefined;
    const shared = await fileSystemStats(this.volumes.absolute(path));
    return { ...shared, usedBytes: await this.volumes.usageBytes(path) };
  }

  async unpublish(volume: NodeVolume, path: string): Promise<void> {
    const source = this.volumes.absolute(path);
    const target = this.targetOf(volume, path);
    if (!(await this.isUnused(volume, source)))
      await this.tearDown(volume, target, () =>
        this.kindOf(volume).unpublish(volume, { ...this.stagingPathOf(volume), target }),
      );
    if (target !== source) {
      await removeIfEmpty(dirname(target));
      if (await exists(source)) await unlink(source);
    }
    // Remove the pod's directory with its last volume.
    await removeIfEmpty(dirname(source));
  }

  async unstage(volume: NodeVolume): Promise<void> {
    if (!isSupported(volume)) return;
    const at = this.stagingPathOf(volume);
    await this.tearDown(volume, at.staged, () => this.kindOf(volume).unstage(volume, at));
    if (this.kubeletRootOf(volume) !== undefined) await removeIfEmpty(dirname(at.staged));
  }

  close(): void {
    this.drivers.close();
    this.snapshots.close();
  }

  /** A CSI driver may keep its own files at a mount point, so they move only when it fails to remove them. */
  private async tearDown(volume: NodeVolume, point: string, unmount: () => Promise<void>): Promise<void> {
    try {
      await unmount();
    } catch (error) {
      if (!/not empty/i.test(String(error)) || !(await this.clearMountPoint(volume, point))) throw error;
      await unmount();
    }
  }

  /** Resolves to true if the mount point had a copy of the volume. */
  private async clearMountPoint({ name }: NodeVolume, point: string): Promise<boolean> {
    const path = await moveCopyAside(point, this.volumes.absolute(COPIES), name);
    if (path !== undefined)
      this.trace.log(
        'warn',
        'moved the files of an unused mount point aside: delete them if the volume has its data',
        { volume: name, path },
      );
    return path !== undefined;
  }

  private async limit(path: string, sizeBytes: number, folder = dirname(path)): Promise<void> {
    if (!this.quotaMounts.has(folder)) this.quotaMounts.set(folder, await projectQuotaMount(folder));
    const mountPoint = this.quotaMounts.get(folder);
    if (mountPoint !== undefined) await limitDirectory(mountPoint, path, sizeBytes);
  }

  /** Whether the provisioner is a CSI driver. Errors: UNSERVED if this node does not have it. */
  private isCsiProvisioner({ provisioner }: { provisioner: string }): boolean {
    if (!this.provisioners.includes(provisioner)) throw unknownProvisioner(provisioner);
    return !BUILT_IN.includes(provisioner);
  }

  private kindOf({ source }: NodeVolume): VolumeKind {
    if (source.local || source.hostPath) return pathKind;
    if (source.nfs) return nfsKind;
    if (source.csi) return this.csi;
    throw new VolumeProblem('volumes of this type are not supported');
  }

  /** True if there is no driver for the volume and nothing at its path, so that there is nothing to unpublish. */
  private async isUnused(volume: NodeVolume, path: string): Promise<boolean> {
    const { csi } = volume.source;
    return csi ? !this.drivers.find(csi.driver) && !(await exists(path)) : !isSupported(volume);
  }

  private kubeletRootOf({ source }: VolumeLocation): string | undefined {
    return source.csi && this.drivers.find(source.csi.driver)?.kubeletRoot;
  }

  private stagingPathOf(volume: VolumeLocation) {
    const root = this.kubeletRootOf(volume);
    return {
      staged: root ? kubeletStagingPath(root, volume) : this.volumes.absolute(`${STAGED}/${volume.name}`),
    };
  }

  /** Where the volume is mounted. If its driver expects kubelet's layout, `path` is a link to that place. */
  private targetOf(volume: VolumeLocation, path: string): string {
    const root = this.kubeletRootOf(volume);
    return root ? kubeletTargetPath(root, volume, path) : this.volumes.absolute(path);
  }
}
