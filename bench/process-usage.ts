// Reads the CPU time and memory use of a process from /proc, and the size of its files.
import { readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';

/** Clock ticks in /proc are hundredths of a second on every architecture. */
const TICKS_PER_SECOND = 100;

/** User and system CPU time in seconds. `withChildren` adds the time of exited child processes. */
export function cpuSeconds(pid: number, withChildren = false): number {
  const line = readFileSync(`/proc/${pid}/stat`, 'utf8');
  // The command name in parentheses may contain spaces.
  const fields = line.slice(line.lastIndexOf(')') + 2).split(' ');
  const ticks = fields.slice(11, withChildren ? 15 : 13).reduce((sum, field) => sum + Number(field), 0);
  return ticks / TICKS_PER_SECOND;
}

/** The seconds for which the main thread has run, and for which it has waited for a core. */
export function mainThreadSeconds(pid: number): { running: number; runnable: number } {
  const [running, runnable] = readFileSync(`/proc/${pid}/schedstat`, 'utf8').split(' ');
  return { running: Number(running) / 1e9, runnable: Number(runnable) / 1e9 };
}

/** `VmRSS` is the current size, `VmHWM` its peak, and `RssFile` the part that programs and libraries share. */
export function residentMebibytes(pid: number, field: 'VmRSS' | 'VmHWM' | 'RssFile' = 'VmRSS'): number {
  const status = readFileSync(`/proc/${pid}/status`, 'utf8');
  return Number(new RegExp(`${field}:\\s+(\\d+)`).exec(status)?.[1] ?? 0) / 1_024;
}

/** A running server can remove a file or directory during the count. */
export function diskBytes(path: string): number {
  try {
    const stats = statSync(path);
    const names = stats.isDirectory() ? readdirSync(path) : [];
    return names.reduce((sum, name) => sum + diskBytes(join(path, name)), stats.size);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return 0;
    throw error;
  }
}
