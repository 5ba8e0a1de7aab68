// A file system that loses what was not synced, as in a power cut: ext4 on a loop device. It needs root.
import { mkdir, mkdtemp, rename, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { mount, unmount } from '../../messaging/system/mounts.ts';
import { runProgram } from '../../messaging/system/programs.ts';

export interface VolatileDisk {
  readonly path: string;
  sync(): Promise<void>;
  /** Discards the dirty pages and the open journal transaction. Every access fails until `remount`. */
  cutPower(): Promise<void>;
  /** Replays the journal. No process may have a file open. */
  remount(): Promise<void>;
  /** Gives `read` a copy of what a power cut would leave now. The disk itself stays in use. */
  readDurable<T>(read: (path: string) => Promise<T>): Promise<T>;
  remove(): Promise<void>;
}

export async function createVolatileDisk(): Promise<VolatileDisk> {
  const root = await mkdtemp(join(tmpdir(), 'troupe-disk-'));
  const [image, path] = [join(root, 'image'), join(root, 'mount')];
  const remount = async () => {
    await unmount(path);
    // A mount namespace that was created meanwhile keeps the dead file system, which the same file would mount again.
    await run('cp', '--sparse=always', image, `${image}.new`);
    await rename(`${image}.new`, image);
    // The journal is committed only when a program syncs.
    await mount('-o', 'loop,commit=600', image, path);
  };
  const readDurable = async <T>(read: (path: string) => Promise<T>) => {
    const copy = await mkdtemp(join(root, 'copy-'));
    await run('cp', '--sparse=always', image, `${copy}.image`);
    await mount('-o', 'loop', `${copy}.image`, copy);
    return read(copy).finally(() => unmount(copy));
  };
  const remove = async () => {
    await unmount(path);
    await rm(root, { recursive: true });
  };
  try {
    await mkdir(path);
    await run('truncate', '--size=4G', image);
    await run('mkfs.ext4', '-q', '-m', '0', image);
    await remount();
  } catch (error) {
    await remove();
    throw error;
  }
  // ext4 implements the shutdown ioctl of XFS. Without `-f`, it does not flush the journal.
  const cutPower = () => run('xfs_io', '-x', '-c', 'shutdown', path);
  return { path, sync: () => run('sync', '--file-system', path), cutPower, remount, readDurable, remove };
}

async function run(program: string, ...args: readonly string[]): Promise<void> {
  const { exitCode, stderr } = await runProgram(program, args);
  if (exitCode !== 0) throw new Error(`${program} failed: ${stderr.trim() || `exit code ${exitCode}`}`);
}
