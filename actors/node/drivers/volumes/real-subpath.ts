// Resolves a subPath one component at a time, so that a container that can write to the volume cannot redirect it
// outside. Each step opens one name relative to an open directory handle, without following symbolic links. Links are
// read and resolved the same way, and `..` cannot leave the volume. The result stays open until it is mounted, so
// replacing a directory with a link in the meantime has no effect.
import { constants } from 'node:fs';
import { type FileHandle, mkdir, open, readlink } from 'node:fs/promises';
import { join } from 'node:path';
import { partsOf } from '../../ports/volume-paths.ts';
import { VolumeProblem } from '../../ports/volumes.ts';

/** Linux's flag for opening a path without read access. Node has no constant for it. */
const O_PATH = 0o10000000;
const FLAGS = O_PATH | constants.O_NOFOLLOW;
const MOST_LINKS = 40;

/** Returns a path to an open file that stays valid if the file is renamed. */
export const heldPath = (handle: FileHandle): string => `/proc/self/fd/${handle.fd}`;

/**
 * Opens the file or directory at `subPath` of the volume. Missing directories are created with their parent's mode and
 * owner.
 */
export async function holdSubPath(volume: string, subPath: string): Promise<FileHandle> {
  const walk = new Walk(subPath);
  try {
    await walk.begin(volume);
    await walk.go(partsOf(subPath));
    return walk.take();
  } finally {
    await walk.close();
  }
}

class Walk {
  private readonly subPath: string;
  /** The open handles from the volume root to the current position. */
  private readonly way: FileHandle[] = [];
  private links = 0;

  constructor(subPath: string) {
    this.subPath = subPath;
  }

  async begin(volume: string): Promise<void> {
    this.way.push(await open(volume, O_PATH));
  }

  async go(parts: readonly string[]): Promise<void> {
    const waiting = [...parts];
    for (let name = waiting.shift(); name !== undefined; name = waiting.shift()) {
      if (name === '' || name === '.') continue;
      if (name === '..') await this.up();
      else waiting.unshift(...(await this.step(name)));
    }
  }

  /** Enters `name`. For a symbolic link, returns the components of its target instead. */
  private async step(name: string): Promise<string[]> {
    const here = join(heldPath(this.way.at(-1)!), name);
    const found = await this.opened(here);
    const status = await found.stat();
    if (!status.isSymbolicLink()) {
      this.way.push(found);
      return [];
    }
    await found.close();
    this.links += 1;
    // The link can be replaced between the open and the read. Fail, so that the next attempt resolves it again.
    const target = await readlink(here).catch(() => {
      throw new VolumeProblem(`subPath "${this.subPath}" changed while it was being resolved`);
    });
    if (target.startsWith('/') || this.links > MOST_LINKS) throw this.escape();
    return target.split('/');
  }

  private async opened(path: string): Promise<FileHandle> {
    try {
      return await open(path, FLAGS);
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException;
      if (code === 'ENOTDIR')
        throw new VolumeProblem(`subPath "${this.subPath}" has a component that is not a directory`);
      if (code !== 'ENOENT') throw error;
    }
    const { mode, uid, gid } = await this.way.at(-1)!.stat();
    try {
      await mkdir(path, { mode: mode & 0o777 });
      await this.make(path, mode, uid, gid);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error;
    }
    return open(path, FLAGS);
  }

  /** Gives a new directory its parent's mode and owner, through a handle that does not follow links. */
  private async make(path: string, mode: number, uid: number, gid: number): Promise<void> {
    const made = await open(path, constants.O_RDONLY | constants.O_DIRECTORY | constants.O_NOFOLLOW);
    try {
      await made.chown(uid, gid);
      await made.chmod(mode & 0o7777);
    } finally {
      await made.close();
    }
  }

  private async up(): Promise<void> {
    if (this.way.length < 2) throw this.escape();
    await this.way.pop()!.close();
  }

  private escape(): VolumeProblem {
    return new VolumeProblem(
      `subPath "${this.subPath}" is not within the volume: a symlink points outside it`,
    );
  }

  /** Returns the final handle, which the caller must close. */
  take(): FileHandle {
    return this.way.pop()!;
  }

  async close(): Promise<void> {
    await Promise.all(this.way.splice(0).map((handle) => handle.close()));
  }
}
