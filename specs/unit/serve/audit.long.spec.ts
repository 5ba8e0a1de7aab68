// Every piece of work has one end, whoever else is acting. specs/support/audit/auditor.ts has the rules, and features.ts
// what is drawn. `npm run test:audit -- 1 1000` runs more seeds.
import { Coverage } from '../../support/audit/coverage.ts';
import { EXCUSES } from '../../support/audit/excuses.ts';
import { partsOf, planOf, withOnly } from '../../support/audit/plan.ts';
import { Program } from '../../support/audit/program.ts';
import { runInMemory } from '../../support/audit/run.ts';
import { reportOf, shrink } from '../../support/audit/shrink.ts';

const SEEDS = [1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 20, 30, 40, 50, 60];
const coverage = new Coverage();

test.each(SEEDS)('every token has one end, which agrees with what its sender was told: seed %i', async (seed) => {
  const result = await runInMemory(planOf(seed), coverage);
  expect(result.violations.length > 0 ? reportOf(await shrink(result)) : '').toBe('');
});

test('these seeds draw every public member that is not excused', () => {
  const unused = [...coverage.surface].filter((member) => !coverage.used.has(member));
  expect(unused.sort()).toEqual(Object.values(EXCUSES).flat().sort());
});

test('in these seeds, every pair of features meets on one actor', () => {
  expect(coverage.unmetPairs).toEqual([]);
});

test('a failing seed shrinks to its cause, and replays', async () => {
  const { apply } = Program.prototype;
  jest.spyOn(Program.prototype, 'apply').mockImplementation(function (this: Program, state, work, ...rest) {
    apply.call(this, state, work, ...rest);
    if (work.via === 'ask') state.applied[work.token] += 1;
  });
  const shrunk = await shrink(await runInMemory(planOf(2)));
  expect(shrunk.violations).toMatchObject([{ rule: 'work is applied at most once' }]);
  expect(shrunk.journal.plan).toMatchObject({ options: [], steps: [{ name: 'ask' }] });
  const replayed = await runInMemory(withOnly(planOf(2), partsOf(shrunk.journal.plan)));
  expect(reportOf(replayed)).toBe(reportOf(shrunk));
});
