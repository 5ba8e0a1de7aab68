// The cgroup of the container that the node runs in, which is mounted as the root of the tree. Its limits apply to all
// pods together. A computer's own root cgroup has no limits, and may keep its processes.
import { existsSync } from 'node:fs';
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import path from 'node:path';
import type { Level } from '../../../actors/node/ports/computer.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { CGROUP_ROOT, isCgroupV2, UNLIMITED_BYTES } from './cgroups.ts';

/** The child that takes the container's processes. Docker in Docker uses the same name. */
const LEAF = 'init';
const ATTEMPTS = 20;

/**
 * On cgroup v2, a container's cgroup can enable controllers for its children only while it has no processes. This moves
 * them to a child, and enables the controllers. Errors: `SETUP` if a process cannot be moved.
 */
export async function vacateContainerCgroup(
  controllers: readonly string[],
  root = CGROUP_ROOT,
): Promise<void> {
  if (!existsSync(path.join(root, 'cgroup.type'))) return;
  let failure: unknown;
  // Not retry(): it waits for nothing, and repeats only because processes fork or enter while others are moved.
  for (let attempt = 0; attempt < ATTEMPTS; attempt += 1) {
    try {
      await moveProcesses(root);
      // In one write, because `cpu` alone succeeds despite a process, and makes the cgroup refuse `memory` afterwards.
      const names = controllers.map((name) => `+${name}`).join(' ');
      return await writeFile(path.join(root, 'cgroup.subtree_control'), names);
    } catch (error) {
      failure = error;
    }
  }
  throw new TroupeError(
    'SETUP',
    `cannot move the processes out of ${root}, which cgroup v2 requires: ${(failure as Error).message}`,
    { cause: failure },
  );
}

async function moveProcesses(root: string): Promise<void> {
  for (const pid of (await read(root, 'cgroup.procs')).match(/\d+/g) ?? []) {
    if (pid === '0') throw new Error('one of them is in another PID namespace');
    await mkdir(path.join(root, LEAF), { recursive: true });
    await writeFile(path.join(root, LEAF, 'cgroup.procs'), pid).catch((error: NodeJS.ErrnoException) => {
      if (error.code !== 'ESRCH') throw error;
    });
  }
}

/** The memory limit, if there is one. As in kubelet, inactive file pages count as available. */
export async function containerMemory(root = CGROUP_ROOT): Promise<Level | undefined> {
  const [folder, limit, usage, inactive] = isCgroupV2(root)
    ? [root, 'memory.max', 'memory.current', /^inactive_file (\d+)/m]
    : [
        path.join(root, 'memory'),
        'memory.limit_in_bytes',
        'memory.usage_in_bytes',
        /^total_inactive_file (\d+)/m,
      ];
  const capacity = Number(await read(folder, limit));
  if (!(capacity > 0 && capacity < UNLIMITED_BYTES)) return undefined;
  const reclaimable = Number(inactive.exec(await read(folder, 'memory.stat'))?.[1] ?? 0);
  return levelOf(capacity, Number(await read(folder, usage)) - reclaimable);
}

/** The limit of processes and threads, if there is one. */
export async function containerTasks(root = CGROUP_ROOT): Promise<Level | undefined> {
  const folder = isCgroupV2(root) ? root : path.join(root, 'pids');
  const capacity = Number(await read(folder, 'pids.max'));
  return capacity > 0 ? levelOf(capacity, Number(await read(folder, 'pids.current'))) : undefined;
}

function levelOf(capacity: number, used: number): Level {
  return { capacity, available: Math.max(0, capacity - Math.max(0, used)) };
}

function read(folder: string, name: string): Promise<string> {
  return readFile(path.join(folder, name), 'utf8').catch(() => '');
}
