// Every piece of work has one end, whoever else is acting. specs/support/audit/auditor.ts has the rules, and features.ts
// what is drawn. `npm run test:audit -- 1 1000` runs more seeds.
import { Coverage } from '../../support/audit/coverage.ts';
import { EXCUSES } from '../../support/audit/excuses.ts';
import { FEATURES } from '../../support/audit/features.ts';
import { FULL_SEED, partsOf, planOf, withOnly } from '../../support/audit/plan.ts';
import { Program } from '../../support/audit/program.ts';
import { runInMemory } from '../../support/audit/run.ts';
import { reportOf, shrink } from '../../support/audit/shrink.ts';
import { AXES } from '../../support/call-contract/matrix.ts';

const coverage = new Coverage();

async function expectClean(seed: number) {
  const result = await runInMemory(planOf(seed), coverage);
  expect(result.violations.length > 0 ? reportOf(await shrink(result)) : '').toBe('');
}

test.each([1, 2, 3, 4, 5, 6, 7, 8, 9, 10])(
  'every token has one end, which agrees with what its sender was told: seed %i',
  (seed) => expectClean(seed),
);

test('every pair of features meets on one actor, and every public member is drawn or excused', async () => {
  const excused = Object.values(EXCUSES).flat();
  const unused = () => [...coverage.surface].filter((member) => !coverage.used.has(member));
  const isCovered = () => coverage.unmetPairs.length === 0 && unused().length <= excused.length;
  for (let count = 1; count <= 20 && !isCovered(); count += 1) await expectClean(count * FULL_SEED);
  expect(coverage.unmetPairs).toEqual([]);
  expect(unused().sort()).toEqual(excused.sort());
});

test('every caller of the call contract is drawn, except the CLI, which uses the library', () => {
  const drawn = FEATURES.flatMap(({ callers = [] }) => callers);
  expect([...drawn, 'CLI'].sort()).toEqual([...AXES.caller].sort());
});

test('a failing seed shrinks to its cause, and replays', async () => {
  const { apply } = Program.prototype;
  jest.spyOn(Program.prototype, 'apply').mockImplementation(function (this: Program, state, work, ...rest) {
    apply.call(this, state, work, ...rest);
    if (work.via === 'ask') state.applied[work.token] += 1;
  });
  // A new feature changes the plan of every seed, so the spec looks for one that meets this bug.
  const plan = Array.from({ length: 49 }, (_, at) => planOf(at + 1)).find(
    ({ steps: [first] }) => first!.name === 'ask' && first!.work.conduct === 'succeed' && !first!.work.body,
  )!;
  const shrunk = await shrink(await runInMemory(plan));
  expect(shrunk.violations).toMatchObject([{ rule: 'work is applied at most once' }]);
  expect(shrunk.journal.plan).toMatchObject({ options: [], steps: [{ name: 'ask' }] });
  const replayed = await runInMemory(withOnly(plan, partsOf(shrunk.journal.plan)));
  expect(reportOf(replayed)).toBe(reportOf(shrunk));
});
