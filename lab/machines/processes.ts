// Finds the agent, containerd, host and nats-server of a lab machine among the descendants of its init. Each can be
// killed, paused and resumed. The init restarts a killed unit.
import { basename, join } from 'node:path';
import { commandLine, signalProcess } from '../../actors/node/drivers/runtime/processes.ts';
import { placeOf } from '../../daemon/place.ts';
import { roleOf } from '../../daemon/roles.ts';
import type { Clock } from '../../messaging/ports.ts';
import { TroupeError } from '../../schemas/errors.ts';
import type { MachinePlan, Part } from './plan.ts';
import { isStopped, processesOf, untilStopped } from './power.ts';

/** The processes that can be killed or paused individually. */
export const PROCESSES = ['agent', 'containerd', 'host', 'nats'] as const;
export type ProcessName = (typeof PROCESSES)[number];

const PART_OF: Readonly<Record<ProcessName, Part>> = {
  agent: 'node',
  containerd: 'node',
  host: 'host',
  nats: 'nats',
};

/** The processes that a machine should run. */
export function processNames({ parts }: Pick<MachinePlan, 'parts'>): ProcessName[] {
  return PROCESSES.filter((name) => parts.includes(PART_OF[name]));
}

/** Identifies the process of this machine that has a command line. Undefined for any other program. */
export function processName(words: readonly string[], directory: string): ProcessName | undefined {
  const { nats, node } = placeOf(directory);
  const program = basename(words[0] ?? '');
  if (program === 'nats-server') return words.includes(join(nats, 'nats-server.conf')) ? 'nats' : undefined;
  if (program === 'containerd') {
    return words.includes(join(node, 'containerd', 'config.toml')) ? 'containerd' : undefined;
  }
  const role = roleOf(words, directory);
  return role === 'node' ? 'agent' : role === 'host' ? 'host' : undefined;
}

/** Sends SIGKILL. Errors: `SETUP` if a process is not running. */
export function killProcesses(directory: string, names: readonly ProcessName[]): void {
  for (const pid of found(directory, names)) signalProcess(pid, 'SIGKILL');
}

/** Errors: `SETUP` if a process is not running or cannot be stopped. */
export async function pauseProcesses(
  directory: string,
  names: readonly ProcessName[],
  clock: Clock,
): Promise<void> {
  const pids = found(directory, names);
  for (const pid of pids) signalProcess(pid, 'SIGSTOP');
  await untilStopped(pids, clock);
}

export function resumeProcesses(directory: string, names: readonly ProcessName[] = PROCESSES): void {
  for (const [name, pid] of running(directory)) if (names.includes(name)) signalProcess(pid, 'SIGCONT');
}

/** The processes that are paused, on a machine that is not paused as a whole. */
export function pausedProcesses(directory: string): ProcessName[] {
  const stopped = new Set(running(directory).flatMap(([name, pid]) => (isStopped(pid) ? [name] : [])));
  return PROCESSES.filter((name) => stopped.has(name));
}

function found(directory: string, names: readonly ProcessName[]): number[] {
  const all = running(directory);
  return names.flatMap((name) => {
    const pids = all.filter(([one]) => one === name).map(([, pid]) => pid);
    if (pids.length > 0) return pids;
    throw new TroupeError('SETUP', `no ${name} is running on ${basename(directory)}`);
  });
}

function running(directory: string): (readonly [ProcessName, number])[] {
  return processesOf(directory).flatMap((pid) => {
    const name = processName(commandLine(pid), directory);
    return name ? [[name, pid] as const] : [];
  });
}

export function runningProcesses(directory: string): ProcessName[] {
  return running(directory).map(([name]) => name);
}
