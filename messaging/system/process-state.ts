// Whether a Linux process still holds its resources. The command line does not tell: the kernel clears it before
// it closes the process's sockets, devices and file locks, and it is also empty for a moment during exec.
import { readFileSync } from 'node:fs';

/** PF_EXITING in the flags of /proc/PID/stat. The kernel sets it before it clears the command line. */
const EXITING = 0x4;

/** True until every thread has exited, whether or not the parent has reaped the process. */
export function isRunning(pid: number): boolean {
  return stateOf(pid) !== 'exited';
}

/** True if the process has begun to exit and may still hold resources. */
export function isExiting(pid: number): boolean {
  return stateOf(pid) === 'exiting';
}

function stateOf(pid: number): 'running' | 'exiting' | 'exited' {
  let stat: string;
  try {
    stat = readFileSync(`/proc/${pid}/stat`, 'utf8');
  } catch {
    return 'exited';
  }
  // The program name can contain spaces and parentheses, so fields are counted from its end.
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  const [state, flags, threads] = [fields[0], Number(fields[6]), Number(fields[17])];
  // The main thread can be a zombie while other threads are still closing files.
  if (state === 'Z' || state === 'X') return threads > 1 ? 'exiting' : 'exited';
  return flags & EXITING ? 'exiting' : 'running';
}
