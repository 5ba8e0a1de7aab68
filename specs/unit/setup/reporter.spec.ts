import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { SETUP } from './in-node.ts';

const RUN = `
const [url, leaves] = process.argv.slice(1);
const { default: Reporter } = await import(url);
if (leaves) setInterval(() => {}, 1_000);
new Reporter({}, { lingerMs: 100 }).onRunComplete(new Set(), {
  numPassedTests: 3, numFailedTests: 1, numPendingTests: 1, numTodoTests: 1, numRuntimeErrorTestSuites: 4,
  testResults: [{ testFilePath: process.cwd() + '/specs/a.spec.ts', perfStats: { cpuMs: 20.4, runtime: 30 },
    testResults: [{ status: 'passed', fullName: 'a works' }, { status: 'failed', fullName: 'a breaks' }] }],
});
`;

let directory: string;

beforeAll(() => {
  directory = mkdtempSync(join(tmpdir(), 'troupe-reporter-'));
});

afterAll(() => rmSync(directory, { recursive: true, force: true }));

test.each([
  ['writes the counts of a run that exits', [], { status: 0, stderr: '' }],
  [
    'fails a run that does not exit, and lists its open handles',
    ['leaves'],
    { status: 1, stderr: '0.1 s after the last spec there is still open: Timeout\n' },
  ],
])('reporter: %s', (_name, leaves, expected) => {
  const file = join(directory, 'counts.json');
  const url = pathToFileURL(join(SETUP, 'reporter.mjs')).href;
  const { status, stderr } = spawnSync(process.execPath, ['--input-type=module', '-e', RUN, url, ...leaves], {
    encoding: 'utf8',
    env: { ...process.env, TROUPE_SPEC_COUNTS: file },
  });
  expect({ status, stderr }).toEqual(expected);
  expect(JSON.parse(readFileSync(file, 'utf8'))).toEqual({
    passed: 3,
    failed: 1,
    skipped: 2,
    brokenFiles: 4,
    failures: ['a breaks'],
    files: [{ path: 'specs/a.spec.ts', cpuMs: 20, wallMs: 30 }],
  });
});
