// Lets a process load its code while its parent checks or starts the store. The process then waits for one byte from
// the parent, before it reads any state. If the parent gives up or is killed, the pipe closes and the process exits.
import type { ChildProcess } from 'node:child_process';
import { writeSync } from 'node:fs';
import { Socket } from 'node:net';
import { orElse } from '../../schemas/errors.ts';

export const STANDBY_VARIABLE = 'TROUPE_STANDBY';
const PIPE_FD = 3;

/** Resolves when a child has begun to wait. */
export function untilLoaded(child: ChildProcess): Promise<void> {
  const pipe = child.stdio?.[PIPE_FD] as Socket | undefined;
  return new Promise((resolve) => pipe?.on('error', () => {}).once('data', () => resolve()));
}

/** Lets a child that is on standby begin its work. */
export function release(child: ChildProcess): void {
  const pipe = child.stdio?.[PIPE_FD] as Socket | undefined;
  // The exit of the child is reported to those who wait for it.
  pipe?.on('error', () => {}).end('1', () => pipe.destroy());
}

/** Resolves to false if this process must exit instead of starting, and to true at once if it is not on standby. */
export async function untilReleased(signal: AbortSignal): Promise<boolean> {
  if (!process.env[STANDBY_VARIABLE]) return true;
  delete process.env[STANDBY_VARIABLE];
  // A parent that has released this process already has closed its end.
  orElse(0, () => writeSync(PIPE_FD, '1'));
  const pipe = new Socket({ fd: PIPE_FD, writable: false, signal });
  let isReleased = false;
  pipe.on('error', () => {}).on('data', () => (isReleased = true));
  await new Promise((resolve) => pipe.on('close', resolve));
  return isReleased;
}
