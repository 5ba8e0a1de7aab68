// A temporary network namespace in which a benchmark runs programs. Disposing of it deletes the namespace.
import { type ChildProcess, spawn } from 'node:child_process';
import { join } from 'node:path';
import type { Run } from '../actors/node/drivers/network/real-routes.ts';
import { runProgram } from '../actors/node/drivers/runtime/programs.ts';

export interface BenchNamespace extends AsyncDisposable {
  readonly name: string;
  readonly run: Run;
  /** Starts bench/traffic.ts in the namespace. */
  traffic(...argv: string[]): ChildProcess;
}

export async function createBenchNamespace(suffix: string): Promise<BenchNamespace> {
  const name = `troupe-bench-${process.pid}-${suffix}`;
  const inside = (argv: readonly string[]) => [`--net=/run/netns/${name}`, ...argv];
  const run: Run = (program, args, input) => runProgram('nsenter', inside([program, ...args]), input);
  const { exitCode, stderr } = await runProgram('ip', ['netns', 'add', name]);
  if (exitCode !== 0) throw new Error(`ip netns add ${name}: ${stderr}`);
  return {
    name,
    run,
    traffic: (...argv) =>
      spawn('nsenter', inside([process.execPath, join(import.meta.dirname, 'traffic.js'), ...argv]), {
        stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
      }),
    async [Symbol.asyncDispose]() {
      await runProgram('ip', ['netns', 'delete', name]);
    },
  };
}
