// Takes a running computer from one plan to another, and back if a part of the new one fails.
import { writeFile } from 'node:fs/promises';
import type { Clock } from '../../messaging/ports.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { sameJson } from '../../schemas/json.ts';
import { beginTrial, endTrial, restorePrevious } from '../state/plan-trial.ts';
import { type ClusterPlan, readPlan, type StateDirectory } from '../state/state-directory.ts';
import { checkedPath } from '../store/private-store.ts';
import { terminateServers } from '../terminate-servers.ts';
import type { PlanRequest } from './plan-request.ts';
import { describeStep, type Part, type PlanStep, planSteps } from './plan-steps.ts';
import { pidsOf, STOP_MS } from './plan-trial-recovery.ts';
import { terminateProcesses } from './roles.ts';
import type { RunningParts } from './running-parts.ts';

export interface ChangeOptions {
  readonly paths: StateDirectory;
  readonly clock: Clock;
  /** Aborted when the supervisor exits. The trial then stays open, and the next start undoes it. */
  readonly signal: AbortSignal;
  readonly parts: RunningParts;
  readonly log: (line: string) => void;
}

interface Pass extends ChangeOptions {
  readonly plan: ClusterPlan;
  readonly withinMs: number;
  /** The parts that this pass has begun to change. */
  readonly touched: Set<Part>;
  /** Throws to end the pass. */
  readonly onFailure: (error: Error) => void;
}

const isRole = (step: PlanStep): step is PlanStep & { part: 'host' | 'node' } =>
  step.part === 'host' || step.part === 'node';

/** Errors: `CONFLICT`. */
export function checkIsCurrent(paths: StateDirectory, plan: ClusterPlan): void {
  if (!sameJson(readPlan(paths), plan))
    throw new TroupeError('CONFLICT', 'another command has changed the flags meanwhile: try again');
}

/**
 * With `isFinal`, a part that fails is only logged, and its loop keeps trying. Errors: `CONFLICT` if the plan is not
 * `before`; `SETUP` after going back.
 */
export async function changePlan(
  options: ChangeOptions,
  request: PlanRequest,
  { isFinal = false } = {},
): Promise<void> {
  const { paths, signal, log } = options;
  const { before, after, withinMs } = request;
  checkIsCurrent(paths, before);
  const touched = new Set<Part>();
  const fail = (error: Error) => {
    if (!isFinal) throw error;
    log(error.message);
  };
  try {
    beginTrial(paths, after);
    await takeSteps(
      { ...options, plan: after, withinMs, touched, onFailure: fail },
      planSteps(before, after),
    );
    signal.throwIfAborted();
  } catch (cause) {
    if (signal.aborted) throw new TroupeError('UNAVAILABLE', 'the supervisor is exiting');
    const problems = [(cause as Error).message];
    log(`going back to the previous flags, because ${problems[0]}`);
    // Its loop writes some of the files.
    if (touched.has('nats-server')) await options.parts.release('nats-server');
    restorePrevious(paths);
    const onFailure = ({ message }: Error) => void problems.push(`With the previous flags, ${message}`);
    const back = planSteps(after, before).filter(({ part }) => touched.has(part));
    await takeSteps({ ...options, plan: before, withinMs, touched, onFailure }, back);
    if (!signal.aborted) await endTrial(paths);
    throw new TroupeError('SETUP', `the flags were not changed: ${problems.join('\n')}`, { cause });
  }
  await endTrial(paths);
}

async function takeSteps(pass: Pass, steps: readonly PlanStep[]): Promise<void> {
  const { paths, clock, parts, plan, withinMs, onFailure } = pass;
  const begin = (step: PlanStep) => {
    pass.signal.throwIfAborted();
    pass.touched.add(step.part);
    pass.log(describeStep(step));
  };
  const server = steps.find(({ part }) => part === 'nats-server');
  const roles = steps.filter(isRole).filter(({ action }) => action !== 'reload');
  // This comes first, because its failure then costs no restart.
  const reload = steps.find(({ part, action }) => part === 'host' && action === 'reload');
  if (reload) {
    begin(reload);
    const isReloaded = await parts.reloadHost(withinMs).catch((error: Error) => onFailure(error) ?? true);
    if (!isReloaded) roles.push({ part: 'host', action: 'restart' });
  }
  // A new member can take long to catch up, and its agent runs until then.
  if (server?.action === 'start') {
    begin(server);
    await parts.startServer(plan, withinMs).catch(onFailure);
  }
  const starting = roles.filter(({ action }) => action !== 'stop').map(({ part }) => part);
  await using next = await parts.prepareRoles(plan, starting);
  for (const step of roles) begin(step);
  await Promise.all(roles.map(({ part }) => parts.release(part)));
  // The host needs nats-server to hand over its shards.
  const pids = pidsOf(paths, roles).filter((pid) => !next.pids.includes(pid));
  await terminateProcesses(pids, { clock, withinMs: STOP_MS });
  if (server && server.action !== 'start') {
    begin(server);
    await parts.release('nats-server');
    await terminateServers(paths.nats, clock);
  }
  if (server?.action === 'restart') {
    // The store was in use until now, and a check would prolong the outage.
    await writeFile(checkedPath(paths.nats), '', { mode: 0o600 }).catch(() => {});
    await parts.startServer(plan, withinMs).catch(onFailure);
  }
  await next.start(withinMs).catch(onFailure);
  const backups = steps.find(({ part }) => part === 'backups');
  if (!backups) return;
  begin(backups);
  await parts.release('backups');
  parts.startBackups(plan);
}
