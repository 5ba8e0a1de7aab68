// Makes a running node a member. First its new nats-server joins the others, while the node keeps its plan and its
// agent. Only then does the plan change, and there is no way back, because the others count on the server.
import { TroupeError } from '../../schemas/errors.ts';
import { ownRemoval, readMembership } from '../members/list.ts';
import { removePendingPlan, removeServerFiles, savePendingPlan } from '../members/promotion-files.ts';
import { MemberSupervision } from '../members/supervision.ts';
import type { ClusterPlan } from '../state/state-directory.ts';
import { type ChangeOptions, changePlan, checkIsCurrent } from './plan-change.ts';
import type { PlanRequest } from './plan-request.ts';
import { describeStep } from './plan-steps.ts';
import { keepRunning } from './restart-loop.ts';
import { SupervisedNatsServer } from './supervised-process.ts';

const STARTING_SERVER = describeStep({ part: 'nats-server', action: 'start' });

export const isPromotion = ({ before, after }: PlanRequest): boolean => !!before.joined && !after.joined;

/** `isResumed`: an earlier supervisor has begun it. Errors: `SETUP`; `UNAVAILABLE` if the supervisor exits. */
export async function promote(
  options: ChangeOptions,
  request: PlanRequest,
  isResumed = false,
): Promise<void> {
  const { paths, signal, log } = options;
  // The earlier supervisor was erasing the files of a cancelled join.
  if (isResumed && !readMembership(paths.nats)) return removeServerFiles(paths);
  checkIsCurrent(paths, request.before);
  await savePendingPlan(paths, request.after);
  log(`${STARTING_SERVER}, which gets its replicas while the node runs`);
  await joinServers(options, request.after, isResumed);
  const removal = ownRemoval(readMembership(paths.nats)!);
  if (removal) {
    await removeServerFiles(paths);
    throw new TroupeError('SETUP', removal.reason);
  }
  if (signal.aborted) throw new TroupeError('UNAVAILABLE', 'the supervisor is exiting');
  // The change adopts the server.
  const logOthers = (line: string) => void (line === STARTING_SERVER || log(line));
  await changePlan({ ...options, log: logOthers }, request, { isFinal: true });
  await removePendingPlan(paths);
}

/** Resolves when the join has finished, with the server left running, or was cancelled. */
async function joinServers(options: ChangeOptions, plan: ClusterPlan, isResumed: boolean): Promise<void> {
  const { paths, clock, log } = options;
  const joined = new AbortController();
  const member = new MemberSupervision({ ...options, plan, saveContexts: async () => {} });
  const signal = AbortSignal.any([options.signal, member.removed, joined.signal]);
  const server = new SupervisedNatsServer(paths, plan, clock, log, member);
  try {
    // No other member can need a server that has never run.
    if (!isResumed) await server.start();
    await Promise.all([
      keepRunning(server, { clock, log, signal }, !isResumed),
      member.untilStoreIsReady(signal).then(() => joined.abort()),
    ]);
  } catch (error) {
    if (member.removed.aborted) return;
    if (!isResumed) await removePendingPlan(paths);
    throw error;
  } finally {
    await member.finish();
  }
}
