// The real Files adapter, rooted in a directory. Files get mode 0600 and directories 0700, regardless of the umask. A
// write goes to a temporary file that is then renamed over the target, and resolves when it would survive a power cut.
// Paths cannot escape the root, even through symbolic links.
import { constants, watch } from 'node:fs';
import { chmod, lstat, mkdir, open, readdir, realpath, rename, rm } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import type { Files } from '../../actors/node/ports/computer.ts';
import { syncPath } from '../../messaging/nats-server/durable-file.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { ChangeSignal } from './change-signal.ts';
import { checkPath } from './paths.ts';

const FILE_MODE = 0o600;
const DIRECTORY_MODE = 0o700;
/** The prefix of temporary files. No valid path starts with it. */
const TEMP_PREFIX = '~';
/** A process-wide counter, because two adapters can write to the same directory. */
let tempFileCount = 0;

/** Opens the root directory and creates it if it is missing. */
export async function openFiles(root: string): Promise<Files> {
  if (await mkdir(root, { recursive: true, mode: DIRECTORY_MODE })) await syncPath(dirname(root));
  await chmod(root, DIRECTORY_MODE);
  await removeStaleTempFiles(root);
  return new RealFiles(await realpath(root));
}

/** Removes temporary files that killed processes left behind. */
async function removeStaleTempFiles(root: string): Promise<void> {
  const own = `${TEMP_PREFIX}${process.pid}-`;
  for (const path of await readdir(root, { recursive: true })) {
    const name = basename(path);
    if (name.startsWith(TEMP_PREFIX) && !name.startsWith(own)) await rm(join(root, path), { force: true });
  }
}

class RealFiles implements Files {
  private readonly root: string;
  private readonly durableDirectories = new Set<string>();

  constructor(root: string) {
    this.root = root;
  }

  absolute(path: string): string {
    return join(this.root, checkPath(path));
  }

  async makeDirectory(path: string): Promise<void> {
    const names = checkPath(path).split('/');
    for (let depth = 1; depth <= names.length; depth += 1) {
      const directory = join(this.root, ...names.slice(0, depth));
      try {
        await mkdir(directory, { mode: DIRECTORY_MODE });
      } catch (error) {
        if (codeOf(error) !== 'EEXIST') throw error;
        if (!(await lstat(directory)).isDirectory()) throw outsideRootError(path);
      }
    }
  }

  async read(path: string): Promise<Uint8Array | undefined> {
    const file = await this.openToRead(path);
    if (!file) return undefined;
    try {
      return await file.readFile();
    } finally {
      await file.close();
    }
  }

  async write(path: string, content: Uint8Array): Promise<void> {
    const target = this.absolute(path);
    const parent = path.split('/').slice(0, -1).join('/');
    if (parent) await this.makeDirectory(parent);
    tempFileCount += 1;
    const tempFile = join(dirname(target), `${TEMP_PREFIX}${process.pid}-${tempFileCount}`);
    try {
      // An earlier process with the same PID may have left this file behind.
      await rm(tempFile, { force: true });
      const file = await open(tempFile, 'wx', FILE_MODE);
      try {
        await file.chmod(FILE_MODE);
        await file.writeFile(content);
        await file.datasync();
      } finally {
        await file.close();
      }
      await rename(tempFile, target);
    } catch (error) {
      await rm(tempFile, { force: true }).catch(() => {});
      throw error;
    }
    await syncPath(dirname(target));
    await this.syncParentsOnce(parent);
  }

  /** A file in a new directory is durable only once the directory's own entry is. */
  private async syncParentsOnce(directory: string): Promise<void> {
    if (this.durableDirectories.has(directory)) return;
    const names = directory.split('/').filter(Boolean);
    for (let depth = names.length - 1; depth >= 0; depth -= 1)
      await syncPath(join(this.root, ...names.slice(0, depth)));
    // Deeper directories belong to pods, and come and go with them.
    if (names.length <= 1) this.durableDirectories.add(directory);
  }

  async list(path: string): Promise<string[]> {
    await this.checkParents(path);
    const names = await readdir(this.absolute(path)).catch(whenMissing([] as string[]));
    return names.filter((name) => !name.startsWith(TEMP_PREFIX)).sort();
  }

  async remove(path: string): Promise<void> {
    await this.checkParents(path);
    this.durableDirectories.delete(path);
    await rm(this.absolute(path), { recursive: true, force: true });
  }

  async rename(from: string, to: string): Promise<void> {
    await this.checkParents(from);
    await this.checkParents(to);
    await rename(this.absolute(from), this.absolute(to)).catch((error: unknown) => {
      if (codeOf(error) === 'ENOENT') throw new TroupeError('NOT_FOUND', `there is no file "${from}"`);
      throw error;
    });
  }

  async sizeBytes(path: string): Promise<number | undefined> {
    await this.checkParents(path);
    return lstat(this.absolute(path)).then(({ size }) => size, whenMissing(undefined));
  }

  async readRange(path: string, offset: number, maxBytes: number): Promise<Uint8Array> {
    const file = await this.openToRead(path);
    if (!file) return new Uint8Array(0);
    try {
      const { buffer, bytesRead } = await file.read(Buffer.alloc(maxBytes), 0, maxBytes, offset);
      return buffer.subarray(0, bytesRead);
    } finally {
      await file.close();
    }
  }

  async *changes(path: string, signal: AbortSignal): AsyncGenerator<void> {
    await this.checkParents(path);
    const target = this.absolute(path);
    const name = path.split('/').at(-1);
    const changeSignal = new ChangeSignal(signal);
    // Watch the directory, because a watch on a file follows the file when it is renamed.
    const watcher = watch(dirname(target), (_event, changed) => {
      if (changed === null || changed === name) changeSignal.notify();
    });
    watcher.on('error', () => changeSignal.notify());
    try {
      yield* changeSignal.notifications();
    } finally {
      watcher.close();
    }
  }

  private async openToRead(path: string) {
    await this.checkParents(path);
    const flags = constants.O_RDONLY | constants.O_NOFOLLOW;
    try {
      return await open(this.absolute(path), flags);
    } catch (error) {
      if (codeOf(error) === 'ELOOP') throw outsideRootError(path);
      return whenMissing(undefined)(error);
    }
  }

  /** Rejects a path with a symbolic link among its parents, since the link could point outside the root. */
  private async checkParents(path: string): Promise<void> {
    const parent = dirname(this.absolute(path));
    const real = await realpath(parent).catch(whenMissing(parent));
    if (real !== parent) throw outsideRootError(path);
  }
}

function outsideRootError(path: string): TroupeError {
  return new TroupeError('BAD_REQUEST', `"${path}" resolves outside the agent's directory`);
}

function codeOf(error: unknown): string | undefined {
  return (error as NodeJS.ErrnoException).code;
}

function whenMissing<T>(value: T): (error: unknown) => T {
  return (error) => {
    if (codeOf(error) === 'ENOENT' || codeOf(error) === 'ENOTDIR') return value;
    throw error;
  };
}
