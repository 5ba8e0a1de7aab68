// The pipes of a command are also its record: their names hold a format version and the command's ID. They exist from
// before the shim knows the command until after it has deleted it, so a new agent finds every command of the last.
// They are beside the container's own pipes, where the shim sees them, and containerd removes them with the container.
import { readdir, rm } from 'node:fs/promises';
import path from 'node:path';
import { addAbortSignal } from 'node:stream';
import type { Clock } from '../../../messaging/ports.ts';
import { openInput, openOutput, type TaskPipes } from './task-pipes.ts';

export type Output = 'stdout' | 'stderr';

const PIPES = ['stdin', 'stdout', 'stderr'] as const;
const NAME = /^troupe-command-v1-([0-9a-f]{64})\.std(?:in|out|err)$/;
/** A read returns up to 64 KiB. The pause keeps a process such as `yes &` from using the agent's CPU time. */
const DISCARD_PAUSE_MS = 50;

export function pipeDirectory(container: TaskPipes): string {
  return path.dirname(path.dirname(container.stdout));
}

export function pipePath(directory: string, execId: string, name: (typeof PIPES)[number]): string {
  return path.join(directory, `troupe-command-v1-${execId}.${name}`);
}

/** The IDs of the commands that have pipes in the directory. */
export async function recordedCommands(directory: string): Promise<string[]> {
  return [...new Set((await readdir(directory)).flatMap((name) => NAME.exec(name)?.[1] ?? []))];
}

export async function removePipes(directory: string, execId: string): Promise<void> {
  await Promise.all(PIPES.map((name) => rm(pipePath(directory, execId, name), { force: true })));
}

/** Reads a pipe, if it exists, until it has no writer. Rejects when `signal` is aborted. */
export async function discardOutput(pipe: string, clock: Clock, signal: AbortSignal): Promise<void> {
  try {
    const output = addAbortSignal(signal, openOutput(pipe).unref());
    // Linux reports the end only to a reader that has seen a writer, and the shim may already have closed its end.
    openInput(pipe)?.destroy();
    for await (const _ of output) await clock.sleep(DISCARD_PAUSE_MS, signal);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
  }
}
