// Keeps a cluster's processes running: logs each exit or hang, and restarts the process with exponential backoff. It
// makes no decisions about actors or pods. It can be killed at any time, and the next supervisor adopts the processes
// that are still running.

import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { protectFromOomKiller } from '../../drivers/runtime/oom-score.ts';
import type { Clock } from '../../messaging/ports.ts';
import { migrateStateDirectory } from '../../migrations/state-directory/index.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { saveContext } from '../context.ts';
import { readMembership } from '../members/list.ts';
import { MemberSupervision } from '../members/supervision.ts';
import { prepareTrust, serverPaths } from '../nats-server/index.ts';
import type { Output } from '../reporting.ts';
import { lockDirectory } from '../state/directory-lock.ts';
import { type ClusterPlan, readPlan, type StateDirectory, statePaths } from '../state/state-directory.ts';
import { checkIsNotErasing, DEFAULT_BACKUPS_PID } from '../state/state-files.ts';
import {
  backUpInChildProcess,
  backupSeries,
  contentFlags,
  runBackupSchedule,
} from '../store/backup-schedule.ts';
import { runUploads } from '../store/repository/scheduled-uploads.ts';
import { keepLogsBounded } from './log-rotation.ts';
import { keepRunning, type RestartOptions } from './restart-loop.ts';
import { roleProcesses } from './roles.ts';
import { localMembers, SupervisedNatsServer, SupervisedRole } from './supervised-process.ts';

export interface SupervisorOptions extends RestartOptions {
  readonly paths: StateDirectory;
  readonly plan: ClusterPlan;
}

/**
 * Starts all processes and keeps them running. Resolves when `signal` is aborted, or this member is removed. Errors:
 * those of the first start of nats-server.
 */
export async function supervise(options: SupervisorOptions): Promise<void> {
  const { paths, plan } = options;
  const member = new MemberSupervision({
    ...options,
    saveContexts: (servers) => saveContexts(paths, plan, servers),
  });
  const signal = AbortSignal.any([options.signal, member.removed]);
  await using _mark = await markDefaultBackups(options);
  await superviseProcesses({ ...options, signal }, member).finally(() => member.finish());
}

// COMPAT(0.11.0): its supervisor takes none with the same plan, and `troupe doctor` must tell the two apart.
async function markDefaultBackups({ paths, plan, log }: SupervisorOptions): Promise<AsyncDisposable> {
  const path = join(paths.directory, DEFAULT_BACKUPS_PID);
  if (backupSeries(paths, plan)?.isDefault)
    await writeFile(path, `${process.pid}\n`, { mode: 0o600 }).catch((error: Error) => log(error.message));
  return { [Symbol.asyncDispose]: () => rm(path, { force: true }) };
}

async function superviseProcesses(options: SupervisorOptions, member: MemberSupervision): Promise<void> {
  const { paths, plan, clock } = options;
  if (plan.runtime === 'containerd') await protectFromOomKiller();
  const loops: Promise<void>[] = [];
  const roles = supervisedRoles(options);
  // A member can wait for the others without a limit, and runs no host or agent meanwhile.
  const [first, second] = plan.privateServer && !readMembership(paths.nats) ? roles : [];
  await using _first = first?.prepare();
  await using _second = second?.prepare();
  // With password-based external NATS servers, the context file already exists.
  if (plan.servers) {
    await prepareTrust(serverPaths(paths.nats), plan.cluster, localMembers(plan));
    await saveContexts(paths, plan, plan.servers);
  } else if (plan.privateServer) {
    const child = new SupervisedNatsServer(paths, plan, clock, options.log, member);
    await child.start();
    const { version, adopted } = child.server!;
    options.log(
      `nats-server ${version} ${adopted ? 'is already running' : 'started'} as process ${child.pid}`,
    );
    loops.push(keepRunning(child, options, true));
    await member.untilStoreIsReady(options.signal);
  }
  const untilAllowed = () => member.untilStoreIsReady(options.signal);
  for (const child of roles) loops.push(keepRunning(child, options, false, untilAllowed));
  const series = backupSeries(paths, plan);
  if (series) {
    const backUp = backUpInChildProcess(paths, contentFlags(series), options);
    loops.push(runBackupSchedule(series, { ...options, backUp }));
  }
  if (series?.repositoryConfig)
    loops.push(
      runUploads(series, {
        ...options,
        upload: backUpInChildProcess(paths, ['--upload-scheduled'], options),
      }),
    );
  const files = [...['up', 'host', 'node'].map(paths.log), join(paths.node, 'containerd', 'containerd.log')];
  loops.push(keepLogsBounded({ files, natsLog: serverPaths(paths.nats).log }, options));
  await Promise.all(loops);
}

export interface SupervisorProcess {
  readonly directory: string;
  readonly clock: Clock;
  readonly signal: AbortSignal;
  readonly out: Pick<Output, 'write'>;
}

/** `troupe up --supervise`: the supervisor as a process. Resolves to its exit code. Errors: `SETUP`. */
export async function runSupervisor({ directory, clock, signal, out }: SupervisorProcess): Promise<number> {
  const log = (line: string) => out.write(`${new Date(clock.now()).toISOString()} ${line}\n`);
  const paths = statePaths(directory);
  const plan = readPlan(paths);
  if (!plan) {
    checkIsNotErasing(directory);
    throw new TroupeError('SETUP', `there is no ${paths.plan}: use troupe up`);
  }
  using _lock = await lockDirectory(directory);
  const others = roleProcesses(directory).filter(({ role }) => role === 'up');
  // If two supervisors start at the same time, only the one with the lower pid continues.
  const winner = others.find(({ pid }) => pid < process.pid);
  if (winner) {
    log(`process ${winner.pid} already supervises this directory`);
    return 1;
  }
  migrateStateDirectory(paths.directory);
  log(`supervising cluster "${plan.cluster}" as process ${process.pid}`);
  await supervise({ paths, plan, clock, log, signal });
  if (signal.aborted) log('the supervisor is exiting; the host and node keep running');
  return 0;
}

function supervisedRoles({ paths, plan, clock }: SupervisorOptions): SupervisedRole[] {
  const replicaArgs = plan.replicas === undefined ? [] : ['--replicas', String(plan.replicas)];
  return localMembers(plan).map(({ role, name }) => {
    const context = plan.privateServer || plan.servers ? paths.contextOf(role) : paths.context;
    const args = ['--name', name, ...(role === 'host' ? replicaArgs : []), '--context-file', context];
    return new SupervisedRole(role as 'host' | 'node', args, paths, clock);
  });
}

interface ServerAddress {
  readonly url: string;
  /** Absent on loopback. */
  readonly ca?: string;
}

/** Writes the context files: one per process with its own credential, and the administrator's for users. */
async function saveContexts(
  paths: StateDirectory,
  plan: ClusterPlan,
  { url, ca }: ServerAddress,
): Promise<void> {
  const shared = { cluster: plan.cluster, server: url, ca };
  const { creds } = serverPaths(paths.nats);
  for (const { role, name } of localMembers(plan)) {
    await saveContext(paths.contextOf(role), { ...shared, creds: creds(`${role}-${name}`) });
  }
  // Written last, because other commands wait for this file.
  await saveContext(paths.context, { ...shared, creds: creds('admin') });
}
