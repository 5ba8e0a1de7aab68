// The copies of a pod's handle, with this computer's files and programs in the place of a container's.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, symlinkSync } from 'node:fs';
import { PassThrough } from 'node:stream';
import type { RemoteProcess } from '../../client/index.ts';

const PROGRAMS = ['cat', 'chmod', 'chown', 'dd', 'env', 'mkdir', 'mv', 'rm', 'sh', 'stat', 'tar', 'test'];

/** Creates `directory` with links to the programs that copies use. */
export function installPrograms(directory: string, from: 'GNU' | 'BusyBox'): void {
  mkdirSync(directory);
  for (const name of PROGRAMS)
    symlinkSync(`/bin/${from === 'GNU' ? name : 'busybox'}`, `${directory}/${name}`);
}

/** Input after `maxInputBytes` is lost, as when a stream breaks. */
export function runLocally(
  [program, ...args]: readonly string[],
  env: NodeJS.ProcessEnv,
  maxInputBytes = Infinity,
): RemoteProcess {
  const child = spawn(program!, args, { env });
  child.stdin.on('error', () => {});
  let left = maxInputBytes;
  return {
    stdin: {
      async write(bytes: Uint8Array) {
        child.stdin.write(bytes.subarray(0, Math.max(0, left)));
        left -= bytes.length;
      },
      end: async () => child.stdin.end(),
    },
    stdout: child.stdout.pipe(new PassThrough()),
    stderr: child.stderr.pipe(new PassThrough()),
    exit: once(child, 'exit').then(([code]) => code),
    [Symbol.asyncDispose]: async () => child.kill(),
  } as unknown as RemoteProcess;
}
