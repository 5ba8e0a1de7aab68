// The real Volumes adapter, rooted in a directory. The directory is bind-mounted on itself with shared propagation, so
// that the agent and a container runtime in another mount namespace see each other's mounts, and the mounts outlive the
// agent. `memory` is a tmpfs for data that must never be written to disk.
import { constants } from 'node:fs';
import {
  chmod,
  chown,
  lstat,
  mkdir,
  open,
  readdir,
  readFile,
  realpath,
  rename,
  rm,
  writeFile,
} from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { directoryMode } from '../../actors/node/ports/volume-ownership.ts';
import {
  type HostPathType,
  IN_MEMORY,
  type Owner,
  type Payload,
  VolumeProblem,
  type Volumes,
} from '../../actors/node/ports/volumes.ts';
import { isMounted, mount, mountsBelow, unmountAll } from '../../messaging/system/mounts.ts';
import { listenerOf } from '../../messaging/system/processes.ts';
import { checkPath } from '../files/paths.ts';
import { removeLocalTree } from '../files/real-remove-tree.ts';
import { runOnPath } from '../files/real-shares.ts';
import { type FileSystem, stat, withFileSystem } from '../files/real-user-paths.ts';
import { ensureHostPath } from './real-host-path.ts';
import { type KubeletDirectories, KubeletPaths } from './real-kubelet-paths.ts';
import { openSubPath } from './real-subpath.ts';
import { publishTree } from './real-tree.ts';

const PRIVATE_MODE = 0o700;

/**
 * Opens the directory, creating and mounting it if needed. Requires root, and passes system errors through. An existing
 * runtime that listens on `socket` may not see the mounts; volumes that need them are then rejected. With
 * `kubelet`, host paths of kubelet's directories are mapped to these and to the volumes directory.
 */
export async function openVolumes(
  directory: string,
  socket?: string,
  kubelet?: Omit<KubeletDirectories, 'volumes'>,
): Promise<Volumes> {
  await mkdir(directory, { recursive: true, mode: PRIVATE_MODE });
  const root = await realpath(directory);
  await chmod(root, PRIVATE_MODE);
  if (!(await isMounted(root))) await mount('--bind', root, root);
  await mount('--make-shared', root);
  await new RealVolumes(root, true).mountMemory(IN_MEMORY, { mode: PRIVATE_MODE });
  const runtime = socket === undefined ? undefined : listenerOf(socket);
  const isSeen = runtime === undefined || (await mountsBelow(root, runtime)).includes(join(root, IN_MEMORY));
  const hostPaths = kubelet && new KubeletPaths({ ...kubelet, volumes: root });
  await hostPaths?.create();
  return new RealVolumes(root, isSeen, hostPaths);
}

/** The folder for what a file backup has left in the mount points of persistent volumes. */
export const COPIES = 'copies';

/** Unmounts and removes the directory, except for any {@link COPIES}: they may be the only ones. Idempotent. */
export async function removeVolumes(directory: string): Promise<void> {
  const root = await realpath(directory).catch(() => undefined);
  if (root === undefined) return;
  await unmountAll(root);
  const hasCopies = (await readdir(join(root, COPIES)).catch(whenMissing([]))).length > 0;
  if (!hasCopies) return removeLocalTree(root);
  for (const name of await readdir(root)) if (name !== COPIES) await removeLocalTree(join(root, name));
}

/** Unmounts the directory and all that is in it, so that it keeps what a reboot keeps. Idempotent. */
export async function unmountVolumes(directory: string): Promise<void> {
  const root = await realpath(directory).catch(() => undefined);
  if (root !== undefined) await unmountAll(root);
}

class RealVolumes implements Volumes {
  private readonly root: string;
  /** Whether the runtime sees the mounts in this directory. */
  readonly isSeen: boolean;
  readonly hostPaths: KubeletPaths | undefined;

  constructor(root: string, isSeen: boolean, hostPaths?: KubeletPaths) {
    this.hostPaths = hostPaths;
    this.root = root;
    this.isSeen = isSeen;
  }

  absolute(path: string): string {
    return join(this.root, checkPath(path));
  }

  mountPoint(path: string): string {
    this.assertMountsVisible();
    return this.absolute(path);
  }

  async makeDirectory(path: string, { mode, group }: Owner): Promise<boolean> {
    const target = this.absolute(path);
    if (path.startsWith(`${IN_MEMORY}/`)) this.assertMountsVisible();
    // Lists the parent, because a container can have mounted a share on the directory itself.
    const siblings = await readdir(dirname(target), { withFileTypes: true }).catch(whenMissing([]));
    if (siblings.some((one) => one.name === basename(target) && one.isDirectory())) return false;
    await mkdir(dirname(target), { recursive: true, mode: PRIVATE_MODE });
    // Prepare the directory under a temporary name, so that a crash cannot leave it with the wrong mode.
    const created = `${target}.new`;
    await rm(created, { recursive: true, force: true });
    await mkdir(created, { mode: PRIVATE_MODE });
    if (group !== undefined) await chown(created, 0, group);
    await chmod(created, directoryMode(mode, group));
    await rename(created, target);
    return true;
  }

  async mountMemory(path: string, owner: Owner, sizeBytes?: number): Promise<boolean> {
    const target = this.absolute(path);
    this.assertMountsVisible();
    if (await isMounted(target)) return false;
    // A file backup has what was in memory, such as Secrets. Under the new mount, it would stay on disk unseen.
    await this.remove(path);
    await mkdir(target, { recursive: true, mode: PRIVATE_MODE });
    const { mode, group } = owner;
    const options = [`mode=${directoryMode(mode, group).toString(8)}`];
    if (group !== undefined) options.push(`gid=${group}`);
    if (sizeBytes !== undefined) options.push(`size=${sizeBytes}`);
    await mount('-t', 'tmpfs', '-o', options.join(','), 'tmpfs', target);
    return true;
  }

  async writeFile(path: string, content: Uint8Array, mode: number): Promise<void> {
    const target = this.absolute(path);
    await mkdir(dirname(target), { recursive: true, mode: PRIVATE_MODE });
    const { O_WRONLY, O_CREAT, O_TRUNC, O_NOFOLLOW } = constants;
    const file = await open(target, O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW, mode);
    try {
      await file.chmod(mode);
      await writeFile(file, content);
    } finally {
      await file.close();
    }
  }

  publish(path: string, payload: Payload, group?: number, mountPoints?: readonly string[]): Promise<boolean> {
    return publishTree(this.absolute(path), payload, group, mountPoints);
  }

  async createMountPoint(path: string, source: string): Promise<void> {
    const target = this.absolute(path);
    if (await lstat(target).catch(whenMissing(undefined))) return;
    // The runtime creates a missing hostPath as a directory.
    const isFile = (await stat(source).catch(whenMissing(undefined)))?.isDirectory() === false;
    await this.makeParents(path);
    if (isFile) await writeFile(target, '', { flag: 'a' });
    else await mkdir(target, { recursive: true });
  }

  /** Creates parent directories that every container user can read, regardless of the agent's umask. */
  private async makeParents(path: string): Promise<void> {
    const parent = dirname(this.absolute(path));
    const first = await mkdir(parent, { recursive: true });
    for (let created = parent; first && created.startsWith(first); created = dirname(created))
      await chmod(created, 0o755);
  }

  async bind(source: string, subPath: string, target: string): Promise<string> {
    const destination = this.absolute(target);
    this.assertMountsVisible();
    await withFileSystem(join(source, subPath), async (files) => {
      const fd = await openSubPath(files, source, subPath);
      try {
        if (!(await bindOpenFile(files, fd, destination)))
          throw new VolumeProblem(`subPath "${subPath}" changed while it was being mounted`);
      } finally {
        await files.call('close', fd);
      }
    });
    return destination;
  }

  checkHostPath(path: string, type: HostPathType): Promise<void> {
    return ensureHostPath(this.hostPaths?.resolve(path) ?? path, type);
  }

  async readTail(path: string, maxBytes: number): Promise<Uint8Array> {
    const flags = constants.O_RDONLY | constants.O_NOFOLLOW;
    const file = await open(this.absolute(path), flags).catch(whenMissing(undefined));
    if (!file) return new Uint8Array(0);
    try {
      const { size } = await file.stat();
      const length = Math.min(size, maxBytes);
      const { buffer, bytesRead } = await file.read(Buffer.alloc(length), 0, length, size - length);
      return buffer.subarray(0, bytesRead);
    } finally {
      await file.close();
    }
  }

  async readMachine(path: string): Promise<Uint8Array | undefined> {
    return readFile(path).catch(whenMissing(undefined));
  }

  /** Counts like du: allocated blocks, each file once, skipping files that are deleted during the scan. */
  async usageBytes(path: string): Promise<number> {
    const target = this.absolute(path);
    // A container can mount a share inside its volume, and du would ask it for its device.
    const hasMounts = (await mountsBelow(target)).some((point) => point !== target);
    const du = ['du', '-sx', '--block-size=1', '--', target];
    const [program, ...args] = hasMounts ? withoutInnerMounts(target, du) : du;
    const { stdout, stderr, exitCode } = await runOnPath(target, program!, args);
    const bytes = Number.parseInt(stdout, 10);
    if (Number.isSafeInteger(bytes)) return bytes;
    if (!(await stat(target).catch(whenMissing(undefined)))) return 0;
    // A killed du prints nothing, which must not be read as 0.
    throw new Error(`du failed: ${stderr.trim() || `exit code ${exitCode}`}`);
  }

  async list(path: string): Promise<string[]> {
    return (await readdir(this.absolute(path)).catch(whenMissing([]))).sort();
  }

  /** Throws if the runtime cannot see the mounts, because a container would get an empty directory. */
  private assertMountsVisible(): void {
    if (this.isSeen) return;
    throw new VolumeProblem(
      `the container runtime cannot see mounts under ${this.root}: start it ` +
        'in a mount namespace to which they propagate',
    );
  }

  async remove(path: string): Promise<void> {
    const target = this.absolute(path);
    await unmountAll(target);
    await removeLocalTree(target);
  }
}

/** Returns false, and leaves nothing mounted, if the mount turns out to be of another file. */
async function bindOpenFile(files: FileSystem, fd: number, destination: string): Promise<boolean> {
  const expected = await files.call('fstat', fd);
  await unmountAll(destination);
  await mkdir(dirname(destination), { recursive: true, mode: PRIVATE_MODE });
  await removeLocalTree(destination);
  if (expected.isDirectory()) await mkdir(destination, { mode: PRIVATE_MODE });
  else await writeFile(destination, '', { mode: 0o600 });
  // Canonicalizing would turn the file descriptor back into a path that a container can redirect.
  await mount('--no-canonicalize', '--bind', files.pathOf(fd), destination);
  const actual = await files.call('stat', destination);
  const isSame = actual.ino === expected.ino && actual.dev === expected.dev;
  if (!isSame) await unmountAll(destination);
  return isSame;
}

/** Gives the command a mount namespace in which a bind mount of the directory covers the mounts inside it. */
function withoutInnerMounts(directory: string, command: readonly string[]): string[] {
  const script = 'mount -n --bind "$0" "$0" && exec "$@"';
  return ['unshare', '--mount', '--propagation', 'slave', 'sh', '-c', script, directory, ...command];
}

function whenMissing<T>(value: T): (error: NodeJS.ErrnoException) => T {
  return (error) => {
    if (error.code === 'ENOENT' || error.code === 'ENOTDIR') return value;
    throw error;
  };
}
