// The named pipes through which a containerd shim carries the input and output of a process.
import { constants, openSync } from 'node:fs';
import { stat } from 'node:fs/promises';
import { Socket } from 'node:net';
import { hasCode } from '../../../schemas/errors.ts';
import { type Call, DEADLINE_MS } from '../cri/cri-call.ts';
import { GRPC } from '../cri/cri-errors.ts';

export interface TaskPipes {
  readonly pid: number;
  /** Empty if the container takes no input. */
  readonly stdin: string;
  readonly stdout: string;
}

/**
 * The pipes of a container's main process. Undefined if it has ended, if the runtime is not containerd, or if this
 * process does not see containerd's state directory.
 */
export async function pipesOf(tasks: Call, containerId: string): Promise<TaskPipes | undefined> {
  try {
    const { process: task } = await tasks('Get', { containerId }, { deadlineMs: DEADLINE_MS.read });
    const found = await stat(task.stdout).catch(() => undefined);
    return found?.isFIFO() ? task : undefined;
  } catch (error) {
    const code = hasCode(error, 'RUNTIME') && error.details.grpcCode;
    if (code === GRPC.unimplemented || code === GRPC.notFound) return undefined;
    throw error;
  }
}

/** Opens a pipe for reading. It ends once a writer has come and gone. */
export function openOutput(path: string): Socket {
  const fd = openSync(path, constants.O_RDONLY | constants.O_NONBLOCK);
  return new Socket({ fd, readable: true, writable: false }).on('error', () => {});
}

export interface InputPipe {
  /** Resolves when the pipe has the bytes, or has closed. */
  write(bytes: Uint8Array): Promise<void>;
  /** Closes the pipe after the pending writes. */
  end(): Promise<void>;
  destroy(): void;
}

/** Opens a pipe for writing. Undefined if it has no reader. */
export function openInput(path: string): InputPipe | undefined {
  let fd: number;
  try {
    fd = openSync(path, constants.O_WRONLY | constants.O_NONBLOCK);
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code === 'ENXIO' || code === 'ENOENT') return undefined;
    throw error;
  }
  // A write fails only if the process has stopped reading.
  const socket = new Socket({ fd, readable: false, writable: true }).on('error', () => {});
  let written = Promise.resolve();
  return {
    write(bytes) {
      written = new Promise((resolve) => socket.write(bytes, () => resolve()));
      return written;
    },
    end: () => written.then(() => void socket.destroy()),
    destroy: () => void socket.destroy(),
  };
}
