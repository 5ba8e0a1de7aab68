// Runs the programs of the last release's manual against today's package. A result is `{ name, difference }`.
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { TOOLS } from '../build.mjs';
import { costTable } from '../decide.mjs';
import { print, step } from '../progress.mjs';
import { run } from '../run.mjs';
import { filesUnder } from '../tree.mjs';
import { compareTypes, EXPORTS_FILE, exportsProgram } from './compile.mjs';
import { Declarations } from './declarations.mjs';
import { compareCommands, comparePrograms, documentedPrograms } from './programs.mjs';
import { createProject } from './project.mjs';
import { ONLY_COMPILED } from './selection.mjs';
import { REPORT_FILE, typesReport } from './types-report.mjs';

const HANG_MS = 30 * 60_000;

export function writeReport(root, file = join(root, REPORT_FILE)) {
  writeFileSync(file, typesReport(new Declarations(root)));
}

/** `release` is a built checkout, and `work` an empty directory. With `filters`, it runs what has one in its name. */
export async function compareWithRelease({ root, release, work, filters }) {
  const isChosen = (name) => filters.length === 0 || filters.some((filter) => name.includes(filter));
  const report = isChosen(REPORT_FILE) ? [await checkReport(root, work)] : [];
  const documented = documentedPrograms(release);
  const files = [...documented, [EXPORTS_FILE, exportsProgram(release, new Declarations(release))]];
  const projects = Object.entries({ former: release, current: root }).map(([name, build]) =>
    createProject(join(work, name), { root, release, build, files }),
  );
  const paths = files.map(([path]) => path);
  const compiled = [...paths, ...filesUnder(release, 'examples')].filter(
    (path) => /\.tsx?$/.test(path) && isChosen(`types of ${path}`),
  );
  const specs = paths.filter(
    (path) => path.endsWith('.spec.ts') && isChosen(path) && !ONLY_COMPILED.includes(path),
  );
  const [types, programs] = await Promise.all([
    timed('compiling the programs', () => compareTypes(root, release, projects, compiled)),
    timed('running the programs', async () => [
      ...(await comparePrograms(projects, documented, isChosen)),
      ...(await compareCommands(projects[1], isChosen)),
    ]),
  ]);
  const tests = await timed(`running ${specs.length} spec files`, () => runSpecs(root, projects[1], specs));
  return [...report, ...programs, ...types, ...tests];
}

async function timed(text, work) {
  const done = step(text);
  const result = await work();
  done();
  return result;
}

async function checkReport(root, work) {
  const actual = join(work, 'public-types.txt');
  writeReport(root, actual);
  const { code, output } = await run('git', ['diff', '--no-index', REPORT_FILE, actual], {
    cwd: root,
    quiet: true,
  });
  const advice = 'If you meant to change these types, run "npm run types:report".';
  return { name: REPORT_FILE, difference: code === 0 ? undefined : `${output}\n${advice}` };
}

/** Uses today's configuration of Jest, except that `troupe` is the installed package. */
async function runSpecs(root, project, specs) {
  if (specs.length === 0) return [];
  const config = JSON.parse(
    readFileSync(join(root, 'jest.config.json'), 'utf8').replaceAll('<rootDir>/setup', join(root, 'setup')),
  );
  const reporters = [join(root, 'setup/reporter.mjs')];
  writeFileSync(
    join(project, 'jest.config.json'),
    JSON.stringify({
      ...config,
      moduleNameMapper: {},
      setupFilesAfterEnv: [],
      reporters,
      cacheDirectory: '<rootDir>/.cache',
    }),
  );
  const [resultsFile, countsFile] = [join(project, 'results.json'), join(project, 'counts.json')];
  const args = [
    '--max-semi-space-size=64',
    join(root, TOOLS.jest),
    '--ci',
    '--json',
    `--outputFile=${resultsFile}`,
    '--forceExit',
    '--runTestsByPath',
    ...specs,
  ];
  const env = {
    TROUPE_SPEC_COUNTS: countsFile,
    TROUPE_SPEC_TIMEOUT_FACTOR: '5',
    TROUPE_SPEC_LENGTH: '',
    NATS_URL: undefined,
  };
  const { output } = await run(process.execPath, args, { cwd: project, env, quiet: true, boundMs: HANG_MS });
  if (!existsSync(resultsFile))
    return [{ name: 'specs', difference: `Jest ended before it reported:\n${output}` }];
  for (const line of costTable(JSON.parse(readFileSync(countsFile, 'utf8')).files)) print(line);
  return JSON.parse(readFileSync(resultsFile, 'utf8')).testResults.flatMap(
    ({ name, status, message, assertionResults }) => {
      const path = name.slice(project.length + 1);
      const tests = assertionResults
        .filter((test) => test.status === 'passed' || test.status === 'failed')
        .map((test) => ({
          name: `${path}: ${test.fullName}`,
          difference: test.status === 'failed' ? test.failureMessages.join('\n') : undefined,
        }));
      const isBroken = status === 'failed' && tests.every(({ difference }) => difference === undefined);
      return [...tests, ...(isBroken ? [{ name: path, difference: message }] : [])];
    },
  );
}
