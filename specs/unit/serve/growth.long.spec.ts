// Runs each public operation at 1 and 10 times each size. Its counts may grow only as its job does.
import { CHECKPOINT_LIMITS } from '../../../actors/runtime/store/index/indexer.ts';
import { SIZES, type Sizes, startApplication } from '../../support/growth/application.ts';
import type { Counts } from '../../support/growth/meter.ts';
import { OPERATIONS } from '../../support/growth/operations.ts';
import { measurePodOperations, POD_SIZES } from '../../support/growth/pod-operations.ts';
import { injectLimits } from '../../support/limits.ts';

const FACTOR = 10;
const TOLERANCE = 1.5;
/** Periodic work can fall into any measurement, and an actor may read one page of request IDs. */
const SLACK: Counts = { messages: 25, bytes: 17_000, writes: 3 };

type Costs = Record<string, Counts>;

async function measure(sizes: Sizes) {
  // Readers take the headers after the checkpoint, whose number would otherwise exceed the sizes.
  injectLimits(CHECKPOINT_LIMITS, { writes: 4 });
  const app = await startApplication(sizes);
  const costs: Costs = {};
  for (const [name, { run }] of Object.entries(OPERATIONS))
    costs[name] = await app
      .cost(() => run(app))
      .catch((cause) => {
        throw new Error(`"${name}" failed`, { cause });
      });
  await app.clock.until(app.stop());
  return costs;
}

function faultsOf(smaller: Costs, larger: Costs, grows: (name: string) => readonly string[] | undefined) {
  return Object.keys(smaller).flatMap((name) => {
    const excess = (Object.keys(SLACK) as (keyof Counts)[]).flatMap((count) => {
      const [before, after] = [smaller[name]![count], larger[name]![count]];
      const needed = grows(name)?.includes(count) ? FACTOR * before : before;
      return after > TOLERANCE * needed + SLACK[count] ? `${count} ${before} -> ${after}` : [];
    });
    return excess.length > 0 ? `${name}: ${excess.join(', ')}` : [];
  });
}

let small: Costs;

beforeAll(async () => {
  small = await measure(SIZES);
});

test('the meter sees the commit of an event', () => {
  expect(small.send!.writes).toBeGreaterThanOrEqual(1);
  expect(small.send!.bytes).toBeGreaterThan(SIZES.context);
});

test.each(Object.keys(SIZES) as (keyof Sizes)[])(
  'costs follow the job with 10 times the %s',
  async (size) => {
    const large = await measure({ ...SIZES, [size]: FACTOR * SIZES[size] });
    expect(faultsOf(small, large, (name) => OPERATIONS[name]!.grows?.[size])).toEqual([]);
  },
);

test.each([
  ['pods', []],
  ['bytes', ['messages', 'bytes']],
] as const)('the costs of operations on pods follow the job with 10 times the %s', async (size, grows) => {
  const few = await measurePodOperations(POD_SIZES);
  const many = await measurePodOperations({ ...POD_SIZES, [size]: FACTOR * POD_SIZES[size] });
  expect(few.copyIn!.bytes).toBeGreaterThan(POD_SIZES.bytes);
  expect(faultsOf(few, many, () => grows)).toEqual([]);
});
