// Measures the CPU time of copying a tree of small files into a pod and out of it.
import { execFile, spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdirSync, writeFileSync } from 'node:fs';
import { pipeline } from 'node:stream/promises';
import { promisify } from 'node:util';
import type { RemoteProcess } from '../client/remote.ts';
import { type Figure, scaled } from './figures.ts';
import { cpuSeconds } from './process-usage.ts';
import { startPod, withCluster } from './sandbox.ts';

const FILES = 3_494;
const FILES_PER_DIRECTORY = 10;
const MAX_FILE_BYTES = 8_192;
const ROUNDS = 5;

/**
 * `copy-files-in`, `copy-files-out`: the mean CPU time of a service with an embedded node, and of the programs that it
 * runs, for one `copyIn` or `copyOut`. Baseline: this computer's `tar`, piped through `exec`. The container's `tar`
 * counts on neither side, and neither does the first round.
 */
export function copyFiles(): Promise<Figure[]> {
  return withCluster(async (cluster, work) => {
    const pod = await startPod(cluster);
    const { name } = (await pod.get()).metadata;
    const tar = (...args: string[]) => cluster.exec(name, ['tar', ...args], { stdin: args.includes('-xmf') });
    writeTree(`${work}/tree`);
    const rounds: Record<'in' | 'pipedIn' | 'out' | 'pipedOut', number>[] = [];
    for (let round = 0; round <= scaled(ROUNDS); round += 1) {
      const own = `/own-${round}`;
      const piped = `/piped-${round}`;
      await pod.run(['mkdir', own, piped]);
      for (const directory of [own, piped]) mkdirSync(work + directory);
      rounds.push({
        in: await cpuMs(() => pod.copyIn(`${work}/tree`, own)),
        pipedIn: await cpuMs(async () => pipeIn(work, await tar('-C', piped, '-xmf', '-'))),
        out: await cpuMs(() => pod.copyOut(`${own}/tree`, work + own)),
        pipedOut: await cpuMs(async () => pipeOut(await tar('-C', piped, '-cf', '-', 'tree'), work + piped)),
      });
      for (const directory of [own, piped])
        await promisify(execFile)('diff', ['-rq', `${work}/tree`, `${work}${directory}/tree`]);
    }
    const mean = (key: keyof (typeof rounds)[number]) =>
      rounds.slice(1).reduce((sum, round) => sum + round[key], 0) / (rounds.length - 1);
    return [
      { name: 'copy-files-in', value: mean('in'), unit: 'ms', baseline: mean('pipedIn') },
      { name: 'copy-files-out', value: mean('out'), unit: 'ms', baseline: mean('pipedOut') },
    ];
  });
}

function writeTree(root: string): void {
  for (let index = 0; index < FILES; index += 1) {
    const directory = `${root}/package-${Math.floor(index / FILES_PER_DIRECTORY)}`;
    mkdirSync(directory, { recursive: true });
    writeFileSync(`${directory}/file-${index}.js`, randomBytes((index * 997) % MAX_FILE_BYTES));
  }
}

async function cpuMs(work: () => Promise<void>): Promise<number> {
  const before = cpuSeconds(process.pid, true);
  await work();
  return (cpuSeconds(process.pid, true) - before) * 1_000;
}

async function pipeIn(parent: string, remote: RemoteProcess): Promise<void> {
  const local = spawn('tar', ['-C', parent, '-cf', '-', 'tree']);
  const closed = once(local, 'close');
  for await (const bytes of local.stdout) await remote.stdin.write(bytes);
  await Promise.all([remote.stdin.end(), remote.exit, closed]);
}

async function pipeOut(remote: RemoteProcess, parent: string): Promise<void> {
  const local = spawn('tar', ['-C', parent, '--no-same-owner', '-xmf', '-']);
  await Promise.all([pipeline(remote.stdout, local.stdin), remote.exit, once(local, 'close')]);
}
