// Runs the real kubectl against a cluster that `troupe up` started.

import { spawn } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import path from 'node:path';
import { statePaths } from '../../daemon/state/state-directory.ts';
import { kubectl } from './kubectl.ts';
import type { CommandResult, RealCluster } from './real-cluster.ts';

/** Splits table output into rows of cells. */
export const rowsOf = (text: string) =>
  text
    .trimEnd()
    .split('\n')
    .map((line) => line.trim().split(/ {2,}/));

export function kubectlFor(clusterOf: () => RealCluster) {
  let home: string;
  beforeAll(async () => {
    home = await mkdtemp('/tmp/troupe-kubectl-');
  });
  afterAll(() => rm(home, { recursive: true, force: true }));

  /** Runs kubectl until it exits, with a 60 s timeout. `input` is its stdin. */
  function run(line: string, input = ''): Promise<CommandResult> {
    const { directory } = clusterOf();
    const args = ['--kubeconfig', statePaths(directory).kubeconfig, '--cache-dir', path.join(home, 'cache')];
    return new Promise((resolve, reject) => {
      const env = { PATH: process.env.PATH, HOME: home };
      const child = spawn(kubectl, [...args, ...line.split(' ')], { env, timeout: 60_000 });
      const streams = { stdout: '', stderr: '' };
      for (const name of ['stdout', 'stderr'] as const) {
        child[name].setEncoding('utf8').on('data', (text: string) => {
          streams[name] += text;
        });
      }
      child.once('error', reject);
      child.once('close', (code) => resolve({ code: code ?? 128, ...streams }));
      child.stdin.end(input);
    });
  }

  async function output(line: string, input?: string): Promise<string> {
    const { code, stdout, stderr } = await run(line, input);
    if (code !== 0) throw new Error(`kubectl ${line} ended with ${code}: ${stderr}`);
    return stdout;
  }

  return { run, output };
}
