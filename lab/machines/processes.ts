// Finds the agent, containerd, host and nats-server of a lab machine among the descendants of its init. Each can be
// killed, paused and resumed. The init restarts a killed unit.
import { basename, join } from 'node:path';
import { statePaths } from '../../daemon/state/state-directory.ts';
import { roleOfCommandLine } from '../../daemon/supervision/roles.ts';
import type { Clock } from '../../messaging/ports.ts';
import { commandLine, signalProcess } from '../../messaging/system/processes.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { stateDirectoryOf } from './machine-state.ts';
import type { MachinePlan, MachineRole } from './plan.ts';
import { isStopped, processesOf, untilStopped } from './power.ts';

/** The processes that can be killed or paused individually. */
export const PROCESSES = ['agent', 'containerd', 'host', 'nats'] as const;
export type ProcessName = (typeof PROCESSES)[number];

const ROLE_OF_PROCESS: Readonly<Record<ProcessName, MachineRole>> = {
  agent: 'node',
  containerd: 'node',
  host: 'host',
  nats: 'nats',
};

/** The processes that a machine should run for its roles. */
export function processNames({ roles }: Pick<MachinePlan, 'roles'>): ProcessName[] {
  return PROCESSES.filter((name) => roles.includes(ROLE_OF_PROCESS[name]));
}

/** Identifies the process of this machine that has a command line. Undefined for any other program. */
export function processName(args: readonly string[], directory: string): ProcessName | undefined {
  const { nats, node } = statePaths(stateDirectoryOf(directory));
  const program = basename(args[0] ?? '');
  if (program === 'nats-server') return args.includes(join(nats, 'nats-server.conf')) ? 'nats' : undefined;
  if (program === 'containerd') {
    return args.includes(join(node, 'containerd', 'config.toml')) ? 'containerd' : undefined;
  }
  const role = roleOfCommandLine(args, directory);
  return role === 'node' ? 'agent' : role === 'host' ? 'host' : undefined;
}

/** Sends SIGKILL. Errors: `SETUP` if a process is not running. */
export function killProcesses(directory: string, names: readonly ProcessName[]): void {
  for (const pid of requirePids(directory, names)) signalProcess(pid, 'SIGKILL');
}

/** Errors: `SETUP` if a process is not running or cannot be stopped. */
export async function pauseProcesses(
  directory: string,
  names: readonly ProcessName[],
  clock: Clock,
): Promise<void> {
  const pids = requirePids(directory, names);
  for (const pid of pids) signalProcess(pid, 'SIGSTOP');
  await untilStopped(pids, clock);
}

export function resumeProcesses(directory: string, names: readonly ProcessName[] = PROCESSES): void {
  for (const [name, pid] of listProcesses(directory)) if (names.includes(name)) signalProcess(pid, 'SIGCONT');
}

/** The processes that are paused, on a machine that is not paused as a whole. */
export function pausedProcesses(directory: string): ProcessName[] {
  const stopped = new Set(listProcesses(directory).flatMap(([name, pid]) => (isStopped(pid) ? [name] : [])));
  return PROCESSES.filter((name) => stopped.has(name));
}

function requirePids(directory: string, names: readonly ProcessName[]): number[] {
  const all = listProcesses(directory);
  return names.flatMap((name) => {
    const pids = all.filter(([one]) => one === name).map(([, pid]) => pid);
    if (pids.length > 0) return pids;
    throw new TroupeError('SETUP', `no ${name} is running on ${basename(directory)}`);
  });
}

function listProcesses(directory: string): (readonly [ProcessName, number])[] {
  return processesOf(directory).flatMap((pid) => {
    const name = processName(commandLine(pid), directory);
    return name ? [[name, pid] as const] : [];
  });
}

export function pidsOf(directory: string, name: ProcessName): number[] {
  return listProcesses(directory).flatMap(([one, pid]) => (one === name ? [pid] : []));
}

export function runningProcesses(directory: string): ProcessName[] {
  return listProcesses(directory).map(([name]) => name);
}
