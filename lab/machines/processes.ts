// The processes of a lab's machine by what they are: the agent, containerd, a host, a nats-server. Each can be
// killed, stopped where it stands and let go on; what keeps a machine's units alive starts again what was
// killed. Found in the process table, among those below the machine's init.
import { basename, join } from 'node:path';
import { commandLine, signalProcess } from '../../actors/node/drivers/runtime/processes.ts';
import { placeOf } from '../../daemon/place.ts';
import { roleOf } from '../../daemon/roles.ts';
import type { Clock } from '../../messaging/ports.ts';
import { TroupeError } from '../../schemas/errors.ts';
import type { MachinePlan, Part } from './plan.ts';
import { isStopped, processesOf, untilStopped } from './power.ts';

/** What is killed and paused by itself. */
export const PROCESSES = ['agent', 'containerd', 'host', 'nats'] as const;
export type ProcessName = (typeof PROCESSES)[number];

const PART_OF: Readonly<Record<ProcessName, Part>> = {
  agent: 'node',
  containerd: 'node',
  host: 'host',
  nats: 'nats',
};

/** Those that a machine is to run. */
export function processNames({ parts }: Pick<MachinePlan, 'parts'>): ProcessName[] {
  return PROCESSES.filter((name) => parts.includes(PART_OF[name]));
}

/** What a command line stands for on the machine of a directory; undefined when it is something else. Pure. */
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

/** At once, with -9. Errors: `SETUP` when one does not run now. */
export function killProcesses(directory: string, names: readonly ProcessName[]): void {
  for (const pid of found(directory, names)) signalProcess(pid, 'SIGKILL');
}

/** Errors: `SETUP` when one does not run now, or cannot be stopped. */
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

/** Those that stand still, on a machine that does not as a whole. */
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
