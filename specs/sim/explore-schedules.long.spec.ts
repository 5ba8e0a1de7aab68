// The cost of `explore` follows the number of timers that fire, and not the time between them.
import { explore } from '../../lab/index.ts';
import { defineHandlers } from '../../library/actors/index.ts';

test.each(['0 0 31L * *', '@yearly'])('each run with the schedule %s comes to rest', async (cron) => {
  const Plan = defineHandlers({
    kind: 'Plan',
    state: { bills: 0 },
    schedules: { bill: { cron, event: { type: 'bill' } } },
    mutations: { subscribe() {}, bill: ({ state }) => ++state.bills },
  });
  const { summary } = await explore(
    { kinds: [Plan], ids: { Plan: ['a'] }, events: { Plan: ['subscribe'] }, atRest() {} },
    { runs: 4 },
  );
  expect(summary).toContain('PASS: 4 runs');
  expect(summary).not.toContain('ended before');
});
