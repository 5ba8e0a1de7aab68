// Finds a cluster's processes on this computer by their command lines, so that lost or stale pid files do not matter. A
// process belongs to the cluster only if its arguments name the state directory, as that process sees the path.
import { readdirSync, readFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { HAS_PROC, isTrackedAlive, trackedPids } from '../../messaging/nats-server/tracked-process.ts';
import type { Clock } from '../../messaging/ports.ts';
import { packageFile } from '../../messaging/system/index.ts';
import { isOtherDirectoryFor } from '../../messaging/system/process-paths.ts';
import { isRunning } from '../../messaging/system/process-state.ts';

/** `up`: the supervisor. `demo`: the mirror of the public registry. */
export type Role = 'up' | 'host' | 'node' | 'demo';

export interface RoleProcess {
  readonly role: Role;
  readonly pid: number;
}

const ROLES: readonly Role[] = ['up', 'host', 'node', 'demo'];
/** Marks a process as part of the cluster of a directory; see {@link roleArguments}. */
const DIRECTORY_FLAG = '--directory';
/** The flag that runs `up` as the supervisor. */
export const SUPERVISE = '--supervise';
/**
 * Most objects of a commit die before a young generation of this size is collected, which saves a busy host about a
 * tenth of its CPU time. It grows only under load, and V8 reads the flag only at its start.
 */
const HOST_HEAP = ['--max-semi-space-size=32'];
const POLL_MS = 20;

/** Returns the path of this package's CLI, which runs every role. */
export function programPath(): string {
  return join(dirname(packageFile('package.json')), 'dist/bin/main.js');
}

/** Returns the Node.js arguments that start a role. */
export function roleArguments(role: Role, directory: string, more: readonly string[]): string[] {
  return [...(role === 'host' ? HOST_HEAP : []), programPath(), role, DIRECTORY_FLAG, directory, ...more];
}

/** Returns the running processes of the cluster in `directory`, except this one. */
export function roleProcesses(directory: string): RoleProcess[] {
  if (!HAS_PROC)
    return ROLES.flatMap((role) => trackedPids(directory, role).map((pid) => ({ role, pid }))).filter(
      ({ pid }) => pid !== process.pid,
    );
  const found: RoleProcess[] = [];
  for (const name of readdirSync('/proc')) {
    const pid = Number(name);
    if (!Number.isInteger(pid) || pid === process.pid) continue;
    const role = roleOfCommandLine(commandLineOf(pid), directory);
    if (role !== undefined && !isOtherDirectoryFor(pid, directory)) found.push({ role, pid });
  }
  return found;
}

/** Returns the role that a command line runs. Exported for its spec. */
export function roleOfCommandLine(argv: readonly string[], directory: string): Role | undefined {
  const at = argv.findIndex((word) => basename(word) === 'main.js');
  if (at < 0 || basename(argv[0] ?? '') !== basename(process.execPath)) return undefined;
  const role = ROLES.find((known) => argv[at + 1] === known);
  const isMarked = argv[at + 2] === DIRECTORY_FLAG && argv[at + 3] === directory;
  // A user's own `troupe up` is not a role: it only waits for the supervisor and prints its log.
  return isMarked && (role !== 'up' || argv.includes(SUPERVISE)) ? role : undefined;
}

/** Finds the nats-server that runs from the directory `nats`, without using its pid file. */
export function serverProcesses(nats: string): number[] {
  if (!HAS_PROC) return trackedPids(nats, 'nats-server');
  const configuration = join(nats, 'nats-server.conf');
  return readdirSync('/proc')
    .map(Number)
    .filter((pid) => {
      if (!Number.isInteger(pid)) return false;
      const argv = commandLineOf(pid);
      return (
        basename(argv[0] ?? '') === 'nats-server' &&
        argv.includes(configuration) &&
        !isOtherDirectoryFor(pid, nats)
      );
    });
}

/** Returns an empty list for a process that is exiting or has exited. */
export function commandLineOf(pid: number): string[] {
  try {
    return readFileSync(`/proc/${pid}/cmdline`, 'utf8').split('\0').slice(0, -1);
  } catch {
    return [];
  }
}

export function isAlive(pid: number): boolean {
  return HAS_PROC ? isRunning(pid) : isTrackedAlive(pid);
}

export interface TerminateOptions {
  readonly clock: Clock;
  /** The grace period between SIGTERM and SIGKILL. */
  readonly withinMs: number;
}

/** Terminates processes with SIGTERM, then SIGKILL after the grace period. Ignores those that have already exited. */
export async function terminateProcesses(pids: readonly number[], options: TerminateOptions): Promise<void> {
  const { clock, withinMs } = options;
  for (const pid of pids) signalProcess(pid, 'SIGTERM');
  if (await waitForExit(pids, clock, withinMs)) return;
  for (const pid of pids) signalProcess(pid, 'SIGKILL');
  await waitForExit(pids, clock, 5_000);
}

async function waitForExit(pids: readonly number[], clock: Clock, withinMs: number): Promise<boolean> {
  const until = clock.monotonic() + withinMs;
  while (pids.some(isAlive)) {
    if (clock.monotonic() >= until) return false;
    await clock.sleep(POLL_MS);
  }
  return true;
}

/** Ignores a process that has exited. */
export function signalProcess(pid: number, name: 'SIGTERM' | 'SIGKILL'): void {
  try {
    process.kill(pid, name);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error;
  }
}
