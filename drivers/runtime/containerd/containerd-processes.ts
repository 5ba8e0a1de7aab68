// Finds a private containerd and its shims after an agent restart. Because PIDs are reused, a process matches only if
// its command line names this node's files.
import path from 'node:path';
import { isOtherDirectoryFor } from '../../../messaging/system/process-paths.ts';
import { allProcesses, readCommandLine } from '../../../messaging/system/processes.ts';

/** True while `pid` is the containerd that was started with this configuration. Errors: EMFILE, ENFILE. */
export function isContainerd(pid: number, configPath: string): boolean {
  const [program, ...rest] = readCommandLine(pid);
  return (
    program !== undefined &&
    path.basename(program) === 'containerd' &&
    rest.includes(configPath) &&
    !isOtherDirectoryFor(pid, path.dirname(configPath))
  );
}

/** Returns the PID of the containerd that was started with this configuration. */
export function findContainerd(configPath: string): number | undefined {
  return allProcesses().find((pid) => isContainerd(pid, configPath));
}

/** The shims that belong to the containerd listening on `socket`. */
export function shimsOf(socket: string): number[] {
  return allProcesses().filter((pid) => {
    const [program, ...rest] = readCommandLine(pid);
    if (program === undefined || !path.basename(program).startsWith('containerd-shim')) return false;
    return rest[rest.indexOf('-address') + 1] === socket && !isOtherDirectoryFor(pid, path.dirname(socket));
  });
}

/** Returns the task ID of a shim, which is the ID of its sandbox. */
export function shimTask(pid: number): string | undefined {
  const args = readCommandLine(pid);
  return args.includes('-id') ? args[args.indexOf('-id') + 1] : undefined;
}
