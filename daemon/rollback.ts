// Rolls back a failed or interrupted `troupe up`. It undoes only the changes of that start, and keeps earlier state.
import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { realNodePaths } from '../drivers/computer/real-paths.ts';
import { containerdPaths } from '../drivers/runtime/containerd/containerd-config.ts';
import { shimsOf } from '../drivers/runtime/containerd/containerd-processes.ts';
import { loadContext, saveContext } from './context.ts';
import {
  type ClusterPlan,
  readPlan,
  type StateDirectory,
  statePaths,
  usesExternalServer,
  writePlan,
} from './state/state-directory.ts';
import { removeStateFiles, stateFiles } from './state/state-files.ts';
import { roleProcesses, serverProcesses } from './supervision/roles.ts';
import { hasInstalledUnit, removeUnit, stopUnit } from './supervision/systemd-unit.ts';
import type { StopOptions } from './take-down.ts';

/** Takes the pid of the supervisor that the failed start spawned, if it got that far. */
export type Rollback = (supervisor: number | undefined) => Promise<void>;

/** Call before anything in the directory is changed. */
export async function prepareRollback(options: StopOptions): Promise<Rollback> {
  const paths = statePaths(options.directory);
  const previous = readPlan(paths);
  const context = previous && usesExternalServer(previous) ? await loadContext(paths.context) : undefined;
  const { managed: existing } = stateFiles(paths.directory, previous);
  const wasRunning = roleProcesses(paths.directory).length + serverProcesses(paths.nats).length > 0;
  const hadPods = previous !== undefined && mayHavePods(paths, previous);
  const hadUnit = hasInstalledUnit(paths.directory);
  return async (supervisor) => {
    if (!hadUnit) await removeUnit(paths.directory);
    else if (!wasRunning) await stopUnit(paths.directory);
    // A concurrent `troupe up` now supervises this directory, so there is nothing to roll back.
    if (roleProcesses(paths.directory).some(({ role, pid }) => role === 'up' && pid !== supervisor)) return;
    const { stopCluster, terminateRoles } = await import('./take-down.ts');
    if (supervisor !== undefined && !wasRunning) await (hadPods ? terminateRoles : stopCluster)(options);
    if (context) await saveContext(paths.context, context);
    if (previous) writePlan(paths, previous);
    else if (!wasRunning) {
      // If a store existed before (after a restore), keep all of its files, including those that this start added.
      const hadStore = existing.some((path) => path.startsWith('nats/'));
      const plan = readPlan(paths);
      const store = stateFiles(paths.directory, plan).managed.filter((path) =>
        /^(nats\/|node\/persistent$)/.test(path),
      );
      await removeStateFiles(paths.directory, plan, hadStore ? [...existing, ...store] : existing);
    }
  };
}

/**
 * Returns true if there may be pods that a failed start must not remove. Containers outlive Troupe's own processes, and
 * their records also outlive a reboot. A stop removes them, with containerd's configuration.
 */
export function mayHavePods({ node }: StateDirectory, { runtime, criSocket }: ClusterPlan): boolean {
  if (runtime !== 'containerd') return false;
  const { containerd, volumes } = realNodePaths(node);
  const { config, socket } = containerdPaths(containerd);
  const pods = join(volumes, 'pods');
  const hasRecords = existsSync(config) && existsSync(pods) && readdirSync(pods).length > 0;
  return criSocket !== undefined || hasRecords || shimsOf(socket).length > 0;
}
