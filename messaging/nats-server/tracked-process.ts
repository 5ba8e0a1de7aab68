// Finds spawned processes again on systems without /proc. A pid file is not enough, because pids are reused and
// the wrong process would be terminated. Instead the child's standard input is a named pipe, `.NAME.PID.alive`:
// it can be opened for writing exactly as long as the child holds the read end.
import type { ChildProcess } from 'node:child_process';
import { closeSync, existsSync, readdirSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { createPipe, hasReader, isPipe } from './named-pipe.ts';

export const HAS_PROC: boolean = existsSync('/proc/self/cmdline');

/** The pipes of the running processes that this process has spawned or listed, by pid. */
const pipes = new Map<number, string>();

/** `start` must pass its argument as the child's standard input. */
export function spawnTracked(
  directory: string,
  name: string,
  start: (stdin: number | 'ignore') => ChildProcess,
): ChildProcess {
  if (HAS_PROC) return start('ignore');
  removeUnusedPipes(directory, name);
  const pathOf = (pid: number) => join(directory, `.${name}.${pid}.alive`);
  const draft = `${pathOf(process.pid)}.new`;
  rmSync(draft, { force: true });
  const stdin = createPipe(draft);
  try {
    const child = start(stdin);
    if (child.pid !== undefined) {
      renameSync(draft, pathOf(child.pid));
      pipes.set(child.pid, pathOf(child.pid));
    }
    return child;
  } finally {
    closeSync(stdin);
    rmSync(draft, { force: true });
  }
}

/** The running processes that were spawned under this name. */
export function trackedPids(directory: string, name: string): number[] {
  const running = pipesOf(directory, name).filter(([, path]) => hasReader(path));
  for (const [pid, path] of running) pipes.set(pid, path);
  return running.map(([pid]) => pid);
}

/** For a pid from {@link spawnTracked} or {@link trackedPids}. */
export function isTrackedAlive(pid: number): boolean {
  const path = pipes.get(pid);
  return path !== undefined && hasReader(path);
}

function pipesOf(directory: string, name: string): [pid: number, path: string][] {
  if (!existsSync(`${directory}/`)) return [];
  return readdirSync(directory).flatMap((entry) => {
    const [, owner, pid] = /^\.(.+)\.(\d+)\.alive$/.exec(entry) ?? [];
    const path = join(directory, entry);
    return owner === name && isPipe(path) ? [[Number(pid), path]] : [];
  });
}

export function removeUnusedPipes(directory: string, name: string): void {
  for (const [pid, path] of pipesOf(directory, name)) {
    if (hasReader(path)) continue;
    pipes.delete(pid);
    rmSync(path, { force: true });
  }
}
