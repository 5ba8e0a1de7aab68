// The real Storage adapter. Provisioned volumes are stored in a dedicated directory, which is emptied only on request.
// Mounts are created in the node's volumes directory, where the container runtime sees them and a restarted agent finds
// them.
import { existsSync, readdirSync } from 'node:fs';
import { chmod, mkdir, realpath, rename, rmdir, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { Clock, Trace } from '../../../../messaging/ports.ts';
import type { RemoveSnapshot, SnapshotAnswer, TakeSnapshot } from '../../../../schemas/protocols/snapshot.ts';
import type {
  Expand,
  ExpandAnswer,
  Provision,
  ProvisionAnswer,
  Unprovision,
} from '../../../../schemas/protocols/volume.ts';
import type { References } from '../../ports/references.ts';
import { LOOP, type MachineVolume, ON_THIS_NODE, type Storage, type VolumeUse } from '../../ports/storage.ts';
import { checkOrder, fileSystemOf, unknownProvisioner } from '../../ports/storage-rules.ts';
import { VolumeProblem, type Volumes } from '../../ports/volumes.ts';
import { checkPath } from '../files/paths.ts';
import { checkUnmounted, isMounted, removeUnmounted } from '../runtime/mounts.ts';
import { runProgram } from '../runtime/programs.ts';
import { CsiDrivers } from './csi/drivers.ts';
import { DriverSecrets } from './csi/secrets.ts';
import { removeSnapshot, takeSnapshot } from './csi/snapshots.ts';
import { CsiVolumes } from './csi/volumes.ts';
import { shareWith } from './real-group.ts';
import { forgetImage, growImage, makeImage } from './real-images.ts';
import { nfsKind, pathKind, type VolumeKind } from './real-kinds.ts';
import { countingMount, limitDirectory } from './real-quota.ts';
import { regainRoom } from './real-room.ts';

const STAGED = 'staged';
const PRIVATE = 0o700;
/** Writable for any container user. */
const OPEN = 0o777;

export interface RealStorageOptions {
  /** Holds the data of the volumes provisioned on this node. */
  readonly directory: string;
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
  for (const folder of FOLDERS) await mkdir(join(directory, folder), { recursive: true, mode: PRIVATE });
  const storage = new RealStorage(options);
  await storage.open();
  return storage;
}

const BUILT_IN = Object.keys(ON_THIS_NODE);
const FOLDERS = ['local-path', 'loop'];

/** Lists the volumes that were provisioned in this directory. */
export function madeVolumes(directory: string): string[] {
  const names = (folder: string) => {
    const at = join(directory, folder);
    return existsSync(at) ? readdirSync(at) : [];
  };
  return FOLDERS.flatMap(names).filter((name) => !name.startsWith('.'));
}

/** Throws if something is mounted inside a volume that was provisioned in this directory. */
export async function checkVolumesUnmounted(directory: string): Promise<void> {
  const folder = join(directory, 'local-path');
  for (const name of existsSync(folder) ? readdirSync(folder) : []) await checkUnmounted(join(folder, name));
}

class RealStorage implements Storage {
  private readonly directory: string;
  private readonly volumes: Volumes;
  private readonly drivers: CsiDrivers;
  private readonly csi: CsiVolumes;
  private readonly secrets = new DriverSecrets();
  /** The mount point of the disk with local-path volumes, if it supports project quotas. */
  private counting: Promise<string | undefined> | undefined;
  private readonly followers = new Set<() => void>();

  constructor({ directory, volumes, registry, clock, trace }: RealStorageOptions) {
    this.directory = directory;
    this.volumes = volumes;
    const onChange = () => {
      for (const changed of this.followers) changed();
    };
    this.drivers = new CsiDrivers({ directory: registry, clock, trace, onChange });
    this.csi = new CsiVolumes((name) => this.drivers.named(name), this.secrets);
  }

  open(): Promise<void> {
    return this.drivers.open();
  }

  get provisioners(): readonly string[] {
    return [...BUILT_IN, ...this.drivers.names];
  }

  get topology(): Readonly<Record<string, string>> {
    return this.drivers.topology;
  }

  get topologyKeys(): Storage['topologyKeys'] {
    return { ...ON_THIS_NODE, ...this.drivers.topologyKeys };
  }

  get volumeLimits(): Storage['volumeLimits'] {
    return this.drivers.volumeLimits;
  }

  follow(changed: () => void): () => void {
    const follower = () => changed();
    this.followers.add(follower);
    return () => this.followers.delete(follower);
  }

  readSecretsFrom(references: Pick<References, 'get'>): void {
    this.secrets.readFrom(references);
  }

  async provision(order: Provision): Promise<ProvisionAnswer> {
    if (this.isOfDriver(order)) return this.csi.provision(order);
    const path = this.pathOf(order);
    const { provisioner, sizeBytes } = order;
    checkOrder(order);
    const made = { done: true, capacityBytes: sizeBytes, isOnNode: true } as const;
    if (provisioner === LOOP) {
      const fsType = order.volumeMode === 'Filesystem' ? fileSystemOf(order.parameters) : undefined;
      await makeImage(path, sizeBytes, fsType);
      return { ...made, source: { local: { path, ...(fsType && { fsType }) } } };
    }
    await mkdir(path, { recursive: true });
    await chmod(path, OPEN);
    await this.limit(path, sizeBytes);
    return { ...made, source: { local: { path } } };
  }

  async unprovision(order: Unprovision): Promise<void> {
    if (this.isOfDriver(order)) return this.csi.unprovision(order);
    const path = this.pathOf(order);
    if (order.provisioner === LOOP) await forgetImage(path);
    await checkUnmounted(path);
    // Rename first, so that the volume disappears immediately even if deleting it is slow.
    const gone = join(dirname(path), `.gone-${order.name}`);
    await rename(path, gone).catch((error: NodeJS.ErrnoException) => {
      if (error.code !== 'ENOENT' && error.code !== 'ENOTEMPTY') throw error;
    });
    await removeUnmounted(gone);
    await removeUnmounted(path);
  }

  async expand(order: Expand, usedAt?: string): Promise<ExpandAnswer> {
    if (this.isOfDriver(order)) {
      const target = usedAt && this.volumes.absolute(usedAt);
      return this.csi.expand(order, { ...this.placeOf(order), ...(target && { target }) });
    }
    const path = this.pathOf(order);
    const { provisioner, sizeBytes } = order;
    if (provisioner !== LOOP) await this.limit(path, sizeBytes);
    else if (!(await growImage(path, sizeBytes))) return { done: false, isInUse: true };
    return { done: true, capacityBytes: sizeBytes };
  }

  async snapshot(order: TakeSnapshot): Promise<SnapshotAnswer> {
    return takeSnapshot(this.drivers.named(order.driver), order);
  }

  async unsnapshot(order: RemoveSnapshot): Promise<void> {
    await removeSnapshot(this.drivers.named(order.driver), order);
  }

  nameFor({ source }: MachineVolume): string | undefined {
    return source.csi && this.drivers.machineFor(source.csi.driver as string);
  }

  async takeFrom(lostMachines: readonly string[], volume: MachineVolume): Promise<void> {
    if (volume.source.csi) await this.csi.takeFrom(lostMachines, volume);
  }

  async stage(volume: MachineVolume): Promise<void> {
    const path = volume.source.local?.path;
    const isOwnImage = typeof path === 'string' && dirname(path) === join(this.directory, 'loop');
    if (isOwnImage && existsSync(path)) await regainRoom(path);
    // `discard` would release the space that is reserved for the image.
    const mountOptions = volume.mountOptions.filter((option) => !isOwnImage || option !== 'discard');
    await this.kindOf(volume).stage({ ...volume, mountOptions }, this.placeOf(volume));
  }

  async publish(volume: MachineVolume, path: string, use: VolumeUse): Promise<void> {
    const target = this.volumes.mountPoint(path);
    await this.kindOf(volume).publish(volume, { ...this.placeOf(volume), target }, use);
    const { csi } = volume.source;
    if (csi && !(await this.isPublished(path))) {
      throw new VolumeProblem(
        `CSI driver ${csi.driver} reported success, but nothing is mounted at ${target}: ` +
          "a driver in a pod must mount the node's volumes directory with mountPropagation: Bidirectional",
      );
    }
    if (use.group === undefined || use.isReadOnly || !takesGroup(volume)) return;
    await shareWith(use.group, target, use.isGroupKept === true);
  }

  async isPublished(path: string): Promise<boolean> {
    const target = this.volumes.absolute(path);
    // The mount table comes first, because any access to an unreachable network volume blocks.
    if (await isMounted(target)) return true;
    // A CSI driver can also create a device node, or a symlink to its own mount.
    const resolved = await realpath(target).catch(() => undefined);
    return resolved !== undefined && ((await isMounted(resolved)) || (await stat(resolved)).isBlockDevice());
  }

  async usedBytes(volume: MachineVolume, path: string): Promise<number | undefined> {
    if (volume.isBlock) return undefined;
    const told = volume.source.csi && (await this.csi.usedBytes(volume, this.volumes.absolute(path)));
    if (told !== undefined) return told;
    // A volume with its own file system does not need a scan of its files.
    const { staged } = this.placeOf(volume);
    return (await isMounted(staged)) ? usedOf(staged) : this.volumes.usageBytes(path);
  }

  async unpublish(volume: MachineVolume, path: string): Promise<void> {
    const target = this.volumes.absolute(path);
    await this.kindOf(volume).unpublish(volume, { ...this.placeOf(volume), target });
    // Remove the pod's directory with its last volume.
    await rmdir(dirname(target)).catch((error: NodeJS.ErrnoException) => {
      if (error.code !== 'ENOTEMPTY' && error.code !== 'ENOENT') throw error;
    });
  }

  unstage(volume: MachineVolume): Promise<void> {
    return this.kindOf(volume).unstage(volume, this.placeOf(volume));
  }

  close(): void {
    this.drivers.close();
  }

  private async limit(path: string, sizeBytes: number): Promise<void> {
    this.counting ??= countingMount(this.directory);
    const mountPoint = await this.counting;
    if (mountPoint !== undefined) await limitDirectory(mountPoint, path, sizeBytes);
  }

  /** Whether the provisioner is a CSI driver. Errors: UNSERVED if this node does not have it. */
  private isOfDriver({ provisioner }: { provisioner: string }): boolean {
    if (!this.provisioners.includes(provisioner)) throw unknownProvisioner(provisioner);
    return !BUILT_IN.includes(provisioner);
  }

  private kindOf({ source }: MachineVolume): VolumeKind {
    if (source.local || source.hostPath) return pathKind;
    if (source.nfs) return nfsKind;
    if (source.csi) return this.csi;
    throw new VolumeProblem('volumes of this type are not supported');
  }

  private placeOf({ name }: { name: string }) {
    return { staged: this.volumes.absolute(`${STAGED}/${name}`) };
  }

  private pathOf({ name, provisioner }: { name: string; provisioner: string }): string {
    checkPath(name);
    if (name.includes('/')) throw new VolumeProblem(`${name} is not a valid volume name`);
    return join(this.directory, provisioner === LOOP ? `loop/${name}` : `local-path/${name}`);
  }
}

/** Uses df(1), because a child process can be killed if a network server is unreachable. */
async function usedOf(mountPoint: string): Promise<number | undefined> {
  const { stdout } = await runProgram('df', ['--block-size=1', '--output=used', mountPoint]);
  const usedBytes = Number(stdout.split('\n')[1]);
  return usedBytes > 0 ? usedBytes : undefined;
}

/** As in Kubernetes, `fsGroup` does not apply to shared volumes. */
function takesGroup({ source, isBlock, accessModes }: MachineVolume): boolean {
  const { hostPath, nfs, csi } = source;
  if (isBlock || hostPath || nfs) return false;
  return !csi || (csi.fsType !== undefined && !accessModes.some((mode) => mode.endsWith('Many')));
}
