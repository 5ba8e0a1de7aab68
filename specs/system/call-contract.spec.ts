// A request has one outcome, whoever asks. This runs every caller, sort of kind, outcome and disturbance on real NATS,
// except for the cells that support/call-contract/matrix.ts explains. `CELLS` is a pattern for the titles to run.
import { OverloadQueue } from '../../actors/flow-control/overload-queue.ts';
import { INVALID, REASON, SECRET, THROWS } from '../support/call-contract/kinds.ts';
import type { Seen } from '../support/call-contract/library-call.ts';
import { CELLS, type Cell, GAPS, gapOf, titleOf } from '../support/call-contract/matrix.ts';
import { type CellRun, runCells, type Script } from '../support/call-contract/run-cells.ts';

const CENTS = 5;
const containing = (text: string) => expect.stringContaining(text);

function resultOf({ cell }: CellRun, output: unknown): Seen {
  if (cell.sort.startsWith('machine')) return { result: output };
  return { result: cell.sort === 'handlers with call' ? { call: 'order-1', output } : { output } };
}

const receiptOf = (run: CellRun) => resultOf(run, { paid: CENTS, by: run.id });

function exceptionOf({ cell, id }: CellRun): Seen {
  if (cell.sort === 'machine with until') return { code: 'UNREACHABLE', applied: true };
  if (cell.sort !== 'handlers with call')
    return { code: 'STEP_FAILED', text: containing(SECRET), applied: false };
  return { result: { call: 'order-1', error: { name: 'Error', message: `${SECRET} of ${id}` } } };
}

async function expectPaid(run: CellRun): Promise<void> {
  run.expect(await run.outcome(), receiptOf(run));
  expect(await run.total()).toBe(CENTS);
}

/** A repeat gets the first outcome, and another amount under the same key is refused. */
async function expectRepeated(run: CellRun, outcome: Seen): Promise<void> {
  if (run.caller.isKeyless) return;
  run.expect(await run.request(9_999), { code: 'INVALID', text: containing('was used with another input') });
  run.expect(await run.request(run.script.cents), outcome);
}

async function expectFailed(run: CellRun, failure: Seen): Promise<void> {
  run.expect(await run.outcome(), failure);
  await expectRepeated(run, failure);
  expect(await run.total()).toBe(0);
}

const SCRIPTS: Record<Cell['outcome'], Script> = {
  result: { cents: CENTS, check: expectPaid },
  refusal: {
    cents: -1,
    check: (run) => expectFailed(run, { code: 'CONFLICT', text: containing(REASON), applied: false }),
  },
  'invalid input': {
    cents: 0.5,
    check: (run) => expectFailed(run, { code: 'BAD_REQUEST', text: containing(INVALID), applied: false }),
  },
  exception: { cents: THROWS, check: (run) => expectFailed(run, exceptionOf(run)) },
  timeout: {
    cents: CENTS,
    async check(run) {
      run.expect(await run.first, { code: 'TIMEOUT' });
      if (run.isKeyRemembered) run.expect(await run.request(CENTS), receiptOf(run));
      expect(await run.total()).toBe(CENTS);
    },
  },
  repeat: {
    cents: CENTS,
    async check(run) {
      await expectPaid(run);
      const wallet = run.round.kinds[run.kind].of?.(run.round.observer, run.id);
      await Promise.all([wallet?.statement(), wallet?.statement()]);
      await expectRepeated(run, receiptOf(run));
      expect(await run.total()).toBe(CENTS);
    },
  },
  'repeat with another type': {
    cents: CENTS,
    async check(run) {
      await expectPaid(run);
      const outcome = run.caller.hasKeysByType ? resultOf(run, 'liked') : { code: 'INVALID', applied: false };
      run.expect(await run.request(CENTS, 'like'), outcome);
    },
  },
  'deleted actor': {
    cents: CENTS,
    async check(run) {
      if (!run.hasWork) await expectPaid(run).then(() => run.actor.delete());
      const outcome = run.hasWork ? { code: 'UNREACHABLE', applied: true } : receiptOf(run);
      run.expect(await run.outcome(), outcome);
      await expectRepeated(run, outcome);
      await expect(run.actor.get()).rejects.toMatchObject({ code: 'NOT_FOUND' });
    },
  },
};

const selected = CELLS.filter(
  (cell) => !gapOf(cell) && new RegExp(process.env.CELLS ?? '').test(titleOf(cell)),
);
let runs: CellRun[];

beforeAll(async () => {
  // After a crash, all cells repeat their requests at once. On a busy computer, a replica would refuse some of them.
  jest.spyOn(OverloadQueue.prototype, 'enter').mockReturnValue(undefined);
  runs = await runCells(selected, SCRIPTS);
}, 600_000);

test.each(selected.map((cell) => [titleOf(cell), cell] as const))('%s', (_, cell) => {
  const verdict = runs.find((run) => run.cell === cell)?.verdict;
  if (!verdict) throw new Error('the cell is neither run nor explained');
  if ('error' in verdict) throw verdict.error;
});

test('each explanation is needed by a cell', () => {
  expect(GAPS.filter((gap) => !CELLS.some((cell) => gapOf(cell) === gap))).toEqual([]);
});
