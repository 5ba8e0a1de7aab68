// Keeps a cluster's processes running: logs each exit or hang, and restarts the process with exponential backoff. It
// makes no decisions about actors or pods. It can be killed at any time, and the next supervisor adopts the processes
// that are still running. A command can give it a new plan.

import { join } from 'node:path';
import { protectFromOomKiller } from '../../drivers/runtime/oom-score.ts';
import type { Clock } from '../../messaging/ports.ts';
import { migrateStateDirectory } from '../../migrations/state-directory/index.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { readMembership } from '../members/list.ts';
import { pendingPlan } from '../members/promotion-files.ts';
import { serverPaths } from '../nats-server/index.ts';
import type { Output } from '../reporting.ts';
import { serveControl } from '../state/control-socket.ts';
import { lockDirectory } from '../state/directory-lock.ts';
import { type ClusterPlan, readPlan, type StateDirectory, statePaths } from '../state/state-directory.ts';
import { checkIsNotErasing } from '../state/state-files.ts';
import { waitAtMost } from '../waits.ts';
import { keepLogsBounded } from './log-rotation.ts';
import { changePlan } from './plan-change.ts';
import type { PlanRequest } from './plan-request.ts';
import { undoUnfinishedTrial } from './plan-trial-recovery.ts';
import { isPromotion, promote } from './promotion.ts';
import type { RestartOptions } from './restart-loop.ts';
import { roleProcesses } from './roles.ts';
import { RunningParts } from './running-parts.ts';

/** For each process of a promotion that no command waits for. */
const RESUMED_WITHIN_MS = 60_000;

export interface SupervisorOptions extends RestartOptions {
  readonly paths: StateDirectory;
  readonly plan: ClusterPlan;
}

/**
 * Starts all processes and keeps them running. Resolves when `signal` is aborted, or this member is removed. Errors:
 * those of the first start of nats-server.
 */
export async function supervise(given: SupervisorOptions): Promise<void> {
  const { paths, plan, clock } = given;
  const ended = new AbortController();
  let failure: unknown;
  const end = (error?: unknown) => {
    failure ??= error;
    ended.abort();
  };
  const options = { ...given, signal: AbortSignal.any([given.signal, ended.signal]) };
  if (plan.runtime === 'containerd') await protectFromOomKiller();
  await using parts = new RunningParts({ ...options, end });
  const roles = parts.roles(plan);
  // A member can wait for the others without a limit, and runs no host or agent meanwhile.
  const [first, second] = plan.privateServer && !readMembership(paths.nats) ? roles : [];
  await using _first = first?.prepare();
  await using _second = second?.prepare();
  let isStarted = false;
  const start = async () => {
    await (plan.privateServer ? parts.startServer(plan) : parts.useServers(plan));
    for (const child of roles) parts.keepRole(child);
    parts.startBackups(plan);
    isStarted = true;
  };
  const started = start().catch(end);
  let change: Promise<void> | undefined;
  const pending = plan.joined && pendingPlan(paths);
  if (pending) {
    const request = { before: plan, after: pending, withinMs: RESUMED_WITHIN_MS };
    change = started
      .then(() => promote({ ...options, parts }, request, true))
      .catch(({ message }: Error) => given.log(`this node has not become a member: ${message}`))
      .finally(() => (change = undefined));
  }
  const accept = async (request: PlanRequest, progress: (line: string) => void) => {
    await waitAtMost(clock, request.withinMs, started);
    if (!isStarted)
      throw new TroupeError('CONFLICT', `nats-server has not started yet: see ${paths.log('up')}`);
    if (change)
      throw new TroupeError('CONFLICT', 'another change of flags is in progress: try again after it');
    const log = (line: string) => {
      given.log(line);
      progress(line);
    };
    const apply = isPromotion(request) ? promote : changePlan;
    change = apply({ ...options, parts, log }, request).finally(() => (change = undefined));
    return change;
  };
  await using _control = await serveControl(paths.control('up'), accept).catch(
    ({ message }: Error) => void given.log(`flags cannot be changed while the cluster runs: ${message}`),
  );
  const files = [...['up', 'host', 'node'].map(paths.log), join(paths.node, 'containerd', 'containerd.log')];
  await keepLogsBounded({ files, natsLog: serverPaths(paths.nats).log }, options);
  await Promise.allSettled([started, change]);
  if (failure) throw failure;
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
  await undoUnfinishedTrial(paths, clock);
  await supervise({ paths, plan: readPlan(paths)!, clock, log, signal });
  if (signal.aborted) log('the supervisor is exiting; the host and node keep running');
  return 0;
}
