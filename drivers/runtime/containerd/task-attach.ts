// Writes the input of an attached client directly to the container's pipe, for the reasons in task-exec.ts. The CRI
// still carries the output, which containerd also writes to the log, and the end of input, which `stdinOnce` needs.

import type { Process } from '../../../actors/node/ports/runtime.ts';
import type { Clock } from '../../../messaging/ports.ts';
import { type Call, ignoreRuntimeNotFound } from '../cri/cri-call.ts';
import { openInput, pipesOf } from './task-pipes.ts';

const SETTLE_MS = 50;

/** `attach` attaches through the CRI, with stdin. */
export async function attachToTask(
  tasks: Call,
  clock: Clock,
  containerId: string,
  attach: () => Promise<Process>,
): Promise<Process> {
  const pipes = await pipesOf(tasks, containerId);
  if (!pipes) return attach();
  // Opened first, because containerd may close its own end at once, and the last writer ends the container's input.
  const input = pipes.stdin ? openInput(pipes.stdin) : undefined;
  const attached = await attach().catch((error: unknown) => {
    input?.destroy();
    throw error;
  });
  const ready = untilOutputIsAttached(attached, () => tasks('Get', { containerId }), clock).catch(() => {});
  const waiting = new AbortController();
  let onInputEnd!: () => void;
  const inputOrContainerEnded = new Promise<void>((resolve, reject) => {
    onInputEnd = resolve;
    const exit = tasks('Wait', { containerId }, { deadlineMs: Infinity, signal: waiting.signal });
    ignoreRuntimeNotFound(exit).then(resolve, reject);
  });
  const release = (): void => {
    waiting.abort();
    input?.destroy();
  };
  const exited = Promise.all([attached.exited, inputOrContainerEnded]).then(([code]) => code);
  exited.then(release, release);
  return {
    ...attached,
    exited,
    write: (bytes) => ready.then(() => input?.write(bytes)),
    async endInput() {
      await ready;
      await input?.end();
      onInputEnd();
      await attached.endInput();
    },
    close() {
      attached.close();
      release();
    },
  };
}

/**
 * Delays the input, so that the client gets the container's answer to it. containerd does not say when it forwards the
 * output. It does so after it has accepted the streams and loaded the task once, so this takes longer than that.
 */
async function untilOutputIsAttached(
  attached: Process,
  loadTask: () => Promise<unknown>,
  clock: Clock,
): Promise<void> {
  await attached.write(new Uint8Array(0));
  await loadTask();
  await clock.sleep(SETTLE_MS);
  await loadTask();
}
