// The kinds of volume that the machine itself has: directories, devices, images and NFS. Each is staged and published
// as CSI does it: what has to be mounted is mounted once, and each pod gets a mount of that.
import { lstat, mkdir, open, rmdir, stat, unlink } from 'node:fs/promises';
import { dirname } from 'node:path';
import type { MachineVolume, VolumeUse } from '../../ports/storage.ts';
import { missingPath, noOptions } from '../../ports/storage-rules.ts';
import { type HostPathType, VolumeProblem } from '../../ports/volumes.ts';
import { isMounted, mount, unmount } from '../runtime/mounts.ts';
import { checkMachinePath } from '../volumes/real-host-path.ts';
import { prepareDevice } from './real-devices.ts';
import { attachImage, checkImage, detachImage, growImage } from './real-images.ts';

const PRIVATE = 0o700;
/** What mount says when the program or the kernel's part is missing. */
const NO_CLIENT = /need a \/sbin\/mount|No such device|unknown filesystem type/;

/** Where on the machine a volume is to be: absolute paths. */
export interface StagedAt {
  readonly staged: string;
}
export interface PublishedAt extends StagedAt {
  readonly target: string;
}

/** One kind of volume. All of it may be repeated. */
export interface VolumeKind {
  stage(volume: MachineVolume, at: StagedAt): Promise<void>;
  publish(volume: MachineVolume, at: PublishedAt, use: VolumeUse): Promise<void>;
  unpublish(volume: MachineVolume, at: PublishedAt): Promise<void>;
  unstage(volume: MachineVolume, at: StagedAt): Promise<void>;
}

/** What lies at a path of the machine: used as it is, or an image or a device with files on it. */
export const pathKind: VolumeKind = {
  async stage(volume, { staged }) {
    const { path, type, fsType } = pathOf(volume);
    if (type !== undefined && volume.mountOptions.length > 0) throw noOptions();
    if (type !== undefined) await checkMachinePath(path, await wantedType(path, type));
    const make = await makeOf(volume);
    if (make === 'place') {
      if (volume.isBlock) throw new VolumeProblem(`path "${path}" is a directory, not a block device`);
      return;
    }
    if (volume.isBlock) return;
    if (!(await isMounted(staged))) {
      // A copy of an image on XFS bears the identity of the first, and is mounted beside it.
      const asImage = fsType === 'xfs' ? ['loop', 'nouuid'] : ['loop'];
      const options = [...(make === 'image' ? asImage : []), ...volume.mountOptions];
      if (make === 'image') await checkImage(path);
      else await prepareDevice(path, fsType, volume.mountOptions.includes('ro'));
      await mountAt(staged, ['-t', fsType, ...optionsOf(options), path]);
    }
    // Its files have no other time to grow.
    if (make === 'image' && fsType === 'xfs') await growImage(path, 0);
  },
  async publish(volume, { staged, target }) {
    const { path } = pathOf(volume);
    const make = await makeOf(volume);
    if (make === 'place' && !volume.isBlock) return bindWith(path, target, volume.mountOptions);
    if (!volume.isBlock) return bind(staged, target);
    return bind(make === 'image' ? await attachImage(path) : path, target);
  },
  unpublish: (_volume, { target }) => unbind(target),
  async unstage(volume, { staged }) {
    await unbind(staged);
    const { path } = pathOf(volume);
    if (volume.isBlock && (await makeOf(volume).catch(() => undefined)) === 'image') await detachImage(path);
  },
};

/** The machine's own NFS client. */
export const nfsKind: VolumeKind = {
  async stage({ source, mountOptions }, { staged }) {
    const { server, path, readOnly } = source.nfs as { server: string; path: string; readOnly?: boolean };
    if (await isMounted(staged)) return;
    const options = [...(readOnly ? ['ro'] : []), ...mountOptions];
    await mountAt(staged, ['-t', 'nfs', ...optionsOf(options), `${server}:${path}`]).catch((error: Error) => {
      if (!NO_CLIENT.test(error.message)) throw error;
      throw new VolumeProblem(
        `${error.message}; this machine has no NFS client: it needs nfs-common and kernel NFS support`,
      );
    });
  },
  // Known without a look, for which a server that is away would keep the agent waiting.
  publish: (_volume, { staged, target }) => bind(staged, target, true),
  unpublish: (_volume, { target }) => unbind(target),
  unstage: (_volume, { staged }) => unbind(staged),
};

interface MachinePath {
  readonly path: string;
  /** What a hostPath has to be. */
  readonly type: HostPathType | undefined;
  readonly fsType: string;
}

function pathOf({ source: { local, hostPath } }: MachineVolume): MachinePath {
  const { path, type = '', fsType = 'ext4' } = (local ?? hostPath ?? {}) as Record<string, string>;
  if (typeof path !== 'string' || !path.startsWith('/')) throw new VolumeProblem('path: must be absolute');
  return { path, type: hostPath && (type as HostPathType), fsType };
}

/** What a hostPath leaves open is made as a directory when it is missing, as container runtimes do it. */
async function wantedType(path: string, type: HostPathType): Promise<HostPathType> {
  const isMissing = type === '' && (await stat(path).catch(() => undefined)) === undefined;
  return isMissing ? 'DirectoryOrCreate' : type;
}

/** `place`: pods get what is there, as it is. */
async function makeOf(volume: MachineVolume): Promise<'place' | 'device' | 'image'> {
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

/** What `mount` does not do is for users to read: an option that is unknown, a server that is away. */
async function mountAt(point: string, args: readonly string[]): Promise<void> {
  await mkdir(point, { recursive: true, mode: PRIVATE });
  await mount(...args, point).catch((error: Error) => {
    throw new VolumeProblem(error.message, { cause: error });
  });
}

/** Shows a directory or a device at another place. */
async function bind(source: string, target: string, isDirectory?: boolean): Promise<void> {
  if (await isMounted(target)) return;
  await mkdir(dirname(target), { recursive: true, mode: PRIVATE });
  if (isDirectory ?? (await stat(source)).isDirectory())
    await mkdir(target, { recursive: true, mode: PRIVATE });
  else await (await open(target, 'a', 0o600)).close();
  await mount('--bind', source, target);
}

/** A directory has no mount of its own that could bear the options. */
async function bindWith(directory: string, target: string, options: readonly string[]): Promise<void> {
  await bind(directory, target);
  if (options.length === 0) return;
  await mount('-o', ['remount', 'bind', ...options].join(','), target).catch((error: Error) => {
    throw new VolumeProblem(error.message, { cause: error });
  });
}

/** Takes a mount away, and then the place where it was: only ever one that is empty. */
export async function unbind(target: string): Promise<void> {
  await unmount(target);
  const left = await lstat(target).catch((error: NodeJS.ErrnoException) => {
    if (error.code === 'ENOENT') return undefined;
    throw error;
  });
  if (left?.isDirectory()) await rmdir(target);
  else if (left?.isFile() && left.size === 0) await unlink(target);
}
