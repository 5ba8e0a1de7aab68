// Runs a Job under seeded faults: it never exceeds its pod limits, counts each success once, and finishes. Each planted
// bug is detected. `SEED=7 npx jest specs/sim/jobs` runs one seed.
import { Job } from '../../actors/workload/job/actor.ts';
import { JobSimulation } from '../support/job-simulation.ts';

const only = process.env.SEED;
const SEEDS = Number(process.env.SEEDS ?? 2);
/** The search ends at the first seed that finds the bug. */
const PLANTED_SEEDS = 10;

test('a Job stays within its limits at every revision and settles, in every seed', async () => {
  const seeds = only === undefined ? Array.from({ length: SEEDS }, (_, seed) => seed) : [Number(only)];
  for (const seed of seeds) expect([seed, await new JobSimulation(seed).run()]).toEqual([seed, undefined]);
});

test.each([
  ['running pods are treated as terminated', { state: 'failed', action: 'Ignore' }, /pods >/],
  ['a pod is counted as succeeded too early', { state: 'succeeded' }, /successes counted/],
])('detects the planted bug: %s', async (_what, wrong, expected) => {
  const owner = Job as any;
  const { observe } = owner;
  owner.observe = function planted(...args: unknown[]) {
    const observed = observe.apply(this, args);
    return { ...observed, pods: observed.pods.map((pod: object) => ({ ...pod, ...wrong })) };
  };
  let found: string | undefined;
  try {
    for (let seed = 0; seed < PLANTED_SEEDS && found === undefined; seed += 1)
      found = await new JobSimulation(seed).run();
  } finally {
    owner.observe = observe;
  }
  expect(found).toMatch(expected);
});
