// Hosts that come and go in good order, under seeds: nothing is lost, and nothing that one of them has done is done
// again by the next.
import { ROLLING } from './support/planted.ts';
import { runSeed } from './support/run.ts';

const SEEDS = 8;

test(`${SEEDS} seeds of nothing but hand-overs`, async () => {
  for (let seed = 0; seed < SEEDS; seed += 1) {
    const { broken } = await runSeed({ seed, swarm: ROLLING });
    if (broken) throw broken;
  }
}, 120_000);
