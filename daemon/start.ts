// Starts a cluster on this computer: writes the plan, spawns a background supervisor, and waits until the node is
// Ready. A failed start is rolled back. A cluster that already runs gets the new flags.

import { supports } from '../messaging/nats/features.ts';
import { durabilityLine } from '../messaging/nats/index.ts';
import { pickSettings } from '../messaging/nats/settings.ts';
import { prepareDirectory } from '../messaging/nats-server/configuration.ts';
import { setSyncAttribute } from '../messaging/nats-server/sync-attribute.ts';
import type { Clock, Durability } from '../messaging/ports.ts';
import { bucketsOf } from '../messaging/subjects.ts';
import { silentTrace } from '../messaging/system/index.ts';
import { TroupeError } from '../schemas/errors.ts';
import { sameJson } from '../schemas/json.ts';
import type { Node } from '../schemas/node.ts';
import {
  changeFlags,
  checkCanChange,
  hasNewFlags,
  hasOutdatedProcess,
  needsStopError,
} from './change-flags.ts';
import { preflight } from './checks/preflight.ts';
import { connectWithContext } from './connect.ts';
import { type Context, loadContext, saveContext } from './context.ts';
import { removeStaleKubeconfig, waitForGateway } from './gateway/readiness.ts';
import { isReplicated, ownEntry, readMembership, removedError } from './members/list.ts';
import { recoverStoreChange } from './members/store-change.ts';
import { checkCanServeLeafNodes, installedVersion, serverPaths } from './nats-server/index.ts';
import { computerName } from './node/computer-name.ts';
import { directoryFlag } from './printed-command.ts';
import { READY_WITHIN_MS, waitUntilClusterReady } from './ready.ts';
import type { Progress } from './reporting.ts';
import { logWarnings } from './reporting.ts';
import { prepareRollback } from './rollback.ts';
import { readSigningKey } from './signing/application-signing.ts';
import { type ClusterKeyDirectory, importClusterKeys } from './signing/keys.ts';
import { lockDirectory } from './state/directory-lock.ts';
import { committedPlan } from './state/plan-trial.ts';
import { checkLocation } from './state/relocation.ts';
import {
  type ClusterPlan,
  createStateDirectory,
  nodeResourceNames,
  type PlanSettings,
  privateServerSyncs,
  readPlan,
  type StateDirectory,
  statePaths,
  usesExternalServer,
  wantsSync,
  writePlan,
} from './state/state-directory.ts';
import { checkNamesAreFree } from './state/state-files.ts';
import { applyStoreFlags, type StoreFlags } from './store-settings.ts';
import { undoUnfinishedTrial } from './supervision/plan-trial-recovery.ts';
import { isAlive, roleProcesses, SUPERVISE, serverProcesses } from './supervision/roles.ts';
import { type StandbyProcess, spawnOnStandby, spawnRole } from './supervision/supervised-process.ts';
import { environmentWarnings, hasInstalledUnit, startUnit } from './supervision/systemd-unit.ts';
import { UsageError } from './usage-error.ts';

export interface UpOptions {
  readonly directory: string;
  readonly cluster: string;
  /** Default: this computer's hostname. */
  readonly node?: string;
  /** The user's own NATS. Default: a private nats-server. */
  readonly external?: Pick<Context, 'server' | 'user' | 'pass' | 'system'>;
  /** The keys of a cluster whose NATS servers run on separate computers. */
  readonly keys?: ClusterKeyDirectory;
  /** Installs a systemd unit. Once it is installed, every start uses it. */
  readonly systemd?: boolean;
  readonly settings?: Partial<PlanSettings>;
  /** The plan whose remembered flags are part of `settings`. */
  readonly basedOn?: ClusterPlan;
  readonly store?: StoreFlags;
  /** Called once before a nats-server that may be running is restarted. Its error leaves the cluster as it is. */
  readonly beforeNatsRestart?: (before: ClusterPlan, after: ClusterPlan) => Promise<void>;
  readonly clock: Clock;
  readonly progress: Progress;
  readonly signal: AbortSignal;
  readonly withinMs?: number;
}

type PlanOptions = Omit<UpOptions, 'clock' | 'progress' | 'signal'>;

export interface StartedCluster {
  readonly paths: StateDirectory;
  readonly plan: ClusterPlan;
  /** Undefined for an API-only cluster. */
  readonly node: Node | undefined;
  /** True if the cluster was already running. */
  readonly wasAlreadyUp: boolean;
  readonly supervisor: number | undefined;
  /** Warnings about the store's durability and the Kubernetes API. */
  readonly warnings: readonly string[];
  /** A one-line summary of the store's durability. */
  readonly durability: string;
}

/** Errors: `SETUP`, `TIMEOUT`, `UNAUTHORIZED`. */
export async function bringUp(options: UpOptions): Promise<StartedCluster> {
  using _lock = await lockDirectory(options.directory);
  const running = supervisorPid(options.directory);
  const paths = statePaths(options.directory);
  if (running === undefined) await undoUnfinishedTrial(paths, options.clock);
  const previous = committedPlan(paths);
  const built = buildClusterPlan(options, previous);
  // A missing server is reported when it is started.
  const version = built.privateServer ? await installedVersion(process.env) : undefined;
  const hasSyncSetting = version === undefined || supports(version, 'syncAlways');
  // COMPAT(0.11.0): it refuses to start nats-server 2.9 if this field is true.
  const plan = { ...built, syncAlways: wantsSync(built) && hasSyncSetting };
  // The unit terminates the processes that it finds.
  if (
    previous &&
    (running !== undefined || (!usesUnit(options) && hasOutdatedProcess(paths, previous, plan)))
  )
    return changeRunning(options, previous, plan, running);
  checkPlan(paths, plan, previous);
  checkLocation(paths, previous);
  if (plan.leafnodePort !== undefined) await checkCanServeLeafNodes();
  if (previous)
    await recoverStoreChange({ directory: paths.nats, cluster: plan.cluster, clock: options.clock });
  checkMemberPlan(paths, plan);
  const external = usesExternalServer(plan) ? (options.external ?? (await savedServer(paths))) : undefined;
  if (plan.natsSigner) readSigningKey(plan.natsSigner, external);
  logWarnings(options.progress, await preflight(options.directory, plan, options.clock));
  await using restart = natsRestart(options, plan);
  if (previous && usesUnit(options)) await restart.prepare(previous);
  // Another program may have taken the directory during the checks.
  checkPlan(paths, plan, readPlan(paths));
  createStateDirectory(paths.directory);
  // A member keeps running after a failed start, because the others may be waiting for it to form a quorum.
  const rollBack = isReplicated(paths.nats) ? undefined : await prepareRollback(options);
  let supervisor: number | undefined;
  try {
    writePlan(paths, plan);
    // The supervisor loads its code while the store is checked.
    const hasStore = previous !== undefined && plan.privateServer;
    await using standby =
      hasStore && !usesUnit(options) ? spawnOnStandby('up', [SUPERVISE], paths) : undefined;
    await applyStoreFlags(options, plan);
    if (wantsSync(plan) && !hasSyncSetting) await checkCanSync(paths);
    if (options.keys) await importClusterKeys(options.keys, paths);
    if (external) await saveContext(paths.context, { ...external, cluster: plan.cluster });
    removeStaleKubeconfig(paths);
    supervisor = await startSupervisor(options, plan, standby);
    return await waitUntilUp(options, plan, supervisor, false);
  } catch (error) {
    await rollBack?.(supervisor).catch(({ message }: Error) =>
      logWarnings(options.progress, [`the start could not be rolled back: ${message}`]),
    );
    throw error;
  }
}

/** Without a `running` supervisor, a new one first adopts the processes with their plan. */
async function changeRunning(
  options: UpOptions,
  previous: ClusterPlan,
  given: ClusterPlan,
  running: number | undefined,
): Promise<StartedCluster> {
  const { clock, signal, progress, external, withinMs = READY_WITHIN_MS } = options;
  const paths = statePaths(options.directory);
  const isChanged = hasNewFlags(previous, given);
  const plan = isChanged ? given : previous;
  if (isChanged) {
    checkPlan(paths, plan, previous);
    checkCanChange(paths, previous, plan);
    checkMemberPlan(paths, plan);
    if (plan.leafnodePort !== undefined) await checkCanServeLeafNodes();
  }
  const saved = usesExternalServer(plan) ? await savedServer(paths) : undefined;
  if (external && saved && !isSameConnection(external, saved))
    throw needsStopError(paths, 'the connection to NATS', 'every process uses it');
  if (isChanged && plan.natsSigner) readSigningKey(plan.natsSigner, saved);
  await applyStoreFlags(options, previous, true);
  let supervisor = running ?? (await startSupervisor(options, previous));
  const request = { paths, clock, signal, withinMs, log: (line: string) => progress.log(line) };
  await using restart = natsRestart(options, plan);
  const beforeNatsRestart = () => restart.prepare(previous);
  const movesToUnit = options.systemd && !hasInstalledUnit(paths.directory);
  if (movesToUnit) await beforeNatsRestart();
  if (isChanged) await changeFlags({ ...request, beforeNatsRestart }, options.basedOn ?? previous, plan);
  if (movesToUnit) progress.log('restarting all processes in the systemd unit; containers keep running');
  if (options.systemd) supervisor = await startSupervisor(options, plan);
  return await waitUntilUp(options, plan, supervisor, running !== undefined);
}

/** `prepare` asks the user, and then takes a member's turn, which lasts until the disposal. It acts only once. */
function natsRestart(options: UpOptions, after: ClusterPlan) {
  const { clock, signal, withinMs = READY_WITHIN_MS } = options;
  const directory = statePaths(options.directory).nats;
  let prepared: Promise<void> | undefined;
  let turn: AsyncDisposable | undefined;
  const prepare = async (before: ClusterPlan) => {
    await options.beforeNatsRestart?.(before, after);
    const membership = readMembership(directory);
    if (!membership?.replicated || serverProcesses(directory).length === 0) return;
    const { takeRestartTurn } = await import('./members/restart-turn.ts');
    turn = await takeRestartTurn({ directory, cluster: before.cluster, clock, signal }, membership, withinMs);
  };
  return {
    prepare: (before: ClusterPlan): Promise<void> => (prepared ??= prepare(before)),
    [Symbol.asyncDispose]: async (): Promise<void> => turn?.[Symbol.asyncDispose](),
  };
}

/** The system account's user comes from variables, which a later command need not have. */
function isSameConnection({ system, ...given }: NonNullable<UpOptions['external']>, saved: Context): boolean {
  const settings = { server: given.server, ...pickSettings(given), system: system ?? saved.system };
  return sameJson({ ...settings, cluster: saved.cluster }, saved);
}

/** The supervisor would find this out too, but only log it. Errors: `SETUP`. */
async function checkCanSync({ nats }: StateDirectory): Promise<void> {
  prepareDirectory(serverPaths(nats));
  await setSyncAttribute(serverPaths(nats).store).catch((cause: Error) => {
    throw new TroupeError('SETUP', `${cause.message}. To accept such a loss, pass --no-sync-always`, {
      cause,
    });
  });
}

/** Resolves to its pid. */
export async function startSupervisor(
  options: UpOptions,
  plan: ClusterPlan,
  standby?: StandbyProcess,
): Promise<number | undefined> {
  const paths = statePaths(options.directory);
  if (!standby && usesUnit(options)) {
    logWarnings(options.progress, environmentWarnings(process.env));
    return startUnit(paths, plan);
  }
  const supervisor = standby?.release() ?? spawnRole('up', [SUPERVISE], paths);
  supervisor.unref();
  return supervisor.pid;
}

function usesUnit({ systemd, directory }: UpOptions): boolean {
  return systemd || hasInstalledUnit(statePaths(directory).directory);
}

/** Exported for its spec. Errors: a UsageError. */
export function checkPlan(
  { directory }: StateDirectory,
  plan: ClusterPlan,
  previous: ClusterPlan | undefined,
): void {
  if (previous?.embedded)
    throw new UsageError(`${directory} belongs to an embedded cluster: choose another --directory`, 'up');
  if (previous?.joined) {
    const { role, name } = previous.joined;
    throw new UsageError(
      `${directory} belongs to ${role} "${name}": start it with "troupe ${role} join${directoryFlag(directory)}"`,
      role,
    );
  }
  const listenFlag = plan.listen ? '--listen' : plan.websocketListen && '--websocket-listen';
  if (listenFlag && !plan.privateServer)
    throw new UsageError(
      `${listenFlag} applies only to a private nats-server, and this cluster uses external servers`,
      'up',
    );
  if (previous && plan.apiOnly !== previous.apiOnly)
    throw new UsageError(
      `--api-only is fixed when the cluster is created: run "troupe down${directoryFlag(directory)}" first`,
      'down',
    );
  if (previous) checkSameRuntime(directory, plan, previous);
  else checkNamesAreFree(directory, plan);
}

/** The other members know this one by its name and address. */
export function checkMemberPlan({ nats }: StateDirectory, plan: ClusterPlan): void {
  const membership = readMembership(nats);
  if (!membership?.replicated) return;
  const own = ownEntry(membership);
  if (!own) throw removedError(membership, nats);
  const { address = '127.0.0.1', port = own.port } = plan.listen ?? {};
  const changes = {
    '--node': plan.node !== own.name,
    '--listen': address !== own.address || port !== own.port,
    '--server and --nats-keys': !plan.privateServer,
    '--replicas': plan.replicas !== undefined,
  };
  const [flag] = Object.entries(changes).find(([, isChanged]) => isChanged) ?? [];
  if (flag)
    throw new UsageError(`${flag} cannot be changed on a member: remove it, and let it join again`, 'up');
}

/** Errors: a UsageError. */
export function checkSameRuntime(directory: string, { runtime }: PlanSettings, previous: ClusterPlan): void {
  if (runtime === previous.runtime) return;
  const how = `${directory} belongs to a cluster with the ${previous.runtime} runtime`;
  throw new UsageError(
    `${how}: run "troupe down${directoryFlag(directory)}" first, or choose another --directory`,
    'down',
  );
}

async function savedServer(paths: StateDirectory): Promise<Context> {
  const context = await loadContext(paths.context);
  if (context) return context;
  throw new UsageError(`the cluster in ${paths.directory} uses your own NATS: pass --server`, 'up');
}

export async function waitUntilUp(
  options: UpOptions,
  plan: ClusterPlan,
  supervisor: number | undefined,
  wasAlreadyUp: boolean,
): Promise<StartedCluster> {
  const paths = statePaths(options.directory);
  // The supervisor of a concurrent `up` may have replaced ours.
  const isSupervised = () =>
    (supervisor !== undefined && isAlive(supervisor)) || supervisorPid(paths.directory) !== undefined;
  const node = await waitUntilClusterReady({ ...options, paths, plan, isSupervised });
  const durability = await durabilityOf(paths, plan, options);
  const isServed = await waitForGateway(paths, options.clock, options.signal);
  const unserved = `the Kubernetes API is not served yet: see ${paths.log('host')}`;
  const warnings = isServed ? durability.warnings : [...durability.warnings, unserved];
  return { paths, plan, node, wasAlreadyUp, supervisor, warnings, durability: durabilityLine(durability) };
}

/** Builds the plan from the options and the previous plan. Exported for its spec. */
export function buildClusterPlan(options: PlanOptions, previous: ClusterPlan | undefined): ClusterPlan {
  const { external, keys } = options;
  // A cluster that was started with `--nats-keys` keeps using those servers.
  const servers = external ? undefined : (keys?.servers ?? previous?.servers);
  return {
    runtime: 'containerd',
    registryMirrors: {},
    ...options.settings,
    cluster: options.cluster,
    node: options.node ?? previous?.node ?? computerName(),
    privateServer: !external && !servers && !(previous && usesExternalServer(previous)),
    servers,
    // A simulated node uses neither name, and stores no ID from which to derive them again.
    ...(previous?.runtime === 'simulated' && options.settings?.runtime === 'simulated'
      ? { bridge: previous.bridge, cgroupRoot: previous.cgroupRoot }
      : nodeResourceNames(options.directory)),
  };
}

/** Returns the pid of the supervisor of `directory`, if it is running. */
export function supervisorPid(directory: string): number | undefined {
  return roleProcesses(statePaths(directory).directory).find(({ role }) => role === 'up')?.pid;
}

async function durabilityOf(
  paths: StateDirectory,
  plan: ClusterPlan,
  { clock, signal }: UpOptions,
): Promise<Durability> {
  const syncAlways = privateServerSyncs(paths, plan);
  const { world, nats } = await connectWithContext({
    contextFile: paths.context,
    name: 'troupe up',
    clock,
    trace: silentTrace,
    signal,
    syncAlways,
    useSystemAccount: true,
    natsDirectory: paths.nats,
    withinMs: 5_000,
  });
  try {
    // The bucket of the events is in memory, so a restart of nats-server loses it until a host creates it again.
    const { objects, leases } = bucketsOf(plan.cluster);
    return await world.store.durability([objects, leases]);
  } finally {
    await nats.close();
  }
}
