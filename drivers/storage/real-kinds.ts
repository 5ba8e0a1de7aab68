// The built-in volume types: directories, devices, images and NFS. They follow the CSI model: a volume is mounted once
// when it is staged, and bind-mounted into each pod when it is published.
import { lstat, mkdir, open, rmdir, unlink } from 'node:fs/promises';
import { dirname } from 'node:path';
import type { NodeVolume, VolumeUse } from '../../actors/node/ports/storage.ts';
import { missingPath, mountOptionsUnsupported } from '../../actors/node/ports/storage-rules.ts';
import { type HostPathType, VolumeProblem } from '../../actors/node/ports/volumes.ts';
import { isMounted, mount, unmount, unmountAll } from '../../messaging/system/mounts.ts';
import { checkAnswers, isAnswering, isOnDevice, shareOf } from '../files/real-shares.ts';
import { isPresent, stat } from '../files/real-user-paths.ts';
import { ensureHostPath } from '../volumes/real-host-path.ts';
import { prepareDevice } from './real-devices.ts';
import { attachImage, checkImage, detachImage, growImage } from './real-images.ts';

const PRIVATE_MODE = 0o700;
/** The errors of mount(8) when the NFS helper or kernel support is missing. */
const NO_NFS_CLIENT = /need a \/sbin\/mount|No such device|unknown filesystem type/;

/** The absolute paths of a volume on the computer. */
export interface StagedAt {
  readonly staged: string;
}
export interface PublishedAt extends StagedAt {
  readonly target: string;
}

/** One type of volume. All operations are idempotent. */
export interface VolumeKind {
  stage(volume: NodeVolume, at: StagedAt): Promise<void>;
  publish(volume: NodeVolume, at: PublishedAt, use: VolumeUse): Promise<void>;
  unpublish(volume: NodeVolume, at: PublishedAt): Promise<void>;
  unstage(volume: NodeVolume, at: StagedAt): Promise<void>;
}

/**
 * Volumes at a path on the computer: used directly, or mounted if the path is an image or a device with a file system.
 */
export const pathKind: VolumeKind = {
  async stage(volume, { staged }) {
    const { path, type, fsType } = pathOf(volume);
    if (type !== undefined && volume.mountOptions.length > 0) throw mountOptionsUnsupported();
    if (type !== undefined) await ensureHostPath(path, await effectiveHostPathType(path, type));
    else await checkAnswers(path);
    const backing = await backingTypeOf(volume);
    if (backing === 'place') {
      if (volume.isBlock) throw new VolumeProblem(`path "${path}" is a directory, not a block device`);
      return;
    }
    if (volume.isBlock) return;
    if (!(await isMounted(staged))) {
      // A copy of an XFS image has the same UUID as the original, and both can be mounted at once.
      const asImage = fsType === 'xfs' ? ['loop', 'nouuid'] : ['loop'];
      const options = [...(backing === 'image' ? asImage : []), ...volume.mountOptions];
      if (backing === 'image') await checkImage(path);
      else await prepareDevice(path, fsType, volume.mountOptions.includes('ro'));
      await mountAt(staged, ['-t', fsType, ...optionsOf(options), path]);
    }
    // XFS can grow only while it is mounted.
    if (backing === 'image' && fsType === 'xfs') await growImage(path, 0);
  },
  async publish(volume, { staged, target }) {
    const { path } = pathOf(volume);
    const backing = await backingTypeOf(volume);
    if (backing === 'place' && !volume.isBlock) return bindWithOptions(path, target, volume.mountOptions);
    if (!volume.isBlock) return bind(staged, target);
    return bind(backing === 'image' ? await attachImage(path) : path, target);
  },
  unpublish: (_volume, { target }) => unbind(target),
  async unstage(volume, { staged }) {
    await unbind(staged);
    const { path } = pathOf(volume);
    if (volume.isBlock && (await backingTypeOf(volume).catch(() => undefined)) === 'image')
      await detachImage(path);
  },
};

/** NFS volumes, mounted with the computer's NFS client. */
export const nfsKind: VolumeKind = {
  async stage({ source, mountOptions }, { staged }) {
    const { server, path, readOnly } = source.nfs as { server: string; path: string; readOnly?: boolean };
    if (await isMounted(staged)) return;
    const options = [...(readOnly ? ['ro'] : []), ...mountOptions];
    await mountAt(staged, ['-t', 'nfs', ...optionsOf(options), `${server}:${path}`]).catch((error: Error) => {
      if (!NO_NFS_CLIENT.test(error.message)) throw error;
      throw new VolumeProblem(
        `${error.message}; this machine has no NFS client: it needs nfs-common and kernel NFS support`,
      );
    });
  },
  async publish(_volume, { staged, target }) {
    await checkAnswers(staged);
    await bind(staged, target, true);
  },
  unpublish: (_volume, { target }) => unbind(target),
  unstage: (_volume, { staged }) => unbind(staged),
};

interface ComputerPath {
  readonly path: string;
  /** The required type of a hostPath. */
  readonly type: HostPathType | undefined;
  readonly fsType: string;
}

function pathOf({ source: { local, hostPath } }: NodeVolume): ComputerPath {
  const { path, type = '', fsType = 'ext4' } = (local ?? hostPath ?? {}) as Record<string, string>;
  if (typeof path !== 'string' || !path.startsWith('/')) throw new VolumeProblem('path: must be absolute');
  return { path, type: hostPath && (type as HostPathType), fsType };
}

/** A missing hostPath without a type is created as a directory, as container runtimes do. */
async function effectiveHostPathType(path: string, type: HostPathType): Promise<HostPathType> {
  const isMissing = type === '' && !(await isPresent(path));
  return isMissing ? 'DirectoryOrCreate' : type;
}

/** Classifies the volume's path. `place` means that pods get the path as it is. */
async function backingTypeOf(volume: NodeVolume): Promise<'place' | 'device' | 'image'> {
  const { path, type } = pathOf(volume);
  const found = await stat(path).catch((error: NodeJS.ErrnoException) => {
    throw error.code === 'ENOENT' ? missingPath(path) : error;
  });
  if (found.isDirectory() || (type !== undefined && !volume.isBlock)) return 'place';
  if (found.isBlockDevice()) return 'device';
  if (found.isFile()) return 'image';
  throw new VolumeProblem(`path "${path}" is not a directory, block device or image`);
}

const optionsOf = (options: readonly string[]) => (options.length === 0 ? [] : ['-o', options.join(',')]);

/** Reports mount failures to the user, such as an unknown option or an unreachable server. */
async function mountAt(point: string, args: readonly string[]): Promise<void> {
  await mkdir(point, { recursive: true, mode: PRIVATE_MODE });
  await mount(...args, point).catch((error: Error) => {
    throw new VolumeProblem(error.message, { cause: error });
  });
}

/** Bind-mounts a directory or a device. */
async function bind(source: string, target: string, isDirectory?: boolean): Promise<void> {
  if (await isMounted(target)) return;
  await mkdir(dirname(target), { recursive: true, mode: PRIVATE_MODE });
  if (isDirectory ?? (await stat(source)).isDirectory())
    await mkdir(target, { recursive: true, mode: PRIVATE_MODE });
  else await (await open(target, 'a', 0o600)).close();
  await mount('--bind', source, target);
}

/** Applies the options to the bind mount, because a plain directory has no mount of its own. */
async function bindWithOptions(directory: string, target: string, options: readonly string[]): Promise<void> {
  await bind(directory, target);
  if (options.length === 0) return;
  await mount('-o', ['remount', 'bind', ...options].join(','), target).catch((error: Error) => {
    throw new VolumeProblem(error.message, { cause: error });
  });
}

/** Unmounts the target and removes the mount point if it is empty. */
export async function unbind(target: string): Promise<void> {
  const share = await shareOf(target);
  // A blocked call keeps a hung share busy. A disk must be flushed before another node gets it, so it is waited for.
  const isHung = share?.point === target && !isOnDevice(share) && !(await isAnswering(share, target));
  await (isHung ? unmountAll(target) : unmount(target));
  const leftover = await lstat(target).catch((error: NodeJS.ErrnoException) => {
    if (error.code === 'ENOENT') return undefined;
    throw error;
  });
  if (leftover?.isDirectory()) await rmdir(target);
  else if (leftover?.isFile() && leftover.size === 0) await unlink(target);
}

export function isSupported({ source }: NodeVolume): boolean {
  return (source.local ?? source.hostPath ?? source.nfs ?? source.csi) !== undefined;
}

export async function removeIfEmpty(directory: string): Promise<void> {
  await rmdir(directory).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== 'ENOTEMPTY' && error.code !== 'ENOENT') throw error;
  });
}
