// Reads the CPU time and memory use of a process from /proc.
import { readFileSync } from 'node:fs';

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

/** `VmRSS` is the current size, and `VmHWM` its peak. */
export function residentMebibytes(pid: number, field: 'VmRSS' | 'VmHWM' = 'VmRSS'): number {
  const status = readFileSync(`/proc/${pid}/status`, 'utf8');
  return Number(new RegExp(`${field}:\\s+(\\d+)`).exec(status)?.[1] ?? 0) / 1_024;
}
