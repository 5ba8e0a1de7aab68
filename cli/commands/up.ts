// `troupe up`: starts a cluster on this computer. In the foreground it prints the supervisor's log, and Ctrl-C stops
// the cluster and keeps its data. With --detach it leaves the cluster running.

import { createReadStream } from 'node:fs';
import { stat } from 'node:fs/promises';
import type { Command } from 'commander';
import { realProbe } from '../../daemon/checks/probe.ts';
import {
  type Context,
  DEFAULT_CLUSTER,
  DIRECTORY_HELP,
  defaultStateDirectory,
  explicitContext,
} from '../../daemon/context.ts';
import type { JoinToken } from '../../daemon/join/token-text.ts';
import {
  parseLeafnodePort,
  parseListenFlag,
  parseWebsocketListen,
  WEBSOCKET_PORT,
} from '../../daemon/listen.ts';
import { directoryFlag } from '../../daemon/printed-command.ts';
import { logWarnings } from '../../daemon/reporting.ts';
import { type ClusterKeyDirectory, readKeyDirectory } from '../../daemon/signing/keys.ts';
import { bringUp, type StartedCluster } from '../../daemon/start.ts';
import { committedPlan } from '../../daemon/state/plan-trial.ts';
import {
  type ClusterPlan,
  type PlanSettings,
  readPlan,
  statePaths,
} from '../../daemon/state/state-directory.ts';
import { scheduleWarnings } from '../../daemon/store/backup-schedule.ts';
import { storedCluster } from '../../daemon/store/checkpoint.ts';
import { readRepositoryConfig } from '../../daemon/store/repository/config.ts';
import type { StoreFlags } from '../../daemon/store-settings.ts';
import { planSteps } from '../../daemon/supervision/plan-steps.ts';
import { isAlive, roleProcesses } from '../../daemon/supervision/roles.ts';
import {
  checkCanInstallUnit,
  hasInstalledUnit,
  hasUsersUnit,
} from '../../daemon/supervision/systemd-unit.ts';
import { tracingSettings } from '../../daemon/tracing/settings.ts';
import { inDocker } from '../../drivers/network/in-docker.ts';
import { sameJson } from '../../schemas/json.ts';
import { parseClusterName } from '../cluster-name.ts';
import type { CommandDefinition } from '../command.ts';
import { givenConnectionFlag } from '../connection-flags.ts';
import { declareDocker } from '../docker/flags.ts';
import { mountChecks } from '../doctor/mount-checks.ts';
import { UsageError } from '../errors.ts';
import { declareApi } from '../gateway/flag.ts';
import { forgetTlsSans } from '../gateway/forget-names.ts';
import { hasJoinToken, readJoinToken } from '../join/token-source.ts';
import { parseDuration } from '../print/time.ts';
import type { Session } from '../session.ts';
import { declareAudit } from '../up/audit-flags.ts';
import { declareBackups } from '../up/backup-flags.ts';
import { declareClusterLimits } from '../up/cluster-limit-flags.ts';
import { groupFlags } from '../up/flag-groups.ts';
import { declareLiveness } from '../up/liveness-flags.ts';
import { declareNodeSettings, TAINTS_UNCHANGED } from '../up/node-flags.ts';
import { natsAddress, oldAddressWarnings } from '../up/old-address.ts';
import { Progress } from '../up/progress.ts';
import {
  declareSavedFlags,
  droppedLine,
  type ForgetFlags,
  inheritedLine,
  type MergedFlags,
  mergeFlags,
  oneShotFlags,
  type SavedFlags,
} from '../up/remembered-flags.ts';
import { declareReplicas } from '../up/replicas.ts';
import { declareRetention } from '../up/retention-flags.ts';
import { declareServices } from '../up/service-flags.ts';
import { checkRuntime, parseSettings, type SettingFlags } from '../up/settings.ts';
import { guardCleanup, withInterrupt } from '../up/signals.ts';
import { declareSigner } from '../up/signer-flags.ts';
import { declareStore } from '../up/store-flags.ts';
import {
  commandName,
  contextFileFlag,
  FOREGROUND_HINT,
  HAS_NEW_FLAGS,
  memberHints,
  nextStepHints,
  nodeLine,
  websocketLine,
} from '../up/summary.ts';

interface UpFlags extends SettingFlags, StoreFlags, ForgetFlags {
  readonly apiOnly?: boolean;
  readonly detach?: boolean;
  readonly directory?: string;
  readonly node?: string;
  readonly listen?: string;
  readonly leafnodePort?: string;
  readonly websocketListen?: string;
  readonly join?: boolean;
  readonly tokenFile?: string;
  readonly natsKeys?: string;
  readonly syncAlways?: boolean;
  readonly systemd?: boolean;
  readonly wait?: string;
  readonly yes?: boolean;
  readonly supervise?: boolean;
}

const LOG_POLL_MS = 300;

const FLAG_GROUPS = [
  declareRetention,
  declareStore,
  declareBackups,
  declareNodeSettings,
  declareReplicas,
  declareClusterLimits,
  declareLiveness,
  declareServices,
  declareApi,
  declareAudit,
  declareSigner,
  declareDocker,
];

function declare(on: Command): void {
  for (const declareGroup of FLAG_GROUPS) declareGroup(on);
  on.option('-d, --detach', 'leave the cluster running in the background')
    .option('--systemd', 'like --detach, in a systemd unit that also starts at boot')
    .option('--directory <path>', DIRECTORY_HELP)
    .option('--node <name>', 'node name (default: the hostname)')
    .option('--runtime <name>', 'containerd (default), or simulated: no real containers, no root')
    .option('--api-only', 'serve the API without a node, controllers or garbage collection, as envtest does')
    .option(
      '--listen <address[:port]>',
      'expose NATS on this address over TLS, so that other machines can join',
    )
    .option('--leafnode-port <port>', 'accept NATS leaf nodes on this port of the --listen address')
    .option(
      '--websocket-listen <address[:port]>',
      `accept NATS clients in browsers on this address, over TLS (default port: ${WEBSOCKET_PORT})`,
    )
    .option(
      '--join',
      'make this machine or node a member, with the token from "troupe member invite" in TROUPE_TOKEN',
    )
    .option('--token-file <path>', 'with --join: file with the token, or - for standard input')
    .option('--nats-keys <path>', 'use the servers and keys from "troupe nats create"')
    .option('--sync-always', 'sync every write before acknowledging it (default)')
    .option('--no-sync-always', 'sync every two minutes instead, so a power cut can lose writes')
    .option(
      '--wait <duration>',
      'maximum time to wait for readiness (default: 60s, after up to 10m for a join)',
    )
    .option('-y, --yes', 'do not ask before a restart of nats-server loses messages in memory')
    .addOption(on.createOption('--supervise').hideHelp());
  declareSavedFlags(on);
  groupFlags(on);
}

export const command: CommandDefinition<UpFlags> = {
  declare,
  run: async (session, _args, flags) => {
    const keys = flags.natsKeys === undefined ? undefined : await readKeyDirectory(flags.natsKeys);
    const named = session.globals.cluster ?? session.io.env.TROUPE_CLUSTER;
    if (keys && named && named !== keys.cluster)
      throw new UsageError(
        `${keys.directory} has the keys of cluster "${keys.cluster}", not "${named}"`,
        'up',
      );
    if (flags.backupRepositoryConfig) readRepositoryConfig(flags.backupRepositoryConfig);
    const token = await joinToken(session, flags, named);
    const chosen = token?.cluster ?? keys?.cluster ?? named;
    const { directory } = statePaths(
      flags.directory ?? defaultStateDirectory(chosen ?? DEFAULT_CLUSTER, session.io.env),
    );
    if (flags.supervise) return supervise(session, directory);
    // The command of an invitation has --systemd, and a node gets its unit from the user.
    const systemd = flags.systemd && !(token && hasUsersUnit(directory));
    if (systemd) checkCanInstallUnit(directory);
    const progress = new Progress(session.io.stderr, session.clock);
    const previous = committedPlan(statePaths(directory));
    const cluster = await clusterToStart(session, progress, directory, chosen);
    const wasRunning = roleProcesses(directory).length > 0;
    // Docker repeats the container's command at each restart, which must not undo the flags that were given since.
    const isRepeated = !wasRunning && previous?.container && previous.container === inDocker()?.container;
    const current = isRepeated ? oneShotFlags(flags) : flags;
    const merged = mergeFlags(current, previous);
    if (merged.inherited.length > 0) progress.log(inheritedLine(merged.inherited));
    const oldNats = natsAddress(statePaths(directory));
    const fixed = { directory, cluster, keys, previous, progress };
    const up = await (token
      ? joinFromFlags(session, token, fixed, { ...flags, systemd })
      : startFromFlags(session, { ...fixed, ...merged }));
    if (current.forget?.includes('tlsSan')) await forgetTlsSans(session, up.paths);
    const locationFlag = directoryFlag(directory, session.io.env);
    const { env } = session.io;
    const command = commandName(process.argv, process.cwd());
    const context = contextFileFlag(up, defaultStateDirectory(DEFAULT_CLUSTER, env));
    await printSummary(session, up, { merged, previous, oldNats, progress });
    const tracing = tracingSettings(env);
    logWarnings(progress, [...up.warnings, ...scheduleWarnings(up.plan.backups), ...tracing.warnings]);
    if (wasRunning && tracing.exporter)
      progress.log(
        `OTEL_* variables apply only to new processes: to change them, run "troupe stop${locationFlag}" first`,
      );
    for (const { found, cure } of await mountChecks(realProbe(), directory))
      logWarnings(progress, [`${found}. To fix: ${cure}`]);
    if (up.wasAlreadyUp) return 0;
    const hints = token
      ? memberHints(command, locationFlag, hasInstalledUnit(directory) || hasUsersUnit(directory))
      : up.plan.apiOnly
        ? ['Next:', `  USE_EXISTING_CLUSTER=true KUBECONFIG=${up.paths.kubeconfig} go test ./...`]
        : nextStepHints(command, context, up.paths, locationFlag);
    for (const line of hints) session.print(line);
    if (flags.detach || flags.systemd || previous?.joined) return 0;
    session.print(FOREGROUND_HINT);
    const interrupt = guardCleanup(session.io.signal, () => progress.log('still cleaning up'));
    try {
      return await foreground(session, up, progress, interrupt.signal);
    } finally {
      interrupt.release();
    }
  },
};

interface Change {
  readonly merged: MergedFlags<unknown>;
  readonly previous: ClusterPlan | undefined;
  /** The address that the private nats-server had. */
  readonly oldNats: string | undefined;
  readonly progress: Progress;
}

async function printSummary(session: Session, up: StartedCluster, change: Change): Promise<void> {
  const { merged, previous, oldNats, progress } = change;
  const { changed, dropped } = merged;
  // The same flags can name a file that was edited.
  const isChanged = changed.length > 0 || (previous && planSteps(previous, up.plan).length > 0);
  const word = !up.wasAlreadyUp ? 'is up' : isChanged ? HAS_NEW_FLAGS : 'is already up';
  session.print(`cluster "${up.plan.cluster}" ${word}: ${up.paths.directory}`);
  session.print(nodeLine(up.node));
  session.print(`durability: ${up.durability}`);
  const websocket = websocketLine(up);
  if (websocket) session.print(websocket);
  if (dropped.length > 0) session.print(droppedLine(dropped));
  if (!previous || !isChanged) return;
  if (changed.includes('--node-taint')) logWarnings(progress, [TAINTS_UNCHANGED]);
  if (!previous.joined) {
    const { shareSettings } = await import('../up/shared-settings.ts');
    logWarnings(progress, await shareSettings(session, { ...up, previous, changed }));
  }
  logWarnings(progress, await oldAddressWarnings(session, up, previous, oldNats));
}

async function supervise({ clock, io }: Session, directory: string): Promise<number> {
  const { runSupervisor } = await import('../../daemon/supervision/supervisor.ts');
  return runSupervisor({ directory, clock, signal: io.signal, out: io.stderr });
}

/** A directory remembers its cluster in the plan or, after a restore, in the store. */
async function clusterToStart(
  { globals, io }: Session,
  progress: Progress,
  directory: string,
  chosen: string | undefined,
): Promise<string> {
  const paths = statePaths(directory);
  const planned = readPlan(paths)?.cluster;
  const stored =
    planned || (await explicitContext(globals, io.env)) ? undefined : await storedCluster(paths.nats);
  const cluster = parseClusterName(chosen ?? planned ?? stored ?? DEFAULT_CLUSTER, 'up');
  if (stored !== undefined && stored !== cluster)
    logWarnings(progress, [
      `${directory} has the data of cluster "${stored}", which "${cluster}" does not use`,
    ]);
  return cluster;
}

/** Checks the flags first, so that a mistake does not use up the token. */
async function joinToken(
  { io, globals }: Session,
  flags: UpFlags,
  cluster: string | undefined,
): Promise<JoinToken | undefined> {
  if (!flags.join && flags.tokenFile !== undefined) throw new UsageError('--token-file needs --join', 'up');
  if (!flags.join) return undefined;
  if (flags.apiOnly) throw new UsageError('--join cannot be combined with --api-only', 'up');
  if (
    flags.natsKeys !== undefined ||
    flags.replicas !== undefined ||
    (await explicitContext(globals, io.env))
  )
    throw new UsageError(
      '--join cannot be combined with --server, --context, --nats-keys or --replicas',
      'up',
    );
  parseLeafnodePort(flags.leafnodePort, {});
  parseWebsocketListen(flags.websocketListen);
  if (!hasJoinToken(flags, io))
    throw new UsageError('--join needs a token: TROUPE_TOKEN or --token-file', 'up');
  return readJoinToken(flags, io, 'up', cluster);
}

interface StartOptions {
  readonly directory: string;
  readonly cluster: string;
  readonly keys: ClusterKeyDirectory | undefined;
  readonly previous: ClusterPlan | undefined;
  readonly flags: UpFlags;
  readonly saved: SavedFlags;
  readonly progress: Progress;
}

async function joinFromFlags(
  session: Session,
  token: JoinToken,
  fixed: Omit<StartOptions, 'flags' | 'saved'>,
  flags: UpFlags,
): Promise<StartedCluster> {
  const { directory, previous, progress } = fixed;
  const own = mergeFlags(flags, previous).flags;
  await checkRuntime(parseSettings(own, 'up', parseRuntime(own.runtime), previous, directory));
  const start = (given: UpFlags, plan: ClusterPlan | undefined) =>
    startFromFlags(session, { ...fixed, previous: plan, ...mergeFlags(given, plan) });
  return (await import('../members/join.ts')).joinAndStart(session, {
    token,
    directory,
    flags,
    progress,
    start,
  });
}

/** Credentials for the NATS system account. They are used to report each server's sync interval. */
function systemUser(env: Session['io']['env']): Context['system'] {
  const { TROUPE_SYSTEM_USER: user, TROUPE_SYSTEM_PASSWORD: pass = '' } = env;
  return user ? { user, pass } : undefined;
}

async function startFromFlags(session: Session, given: StartOptions): Promise<StartedCluster> {
  const { directory, cluster, keys, flags, progress } = given;
  const { io, clock, globals } = session;
  const explicit = await explicitContext(globals, io.env);
  const external = explicit && { ...explicit, system: systemUser(io.env) };
  const connectionFlag = givenConnectionFlag(globals);
  if (connectionFlag && !external)
    throw new UsageError(`${connectionFlag} requires --server or --context`, 'up');
  const { NATS_URL, NATS_CONTEXT } = io.env;
  // "troupe nats context" gives this name to the cluster's own context.
  if (!external && (NATS_URL || (NATS_CONTEXT && NATS_CONTEXT !== `troupe-${cluster}`)))
    progress.log('NATS_URL and NATS_CONTEXT do not apply to "troupe up": use --server or --context');
  const withinMs = flags.wait === undefined ? undefined : (parseDuration(flags.wait) ?? 0);
  if (withinMs !== undefined && withinMs <= 0)
    throw new UsageError(`invalid --wait "${flags.wait}": use a duration such as 30s`, 'up');
  const { node, systemd } = flags;
  if (flags.apiOnly && (flags.runtime || flags.criSocket || flags.listen || keys || external))
    throw new UsageError(
      '--api-only cannot be combined with --runtime, --cri-socket, --listen, --server or --nats-keys',
      'up',
    );
  if (keys && external)
    throw new UsageError('--nats-keys already specifies the servers: omit --server', 'up');
  const settings = { ...upSettings(flags, given.previous, directory), flags: given.saved };
  await checkRuntime(settings);
  const options = { directory, cluster, node, external, keys, systemd, settings, store: flags };
  const start =
    flags.join && given.previous?.joined
      ? (await import('../../daemon/members/promotion.ts')).bringUpAsMember
      : bringUp;
  const beforeNatsRestart = async (before: ClusterPlan, after: ClusterPlan) => {
    const { confirmNatsRestart } = await import('../up/nats-restart.ts');
    const restart = {
      paths: statePaths(directory),
      plan: before,
      moves: !sameJson(before.listen, after.listen),
    };
    await confirmNatsRestart(session, { ...restart, command: 'up', yes: flags.yes, cause: 'this' });
  };
  const ports = { clock, progress, beforeNatsRestart, signal: io.signal };
  return start({ ...options, ...ports, basedOn: given.previous, withinMs });
}

/** Exported for its spec. Errors: a UsageError. */
export function upSettings(
  flags: UpFlags,
  previous: ClusterPlan | undefined,
  directory: string,
): PlanSettings {
  const listen = flags.listen === undefined ? undefined : parseListenFlag(flags.listen);
  const runtime = flags.apiOnly ? 'simulated' : parseRuntime(flags.runtime);
  return {
    leafnodePort: parseLeafnodePort(flags.leafnodePort, listen),
    ...parseSettings(flags, 'up', runtime, previous, directory),
    ...(flags.apiOnly && { apiOnly: true as const }),
    listen,
    websocketListen: parseWebsocketListen(flags.websocketListen),
    container: inDocker()?.container,
  };
}

function parseRuntime(name: string | undefined): ClusterPlan['runtime'] {
  if (name === undefined || name === 'containerd' || name === 'simulated') return name ?? 'containerd';
  throw new UsageError(`unknown runtime "${name}": use containerd or simulated`, 'up');
}

/** Prints the supervisor's log until Ctrl-C, then stops the cluster and keeps its data. */
async function foreground(
  session: Session,
  up: StartedCluster,
  progress: Progress,
  signal: AbortSignal,
): Promise<number> {
  const { io, clock } = session;
  const { stopCluster } = await import('../../daemon/take-down.ts');
  const log = up.paths.log('up');
  let shown = await sizeOf(log);
  while (!signal.aborted && up.supervisor !== undefined && isAlive(up.supervisor)) {
    const size = await sizeOf(log);
    if (size > shown)
      for await (const chunk of createReadStream(log, { start: shown, end: size - 1, encoding: 'utf8' }))
        io.stderr.write(chunk);
    shown = size;
    await clock.sleep(LOG_POLL_MS, signal);
  }
  if (!signal.aborted) {
    progress.log('the supervisor exited');
    return 1;
  }
  await withInterrupt(clock, signal, (interrupt) =>
    stopCluster({ directory: up.paths.directory, clock, progress, interrupt }),
  );
  progress.log('the cluster has stopped; the data is kept');
  return 0;
}

async function sizeOf(path: string): Promise<number> {
  return stat(path).then(
    ({ size }) => size,
    () => 0,
  );
}
