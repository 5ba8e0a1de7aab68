// A short run of the simulation of trials. `trials.long.spec.ts` has 500 rollouts.
import { simulateTrials } from '../support/trial-simulation.ts';

test('bad releases are rejected and sound ones pass, while hosts crash', async () => {
  const rollouts = await simulateTrials(100, 10);
  expect(rollouts.filter(({ isSound, isRejected }) => isSound === isRejected)).toEqual([]);
});
