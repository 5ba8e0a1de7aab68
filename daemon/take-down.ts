// Stops a cluster on this computer, and erases it. Both operations work from any state, and can be repeated after an
// interruption.
import { rm } from 'node:fs/promises';
import { relative } from 'node:path';
import { REMOVAL_GRACE_SECONDS, type TerminatingPod } from '../actors/node/agent/pod/node-shutdown.ts';
import { realNodePaths } from '../drivers/computer/real-paths.ts';
import {
  persistentVolumes,
  type RemovalOptions,
  removeRealNode,
  terminateHungContainerd,
  terminateRealPods,
} from '../drivers/computer/real-removal.ts';
import {
  checkCanErase,
  dataFolder,
  eraseLinkedVolumes,
  hasVolumeFolders,
  unlinkVolumes,
} from '../drivers/storage/real-locations.ts';
import type { Clock } from '../messaging/ports.ts';
import { removeContext } from './context.ts';
import { openSuspension } from './node/agent-suspension.ts';
import type { Progress, Step } from './reporting.ts';
import { checkNoProgramRuns, lockToStop } from './state/directory-lock.ts';
import { isCopy } from './state/relocation.ts';
import {
  beginErasing,
  readPlan,
  readPlanToErase,
  type StateDirectory,
  statePaths,
  usesExternalServer,
} from './state/state-directory.ts';
import { hasStoreFiles, removeStateFiles } from './state/state-files.ts';
import { roleProcesses, serverProcesses, terminateProcesses } from './supervision/roles.ts';
import { removeUnit, stopUnit } from './supervision/systemd-unit.ts';
import { terminateServers } from './terminate-servers.ts';

const SUPERVISOR_MS = 3_000;
const PROCESS_MS = 8_000;
/** For each process under systemd. */
const UNIT_PROCESS_MS = 10_000;

export interface StopOptions {
  readonly directory: string;
  readonly clock: Clock;
  readonly progress: Pick<Progress, 'log' | 'step'>;
  /** Shortens longer grace periods. Default: each pod gets its own, unless the cluster is erased. */
  readonly maxGraceSeconds?: number;
  /** Ends the grace periods. */
  readonly interrupt?: AbortSignal;
  /** Leave containerd, the containers and their network for the next start to adopt. */
  readonly keepContainers?: boolean;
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
  using _lock = await lockToStop(paths.directory);
  const plan = readPlan(paths);
  if (!plan && roleProcesses(paths.directory).length === 0) return false;
  if (plan?.embedded) await checkNoProgramRuns(paths.directory);
  const step = options.progress.step('terminating processes');
  try {
    const node = options.keepContainers ? undefined : realNodeOf(options, step);
    if (node) {
      const interrupted = await terminateNode(node, options, () => {
        step.update('terminating processes');
        return terminateRoles(options);
      });
      step.update('removing containers and their network');
      await removeRealNode({ ...node, keepPods: true, interrupted });
    } else {
      await terminateRoles(options);
    }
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
export async function terminateRoles(options: StopOptions): Promise<void> {
  await stopUnit(statePaths(options.directory).directory);
  await terminateInOrder(options, SUPERVISOR_MS, PROCESS_MS);
}

/** The stop step of the systemd unit. Containers keep running. */
export async function terminateUnitProcesses(options: StopOptions): Promise<void> {
  await terminateInOrder(options, UNIT_PROCESS_MS, UNIT_PROCESS_MS);
}

/** The unit's step when the computer shuts down. Nothing is removed. */
export async function terminateForShutdown(options: StopOptions): Promise<void> {
  const step = options.progress.step('terminating pods');
  try {
    const node = realNodeOf(options, step);
    if (!node) return;
    await terminateNode(node, options, () => terminateInOrder(options, UNIT_PROCESS_MS, UNIT_PROCESS_MS));
  } finally {
    step.done();
  }
}

async function terminateInOrder({ directory, clock }: StopOptions, supervisorMs: number, withinMs: number) {
  const paths = statePaths(directory);
  await terminateProcesses(pidsOf(paths.directory, ['up']), { clock, withinMs: supervisorMs });
  await terminateProcesses(pidsOf(paths.directory, ['host', 'node', 'demo']), { clock, withinMs });
  await terminateServers(paths.nats, clock);
}

/**
 * Pods terminate before the processes, because they may need DNS, NATS and the API. Those of an agent that could not be
 * suspended, or was restarted meanwhile, terminate afterwards, as do those of a hung containerd.
 * Resolves to the containers of all.
 */
async function terminateNode(node: RemovalOptions, options: StopOptions, stopProcesses: () => Promise<void>) {
  if (await terminateHungContainerd(node, stopProcesses)) return terminateRealPods(node);
  const suspension = openSuspension(statePaths(options.directory), options.clock);
  try {
    const beforeCritical = () => suspension.suspend('critical');
    const containers = (await suspension.suspend('regular'))
      ? await terminateRealPods({ ...node, beforeCritical })
      : [];
    await stopProcesses();
    return [...containers, ...(await terminateRealPods(node))];
  } finally {
    suspension.release();
  }
}

/** Resolves to false if there was nothing to take down. */
export async function takeDown(options: TakeDownOptions): Promise<boolean> {
  const { keepData, keepVolumes } = options;
  const paths = statePaths(options.directory);
  const maxGraceSeconds = options.maxGraceSeconds ?? (keepData ? undefined : REMOVAL_GRACE_SECONDS);
  using _lock = await lockToStop(paths.directory);
  const existed = await stopCluster({ ...options, maxGraceSeconds });
  if (keepData) return existed;
  await removeUnit(paths.directory);
  // A cluster that was taken down before may have left its volumes, and the files beside them.
  const hasVolumes = persistentVolumes(paths.node).length > 0;
  const plan = readPlanToErase(paths);
  const { persistent } = realNodePaths(paths.node);
  if (!existed && !plan && !hasRemains(paths, keepVolumes)) return false;
  if (!keepVolumes) await checkCanErase(persistent);
  await beginErasing(paths);
  // A service manager of the user's may have restarted the supervisor while it still had its plan.
  if (roleProcesses(paths.directory).length > 0) await terminateRoles(options);
  // Without its plan, a later call could not tell that the links of a copy lead to the original's volumes.
  if (isCopy(paths, plan)) await unlinkVolumes(persistent);
  else if (!keepVolumes || !hasVolumes)
    await eraseLinkedVolumes(persistent, plan?.volumeDirectory && dataFolder(plan.volumeDirectory, plan));
  const volumes = relative(paths.directory, persistent);
  await removeStateFiles(paths.directory, plan, keepVolumes && hasVolumes ? [volumes] : []);
  return true;
}

/** True if `takeDown` has something to erase in a directory without a plan. A restore leaves a store in one. */
export function hasRemains({ directory, nats, node }: StateDirectory, keepVolumes: boolean): boolean {
  if (!keepVolumes && hasVolumeFolders(realNodePaths(node).persistent)) return true;
  return hasStoreFiles(directory) && serverProcesses(nats).length === 0;
}

function pidsOf(directory: string, roles: readonly string[]): number[] {
  return roleProcesses(directory)
    .filter(({ role }) => roles.includes(role))
    .map(({ pid }) => pid);
}

/** Returns undefined if this computer runs no real containers. */
function realNodeOf(options: StopOptions, step: Step): RemovalOptions | undefined {
  const paths = statePaths(options.directory);
  const plan = readPlan(paths);
  if (plan?.runtime !== 'containerd' || plan.joined?.role === 'host' || isCopy(paths, plan)) return undefined;
  const { clock, progress, maxGraceSeconds, interrupt } = options;
  const { bridge, cgroupRoot, criSocket, cluster, node, nodeIp } = plan;
  return {
    directory: paths.node,
    bridge,
    cgroupRoot,
    criSocket,
    cluster,
    node,
    nodeIp,
    clock,
    maxGraceSeconds,
    interrupt,
    keepImages: true,
    log: (line) => progress.log(line),
    onProgress: (pods) => step.update(waitingText(pods)),
    onKilled: ({ name }, container) => {
      if (maxGraceSeconds === undefined)
        progress.log(`container "${container}" of pod ${name} did not exit in time, and was killed`);
    },
  };
}

/** Names the pod that may take the longest. */
function waitingText(pods: readonly TerminatingPod[]): string {
  const { name, graceSeconds } = pods.toSorted((a, b) => b.graceSeconds - a.graceSeconds)[0]!;
  return `waiting up to ${graceSeconds} s for pod ${name}${pods.length > 1 ? ` and ${pods.length - 1} more` : ''}`;
}
