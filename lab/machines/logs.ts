// Reads and keeps the logs of lab machines, which contain no secrets. A machine has one log for each unit, and one for
// its init.
import { cpSync, existsSync, mkdtempSync, readFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { statePaths } from '../../daemon/state/state-directory.ts';
import { containerdPaths } from '../../drivers/runtime/containerd/containerd-config.ts';
import { machineNames } from './lab-files.ts';
import { stateDirectoryOf } from './machine-state.ts';
import { type LabPlan, labPaths } from './plan.ts';

export const INIT_LOG = 'machine';
const TAIL_LINES = 12;

const logPath = (machineDirectory: string, log: string) => join(machineDirectory, 'logs', `${log}.log`);

export function hasLog(machineDirectory: string, log: string): boolean {
  return existsSync(logPath(machineDirectory, log));
}

export function readLog(machineDirectory: string, log: string): string {
  return hasLog(machineDirectory, log) ? readFileSync(logPath(machineDirectory, log), 'utf8').trimEnd() : '';
}

/** The last lines of a log, as the end of an error message. */
export function logTail(machineDirectory: string, log: string): string {
  const text = readLog(machineDirectory, log);
  if (text === '') return `. Its log, ${log}.log, is empty.`;
  return `. Last lines of ${log}.log:\n  ${text.split('\n').slice(-TAIL_LINES).join('\n  ')}`;
}

/** How many times in a row each unit has exited soon after its start, as the init last logged it. */
export function exitsInARow(machineDirectory: string): Map<string, number> {
  const lines = readLog(machineDirectory, INIT_LOG).matchAll(/^unit (\S+) exited \((\d+) in a row\)$/gm);
  return new Map([...lines].map(([, unit, count]) => [unit!, Number(count)]));
}

/**
 * Copies the logs of all machines and their containerds to a new temporary directory, and returns it. Returns undefined
 * if there are no logs or they cannot be copied, so that this never replaces the error that is being reported.
 */
export function keepLogs(plan: LabPlan): string | undefined {
  const paths = labPaths(plan.directory);
  const started = machineNames(plan).filter((name) => hasLog(paths.machine(name), INIT_LOG));
  if (started.length === 0) return undefined;
  try {
    const kept = mkdtempSync(join(tmpdir(), `troupe-lab-${plan.name}-logs-`));
    for (const name of started) {
      cpSync(paths.logs(name), join(kept, name), { recursive: true });
      const state = statePaths(stateDirectoryOf(paths.machine(name)));
      const ofMember = ['up', 'host', 'node'].map(state.log);
      for (const log of [containerdPaths(join(state.node, 'containerd')).log, ...ofMember])
        if (existsSync(log)) cpSync(log, join(kept, name, basename(log)));
    }
    return kept;
  } catch {
    return undefined;
  }
}
