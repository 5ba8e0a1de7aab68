// Measures how long a computer takes to join through the CLI. Containers are simulated, so only the join is measured.
import { spawn } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { readComputerInfo } from '../actors/node/agent/real/real-computer.ts';
import { LIMIT_MS, MAIN, timed, troupe } from './command.ts';
import { type Figure, quantile } from './figures.ts';

const NODES = 10;

/**
 * `join-time`: the median of 10 runs of `troupe node join`, until the node is Ready and the command has exited.
 * Baseline: the time from starting `troupe node` on the joined computer until it reports ready.
 */
export async function joinTime(): Promise<Figure[]> {
  const directory = await mkdtemp('/tmp/troupe-bench-');
  const first = join(directory, 'first');
  const names = Array.from({ length: NODES }, (_, index) => `j${index + 1}`);
  const at = (name: string) => join(directory, name);
  try {
    const { address } = await readComputerInfo();
    const simulated = ['--runtime', 'simulated'];
    await troupe([
      'up',
      '--detach',
      '--directory',
      first,
      '--cluster',
      'bench',
      '--listen',
      address,
      ...simulated,
    ]);
    const token = (await troupe(['token', 'create', '--directory', first, '--uses', String(NODES)])).trim();
    const joined: number[] = [];
    const started: number[] = [];
    for (const name of names) {
      const args = ['node', 'join', '--name', name, '--directory', at(name), ...simulated];
      joined.push(await timed(() => troupe(args, { TROUPE_TOKEN: token })));
      await troupe(['down', '--keep-data', '--directory', at(name)]);
      started.push(await timed(() => runAgentUntilReady(at(name), name)));
    }
    const [value, baseline] = [joined, started].map((samples) => quantile(samples, 0.5));
    return [{ name: 'join-time', value: value!, unit: 'ms', baseline }];
  } finally {
    for (const one of [...names.map(at), first]) await troupe(['down', '--directory', one]).catch(() => {});
    await rm(directory, { recursive: true, force: true });
  }
}

/** Starts the agent of a joined computer as its supervisor would, and terminates it once it is ready. */
function runAgentUntilReady(directory: string, name: string): Promise<void> {
  const args = [
    'node',
    '--directory',
    directory,
    '--name',
    name,
    '--context-file',
    join(directory, 'context.json'),
  ];
  const child = spawn(process.execPath, [MAIN, ...args], {
    stdio: ['ignore', 'ignore', 'pipe'],
    timeout: LIMIT_MS,
  });
  let output = '';
  let isReady = false;
  return new Promise((resolve, reject) => {
    child.stderr.setEncoding('utf8').on('data', (text: string) => {
      output += text;
      if (isReady || !output.includes('node is ready')) return;
      isReady = true;
      resolve();
      child.kill('SIGTERM');
    });
    child.once('exit', () => {
      if (!isReady) reject(new Error(`the agent exited: ${output}`));
    });
  });
}
