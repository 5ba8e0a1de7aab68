// Hosts start and stop gracefully under seeded schedules. No change is lost, and the next owner of an actor does not
// repeat the work of the previous one.
import { ROLLING_RESTARTS } from './support/planted.ts';
import { runSeed } from './support/run.ts';

const SEEDS = 8;

test(`graceful shard handovers keep every invariant in ${SEEDS} seeds`, async () => {
  for (let seed = 0; seed < SEEDS; seed += 1) {
    const { broken } = await runSeed({ seed, swarm: ROLLING_RESTARTS });
    if (broken) throw broken;
  }
});
