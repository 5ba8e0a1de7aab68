// Lets a simulated container run this computer's programs, on this computer's files.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, symlinkSync } from 'node:fs';
import { pipeline } from 'node:stream/promises';
import type { SimulatedProgram } from '../../drivers/simulated/runtime-program.ts';

const PROGRAMS = ['cat', 'chmod', 'chown', 'dd', 'env', 'mkdir', 'mv', 'rm', 'sh', 'stat', 'tar', 'test'];

/** Creates `directory` with links to the programs that copies use. */
export function installPrograms(directory: string, from: 'GNU' | 'BusyBox'): void {
  mkdirSync(directory);
  for (const name of PROGRAMS)
    symlinkSync(`/bin/${from === 'GNU' ? name : 'busybox'}`, `${directory}/${name}`);
}

/** Input after `maxInputBytes` is lost, as when a stream breaks. */
export function localProgram(
  [program, ...args]: readonly string[],
  env: NodeJS.ProcessEnv,
  maxInputBytes = Infinity,
): SimulatedProgram {
  async function* cut(input: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
    let left = maxInputBytes;
    for await (const bytes of input) {
      if (left > 0) yield bytes.subarray(0, left);
      left -= bytes.length;
    }
  }
  return async ({ input, write, signal }) => {
    const child = spawn(program!, args, { env });
    signal.addEventListener('abort', () => child.kill());
    pipeline(cut(input), child.stdin).catch(() => {});
    const forward = async (output: 'stdout' | 'stderr') => {
      for await (const bytes of child[output]) await write(bytes, output);
    };
    const [[code]] = await Promise.all([once(child, 'close'), forward('stdout'), forward('stderr')]);
    return code ?? 1;
  };
}
