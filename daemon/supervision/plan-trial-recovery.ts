// Goes back to the previous plan after a supervisor has exited in the middle of a change.
import type { Clock } from '../../messaging/ports.ts';
import { committedPlan, endTrial, isOnTrial, restorePrevious } from '../state/plan-trial.ts';
import { readPlan, type StateDirectory } from '../state/state-directory.ts';
import { terminateServers } from '../terminate-servers.ts';
import { type PlanStep, planSteps } from './plan-steps.ts';
import { roleProcesses, terminateProcesses } from './roles.ts';

/** As long as a host may take to hand over its shards. */
export const STOP_MS = 8_000;

export function pidsOf({ directory }: StateDirectory, steps: readonly PlanStep[]): number[] {
  const running = roleProcesses(directory).filter(({ role }) => steps.some(({ part }) => part === role));
  return running.map(({ pid }) => pid);
}

/** Call while no other supervisor runs. Terminates the processes that may have the settings of an unfinished trial. */
export async function undoUnfinishedTrial(paths: StateDirectory, clock: Clock): Promise<void> {
  const tried = readPlan(paths);
  if (!tried || !isOnTrial(paths)) return;
  const steps = planSteps(tried, committedPlan(paths)!);
  await terminateProcesses(pidsOf(paths, steps), { clock, withinMs: STOP_MS });
  if (steps.some(({ part }) => part === 'nats-server')) await terminateServers(paths.nats, clock);
  restorePrevious(paths);
  await endTrial(paths);
}
