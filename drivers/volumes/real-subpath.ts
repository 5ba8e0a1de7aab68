// Resolves a subPath one component at a time, so that a container that can write to the volume cannot redirect it
// outside. Each step opens one name relative to an open directory handle, without following symbolic links. Links are
// read and resolved the same way, and `..` cannot leave the volume. The result stays open until it is mounted, so
// replacing a directory with a link in the meantime has no effect.
import { constants } from 'node:fs';
import { join } from 'node:path';
import { subPathComponents } from '../../actors/node/ports/volume-paths.ts';
import { VolumeProblem } from '../../actors/node/ports/volumes.ts';
import type { FileSystem } from '../files/real-user-paths.ts';

/** Linux's flag for opening a path without read access. Node has no constant for it. */
const O_PATH = 0o10000000;
const FLAGS = O_PATH | constants.O_NOFOLLOW;
const MAX_SYMLINKS = 40;

/**
 * Opens the file or directory at `subPath` of the volume. Missing directories are created with their parent's mode and
 * owner. Returns its file descriptor.
 */
export async function openSubPath(files: FileSystem, volume: string, subPath: string): Promise<number> {
  const walk = new SubPathWalk(files, subPath);
  try {
    await walk.begin(volume);
    await walk.descend(subPathComponents(subPath));
    return walk.take();
  } finally {
    await walk.close();
  }
}

class SubPathWalk {
  private readonly files: FileSystem;
  private readonly subPath: string;
  /** The open handles from the volume root to the current position. */
  private readonly handles: number[] = [];
  private links = 0;

  constructor(files: FileSystem, subPath: string) {
    this.files = files;
    this.subPath = subPath;
  }

  async begin(volume: string): Promise<void> {
    this.handles.push(await this.files.call('open', volume, O_PATH));
  }

  async descend(parts: readonly string[]): Promise<void> {
    const remaining = [...parts];
    for (let name = remaining.shift(); name !== undefined; name = remaining.shift()) {
      if (name === '' || name === '.') continue;
      if (name === '..') await this.up();
      else remaining.unshift(...(await this.step(name)));
    }
  }

  /** Enters `name`. For a symbolic link, returns the components of its target instead. */
  private async step(name: string): Promise<string[]> {
    const entryPath = join(this.files.pathOf(this.handles.at(-1)!), name);
    const found = await this.openOrCreate(entryPath);
    this.handles.push(found);
    if (!(await this.files.call('fstat', found)).isSymbolicLink()) return [];
    await this.files.call('close', this.handles.pop()!);
    this.links += 1;
    // The link can be replaced between the open and the read. Fail, so that the next attempt resolves it again.
    const target = await this.files.call('readlink', entryPath).catch(() => {
      throw new VolumeProblem(`subPath "${this.subPath}" changed while it was being resolved`);
    });
    if (target.startsWith('/') || this.links > MAX_SYMLINKS) throw this.escapeError();
    return target.split('/');
  }

  private async openOrCreate(path: string): Promise<number> {
    try {
      return await this.files.call('open', path, FLAGS);
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException;
      if (code === 'ENOTDIR')
        throw new VolumeProblem(`subPath "${this.subPath}" has a component that is not a directory`);
      if (code !== 'ENOENT') throw error;
    }
    const { mode, uid, gid } = await this.files.call('fstat', this.handles.at(-1)!);
    try {
      await this.files.call('mkdir', path, { mode: mode & 0o777 });
      await this.inheritAttributes(path, mode, uid, gid);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error;
    }
    return this.files.call('open', path, FLAGS);
  }

  /** Gives a new directory its parent's mode and owner, through a handle that does not follow links. */
  private async inheritAttributes(path: string, mode: number, uid: number, gid: number): Promise<void> {
    const directory = await this.files.call(
      'open',
      path,
      constants.O_RDONLY | constants.O_DIRECTORY | constants.O_NOFOLLOW,
    );
    try {
      await this.files.call('fchown', directory, uid, gid);
      await this.files.call('fchmod', directory, mode & 0o7777);
    } finally {
      await this.files.call('close', directory);
    }
  }

  private async up(): Promise<void> {
    if (this.handles.length < 2) throw this.escapeError();
    await this.files.call('close', this.handles.pop()!);
  }

  private escapeError(): VolumeProblem {
    return new VolumeProblem(
      `subPath "${this.subPath}" is not within the volume: a symlink points outside it`,
    );
  }

  /** Returns the final handle, which the caller must close. */
  take(): number {
    return this.handles.pop()!;
  }

  async close(): Promise<void> {
    await Promise.all(this.handles.splice(0).map((handle) => this.files.call('close', handle)));
  }
}
