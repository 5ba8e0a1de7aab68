// Claims, volumes and their pods under random faults. A volume is bound to one claim, and used by one pod if it is
// ReadWriteOncePod. Each claim gets one volume, retained volumes are kept, and everything settles. `SEED=7 npx jest
// specs/sim/volumes` runs one seed.

import { STORAGE_SWARM } from './support/planted-storage.ts';
import { runSeed } from './support/run.ts';

const only = process.env.SEED;
const FROM = Number(process.env.FROM ?? 0);
const SEEDS = Number(process.env.SEEDS ?? 12);

test('claims and volumes keep every invariant and settle under random faults', async () => {
  const seeds = only ? [Number(only)] : Array.from({ length: SEEDS }, (_, index) => FROM + index);
  const broken: string[] = [];
  for (const seed of seeds) {
    const outcome = await runSeed({ seed, swarm: STORAGE_SWARM });
    if (only) process.stdout.write(`${outcome.log.slice(-Number(process.env.LINES ?? 60)).join('\n')}\n`);
    if (outcome.broken) broken.push(outcome.broken.message);
    expect(outcome.commits).toBeGreaterThan(20);
  }
  expect(broken.join('\n\n')).toBe('');
});
