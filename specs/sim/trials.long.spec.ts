// 500 rollouts with trials, in which hosts crash.
// `SEED=7 npx jest specs/sim/trials.long` runs the 50 of one seed, and `SEED=7,8` those of two.
import { type Rollout, simulateTrials } from '../support/trial-simulation.ts';

const { SEED } = process.env;
const SEEDS = SEED ? SEED.split(',').map(Number) : Array.from({ length: 10 }, (_, seed) => seed);

test('at least 99% of the bad releases are rejected, and at most 1% of the sound ones', async () => {
  const rollouts: Rollout[] = [];
  for (const seed of SEEDS) rollouts.push(...(await simulateTrials(seed, 50)));
  for (const isSound of [true, false]) {
    const own = rollouts.filter((one) => one.isSound === isSound);
    const wrong = own.filter(({ isRejected }) => isRejected === isSound);
    console.info(`${wrong.length} of ${own.length} ${isSound ? 'sound' : 'bad'} releases misjudged`, wrong);
    expect(wrong.length).toBeLessThanOrEqual(0.01 * own.length);
  }
}, 600_000);
