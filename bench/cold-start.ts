// The cost of a new process that imports the package and runs one pod, as a test file does.
import { execFileSync } from 'node:child_process';
import { dirname } from 'node:path';
import { packageFile } from '../messaging/system/package-files.ts';
import { type Figure, quantile } from './figures.ts';

const ROUNDS = 9;

const FIRST_POD = `
import { startCluster } from 'troupe';
const cluster = await startCluster();
const spec = { containers: [{ name: 'main', image: 'web:1' }] };
await cluster.create({ apiVersion: 'v1', kind: 'Pod', metadata: { name: 'web' }, spec });
await cluster.pod('web').until((pod) => pod.status?.phase === 'Running');`;

const REPORT = `
const { user, system } = process.cpuUsage();
console.log(JSON.stringify({ elapsed: performance.now(), cpu: (user + system) / 1000 }));
process.exit(0);`;

type Sample = Record<'elapsed' | 'cpu', number>;

/** `cold-start`: from process start to the first Running pod; baseline: an empty program. `root` is a built package. */
export async function coldStart(root: string = dirname(packageFile('package.json'))): Promise<Figure[]> {
  const sample = (program: string): Sample => {
    const args = ['--input-type=module', '--eval', program + REPORT];
    return JSON.parse(execFileSync(process.execPath, args, { cwd: root, encoding: 'utf8' }));
  };
  const rounds = Array.from({ length: ROUNDS }, () => ({ pod: sample(FIRST_POD), bare: sample('') }));
  const median = (samples: number[]): number => quantile(samples, 0.5);
  return (['elapsed', 'cpu'] as const).map((time) => ({
    name: `cold-start-${time}`,
    value: median(rounds.map(({ pod }) => pod[time])),
    unit: 'ms',
    baseline: median(rounds.map(({ bare }) => bare[time])),
  }));
}
