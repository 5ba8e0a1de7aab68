// The one rule of the test tools, and that every form of a report agrees with it.
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { deliver, prepareDelivery } from '../../../cli/sim/deliver.ts';
import { htmlPage } from '../../../lab/reports/html.tsx';
import { junitXml } from '../../../lab/reports/junit-xml.ts';
import type { Problem, TestReport } from '../../../lab/reports/model.ts';
import { passedResult, TestError } from '../../../lab/reports/test-error.ts';
import { judge, judgementOf, type VerdictOptions } from '../../../lab/reports/verdict.ts';

const SEED = { group: 'shop', name: 'seed 1' };
const LOST: Problem = { type: 'writes', message: '3 writes lost', cases: [SEED] };
const EXIT: Problem = { type: 'exit', message: 'worker exited', name: 'exit:worker', needsStrict: true };
const MISSED: Problem = { type: 'no-hit', message: 'node-kill hit nothing', name: 'no-hit:kill' };
const SKIPPED = [{ ...SEED, skipped: 'not reached' }];

function outcomeOf(parts: Partial<TestReport>, options: VerdictOptions = {}) {
  const empty = { title: 'shop', summary: '1 seed', cases: [SEED], findings: [], gaps: [], warnings: [] };
  const report = judge({ ...empty, ...parts }, options);
  return { report, result: judgementOf(report) };
}

let directory: string;
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'troupe-verdict-'));
});
afterEach(() => rmSync(directory, { recursive: true }));

const PASS = { verdict: 'passed', word: 'PASS', code: 0 };
const FAIL = { verdict: 'failed', word: 'FAIL', code: 1 };
const UNTESTED = { verdict: 'untested', word: 'UNTESTED', code: 3 };

test.each<[string, Partial<TestReport>, VerdictOptions, typeof PASS]>([
  ['nothing found', {}, {}, PASS],
  ['a warning', { warnings: ['a field is deprecated'] }, {}, PASS],
  ['a finding', { findings: [LOST] }, {}, FAIL],
  ['a finding in no case', { findings: [EXIT] }, {}, FAIL],
  ['a finding and a gap in one case', { findings: [LOST], gaps: [{ ...MISSED, cases: [SEED] }] }, {}, FAIL],
  ['a gap', { gaps: [MISSED] }, {}, UNTESTED],
  ['a gap in a skipped case', { cases: SKIPPED, gaps: [{ ...MISSED, cases: SKIPPED }] }, {}, UNTESTED],
  ['no case', { cases: [] }, {}, UNTESTED],
  ['only skipped cases, without strict', { cases: SKIPPED }, { strict: false }, UNTESTED],
  [
    'accepted problems',
    { findings: [EXIT], gaps: [MISSED] },
    { accept: ['exit:worker', 'no-hit:kill'] },
    PASS,
  ],
  ['a misspelled acceptance', { findings: [EXIT] }, { accept: ['exit:wroker'] }, FAIL],
  ['an accepted finding beside another', { findings: [EXIT, LOST] }, { accept: ['exit:worker'] }, FAIL],
  ['an exit and a gap, without strict', { findings: [EXIT], gaps: [MISSED] }, { strict: false }, PASS],
  ['lost writes, without strict', { findings: [LOST] }, { strict: false }, FAIL],
])('every form of a report has the same verdict: %s', async (_, parts, options, { verdict, word, code }) => {
  const outcome = outcomeOf(parts, options);
  let printed = '';
  const session = { io: { stdout: { write: (text: string) => (printed += text) } }, warn() {} };
  expect(await deliver(session as never, outcome, { report: directory })).toBe(code);
  const read = (name: string) => readFileSync(join(directory, name), 'utf8');
  expect(printed.trimEnd().split('\n').at(-1)).toBe(`${word} shop: 1 seed`);
  expect(read('report.html')).toContain(`<title>${word} shop`);
  expect(JSON.parse(read('report.json'))).toMatchObject({ verdict, passed: code === 0 });
  const xml = read('junit.xml');
  const [failures, errors] = [/<failure /g, /<error /g].map((element) => xml.match(element)?.length ?? 0);
  expect(xml).toContain(`failures="${failures}" errors="${errors}"`);
  expect(failures ? 1 : errors ? 3 : 0).toBe(code);
  if (code === 0) expect(passedResult(outcome)).toBe(outcome.result);
  else expect(() => passedResult(outcome)).toThrow(new TestError(printed.trimEnd(), outcome.result));
});

test('a report says how to accept a problem, and what it has accepted or excused', () => {
  expect(() => passedResult(outcomeOf({ findings: [EXIT] }))).toThrow(
    'add "exit:worker" to the option accept',
  );
  const options = { accept: ['exit:worker', 'exit:cron'], strict: false };
  expect(outcomeOf({ findings: [EXIT], gaps: [MISSED] }, options).report).toMatchObject({
    accepted: [EXIT],
    warnings: ['node-kill hit nothing', '"exit:cron" is accepted, but did not occur'],
  });
});

test("users' text stays text in the page and in the XML", async () => {
  const text = '<b a="&">\u0007';
  const problem = { type: text, message: text, name: text, details: [text] };
  const notes = [{ title: text, items: [text] }];
  const cases = [{ group: text, name: text, skipped: text }];
  const { report } = outcomeOf({
    title: text,
    cases,
    findings: [problem],
    gaps: [problem],
    warnings: [text],
    notes,
  });
  expect(await htmlPage(report)).not.toContain('<b ');
  for (const raw of ['<b ', '"&"', '\u0007']) expect(junitXml(report)).not.toContain(raw);
});

test('a test that ends with an error does not leave the report of an earlier pass', async () => {
  for (const name of ['junit.xml', 'report.html', 'report.json', 'notes.txt'])
    writeFileSync(join(directory, name), 'PASS');
  await prepareDelivery({ report: directory });
  expect(readdirSync(directory)).toEqual(['notes.txt']);
  await expect(prepareDelivery({ report: join(directory, 'notes.txt') })).rejects.toThrow(
    '"--report" flag: cannot write',
  );
});
