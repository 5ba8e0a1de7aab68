// Claims, volumes and the pods that use them under drawn faults: a volume is one claim's, and one pod's where it is to be;
// for a claim one is made; what is to be kept stays; and everything settles. `SEED=7 npx jest specs/sim/volumes` runs one.

import { STORING } from './support/planted-storage.ts';
import { runSeed } from './support/run.ts';

const only = process.env.SEED;
const FROM = Number(process.env.FROM ?? 0);
const SEEDS = Number(process.env.SEEDS ?? 12);

test('every invariant holds, and everything settles', async () => {
  const seeds = only ? [Number(only)] : Array.from({ length: SEEDS }, (_, index) => FROM + index);
  const broken: string[] = [];
  for (const seed of seeds) {
    const outcome = await runSeed({ seed, swarm: STORING });
    if (only) process.stdout.write(`${outcome.log.slice(-Number(process.env.LINES ?? 60)).join('\n')}\n`);
    if (outcome.broken) broken.push(outcome.broken.message);
    expect(outcome.commits).toBeGreaterThan(20);
  }
  expect(broken.join('\n\n')).toBe('');
}, 120_000);
