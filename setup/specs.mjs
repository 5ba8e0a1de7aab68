// Runs the test suites. Each ends with the line `N passed, N failed`.
// - `npm run check`: types and lint.
// - `npm test`: the specs that need only Node, including the memory side of specs/conformance, but not
//   the long specs (see long-specs.cjs).
// - `npm run test:system`: the long specs, the real side of specs/conformance, specs/exclusive one file at a time, and
//   then specs/system. specs/kernel runs beside them in an emulated machine. `--part=NAME` runs a part of parts.mjs.
//   A whole run ends by repeating some specs on another nats-server.
// - `npm run test:core` and `npm run test:package`: the parts of that which selections.json lists.
// - `npm run test:containers`: its files there, one at a time, from the installed package (see gate-machine.mjs).
import { existsSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { TOOLS } from './build.mjs';
import { costTable, jestPart, slowSpecs, specFolders, summaryOf } from './decide.mjs';
import { runJestInside } from './emulator/specs.mjs';
import { runOnGateMachine } from './gate-machine.mjs';
import { hasLongSpecs, LONG_SUFFIX, LONG_TAG } from './long-specs.cjs';
import { ensureNewerPrograms, ensureStableServer } from './newer-programs.mjs';
import { filesOfPart, PART_NAMES, VERSIONS_PART } from './parts.mjs';
import { print, step } from './progress.mjs';
import { run, SetupProblem } from './run.mjs';
import { filesUnder } from './tree.mjs';

/** Time limits for all jest runs of a suite. They only catch hangs. */
const NODE_TIMEOUT_MS = 20 * 60_000;
const CONTAINERS_TIMEOUT_MS = 25 * 60_000;
const SYSTEM_TIMEOUT_MS = PART_NAMES.length * 25 * 60_000;
/** The minimum timeout, so that a run that is already out of time still starts and reports its name. */
const MIN_TIMEOUT_MS = 1_000;
/** With more, real clusters on two cores miss their heartbeats. */
const CLUSTERS_AT_A_TIME = 2;
const CONFORMANCE_AT_A_TIME = 2;
const LONG_SPECS_AT_A_TIME = 2;
/** Jest's timeouts only catch hangs. They are written for a spec that runs alone, and this suite shares two cores. */
const TIMEOUT_FACTOR = 5;
/**
 * jest ignores specs/kernel by default, so that they never run on this machine's kernel by mistake. This flag includes
 * them.
 */
const INCLUDE_KERNEL_SPECS = '--testPathIgnorePatterns=/node_modules/';
/** In-memory clusters allocate much that they drop at once, and a larger young generation is collected less often. */
const IN_MEMORY_FLAGS = ['--max-semi-space-size=64'];
/** Short specs run much code a few times, so optimizing it costs more than it saves. Only Node.js 20 has the last flag. */
const SHORT_FLAGS = [
  '--no-turbo-inlining',
  '--no-flush-bytecode',
  ...(process.versions.node.startsWith('20.') ? ['--interrupt-budget=400000'] : []),
];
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
const PART_FLAG = '--part=';
const CONTAINERD_2_FLAG = '--containerd-2';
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
  const parts = [];
  // In a filtered run, a few specs would pay for warming up the whole product.
  const { lines, failed } = slowSpecs(args.length === 0 ? (specs.files ?? []) : []);
  for (const line of lines) print(line);
  if (failed > 0)
    parts.push({ name: 'short specs', failed, why: `too slow, so add ${LONG_TAG} to their titles` });
  return report(parts, [specs], args);
}

/** The suites that need a built tree and system packages. They are called like `runNodeSuite`. */
export const BUILT_SUITES = {
  'test:system': runSystemSuite,
  'test:core': (root, args) => runSlowerSpecs(root, args, selection(root, 'core'), { variables: CORE_ENV }),
  'test:containers': runContainerSuite,
  'test:package': (root, args) => runSlowerSpecs(root, args, selection(root, 'package')),
};

/** The variables with which every node starts containerd 2. The cache has other programs too, so it is not on PATH. */
function containerd2Variables(root) {
  const program = resolve(root, process.env.CONTAINERD_2 || 'node_modules/.cache/containerd');
  if (process.env.CONTAINERD_2 && !existsSync(program)) throw new SetupProblem(`${program} does not exist`);
  const folder = join(root, 'node_modules/.cache/containerd-2');
  mkdirSync(folder, { recursive: true });
  for (const suffix of ['', '-shim-runc-v2']) {
    // Another run may be using the link, so it is replaced atomically.
    const draft = join(folder, `draft-${process.pid}`);
    symlinkSync(program + suffix, draft);
    renameSync(draft, join(folder, `containerd${suffix}`));
  }
  return { PATH: `${folder}:${process.env.PATH}`, TROUPE_SPEC_CONTAINERD: '2' };
}

async function runContainerSuite(root, args) {
  const files = selection(root, 'containers');
  const why = await ensureNewerPrograms(root);
  if (why !== undefined) throw new SetupProblem(why);
  const specs = await jest(root, {
    folders: [...new Set(files.map(folderOf))],
    length: 'short',
    options: ['--runInBand', ...files.map((path) => `--testMatch=**/${path}`)],
    args,
    env: { ...CONTAINERS_ENV, ...containerd2Variables(root) },
    endsAt: performance.now() + CONTAINERS_TIMEOUT_MS,
    start: runOnGateMachine,
  });
  return report([], [specs], args);
}

function runSystemSuite(root, given) {
  const args = given.filter((word) => word !== CONTAINERD_2_FLAG);
  const variables = given.includes(CONTAINERD_2_FLAG) ? containerd2Variables(root) : undefined;
  const files = filesUnder(root, 'specs');
  const flag = args.find((word) => word.startsWith(PART_FLAG));
  if (flag === undefined) {
    const repeated = args.length > 0 || process.env.NATS_SERVER ? [] : filesOfPart(VERSIONS_PART, files);
    return runSlowerSpecs(root, args, files, { repeated, variables });
  }
  const name = flag.slice(PART_FLAG.length);
  if (!PART_NAMES.includes(name))
    throw new SetupProblem(`unknown part "${name}"; use one of ${PART_NAMES.join(', ')}`);
  const jestArgs = args.filter((word) => word !== flag);
  const selected = filesOfPart(name, files);
  if (name === VERSIONS_PART) return runSlowerSpecs(root, jestArgs, [], { repeated: selected });
  return runSlowerSpecs(root, jestArgs, selected, { variables });
}

function quickSpecs(root, args) {
  const endsAt = performance.now() + NODE_TIMEOUT_MS;
  const folders = specFolders(filesUnder(root, 'specs')).node;
  const options = ['--testMatch=**/*.spec.ts', `--testMatch=!${LONG_FILES}`];
  return jest(root, { folders, side: 'memory', length: 'short', options, args, endsAt });
}

function selection(root, name) {
  const areas = JSON.parse(readFileSync(join(root, SELECTIONS), 'utf8'))[name];
  const files = Object.values(areas).flatMap((names) => names.map((one) => `specs/${one}.spec.ts`));
  const missing = files.find((path) => !existsSync(join(root, path)));
  if (missing) throw new SetupProblem(`${SELECTIONS} lists ${missing}, which does not exist`);
  return files;
}

/** Runs those specs of `files` that `npm test` leaves out, and then `repeated` on another nats-server. */
async function runSlowerSpecs(root, args, files, { repeated = [], variables } = {}) {
  const endsAt = performance.now() + SYSTEM_TIMEOUT_MS;
  if (process.getuid?.() !== 0) print('not root: most system specs need root and will fail');
  const checks = [];
  const { node, conformance, system, exclusive, emulated } = specFolders(files);
  // jest refuses --maxWorkers together with the user's --runInBand.
  const isSerial = args.includes('-i') || args.includes('--runInBand');
  const runs = [];
  const runFolders = async (names, workers, { keep = () => true, side, length } = {}) => {
    const kept = files.filter(
      (path) => path.endsWith('.spec.ts') && names.includes(folderOf(path)) && keep(path),
    );
    if (kept.length === 0) return;
    const folders = [...new Set(kept.map(folderOf))];
    const options = kept.map((path) => `--testMatch=**/${path}`);
    const all = [...(isSerial ? [] : [`--maxWorkers=${workers}`]), ...options];
    const env = { ...variables, TROUPE_SPEC_TIMEOUT_FACTOR: String(TIMEOUT_FACTOR) };
    runs.push(await jest(root, { folders, options: all, args, env, endsAt, side, length }));
  };
  const clusters = async () => {
    const why = await ensureNewerPrograms(root);
    if (why !== undefined) checks.push({ ...part('programs for specs of clusters', false), why });
    // These mount loop devices, which the mount namespace of a system spec's lab would keep in use.
    await runFolders(conformance, CONFORMANCE_AT_A_TIME);
    await runFolders(exclusive, 1);
    await runFolders(system, CLUSTERS_AT_A_TIME);
  };
  const long = () => {
    const keep = (path) => hasLongSpecs(join(root, path));
    return runFolders(node, LONG_SPECS_AT_A_TIME, { keep, side: 'memory', length: 'long' });
  };
  const kernel = async () => {
    if (emulated.length > 0) runs.push(await emulatedSpecs(root, args, endsAt));
  };
  // The long specs use all of the CPU, so beside real clusters they would cause timeouts.
  if (files.length > 0) await Promise.all([long().then(clusters), kernel()]);
  if (repeated.length > 0) runs.push(await onOtherServer(root, args, repeated, endsAt));
  return report(checks, runs, args);
}

/** Runs one file at a time on NATS_SERVER, or else on the nats-server of Debian 13. */
async function onOtherServer(root, args, files, endsAt) {
  const { path, why } = await ensureStableServer(root);
  if (why !== undefined) return { ...part(VERSIONS_PART, false), why };
  const folders = [...new Set(files.map(folderOf))];
  const options = ['--runInBand', ...files.map((file) => `--testMatch=**/${file}`)];
  const env = { NATS_SERVER: path, TROUPE_SPEC_TIMEOUT_FACTOR: String(TIMEOUT_FACTOR) };
  return { ...(await jest(root, { folders, options, args, env, endsAt })), name: `specs on ${path}` };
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

/** Runs specs/kernel in the emulated machine. Can also be called on its own. */
export function emulatedSpecs(root, args, endsAt = performance.now() + SYSTEM_TIMEOUT_MS) {
  const options = [INCLUDE_KERNEL_SPECS, '--runInBand'];
  return jest(root, { folders: ['kernel'], options, args, endsAt, start: runJestInside });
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

async function jest(
  root,
  { folders, side = 'real', length = '', options = [], args, env, endsAt, start = run },
) {
  const name = folders.map((folder) => `specs/${folder}`).join(' ');
  const directory = mkdtempSync(join(tmpdir(), 'troupe-counts-'));
  const file = join(directory, 'counts.json');
  const done = step(`running ${name}`, { ticking: false });
  try {
    const reporters = ['--reporters=default', `--reporters=${join(root, 'setup/reporter.mjs')}`];
    const roots = ['--roots', ...folders.map((folder) => join(root, 'specs', folder))];
    // Jest must exit by itself: a handle that a spec leaves open is a leak, and the timeout makes it a failure.
    const all = [
      ...(length ? IN_MEMORY_FLAGS : []),
      ...(length === 'short' ? SHORT_FLAGS : []),
      TOOLS.jest,
      ...roots,
      '--ci',
      ...reporters,
      ...options,
      '--passWithNoTests',
      ...args,
    ];
    const { code, late } = await start(process.execPath, all, {
      cwd: root,
      boundMs: Math.max(MIN_TIMEOUT_MS, endsAt - performance.now()),
      env: {
        ...env,
        TROUPE_SPEC_COUNTS: file,
        TROUPE_SPEC_SHARED: directory,
        TROUPE_SPEC_SIDE: side,
        TROUPE_SPEC_LENGTH: length,
      },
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

function countsIn(file) {
  try {
    return JSON.parse(readFileSync(file, 'utf8'));
  } catch {
    return undefined;
  }
}
