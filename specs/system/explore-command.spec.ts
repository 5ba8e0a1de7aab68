// The exit codes and formats of `troupe sim explore`, and the mistakes in its module: none passes.
import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';

const MAIN = resolve(import.meta.dirname, '../../dist/bin/main.js');
const KIND = `import { defineKind } from 'troupe/actors';
import { createMachine } from 'xstate';
const machine = createMachine({ initial: 'shut', states: { shut: { on: { push: 'open' } }, open: {} } });
export const Door = defineKind({ kind: 'Door', machine });
const isShut = ({ actors }) => actors('Door').every((one) => one.matches('shut'));
`;
const BROKEN = 'export default { kinds: [Door], always: isShut };';
const NO_EVENTS = 'export default { kinds: [Door], always: isShut, events: { Door: [] } };';
const cwd = mkdtempSync(join(tmpdir(), 'troupe-explore-'));
afterAll(() => rmSync(cwd, { recursive: true }));

function explore(exports: string, line = 'app.js') {
  writeFileSync(join(cwd, 'app.js'), KIND + exports);
  const args = [MAIN, 'sim', 'explore', '--runs=4', ...line.split(' ')];
  const { status, stdout, stderr } = spawnSync(process.execPath, args, { cwd, encoding: 'utf8' });
  return { status, text: stdout + stderr };
}

test.each([
  [0, 'export default { kinds: [Door], always: () => true };', 'PASS', 'failures="0" errors="0"'],
  [1, BROKEN, 'FAIL', 'failures="1" errors="0"'],
  [3, NO_EVENTS, 'UNTESTED', 'failures="0" errors="1"'],
])('the exit code %d agrees with the headline, the page and junit.xml', (status, exports, word, totals) => {
  expect(explore(exports, 'app.js --report out')).toEqual({
    status,
    text: expect.stringContaining(`${word} explore: `),
  });
  expect(readFileSync(join(cwd, 'out/junit.xml'), 'utf8')).toContain(totals);
  expect(readFileSync(join(cwd, 'out/report.html'), 'utf8')).toMatch(
    new RegExp(`<title>${word} .*<svg`, 's'),
  );
});

test('--no-strict only warns of what was not tested', () => {
  expect(explore('export default { kinds: [Door], atRest: () => 1 };', 'app.js --no-strict')).toEqual({
    status: 0,
    text: expect.stringContaining('Warning: atRest returned a number'),
  });
});

test('what the application prints does not get into the format of --output', () => {
  const { text } = explore(
    "export default { kinds: [Door], always: () => console.log('checked') };",
    'app.js -o json',
  );
  expect(JSON.parse(text)).toMatchObject({ verdict: 'passed' });
});

test.each([
  ['a wrong path', BROKEN, 'ap.js', 'ap.js'],
  ['a misspelled fault', BROKEN, 'app.js --faults=crsh', 'faults'],
  [
    'an application that is not the default',
    'export const app = { kinds: [Door], always: isShut };',
    'app.js',
    'export "app"',
  ],
  ['an invariant as an export', 'export const always = isShut;', 'app.js', 'export "always"'],
  [
    'a default without kinds',
    'export default { kind: [Door], always: isShut };',
    'app.js',
    'export "default"',
  ],
])('%s is refused', (_, exports, line, text) => {
  expect(explore(exports, line)).toEqual({ status: 2, text: expect.stringContaining(text) });
});
