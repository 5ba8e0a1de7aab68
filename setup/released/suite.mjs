// Runs the programs of the releases against today's package. A result is `{ name, difference }`.
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { TOOLS } from '../build.mjs';
import { costTable } from '../decide.mjs';
import { print, step } from '../progress.mjs';
import { run } from '../run.mjs';
import { filesUnder } from '../tree.mjs';
import { compareTypes, EXPORTS_FILE, exportsProgram, typeUses } from './compile.mjs';
import { Declarations } from './declarations.mjs';
import { compareProbes } from './observations.mjs';
import { compareCommands, comparePrograms, documentedPrograms } from './programs.mjs';
import { createProject } from './project.mjs';
import { PublicSpecs } from './public-specs.mjs';
import { NOT_PUBLIC, ONLY_COMPILED, SPECS } from './selection.mjs';
import { compareTypePaths, TYPE_PATHS } from './type-paths.mjs';
import { REPORT_FILE, typesReport } from './types-report.mjs';

const HANG_MS = 30 * 60_000;

export function writeReport(root, file = join(root, REPORT_FILE)) {
  writeFileSync(file, typesReport(new Declarations(root)));
}

/**
 * `releases` are `{ version, checkout }`, the newest first. What an older one shares with a newer one runs only once.
 * `work` is an empty directory. With `filters`, it runs what has one of them in its name.
 */
export async function compareWithReleases({ root, releases, work, natsServer, filters }) {
  const isChosen = (name) => filters.length === 0 || filters.some((filter) => name.includes(filter));
  const isRun = (path) => (filters.length > 0 ? isChosen(path) : SPECS.some((one) => one.test(path)));
  const results = isChosen(REPORT_FILE) ? [await checkReport(root, work)] : [];
  const seen = new Set();
  const probed = [];
  for (const { version, checkout: release } of releases) {
    const own = [];
    const isNew = (text) => {
      own.push(text);
      return !seen.has(text);
    };
    const documented = documentedPrograms(release);
    const { files, roots } = sourcesOf(release, [...documented, ...typeUses(version)], natsServer, isNew);
    const projects = Object.entries({ former: release, current: root }).map(([name, build]) =>
      createProject(join(work, version, name), { root, release, build, files }),
    );
    const compiled = roots.filter((path) => /\.tsx?$/.test(path) && isChosen(`types of ${path}`));
    const specs = roots.filter(
      (path) => path.endsWith('.spec.ts') && isRun(path) && !ONLY_COMPILED.includes(path),
    );
    const [types, programs] = await Promise.all([
      timed(`compiling the programs of ${version}`, () => compareTypes(root, release, projects, compiled)),
      timed(`running the programs of ${version}`, async () => [
        ...(await comparePrograms(projects, documented, isChosen, isNew)),
        ...(probed.length === 0 ? await compareCommands(projects[1], isChosen) : []),
      ]),
    ]);
    const tests = await timed(`running ${specs.length} spec files of ${version}`, () =>
      runSpecs(root, projects[1], specs),
    );
    // Since 0.9.0, each release has the paths of the one before it, so the last one is enough.
    const paths = probed.length === 0 && isChosen(TYPE_PATHS) ? compareTypePaths(projects) : [];
    for (const result of [...programs, ...types, ...paths, ...tests])
      results.push({ ...result, name: `${version} ${result.name}` });
    for (const text of own) seen.add(text);
    probed.push({ version, projects });
  }
  if (isChosen('probes'))
    results.push(...(await timed('running the probes', () => compareProbes(probed, natsServer))));
  return results;
}

async function timed(text, work) {
  const done = step(text);
  const result = await work();
  done();
  return result;
}

const isPublic = (name) => !NOT_PUBLIC.some((one) => one.test(name));

/** The files of a project, and the paths of those programs and specs that a newer release does not have too. */
function sourcesOf(release, added, natsServer, isNew) {
  const declarations = new Declarations(release);
  const tools = new Map([['findServer', 'find-server']]);
  const rewriter = new PublicSpecs(release, declarations.entries, tools, isNew);
  const sources = (folder) => filesUnder(release, folder).filter((path) => /\.tsx?$/.test(path));
  const specs = sources('specs').filter(
    (path) => rewriter.rewrite(path).tests > 0 && path.endsWith('.spec.ts') && isPublic(path),
  );
  const examples = sources('examples').map((path) => [path, rewriter.rewrite(path).text]);
  const files = [
    ...[...rewriter.files].map(([path, { text }]) => [path, text]),
    ...added,
    [EXPORTS_FILE, exportsProgram(release, declarations)],
    [
      'node_modules/find-server.js',
      `exports.findServer = (env) => env.NATS_SERVER || ${JSON.stringify(natsServer)};`,
    ],
  ];
  const programs = [...added, ...examples].filter(([, text]) => isNew(text)).map(([path]) => path);
  return { files, roots: [EXPORTS_FILE, ...programs, ...specs] };
}

async function checkReport(root, work) {
  const actual = join(work, 'public-types.txt');
  writeReport(root, actual);
  const { code, output } = await run('git', ['diff', '--no-index', REPORT_FILE, actual], {
    cwd: root,
    quiet: true,
  });
  const advice = 'If the programs of the releases compile with these types, run "npm run types:report".';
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
      return [
        ...tests.filter((test) => isPublic(test.name)),
        ...(isBroken ? [{ name: path, difference: message }] : []),
      ];
    },
  );
}
