// Removes a private containerd and everything it created: pods, shims, mounts, cgroups and files. Works from any state,
// including after containerd was killed or an earlier removal was interrupted.
import { readdir, readFile, rmdir, stat } from 'node:fs/promises';
import path from 'node:path';
import { type Runtime, runtimeErrorKind, type Sandbox } from '../../../actors/node/ports/runtime.ts';
import { inParallel } from '../../../messaging/parallel.ts';
import type { Clock } from '../../../messaging/ports.ts';
import { poll } from '../../../messaging/retry.ts';
import { parseMounts } from '../../../messaging/system/mount-table.ts';
import { unmountAll } from '../../../messaging/system/mounts.ts';
import { killAndWait, processPolling, withDescendants } from '../../../messaging/system/processes.ts';
import { removeLocalTree } from '../../files/real-remove-tree.ts';
import { cgroupFolders, removeCgroup } from '../cgroups/cgroups.ts';
import { connectCri } from '../cri/cri.ts';
import { DEADLINE_MS } from '../cri/cri-call.ts';
import { launchContainerd, runningContainerd, terminateContainerd } from './containerd.ts';
import { type ContainerdPaths, containerdPaths } from './containerd-config.ts';
import { shimsOf } from './containerd-processes.ts';
import { describeMissedExits, missedExits } from './missed-exits.ts';

/** Pods removed concurrently. More parallelism only adds contention. */
const CONCURRENT_REMOVALS = 4;
const CLEANUP_TIMEOUT_MS = 5_000;
/** The removal of a pod that takes longer is logged. */
const SLOW_REMOVAL_MS = 10_000;
/** Created by the first private containerd on a computer, and removed with the last one if it is empty and unused. */
const SHIM_FOLDER = '/run/containerd';

export interface RemovalOptions {
  readonly clock: Clock;
  /** The parent cgroup of the node's pods. Set it only if the node owns that cgroup. */
  readonly cgroupRoot?: string;
  /** Keep containerd's root directory, which holds the images, and the registries' settings. */
  readonly keepImages?: boolean;
  readonly log?: (line: string) => void;
}

/** Removes the private containerd in `directory`, and the directory itself. Idempotent. */
export async function removeContainerd(directory: string, options: RemovalOptions): Promise<void> {
  const paths = containerdPaths(path.resolve(directory));
  const groups = await removePods(paths, options);
  const pid = await runningContainerd(paths);
  if (pid !== undefined) await terminateContainerd(paths, pid, options.clock);
  await killAndWait(withDescendants(shimsOf(paths.socket)), options.clock, CLEANUP_TIMEOUT_MS);
  // Unmount in this process's namespace. The mounts in containerd's namespace disappeared with its last process.
  await unmountAll(paths.directory);
  if (options.cgroupRoot !== undefined) groups.push(options.cgroupRoot);
  for (const group of groups) {
    await poll(processPolling(options.clock, CLEANUP_TIMEOUT_MS), undefined, async () => {
      await removeCgroup(group);
      return (await cgroupFolders(group)).length === 0;
    });
  }
  const entries = options.keepImages ? await readdir(paths.directory).catch(() => []) : ['.'];
  for (const entry of entries.map((name) => path.join(paths.directory, name))) {
    if (entry !== paths.root && entry !== paths.mirrors) await removeLocalTree(entry);
  }
  if (!(await isMountedSomewhere(SHIM_FOLDER))) await rmdir(SHIM_FOLDER).catch(() => {});
}

/**
 * Removes the pods through CRI, which also releases their IPs and host port rules, and returns their cgroups. Restarts
 * a dead containerd for this. Pods that fail here are force-removed by the later steps.
 */
async function removePods(paths: ContainerdPaths, { clock, log }: RemovalOptions): Promise<string[]> {
  const groups: string[] = [];
  try {
    if (!(await reviveContainerd(paths, { clock, log }))) return groups;
    const runtime = connectCri({ socket: paths.socket, clock });
    try {
      await inParallel(await runtime.listPodSandbox(), CONCURRENT_REMOVALS, async (sandbox) => {
        const status = await runtime.podSandboxStatus(sandbox.id).catch(() => undefined);
        await removeSandbox(runtime, sandbox, { clock, log });
        if (status?.cgroupParent !== undefined) groups.push(status.cgroupParent);
      });
    } finally {
      runtime.close();
    }
  } catch (error) {
    log?.(`force-removing pods that containerd failed to remove: ${(error as Error).message}`);
  }
  return groups;
}

/** Starts a containerd that has died. Resolves to false if none was set up. */
export async function reviveContainerd(
  paths: ContainerdPaths,
  { clock, log }: RemovalOptions,
): Promise<boolean> {
  if ((await runningContainerd(paths)) !== undefined) return true;
  if (!(await exists(paths.config)) || !(await exists(paths.root))) return false;
  const containerd = await launchContainerd(paths, { clock, log });
  containerd.release();
  const missed = await missedExits({ socket: paths.socket, clock });
  if (missed.length === 0) return true;
  log?.(`containerd (process ${containerd.pid}) ${describeMissedExits(missed)}: restarting it`);
  await terminateContainerd(paths, containerd.pid, clock);
  (await launchContainerd(paths, { clock, log })).release();
  return true;
}

/**
 * Finds a containerd that runs, but cannot stop containers: it does not report its version within the call's deadline,
 * or it has missed an exit.
 */
export async function hungContainerd(
  paths: ContainerdPaths,
  clock: Clock,
): Promise<{ pid: number; problem: string } | undefined> {
  const pid = await runningContainerd(paths);
  if (pid === undefined) return undefined;
  const runtime = connectCri({ socket: paths.socket, clock });
  try {
    await runtime.version();
  } catch (error) {
    return runtimeErrorKind(error) === 'timeout' ? { pid, problem: 'is not responding' } : undefined;
  } finally {
    runtime.close();
  }
  const missed = await missedExits({ socket: paths.socket, clock });
  return missed.length > 0 ? { pid, problem: describeMissedExits(missed) } : undefined;
}

/** Stops and removes a sandbox, and says so if that is slow. */
export async function removeSandbox(
  runtime: Runtime,
  { id, namespace, name }: Sandbox,
  { clock, log }: RemovalOptions,
): Promise<void> {
  const notice = clock.after(SLOW_REMOVAL_MS, () =>
    log?.(
      `waiting up to ${(2 * DEADLINE_MS.work) / 1_000}s for containerd to remove pod ${namespace}/${name}`,
    ),
  );
  try {
    await runtime.stopPodSandbox(id);
    await runtime.removePodSandbox(id);
  } finally {
    notice.cancel();
  }
}

/** Checks the mount namespaces of all processes, because removing the directory would unmount it there. */
async function isMountedSomewhere(folder: string): Promise<boolean> {
  for (const name of await readdir('/proc')) {
    if (!/^\d+$/.test(name)) continue;
    const table = await readFile(`/proc/${name}/mountinfo`, 'utf8').catch(() => '');
    if (parseMounts(table).some(({ point }) => point === folder)) return true;
  }
  return false;
}

async function exists(file: string): Promise<boolean> {
  return stat(file).then(
    () => true,
    () => false,
  );
}
