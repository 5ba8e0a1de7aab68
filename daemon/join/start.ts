// Starts a joining computer: requests the credential, writes a plan, starts a background supervisor for the host or
// agent, and waits until it is active in the cluster. `down` removes it again.

import { connectNats } from '../../messaging/nats/index.ts';
import { silentTrace, systemRandom } from '../../messaging/system/index.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import { sameJson } from '../../schemas/json.ts';
import { changeFlags, hasNewFlags, hasOutdatedProcess, needsStopError } from '../change-flags.ts';
import { connectWithContext } from '../connect.ts';
import { type Context, loadContext, removeContext, saveContext } from '../context.ts';
import { nodeConnection } from '../node/node-connection.ts';
import { logTails } from '../ready.ts';
import { checkSameRuntime, supervisorPid } from '../start.ts';
import { lockDirectory } from '../state/directory-lock.ts';
import { committedPlan } from '../state/plan-trial.ts';
import { checkLocation } from '../state/relocation.ts';
import {
  type ClusterPlan,
  createStateDirectory,
  nodeResourceNames,
  type PlanSettings,
  readPlan,
  type StateDirectory,
  statePaths,
  writePlan,
} from '../state/state-directory.ts';
import { checkNamesAreFree, removeStateFiles } from '../state/state-files.ts';
import { undoUnfinishedTrial } from '../supervision/plan-trial-recovery.ts';
import { isAlive, SUPERVISE } from '../supervision/roles.ts';
import { spawnRole } from '../supervision/supervised-process.ts';
import { UsageError } from '../usage-error.ts';
import { type JoinOptions, joinCluster } from './join.ts';
import { waitForMember } from './member-readiness.ts';
import { joinPreflight } from './preflight.ts';
import { hasJoined } from './saved-credential.ts';
import type { JoinToken } from './token-text.ts';

export interface StartJoinedOptions extends Omit<JoinOptions, 'paths' | 'token' | 'inherit'> {
  /** Not needed if this computer has joined before, or is a node of the user's own NATS servers. */
  readonly token: JoinToken | undefined;
  /** A node's connection options, which replace the saved ones. */
  readonly connection?: Context | 'forget';
  readonly directory: string;
  readonly plan: PlanSettings;
  /** Returns `plan` with the flags that a host inherits from the cluster. */
  readonly planWith?: (inherited: NonNullable<ClusterPlan['flags']>) => PlanSettings;
  /** The plan whose remembered flags are part of `plan`. */
  readonly basedOn?: ClusterPlan;
  readonly withinMs: number;
  /** Receives progress messages. */
  readonly log: (line: string) => void;
}

export interface JoinResult {
  readonly cluster: string;
  /** True if the computer had joined before and reused its credential. */
  readonly isRejoin: boolean;
  /** True if its process was running, and only got the new flags. */
  readonly wasRunning?: true;
}

/** Errors: those of joining; `TIMEOUT`, with the end of the logs, if the process does not become ready. */
export async function startJoined(options: StartJoinedOptions): Promise<JoinResult> {
  const { directory, role, name } = options;
  using lock = await lockDirectory(directory);
  const paths = statePaths(directory);
  const isSupervised = supervisorPid(paths.directory) !== undefined;
  if (!isSupervised) await undoUnfinishedTrial(paths, options.clock);
  const previous = committedPlan(paths);
  checkLocation(paths, previous);
  if (previous && (previous.joined?.role !== role || previous.joined.name !== name)) {
    const occupant = previous.joined ? `${previous.joined.role} "${previous.joined.name}"` : 'something else';
    throw new UsageError(`${directory} belongs to ${occupant}: choose another --directory`, role);
  }
  if (previous) checkSameRuntime(directory, options.plan, previous);
  else checkNamesAreFree(directory, { joined: { role } });
  const connection = await chooseConnection(options, paths);
  if (previous && (isSupervised || hasOutdatedProcess(paths, previous, { ...previous, ...options.plan })))
    return changeRunning(options, previous, connection, isSupervised);
  const isRejoin = previous !== undefined && (await hasValidCredential(options, connection));
  if (isRejoin) {
    options.log(`${role} "${name}" has already joined: starting with its saved credential and settings`);
    writePlan(paths, { ...previous, ...options.plan });
  } else if (connection && !options.token) await joinWithConnection(options, connection);
  else await joinWithToken(options, lock.isNew);
  if (connection) await saveContext(paths.connection, connection);
  else if (role === 'node') await removeContext(paths.connection);
  for (const warning of await joinPreflight(paths, options.clock)) options.log(`WARNING: ${warning}`);
  await startAndWait(options, paths);
  return { cluster: readPlan(paths)!.cluster, isRejoin };
}

/** Without a supervisor, a new one first adopts the process with its plan. */
async function changeRunning(
  options: StartJoinedOptions,
  previous: ClusterPlan,
  connection: Context | undefined,
  isSupervised: boolean,
): Promise<JoinResult> {
  const { role, name, token, log } = options;
  const paths = statePaths(options.directory);
  if (token && token.cluster !== previous.cluster)
    throw new UsageError(
      `${paths.directory} belongs to cluster "${previous.cluster}": choose another --directory`,
      role,
    );
  if (role === 'node' && !sameJson(connection, await loadContext(paths.connection)))
    throw needsStopError(paths, 'the connection to NATS', 'the agent uses it');
  if (token && !(await hasValidCredential(options, connection)))
    throw needsStopError(paths, `the credential of ${role} "${name}"`, 'its process has loaded it');
  if (token) log(`${role} "${name}" has already joined: the token is not used`);
  if (!isSupervised) spawnRole('up', [SUPERVISE], paths).unref();
  const plan = { ...previous, ...options.plan };
  if (hasNewFlags(previous, plan))
    await changeFlags({ ...options, paths }, options.basedOn ?? previous, plan);
  return { cluster: previous.cluster, isRejoin: true, wasRunning: true };
}

async function chooseConnection(
  { role, connection }: StartJoinedOptions,
  paths: StateDirectory,
): Promise<Context | undefined> {
  if (role !== 'node' || connection === 'forget') return undefined;
  return connection ?? loadContext(paths.connection);
}

/** A node of the user's own NATS servers is authenticated by them, and needs no credential from the cluster. */
async function joinWithConnection(options: StartJoinedOptions, given: Context): Promise<void> {
  const { name, directory, clock, signal } = options;
  const connection = await nodeConnection({ name, paths: statePaths(directory), given });
  const ports = { clock, signal, trace: silentTrace };
  const { nats } = await connectWithContext({ ...ports, ...connection, name: 'troupe join', withinMs: 0 });
  await nats.close();
  writeJoinedPlan(options, createStateDirectory(directory), given.cluster);
}

/**
 * Checks the saved credential. If the cluster is unreachable it is assumed valid, and the started process waits for the
 * cluster.
 */
async function hasValidCredential(
  { directory, role, name, token, clock }: StartJoinedOptions,
  connection: Context | undefined,
): Promise<boolean> {
  const paths = statePaths(directory);
  const context = await loadContext(paths.context);
  if (connection && !context) return token === undefined;
  if (context && hasJoined(paths, role, clock.now())) {
    const { server, creds, ca } = context;
    const ports = { clock, random: systemRandom(), trace: silentTrace };
    try {
      const nats = await connectNats({
        ...ports,
        servers: server.split(','),
        creds,
        ca,
        name: 'troupe join',
      });
      await nats.close();
      return true;
    } catch (error) {
      if (!hasCode(error, 'UNAUTHORIZED')) return true;
    }
  }
  if (token) return false;
  const text = `the credential of ${role} "${name}" is no longer valid: join with a new token`;
  throw new TroupeError('UNAUTHORIZED', text);
}

async function joinWithToken(options: StartJoinedOptions, isNew: boolean): Promise<void> {
  const { directory, role, token } = options;
  if (!token) {
    const how = 'a token is needed: --token-file FILE, --token - or TROUPE_TOKEN';
    throw new UsageError(role === 'node' ? `${how}; on your own NATS servers, pass --server` : how, role);
  }
  const paths = createStateDirectory(directory);
  let { plan } = options;
  let isAdmitted = false;
  const inherit: JoinOptions['inherit'] = (flags) => {
    isAdmitted = true;
    plan = options.planWith?.(flags) ?? plan;
  };
  try {
    await joinCluster({ ...options, token, paths, inherit });
  } catch (error) {
    // A failed join leaves no files behind, except the key to which the cluster has given the name.
    if (isNew || (isAdmitted && !readPlan(paths)))
      await removeStateFiles(paths.directory, { joined: { role } }, isAdmitted ? [`${role}.nk`] : []);
    throw error;
  }
  writeJoinedPlan({ ...options, plan }, paths, token.cluster);
}

function writeJoinedPlan(
  { plan, role, name }: StartJoinedOptions,
  paths: StateDirectory,
  cluster: string,
): void {
  writePlan(paths, {
    ...plan,
    ...nodeResourceNames(paths.directory),
    cluster,
    node: name,
    privateServer: false,
    joined: { role, name },
  });
}

/** Starts the supervisor, and waits until the host or node is active in the cluster. */
async function startAndWait(options: StartJoinedOptions, paths: StateDirectory): Promise<void> {
  const { role, name, clock, signal, withinMs } = options;
  const supervisor = spawnRole('up', [SUPERVISE], paths);
  supervisor.unref();
  const until = clock.monotonic() + withinMs;
  const { chosen, saved } = await nodeConnection({ name, paths });
  const context = chosen ?? saved!;
  const shouldGiveUp = () =>
    !supervisor.pid || !isAlive(supervisor.pid) || signal.aborted || clock.monotonic() >= until;
  if (await waitForMember({ context, role, name, paths, clock, shouldGiveUp })) return;
  if (signal.aborted) throw new TroupeError('TIMEOUT', 'interrupted');
  throw new TroupeError(
    'TIMEOUT',
    `${role} "${name}" is not ready within ${withinMs / 1_000} s${logTails(paths)}`,
  );
}
