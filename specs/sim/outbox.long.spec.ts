// Messages between actors are applied once and in order under crashes, stalls and network faults. `SEED=7` replays one
// seed, and `SEEDS=200` runs more.
import { simulateOutbox } from './support/outbox-simulation.ts';

const { SEED, SEEDS = 2 } = process.env;
const seeds = SEED ? [Number(SEED)] : Array.from({ length: Number(SEEDS) }, (_, seed) => seed);

test.each(seeds)('seed %d', async (seed) => {
  expect(await simulateOutbox(seed, seed % 10 === 0 ? 200 : 20)).toEqual([]);
});
