// Updates a Deployment under seeded faults: its limits hold at every commit, and everything settles. Each planted bug
// is detected. `SEED=7 npx jest specs/sim/workloads` runs one seed.
import { Deployment } from '../../actors/workload/deployment/actor.ts';
import { RolloutSimulation } from '../support/rollout-simulation.ts';

const only = process.env.SEED;
const SEEDS = Number(process.env.SEEDS ?? 3);
/** The search ends at the first seed that finds the bug. */
const PLANTED_SEEDS = 10;

test('a Deployment stays within its limits at every revision and settles, in every seed', async () => {
  const seeds = only === undefined ? Array.from({ length: SEEDS }, (_, seed) => seed) : [Number(only)];
  for (const seed of seeds)
    expect([seed, await new RolloutSimulation(seed).run()]).toEqual([seed, undefined]);
});

test.each([
  ['pods that are not yet deleted are not counted', 'maxPods', (set: any) => set.specReplicas, /pods >/],
  ['pods count as available before they are', 'available', (set: any) => set.specReplicas, /ready </],
])('detects the planted bug: %s', async (_what, field, value, expected) => {
  const owner = Deployment as any;
  const { observe } = owner;
  owner.observe = function planted(...args: unknown[]) {
    const observed = observe.apply(this, args);
    if (!observed?.sets) return observed;
    return { ...observed, sets: observed.sets.map((set: any) => ({ ...set, [field]: value(set) })) };
  };
  let found: string | undefined;
  try {
    for (let seed = 0; seed < PLANTED_SEEDS && found === undefined; seed += 1)
      found = await new RolloutSimulation(seed).run();
  } finally {
    owner.observe = observe;
  }
  expect(found).toMatch(expected);
});
