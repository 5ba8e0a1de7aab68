// Applies new flags to a computer whose processes run: refuses those that cannot change, checks the others, and then
// gives the plan to the supervisor.
import { bindAddress } from '../drivers/network/in-docker.ts';
import { hostPort, readSavedSettings, serverPaths } from '../messaging/nats-server/configuration.ts';
import { isPortFree } from '../messaging/nats-server/process.ts';
import { TroupeError } from '../schemas/errors.ts';
import { sameJson } from '../schemas/json.ts';
import { preflight } from './checks/preflight.ts';
import { directoryFlag } from './printed-command.ts';
import type { ClusterPlan, StateDirectory } from './state/state-directory.ts';
import { type PlanRequestOptions, requestPlan } from './supervision/plan-request.ts';
import { planSteps } from './supervision/plan-steps.ts';
import { roleProcesses, serverProcesses } from './supervision/roles.ts';
import { updateUnit } from './supervision/systemd-unit.ts';

const RANGE_FLAGS = {
  podNetwork: '--cluster-cidr',
  network: '--service-cluster-ip-range',
  nodePorts: '--service-node-port-range',
} as const;

/** Two releases can derive different fields from the same flags, so the flags and their files decide. */
export function hasNewFlags(before: ClusterPlan, after: ClusterPlan): boolean {
  const given = ({ flags, cluster, node, privateServer, servers, backups, audit }: ClusterPlan) => [
    { flags, cluster, node, privateServer },
    servers?.url,
    backups?.streams,
    audit?.policy,
  ];
  const isEdited = before.nodeFileTimes !== undefined && !sameJson(before.nodeFileTimes, after.nodeFileTimes);
  return after.flags !== undefined && (isEdited || !sameJson(given(before), given(after)));
}

/** True if a process outlived its supervisor, and has settings that `after` replaces. */
export function hasOutdatedProcess(paths: StateDirectory, before: ClusterPlan, after: ClusterPlan): boolean {
  const running: string[] = roleProcesses(paths.directory).map(({ role }) => role);
  if (serverProcesses(paths.nats).length > 0) running.push('nats-server');
  return hasNewFlags(before, after) && planSteps(before, after).some(({ part }) => running.includes(part));
}

export function needsStopError({ directory }: StateDirectory, flag: string, reason: string): TroupeError {
  const remedy = `run "troupe stop${directoryFlag(directory)}" first`;
  return new TroupeError(
    'SETUP',
    `${flag} cannot change while the cluster runs, because ${reason}: ${remedy}`,
  );
}

const OTHER_STORE = 'the running pods are recorded in the current store';

/** Errors: `SETUP`. */
export function checkCanChange(paths: StateDirectory, before: ClusterPlan, after: ClusterPlan): void {
  const refuse = (flag: string, reason: string) => {
    throw needsStopError(paths, flag, reason);
  };
  if (after.cluster !== before.cluster) refuse('--cluster', 'the running pods belong to the current one');
  if (after.node !== before.node) refuse('--node', 'the running pods are bound to the current name');
  if (after.criSocket !== before.criSocket) refuse('--cri-socket', 'the current runtime has the containers');
  // A node that becomes a member gets these from the cluster.
  if (before.joined && !after.joined) return;
  if (after.servers?.url !== before.servers?.url && after.servers) refuse('--nats-keys', OTHER_STORE);
  if (after.privateServer !== before.privateServer || !after.servers !== !before.servers)
    refuse('--server', OTHER_STORE);
  for (const [field, flag] of Object.entries(RANGE_FLAGS) as [keyof typeof RANGE_FLAGS, string][]) {
    const range = after.services?.[field];
    if (range !== undefined && !sameJson(range, before.services?.[field]))
      throw new TroupeError('SETUP', `${flag} is fixed when the cluster is created: omit it`);
  }
}

/** nats-server would find this out too, but only after its clients have lost it. Errors: `SETUP`. */
async function checkCanListen({ nats }: StateDirectory, before: ClusterPlan, after: ClusterPlan) {
  const { address = '127.0.0.1', port } = after.listen ?? {};
  const own = [readSavedSettings(serverPaths(nats))?.port, before.leafnodePort, before.websocketListen?.port];
  const wanted = {
    '--listen': { address, port: port ?? 0 },
    '--leafnode-port': after.leafnodePort && { address, port: after.leafnodePort },
    '--websocket-listen': after.websocketListen,
  };
  for (const [flag, one] of Object.entries(wanted)) {
    if (!one || (await isPortFree(bindAddress() ?? one.address, own.includes(one.port) ? 0 : one.port)))
      continue;
    const where = one.port === 0 ? one.address : hostPort(one.address, one.port);
    throw new TroupeError(
      'SETUP',
      `${flag}: cannot listen on ${where}: it is in use, or not on this machine`,
    );
  }
}

export interface ChangeFlagsOptions extends PlanRequestOptions {
  /** Called after the checks, if nats-server is to restart. Its error leaves the cluster as it is. */
  readonly beforeNatsRestart?: () => Promise<void>;
}

/** Errors: those of the checks, and of `requestPlan`. */
export async function changeFlags(
  options: ChangeFlagsOptions,
  before: ClusterPlan,
  after: ClusterPlan,
): Promise<void> {
  const { paths, clock, log } = options;
  checkCanChange(paths, before, after);
  const restarts = planSteps(before, after).filter(({ action }) => action === 'restart');
  const restartsServer = restarts.some(({ part }) => part === 'nats-server');
  if (restartsServer) await checkCanListen(paths, before, after);
  if (restarts.some(({ part }) => part === 'node'))
    for (const warning of await preflight(paths.directory, after, clock)) log(`WARNING: ${warning}`);
  if (restartsServer) await options.beforeNatsRestart?.();
  await requestPlan(options, before, after);
  if (after.volumeDirectory !== before.volumeDirectory) await updateUnit(paths, after);
}
