// Guards speed with counts, which a busy computer does not change. Raise a budget only with a benchmark run.
import { execFile } from 'node:child_process';
import { resolve } from 'node:path';
import { promisify } from 'node:util';
import { build } from 'esbuild';

const ROOT = resolve(import.meta.dirname, '../../..');
/** Unrelated changes move the number of function calls a little. The other budgets are exact. */
const ROOM_FOR_CALLS = 1.1;
/** The index's checkpoint adds up to 0.01 writes. */
const BUDGETS = {
  event: { calls: 690, writes: 1, writtenBytes: 790, reads: 0, messages: 4, messageBytes: 1_100 },
  handler: { calls: 1_845, writes: 2, writtenBytes: 3_100, reads: 0, messages: 6 },
  busyHandler: { calls: 1_735, writes: 1.05, writtenBytes: 2_300, reads: 0, messages: 4.2 },
  mutation: { calls: 780, writes: 1, writtenBytes: 980, reads: 0, messages: 4 },
  busyMutation: { calls: 475, writes: 0.1, writtenBytes: 250, reads: 0, messages: 2.2 },
  saga: { calls: 6_220, writes: 5.1, reads: 1.1, messages: 18.5 },
  fiveCallsOfFanOut: { calls: 10_500, writes: 10.5, writtenBytes: 9_000, messages: 46 },
  configMap: { calls: 985, writes: 1, writtenBytes: 1_130, reads: 0, messages: 0 },
  pod: { calls: 5_200, writes: 3.01, writtenBytes: 12_700, reads: 0.1, messages: 6.3, messageBytes: 4_700 },
  patch: { calls: 1_900, writes: 1, writtenBytes: 5_100, reads: 0, messages: 0 },
  watchedPatch: { calls: 3_100, writes: 1.01, writtenBytes: 5_100, reads: 0.1, messages: 1 },
};

let costs: Record<string, Record<string, number>>;

beforeAll(async () => {
  const outfile = resolve(ROOT, 'node_modules/.cache/operation-costs.mjs');
  await build({
    absWorkingDir: ROOT,
    entryPoints: ['specs/support/operation-costs.ts'],
    bundle: true,
    platform: 'node',
    format: 'esm',
    target: 'node20',
    packages: 'external',
    outfile,
  });
  costs = JSON.parse((await promisify(execFile)(process.execPath, [outfile], { timeout: 280_000 })).stdout);
});

test('the measured operations did their work', () => {
  expect(costs.done).toEqual({ count: 201, tally: 402, meter: 402, running: 200, delivered: 20_000 });
});

test.each(Object.entries(BUDGETS))('the operation %s stays within its budget', (operation, budget) => {
  const counts = costs[operation]!;
  const limits = { ...budget, calls: budget.calls * ROOM_FOR_CALLS };
  const exceeded = Object.entries(limits).filter(([name, most]) => !(counts[name]! <= most));
  expect(exceeded.map(([name, most]) => `${name}: ${counts[name]} > ${most}`)).toEqual([]);
  // A count far below its budget is either wrong, or a gain that the budget should keep.
  expect(counts.calls).toBeGreaterThan(0.8 * budget.calls);
});
