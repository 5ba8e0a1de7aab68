// Finds cgroups and their processes, and removes empty ones: a runtime creates a pod's parent cgroup but never removes
// it. Supports cgroup v1 (one hierarchy per controller) and v2 (unified).
import { existsSync, readFileSync } from 'node:fs';
import { readdir, readFile, rmdir } from 'node:fs/promises';
import path from 'node:path';
import { normalizeCgroupPath } from '../../../actors/node/ports/cgroup-path.ts';

export const CGROUP_ROOT = '/sys/fs/cgroup';
/** cgroup v1 reports "no limit" as a huge page-aligned number, above this value. */
export const UNLIMITED_BYTES = 2 ** 62;

export function isCgroupV2(root = CGROUP_ROOT): boolean {
  return existsSync(path.join(root, 'cgroup.controllers'));
}

/** False on cgroup v1, and on a computer that boots without the controller, as Raspberry Pi OS does. */
export function hasV2MemoryController(root = CGROUP_ROOT): boolean {
  return isCgroupV2(root) && /\bmemory\b/.test(readFileSync(path.join(root, 'cgroup.controllers'), 'utf8'));
}

/** Removes the cgroup `group`, such as `/troupe/pod1`, and its descendants from every hierarchy. Idempotent. */
export async function removeCgroup(group: string): Promise<void> {
  for (const folder of await candidateFolders(group)) await removeTree(folder);
}

/** Returns the existing directories of the cgroup, or none if it was removed. */
export async function cgroupFolders(group: string): Promise<string[]> {
  const found: string[] = [];
  for (const folder of await candidateFolders(group))
    if ((await foldersIn(folder)) !== undefined) found.push(folder);
  return found;
}

/** The IDs of the processes in the cgroup and its descendants. */
export function cgroupPids(group: string): Promise<number[]> {
  return pidsBelow(path.join(CGROUP_ROOT, isCgroupV2() ? '' : 'pids', normalizeCgroupPath(group)));
}

async function pidsBelow(folder: string): Promise<number[]> {
  const own = await readFile(path.join(folder, 'cgroup.procs'), 'utf8').catch(() => '');
  const below = await Promise.all(((await foldersIn(folder)) ?? []).map(pidsBelow));
  // A process in another PID namespace is listed as 0.
  return [...own.split('\n').map(Number).filter(Boolean), ...below.flat()];
}

async function candidateFolders(group: string): Promise<string[]> {
  const inside = normalizeCgroupPath(group);
  const trees = (await foldersIn(CGROUP_ROOT)) ?? [];
  return [CGROUP_ROOT, ...trees].map((tree) => path.join(tree, inside));
}

async function removeTree(folder: string): Promise<void> {
  const children = await foldersIn(folder);
  // systemd mounts the root of cgroup v1 read-only, where removing a missing directory fails with EROFS.
  if (!children) return;
  for (const child of children) await removeTree(child);
  try {
    await rmdir(folder);
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    // EBUSY means that a process still runs in the cgroup. The caller retries after stopping it.
    if (code !== 'ENOENT' && code !== 'EBUSY' && code !== 'ENOTDIR') throw error;
  }
}

async function foldersIn(folder: string): Promise<string[] | undefined> {
  try {
    const entries = await readdir(folder, { withFileTypes: true });
    return entries.filter((entry) => entry.isDirectory()).map((entry) => path.join(folder, entry.name));
  } catch {
    return undefined;
  }
}
