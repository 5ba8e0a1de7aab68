// The real ComputerLevels adapter: reads the available memory, disk space, inodes and PIDs from the kernel. Omits
// signals that it cannot read.
import { readFile, statfs } from 'node:fs/promises';
import type { ComputerLevels, Level, Levels } from '../../actors/node/ports/computer.ts';
import { containerMemory, containerTasks } from '../runtime/cgroups/container-cgroup.ts';

export interface RealLevelsOptions {
  /** A path on the node's file system (nodefs). */
  readonly nodePath: string;
  /** Returns a path on the image file system (imagefs), or undefined while it is unknown. */
  readonly imagePath: () => Promise<string | undefined>;
  /** If true, the limits of the container that the node runs in apply too. */
  readonly containerLimits?: boolean;
}

export function realLevels({ nodePath, imagePath, containerLimits }: RealLevelsOptions): ComputerLevels {
  return {
    async read(): Promise<Levels> {
      const images = await imagePath().catch(() => undefined);
      const [memory, pids, nodefs, imagefs] = await Promise.all([
        lowerOf(
          readOrEmpty('/proc/meminfo').then(memoryLevel),
          containerLimits ? containerMemory() : undefined,
        ),
        lowerOf(pidLevel(), containerLimits ? containerTasks() : undefined),
        diskLevels(nodePath),
        images === undefined ? NO_DISK_LEVELS : diskLevels(images),
      ]);
      return {
        ...(memory && { 'memory.available': memory }),
        ...(pids && { 'pid.available': pids }),
        ...(nodefs.bytes && { 'nodefs.available': nodefs.bytes }),
        ...(nodefs.inodes && { 'nodefs.inodesFree': nodefs.inodes }),
        ...(imagefs.bytes && { 'imagefs.available': imagefs.bytes }),
        ...(imagefs.inodes && { 'imagefs.inodesFree': imagefs.inodes }),
      };
    },
  };
}

export interface DiskLevels {
  readonly bytes?: Level;
  readonly inodes?: Level;
}

const NO_DISK_LEVELS: DiskLevels = {};

export async function diskLevels(path: string): Promise<DiskLevels> {
  const found = await statfs(path).catch(() => undefined);
  if (!found) return {};
  const { blocks, bavail, bsize, files, ffree } = found;
  return {
    bytes: { capacity: blocks * bsize, available: bavail * bsize },
    // Some file systems allocate inodes dynamically and report a total of 0.
    ...(files > 0 && { inodes: { capacity: files, available: ffree } }),
  };
}

async function lowerOf(...readings: (Promise<Level | undefined> | undefined)[]): Promise<Level | undefined> {
  const levels = (await Promise.all(readings)).filter((level) => level !== undefined);
  if (levels.length === 0) return undefined;
  const lowest = (field: keyof Level) => Math.min(...levels.map((level) => level[field]));
  return { capacity: lowest('capacity'), available: lowest('available') };
}

/** Parses the contents of /proc/meminfo. */
export function memoryLevel(text: string): Level | undefined {
  const [capacity, available] = ['MemTotal', 'MemAvailable'].map((name) => {
    const found = new RegExp(`^${name}: +(\\d+) kB$`, 'm').exec(text)?.[1];
    return found === undefined ? undefined : Number(found) * 1_024;
  });
  return capacity === undefined || available === undefined ? undefined : { capacity, available };
}

async function pidLevel(): Promise<Level | undefined> {
  const [pidMax, threads, load] = await Promise.all([
    readOrEmpty('/proc/sys/kernel/pid_max'),
    readOrEmpty('/proc/sys/kernel/threads-max'),
    readOrEmpty('/proc/loadavg'),
  ]);
  const used = Number(/ \d+\/(\d+) /.exec(load)?.[1] ?? Number.NaN);
  const capacity = Math.min(Number(pidMax), Number(threads));
  if (!(capacity > 0) || Number.isNaN(used)) return undefined;
  return { capacity, available: Math.max(0, capacity - used) };
}

async function readOrEmpty(path: string): Promise<string> {
  return readFile(path, 'utf8').catch(() => '');
}
