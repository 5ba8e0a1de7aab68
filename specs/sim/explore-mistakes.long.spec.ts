// Each mistake in setting up `explore` for a broken application: none passes. The command has explore-command.spec.ts.
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createMachine } from 'xstate';
import { ExploreError, type ExploreTools, explore } from '../../lab/index.ts';
import { TestError } from '../../lab/reports/test-error.ts';
import { defineHandlers, defineKind } from '../../library/actors/index.ts';
import { failedReport } from './support/explored-shop.ts';

const few = { runs: 8, depth: 4, maxFailures: 1 };

/** The broken shop sells what it does not have. */
function shop(isBroken: boolean) {
  const Stock = defineHandlers({
    kind: 'Stock',
    state: { left: 0 },
    mutations: {
      sell({ state }) {
        if (isBroken || state.left > 0) state.left -= 1;
      },
    },
  });
  const machine = createMachine({ initial: 'shut', states: { shut: { on: { push: 'open' } }, open: {} } });
  return {
    kinds: [Stock, defineKind({ kind: 'Door', machine })],
    ids: { Stock: ['tea'], Door: ['front'] },
    always: ({ actors }: any) => !actors('Stock').some(isOversold),
  };
}
const isOversold = ({ context }: any) => context.left < 0;
const broken = shop(true);

test('the broken application fails, with a TestError', async () => {
  const error = await explore(broken, few).catch((thrown) => thrown);
  expect([error instanceof ExploreError, error instanceof TestError]).toEqual([true, true]);
  expect(error.report).toMatchObject({ verdict: 'failed', failure: { check: 'always' }, gaps: [] });
  expect(error.message).toMatch(/^Found: always does not hold.*\nFAIL explore: [^\n]+$/s);
});

test('the correct twin passes three times with default options', async () => {
  for (let run = 0; run < 3; run += 1)
    expect(await explore(shop(false))).toMatchObject({ verdict: 'passed', warnings: [] });
}, 300_000);

// biome-ignore format: a table
test.each<[string, object, string]>([
  ['a misspelled invariant', { always: undefined, allways: broken.always }, 'allways'],
  ['a misspelled kind in an invariant', { always: ({ actors }: any) => !actors('Stok').some(isOversold) }, 'cannot be checked: actors(kind): "Stok"'],
  ['a misspelled state', { always: ({ actors }: any) => !actors('Door').some((one: any) => one.matches('opne')) }, 'no state "opne"'],
  ['a misspelled kind in ids', { ids: { Stok: ['tea'] } }, 'the kinds are'],
  ['a misspelled event', { events: { Stock: ['sel'] } }, 'no event "sel"'],
  ['a forgotten kind', { kinds: [broken.kinds[1]], ids: {} }, 'must be one of the names'],
  ['no events for the checked kind', { events: { Stock: [] } }, 'No Stock was created'],
  ['no IDs for the checked kind', { ids: { Stock: [] } }, 'No Stock was created'],
  ['a sample that forgets to return', { events: { Stock: [() => {}] } }, 'No Stock was created'],
  ['one such sample of two', { always: undefined, events: { Stock: ['sell', () => {}] } }, 'events.Stock[1] never returned'],
  ['no events at all', { events: { Stock: [], Door: [] } }, 'No actor accepted an event'],
  ['an asynchronous invariant', { always: async (state: any) => broken.always(state) }, 'must be synchronous'],
  ['a forgotten call', { always: () => broken.always }, 'returned a function'],
  ['map for every', { always: ({ actors }: any) => actors('Stock').map((one: any) => !isOversold(one)) }, 'returned an array'],
  ['filter for some', { always: ({ actors }: any) => actors('Stock').filter(isOversold) }, 'returned an array'],
  ['find for some', { always: ({ actors }: any) => actors('Stock').find(isOversold) }, 'returned an object'],
  ['a count', { always: ({ actors }: any) => actors('Stock').filter(isOversold).length }, 'returned a number'],
  ['return for throw', { always: (state: any) => broken.always(state) || new Error('oversold') }, 'returned an error'],
])('%s does not pass', async (_, mistake, text) => {
  await expect(explore({ ...broken, ...mistake }, few)).rejects.toThrow(text);
});

test.each<[string, object, string]>([
  ['a misspelled option', { run: 5 }, 'run'],
  ['a misspelled fault', { faults: ['crsh'] }, 'options.faults'],
  ['a name that accepts nothing', { accept: ['always'] }, '"always" is accepted, but did not occur'],
  ['strict: false', { strict: false }, 'always does not hold'],
  ['a report path that is a file', { report: 'package.json' }, 'cannot write'],
])('%s does not pass', async (_, mistake, text) => {
  await expect(explore(broken, { ...few, ...mistake })).rejects.toThrow(text);
});

test('no events at all do not pass with strict: false', async () => {
  const app = { ...broken, events: { Stock: [], Door: [] } };
  await expect(explore(app, { ...few, strict: false })).rejects.toThrow(/No actor accepted.*\nUNTESTED/s);
});

test('a sample that returns an event only in some states passes', async () => {
  const sellAgain = ({ actors }: any) => (actors('Stock')[0] ? { type: 'sell' } : undefined);
  const app = { ...shop(false), events: { Stock: ['sell', sellAgain] } };
  expect(await explore(app, few)).toMatchObject({ verdict: 'passed' });
});

test('a function that forgets to return the application does not pass', async () => {
  await expect(explore((() => {}) as never, few)).rejects.toThrow('must be an object with kinds');
});

describe('a lost send', () => {
  function payroll({ sleep }: ExploreTools) {
    const Wallet = defineHandlers({ kind: 'Wallet', state: {}, mutations: { credit() {} } });
    const pay = async ({ send }: any) => void sleep(10).then(() => send(Wallet, 'ada').credit());
    const Payroll = defineHandlers({ kind: 'Payroll', state: {}, handlers: { pay } });
    return { kinds: [Wallet, Payroll], events: { Wallet: [] }, safeToRepeat: ['pay'], always: () => true };
  }
  const accept = ['lost-send:Payroll.pay'];

  test('fails beside an invariant, in the text and in junit.xml', async () => {
    const report = mkdtempSync(join(tmpdir(), 'troupe-explore-'));
    try {
      const { summary } = await failedReport(payroll, { ...few, report });
      expect(summary).toContain(`add "${accept[0]}" to the option accept`);
      expect(readFileSync(join(report, 'junit.xml'), 'utf8')).toContain('failures="1" errors="0"');
      expect(readFileSync(join(report, 'report.html'), 'utf8')).toContain('<title>FAIL explore');
    } finally {
      rmSync(report, { recursive: true });
    }
  });

  test('that is accepted neither ends the search nor hides a gap', async () => {
    expect(await explore(payroll, { ...few, accept })).toMatchObject({ runs: few.runs, failures: [] });
    const reading = (tools: ExploreTools) => ({
      ...payroll(tools),
      always: ({ actors }: any) => !actors('Wallet')[0],
    });
    expect((await failedReport(reading, { ...few, accept })).failure.name).toBe('no-actor:Wallet');
  });
});

test('a pass prints its warnings', async () => {
  const emit = jest.spyOn(process, 'emitWarning').mockImplementation(() => {});
  await explore({ ...shop(false), safeToRepeat: ['sel'] }, few);
  expect(emit.mock.calls).toEqual([['safeToRepeat names sel, which never ran.', { code: 'TROUPE_EXPLORE' }]]);
  emit.mockRestore();
});
