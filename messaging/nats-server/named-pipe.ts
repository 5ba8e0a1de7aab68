// Named pipes as signs of life. The kernel closes a process's end of a pipe however the process exits, so a pipe that
// was copied or has outlasted a reboot has neither readers nor writers.
import { execFileSync } from 'node:child_process';
import { chmodSync, closeSync, constants, lstatSync, openSync, readSync } from 'node:fs';

const { O_RDONLY, O_WRONLY, O_NONBLOCK } = constants;

/** PATH, followed by the standard directories, which a service's PATH can lack. */
export function toolPath(): string {
  return [process.env.PATH, '/usr/bin', '/bin'].filter(Boolean).join(':');
}

/** Creates a private pipe, and returns its non-blocking read end. */
export function createPipe(path: string): number {
  // GNU mkfifo needs /proc for its -m option.
  execFileSync('mkfifo', [path], { stdio: 'pipe', env: { PATH: toolPath() } });
  chmodSync(path, 0o600);
  return openSync(path, O_RDONLY | O_NONBLOCK);
}

/** The entries of `readdir` cannot tell: under Deno, their `isFIFO` is always false. */
export function isPipe(path: string): boolean {
  return unless(['ENOENT'], () => lstatSync(path).isFIFO()) ?? false;
}

/** Undefined if the pipe is missing or has no reader. */
export function openWriteEnd(path: string): number | undefined {
  return unless(['ENXIO', 'ENOENT'], () => openSync(path, O_WRONLY | O_NONBLOCK));
}

export function hasReader(path: string): boolean {
  const end = openWriteEnd(path);
  if (end !== undefined) closeSync(end);
  return end !== undefined;
}

/** For a pipe to which nothing is written. */
export function hasWriter(path: string): boolean {
  const end = unless(['ENOENT'], () => openSync(path, O_RDONLY | O_NONBLOCK));
  if (end === undefined) return false;
  try {
    return unless(['EAGAIN'], () => readSync(end, Buffer.alloc(1))) !== 0;
  } finally {
    closeSync(end);
  }
}

export function unless<T>(codes: readonly string[], work: () => T): T | undefined {
  try {
    return work();
  } catch (error) {
    if (codes.includes((error as NodeJS.ErrnoException).code ?? '')) return undefined;
    throw error;
  }
}
