// Runs the test suites. Each ends with the line `N passed, N failed`.
// - `npm run check`: types and lint.
// - `npm test`: the specs that need only Node, including the memory side of specs/conformance, but not
//   the long specs (see long-specs.cjs).
// - `npm run test:system`: all other specs, on the queue (see queue/main.mjs).
// - `npm run test:core` and `npm run test:package`: the files of that which selections.json lists.
// - `npm run test:containers`: its files there, one at a time, from the installed package (see gate-machine.mjs).
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { TOOLS } from './build.mjs';
import { costTable, jestPart, nodeFolders, slowSpecs, summaryOf } from './decide.mjs';
import { runOnGateMachine } from './gate-machine.mjs';
import { countsIn, jestArguments, specVariables } from './jest-command.mjs';
import { LONG_SUFFIX } from './long-specs.cjs';
import { containerd2Variables, ensureNewerPrograms } from './newer-programs.mjs';
import { print, step } from './progress.mjs';
import { runSelection, runSystemSuite } from './queue/main.mjs';
import { run, SetupProblem } from './run.mjs';
import { filesUnder } from './tree.mjs';

/** Time limits for the run of jest in a suite. They only catch hangs. */
const NODE_TIMEOUT_MS = 20 * 60_000;
const CONTAINERS_TIMEOUT_MS = 25 * 60_000;
/**
 * Each further checker repeats much of the first one's work. The state of the last check makes the next one incremental,
 * and Go's collector takes less CPU time with a larger heap.
 */
const TYPE_FLAGS = [
  '--checkers',
  '1',
  '--incremental',
  '--tsBuildInfoFile',
  'node_modules/.cache/types.tsbuildinfo',
];
const TYPE_ENV = { GOGC: '400' };
/** data-lifecycle.spec.ts otherwise waits ten minutes for real timers. */
const CORE_ENV = { YOUNG: '1' };
/** sandbox-guide.spec.ts otherwise has 20 tenants. With the factor, the demo's own timeout comes first, and names the step. */
const CONTAINERS_ENV = { SANDBOXES: '3', TROUPE_SPEC_TIMEOUT_FACTOR: '2' };
const SELECTIONS = 'setup/selections.json';
const LONG_FILES = `**/*${LONG_SUFFIX}`;

const folderOf = (path) => path.split('/')[1];

/** Runs `npm run check` and returns the exit code. */
export async function runChecks(root, args) {
  if (args.length > 0) throw new SetupProblem('"npm run check" takes no arguments');
  const parts = await Promise.all([
    check(root, 'types', [TOOLS.tsc, '-p', 'tsconfig.json', '--pretty', 'false', ...TYPE_FLAGS], TYPE_ENV),
    check(root, 'lint', [TOOLS.biome, 'check', '.']),
  ]);
  return report([], parts, args);
}

/** Runs `npm test` and returns the exit code. `args` go to jest. */
export async function runNodeSuite(root, args) {
  const specs = await quickSpecs(root, args);
  // In a filtered run, a few specs would pay for warming up the whole product.
  if (args.length === 0) for (const line of slowSpecs(specs.files ?? [])) print(line);
  return report([], [specs], args);
}

/** The suites that need a built tree and system packages. They call `build` for those once they have read `args`. */
export const BUILT_SUITES = {
  'test:system': runSystemSuite,
  'test:core': (root, args, build) =>
    runSelection(root, args, build, { paths: selection(root, 'core'), variables: CORE_ENV }),
  'test:containers': runContainerSuite,
  'test:package': (root, args, build) =>
    runSelection(root, args, build, { paths: selection(root, 'package') }),
};

async function runContainerSuite(root, args, build) {
  const files = selection(root, 'containers');
  await build();
  const why = await ensureNewerPrograms(root);
  if (why !== undefined) throw new SetupProblem(why);
  const specs = await jest(root, {
    folders: [...new Set(files.map(folderOf))],
    length: 'short',
    options: ['--runInBand', ...files.map((path) => `--testMatch=**/${path}`)],
    args,
    env: { ...CONTAINERS_ENV, ...containerd2Variables(root) },
    boundMs: CONTAINERS_TIMEOUT_MS,
    start: runOnGateMachine,
  });
  return report([], [specs], args);
}

function quickSpecs(root, args) {
  const folders = nodeFolders(filesUnder(root, 'specs'));
  const options = ['--testMatch=**/*.spec.ts', `--testMatch=!${LONG_FILES}`];
  return jest(root, { folders, side: 'memory', length: 'short', options, args, boundMs: NODE_TIMEOUT_MS });
}

function selection(root, name) {
  const areas = JSON.parse(readFileSync(join(root, SELECTIONS), 'utf8'))[name];
  const files = Object.values(areas).flatMap((names) => names.map((one) => `specs/${one}.spec.ts`));
  const missing = files.find((path) => !existsSync(join(root, path)));
  if (missing) throw new SetupProblem(`${SELECTIONS} lists ${missing}, which does not exist`);
  return files;
}

function report(checks, runs, args) {
  const parts = [...checks, ...runs];
  if (runs.every(({ passed, failed }) => passed + failed === 0))
    parts.push({ ...part('specs', false), why: `no spec in this suite matches "${args.join(' ')}"` });
  const summary = summaryOf(parts, args.length > 0);
  for (const line of [...costTable(runs.flatMap(({ files = [] }) => files)), ...summary.lines]) print(line);
  process.stdout.write(`${summary.last}\n`);
  return summary.code;
}

function part(name, passed) {
  return { name, passed: passed ? 1 : 0, failed: passed ? 0 : 1, skipped: 0 };
}

async function check(root, name, command, env) {
  const done = step(`checking ${name}`);
  const { code, output } = await run(process.execPath, command, { cwd: root, env, quiet: true });
  done(code === 0 ? 'passed' : 'failed');
  if (code !== 0) print(output.trim());
  return part(name, code === 0);
}

async function jest(root, { folders, side, length, options, args, env, boundMs, start = run }) {
  const name = folders.map((folder) => `specs/${folder}`).join(' ');
  const directory = mkdtempSync(join(tmpdir(), 'troupe-counts-'));
  const file = join(directory, 'counts.json');
  const done = step(`running ${name}`, { ticking: false });
  try {
    const all = jestArguments(root, { folders, length, options, args });
    const { code, late } = await start(process.execPath, all, {
      cwd: root,
      boundMs,
      env: { ...env, ...specVariables({ counts: file, shared: directory, side, length }) },
    });
    const timeoutMessage = late ? 'jest did not end within its time' : undefined;
    const result = countsIn(file);
    const counted = jestPart({ name, result, code, late: timeoutMessage });
    done(counted.failed === 0 ? 'passed' : 'failed');
    return { ...counted, files: result?.files };
  } catch (error) {
    if (!(error instanceof SetupProblem)) throw error;
    done('failed');
    return { ...part(name, false), why: error.message };
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}
