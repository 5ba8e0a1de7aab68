// Each planted bug is detected within its number of seeds by the matching invariant. Without the bug, the seed that
// detected it passes.
import { PLANTED_BUGS } from './support/planted.ts';
import { runSeed } from './support/run.ts';

test.each(PLANTED_BUGS)(
  'detects the planted bug within $withinSeeds seeds: $name',
  async ({ plant, expectedViolations, withinSeeds, swarm = {} }) => {
    const { options, remove } = plant();
    let seed = -1;
    let invariant: string | undefined;
    try {
      while (!expectedViolations.includes(invariant!) && seed < withinSeeds - 1) {
        seed += 1;
        invariant = (await runSeed({ seed, swarm, ...options })).broken?.broken.invariant;
      }
    } finally {
      remove();
    }
    expect(expectedViolations).toContain(invariant);
    expect((await runSeed({ seed, swarm })).broken).toBeUndefined();
  },
);
