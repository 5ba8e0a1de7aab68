// Stops a cluster on this computer, and erases it. Both operations work from any state, and can be repeated after an
// interruption.
import { rm } from 'node:fs/promises';
import { relative } from 'node:path';
import { persistentVolumes, realNodePaths, removeRealNode } from '../actors/node/agent/real/real-removal.ts';
import { checkVolumesUnmounted } from '../actors/node/drivers/storage/real.ts';
import type { Clock } from '../messaging/ports.ts';
import { removeContext } from './context.ts';
import type { Progress } from './reporting.ts';
import { roleProcesses, terminateProcesses } from './roles.ts';
import { type ClusterPlan, readPlan, statePaths, usesExternalServer } from './state-directory.ts';
import { removeStateFiles } from './state-files.ts';
import { removeUnit, stopUnit } from './systemd-unit.ts';
import { terminateServers } from './terminate-servers.ts';

const SUPERVISOR_MS = 3_000;
const PROCESS_MS = 8_000;

export interface StopOptions {
  readonly directory: string;
  readonly clock: Clock;
  readonly progress: Pick<Progress, 'log' | 'step'>;
}

export interface TakeDownOptions extends StopOptions {
  /** Keep the store and the agent's files, so that `up` resumes the cluster. */
  readonly keepData: boolean;
  /** Keep the contents of persistent volumes, even if everything else is erased. */
  readonly keepVolumes: boolean;
}

/** Terminates processes and containers and keeps the data. Resolves to false if there is no cluster. */
export async function stopCluster(options: StopOptions): Promise<boolean> {
  const paths = statePaths(options.directory);
  const plan = readPlan(paths);
  if (!plan && roleProcesses(paths.directory).length === 0) return false;
  const step = options.progress.step('terminating processes');
  try {
    await terminateRoles(options);
    step.update('removing containers and their network');
    if (plan) await removeNode(paths.node, plan, options);
  } finally {
    step.done();
  }
  if (!plan) return true;
  // The next start rewrites these files. A joined computer or an external server needs the context to reconnect, so it
  // is kept.
  if (!plan.joined && !usesExternalServer(plan)) await removeContext(paths.context);
  if (plan.joined?.role !== 'node') await rm(paths.kubeconfig, { force: true });
  return true;
}

/** Terminates the supervisor, host, node and nats-server. Containers keep running. */
export async function terminateRoles({ directory, clock }: StopOptions): Promise<void> {
  const paths = statePaths(directory);
  await stopUnit(paths.directory);
  await terminateProcesses(pidsOf(paths.directory, ['up']), { clock, withinMs: SUPERVISOR_MS });
  await terminateProcesses(pidsOf(paths.directory, ['host', 'node', 'demo']), {
    clock,
    withinMs: PROCESS_MS,
  });
  await terminateServers(paths.nats, clock);
}

/** Resolves to false if there was nothing to take down. */
export async function takeDown(options: TakeDownOptions): Promise<boolean> {
  const { keepData, keepVolumes } = options;
  const paths = statePaths(options.directory);
  const existed = await stopCluster(options);
  if (keepData) return existed;
  await removeUnit(paths.directory);
  // A cluster that was taken down before may have left its volumes.
  const hasVolumes = persistentVolumes(paths.node).length > 0;
  if (!existed && (keepVolumes || !hasVolumes)) return false;
  const { persistent } = realNodePaths(paths.node);
  if (!keepVolumes) await checkVolumesUnmounted(persistent);
  const volumes = relative(paths.directory, persistent);
  await removeStateFiles(paths.directory, readPlan(paths), keepVolumes && hasVolumes ? [volumes] : []);
  return true;
}

function pidsOf(directory: string, roles: readonly string[]): number[] {
  return roleProcesses(directory)
    .filter(({ role }) => roles.includes(role))
    .map(({ pid }) => pid);
}

async function removeNode(directory: string, plan: ClusterPlan, options: StopOptions): Promise<void> {
  if (plan.runtime !== 'containerd' || plan.joined?.role === 'host') return;
  const { clock, progress } = options;
  const { bridge, cgroupRoot, criSocket, cluster, node } = plan;
  const log = (line: string) => progress.log(line);
  await removeRealNode({
    directory,
    bridge,
    cgroupRoot,
    criSocket,
    cluster,
    node,
    clock,
    log,
    keepImages: true,
  });
}
