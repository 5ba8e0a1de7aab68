// File system calls for paths that a user chose. They run in this process if the path is on a local disk, and otherwise
// in the process of its share. Each can fail with a HungShare.
import fs, { type MakeDirectoryOptions, type Stats, type StatsFs, type WriteFileOptions } from 'node:fs';
import { promisify } from 'node:util';
import { ShareProcess } from './real-share-process.ts';
import { shareOf } from './real-shares.ts';

/** As in `node:fs`. */
interface PathCalls {
  stat(path: string): Stats;
  lstat(path: string): Stats;
  statfs(path: string): StatsFs;
  readdir(path: string): string[];
  readlink(path: string): string;
  realpath(path: string): string;
  mkdir(path: string, options: MakeDirectoryOptions): unknown;
  chmod(path: string, mode: number): void;
  truncate(path: string, sizeBytes: number): void;
  writeFile(path: string, text: string, options: WriteFileOptions): void;
  copyFile(path: string, to: string, mode: number): void;
  rename(path: string, to: string): void;
  rmdir(path: string): void;
}

interface Calls extends PathCalls {
  symlink(target: string, path: string): void;
  open(path: string, flags: number): number;
  close(fd: number): void;
  fstat(fd: number): Stats;
  fchown(fd: number, user: number, group: number): void;
  fchmod(fd: number, mode: number): void;
  read(fd: number, into: Buffer, offset: number, length: number, position: number): { buffer: Buffer };
}

export interface FileSystem {
  call<Name extends keyof Calls>(
    name: Name,
    ...args: Parameters<Calls[Name]>
  ): Promise<ReturnType<Calls[Name]>>;
  /** A path to an open file that other processes can use too, and that stays valid if the file is renamed. */
  pathOf(fd: number): string;
}

const LOCAL: FileSystem = {
  call: (name, ...args) => Reflect.apply(promisify(fs[name]), fs, args),
  pathOf: (fd) => `/proc/${process.pid}/fd/${fd}`,
};

/** For several calls on the file system of `path`. File descriptors are valid only within `work`. */
export async function withFileSystem<T>(path: string, work: (files: FileSystem) => Promise<T>): Promise<T> {
  const share = await shareOf(path);
  if (!share) return work(LOCAL);
  return ShareProcess.use(share, path, (child) =>
    work({
      async call(name, ...args) {
        const value = await child.call(path, name, args);
        // A message carries the fields of an object, but not its methods.
        return name.endsWith('stat') ? Object.setPrototypeOf(value, fs.Stats.prototype) : value;
      },
      pathOf: (fd) => `/proc/${child.pid}/fd/${fd}`,
    }),
  );
}

function onPath<Name extends keyof PathCalls>(name: Name) {
  return (...args: Parameters<Calls[Name]>): Promise<ReturnType<Calls[Name]>> =>
    withFileSystem(args[0], (files) => files.call(name, ...args));
}

export const stat = onPath('stat');
export const lstat = onPath('lstat');
export const statfs = onPath('statfs');
export const readdir = onPath('readdir');
export const realpath = onPath('realpath');
export const mkdir = onPath('mkdir');
export const chmod = onPath('chmod');
export const writeFile = onPath('writeFile');
export const copyFile = onPath('copyFile');
export const rename = onPath('rename');
export const rmdir = onPath('rmdir');

export async function isPresent(path: string): Promise<boolean> {
  return stat(path).then(() => true, whenRefused(false));
}

/** Handles any error with which the file system answered. No answer says nothing about the path, and is thrown. */
export function whenRefused<T>(value: T): (error: NodeJS.ErrnoException) => T {
  return (error) => {
    if (error.code === undefined || error.code === 'EMFILE' || error.code === 'ENFILE') throw error;
    return value;
  };
}
