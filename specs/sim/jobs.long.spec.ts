// Seeds of a Job under faults: never more pods than it may have, each success counted once, and it comes to its end. Each
// fault that is planted is found. `SEED=7 npx jest specs/sim/jobs` runs one.
import { Job } from '../../actors/workload/job/actor.ts';
import { JobStorm } from '../support/job-storm.ts';

const only = process.env.SEED;
const SEEDS = Number(process.env.SEEDS ?? 2);
/** The search ends at the first seed that finds the bug. */
const PLANTED_SEEDS = 10;

test('every seed keeps the bounds at every revision, and settles', async () => {
  const seeds = only === undefined ? Array.from({ length: SEEDS }, (_, seed) => seed) : [Number(only)];
  for (const seed of seeds) expect([seed, await new JobStorm(seed).run()]).toEqual([seed, undefined]);
}, 120_000);

test.each([
  ['pods that run are taken for ended', { state: 'failed', action: 'Ignore' }, /pods >/],
  ['a success is counted before it is one', { state: 'succeeded' }, /successes counted/],
])(
  '%s: found within the seeds',
  async (_what, wrong, words) => {
    const owner = Job as any;
    const { observe } = owner;
    owner.observe = function planted(...args: unknown[]) {
      const seen = observe.apply(this, args);
      return { ...seen, pods: seen.pods.map((pod: object) => ({ ...pod, ...wrong })) };
    };
    let found: string | undefined;
    try {
      for (let seed = 0; seed < PLANTED_SEEDS && found === undefined; seed += 1)
        found = await new JobStorm(seed).run();
    } finally {
      owner.observe = observe;
    }
    expect(found).toMatch(words);
  },
  120_000,
);
