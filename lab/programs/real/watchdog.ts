// Cleans up if this process ends before its test does. A watchdog is a shell that waits for the end of a pipe from this
// process. It needs no signal handler, which would change how the caller ends, and it also works after SIGKILL.
import { spawn } from 'node:child_process';
import type { Socket } from 'node:net';

function watch(script: string, ...args: string[]): () => void {
  const shell = spawn('/bin/sh', ['-c', `read -r line; ${script}`, 'troupe-watchdog', ...args], {
    detached: true,
    stdio: ['pipe', 'ignore', 'ignore'],
  });
  // On a system without a shell, the test runs without a watchdog.
  shell.on('error', () => undefined).unref();
  (shell.stdin as Socket | null)?.unref();
  return () => void (shell.pid && shell.kill('SIGKILL'));
}

/** Kills a process group when this process ends. Returns a function that cancels that. */
export const killAtEnd = (group: number): (() => void) => watch('kill -s KILL -- "-$1"', `${group}`);

/** The same for a directory. It is removed twice, because a process can write to it until it is killed. */
export const removeAtEnd = (directory: string): (() => void) =>
  watch('rm -rf -- "$1"; sleep 1; rm -rf -- "$1"', directory);

/** The same for a command that cleans up. */
export const runAtEnd = (...command: string[]): (() => void) => watch('exec "$@"', ...command);
