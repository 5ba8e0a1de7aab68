// Finds programs on the PATH, reads the process table, and signals processes.
import { readdirSync, readFileSync, readlinkSync, realpathSync } from 'node:fs';
import { access, constants } from 'node:fs/promises';
import path from 'node:path';
import type { Clock } from '../ports.ts';
import { type PollPolicy, poll } from '../retry.ts';
import { isRunning, statOf } from './process-state.ts';

/** The flag of a listening socket in /proc/net/unix. */
const LISTENING_FLAG = '00010000';
const SYSTEM_FOLDERS = ['/usr/local/sbin', '/usr/local/bin', '/usr/sbin', '/usr/bin', '/sbin', '/bin'];

/** Returns PATH plus the system directories that a user's PATH may lack. */
export function systemPath(): string {
  const own = (process.env.PATH ?? '').split(':').filter((folder) => folder.startsWith('/'));
  return [...new Set([...own, ...SYSTEM_FOLDERS])].join(':');
}

/** The absolute path of a program, or undefined when it is not installed. */
export async function findProgram(name: string): Promise<string | undefined> {
  for (const folder of systemPath().split(':')) {
    const candidate = path.join(folder, name);
    try {
      await access(candidate, constants.X_OK);
      return candidate;
    } catch {
      // Try the next directory.
    }
  }
  return undefined;
}

/** Returns the arguments of a process, or an empty list if it does not exist or is a zombie. */
export function commandLine(pid: number): string[] {
  try {
    return readCommandLine(pid);
  } catch {
    return [];
  }
}

/** Throws without a free file descriptor, so that a running process is not taken for one that has exited. */
export function readCommandLine(pid: number): string[] {
  try {
    return readFileSync(`/proc/${pid}/cmdline`, 'utf8').split('\0').slice(0, -1);
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code === 'EMFILE' || code === 'ENFILE') throw error;
    return [];
  }
}

/** Returns the given processes and their descendants. A shim is the subreaper of its containers' orphans. */
export function withDescendants(roots: readonly number[]): number[] {
  const children = new Map<number, number[]>();
  for (const pid of allProcesses()) {
    const parent = statOf(pid)?.parent;
    if (parent !== undefined) children.set(parent, [...(children.get(parent) ?? []), pid]);
  }
  const found = new Set<number>();
  const queue = [...roots];
  for (let pid = queue.pop(); pid !== undefined; pid = queue.pop()) {
    if (found.has(pid)) continue;
    found.add(pid);
    queue.push(...(children.get(pid) ?? []));
  }
  return [...found];
}

/** Sends a signal, and ignores a process that has already exited. */
export function signalProcess(pid: number, signal: NodeJS.Signals): void {
  try {
    process.kill(pid, signal);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error;
  }
}

/** The policy for waiting until a process has started or exited. */
export function processPolling(clock: Clock, withinMs: number): PollPolicy {
  return { clock, delayMs: 20, withinMs };
}

/** Kills the processes and waits until they have released their resources; false after `timeoutMs`. */
export function killAndWait(pids: readonly number[], clock: Clock, timeoutMs: number): Promise<boolean> {
  for (const pid of pids) signalProcess(pid, 'SIGKILL');
  return poll(processPolling(clock, timeoutMs), undefined, () => !pids.some(isRunning));
}

/** Returns the PID that listens on a Unix socket, or undefined if it cannot be determined. */
export function listenerOf(socket: string): number | undefined {
  const rows = readFileSync('/proc/net/unix', 'utf8')
    .split('\n')
    .map((line) => line.split(/\s+/));
  const row = rows.find((columns) => columns[3] === LISTENING_FLAG && columns[7] === realPath(socket));
  const link = `socket:[${row?.[6]}]`;
  return row && allProcesses().find((pid) => hasOpenFile(pid, link));
}

function realPath(file: string): string {
  try {
    return realpathSync(file);
  } catch {
    return file;
  }
}

function hasOpenFile(pid: number, link: string): boolean {
  try {
    return readdirSync(`/proc/${pid}/fd`).some((fd) => readlinkSync(`/proc/${pid}/fd/${fd}`) === link);
  } catch {
    return false;
  }
}

export function allProcesses(): number[] {
  return readdirSync('/proc')
    .filter((name) => /^\d+$/.test(name))
    .map(Number);
}
