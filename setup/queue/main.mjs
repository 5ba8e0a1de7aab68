// The suites that run on the queue: `npm run test:system`, and the selections `test:core` and `test:package`.
// specs/README.md describes their use.
import { chmodSync, existsSync, mkdirSync, mkdtempSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { exitCodeOf } from '../decide.mjs';
import { hasLongSpecs } from '../long-specs.cjs';
import { print } from '../progress.mjs';
import { runLast, SetupProblem, stopSignal } from '../run.mjs';
import { filesUnder } from '../tree.mjs';
import { queueArguments } from './arguments.mjs';
import { frozenClone, removeFrozenClone } from './frozen.mjs';
import { canIsolate, erase, removeAbandoned } from './isolation.mjs';
import { jobsOf, selectJobs, VERSIONS_AREA } from './jobs.mjs';
import { preparePrograms, prepareShared } from './prepare.mjs';
import { runQueue } from './queue.mjs';
import { addResult, commitOf, readResults, resultsFolder, subjectOf } from './results.mjs';
import { shardOf } from './schedule.mjs';
import { queueSummary, recordedCosts } from './summary.mjs';

const COSTS = 'setup/queue/costs.json';
/** The frozen clone writes its results and costs into the checkout that this variable names. */
const CHECKOUT_VARIABLE = 'TROUPE_SPEC_CHECKOUT';
const SHOWN_LOG_LINES = 300;

const readCosts = (root) => JSON.parse(readFileSync(join(root, COSTS), 'utf8'));

function jobsIn(root, paths) {
  const specs = paths.filter((path) => path.endsWith('.spec.ts'));
  return jobsOf(
    specs,
    specs.filter((path) => hasLongSpecs(join(root, path))),
  );
}

function selected(root, jobs, options) {
  const unmatched = options.filters.find(
    (filter) => selectJobs(jobs, { ...options, filters: [filter] }).length === 0,
  );
  if (unmatched !== undefined) throw new SetupProblem(`no spec file in this suite matches "${unmatched}"`);
  const matching = selectJobs(jobs, options);
  return options.shard ? shardOf(matching, readCosts(root), options.shard) : matching;
}

/** Runs `npm run test:system` and returns the exit code. `build` installs the packages and compiles the checkout. */
export async function runSystemSuite(root, words, build) {
  const options = queueArguments(words);
  if (options.commit !== undefined) return runFrozen(root, words, options.commit);
  const checkout = process.env[CHECKOUT_VARIABLE] ?? root;
  delete process.env[CHECKOUT_VARIABLE];
  const all = jobsIn(root, filesUnder(root, 'specs'));
  const jobs = selected(root, all, options);
  // A part of a file's specs is no result of that file.
  if (options.jestArgs.length > 0) return runOnce(root, jobs, options, build);
  const subject = subjectOf(root);
  const folder = resultsFolder(checkout, subject);
  if (options.action === 'record') {
    const ids = all.map(({ id }) => id);
    const costs = readCosts(checkout);
    writeFileSync(join(checkout, COSTS), recordedCosts({ ids, results: readResults(folder), costs }));
  }
  if (options.action === 'run') {
    const isFiltered = options.filters.length + options.areas.length > 0;
    const known = new Set(isFiltered ? [] : readResults(folder).map(({ id }) => id));
    const left = jobs.filter(({ id }) => !known.has(id));
    print(`${left.length} of ${jobs.length} files to run; results and logs are in ${folder}`);
    if (left.length > 0) {
      await build();
      await runJobs(root, left, { ...options, folder, isWhole: !isFiltered && !options.shard });
    }
  }
  const results = readResults(folder);
  if (all.every((job) => results.some(({ id }) => id === job.id)))
    writeFileSync(join(folder, 'complete'), '');
  const title = `${subject.commit.slice(0, 9)}${subject.changes ? ' with uncommitted changes' : ''}`;
  return report(title, jobs, results);
}

/** Runs the specs of `paths` that `npm test` leaves out, and keeps no result. */
export function runSelection(root, words, build, { paths, variables }) {
  const options = queueArguments(words);
  if (options.commit !== undefined || options.action !== 'run')
    throw new SetupProblem('only "npm run test:system" takes --commit, --summary and --record');
  const jobs = jobsIn(root, paths).filter(({ area }) => area !== VERSIONS_AREA);
  return runOnce(root, selected(root, jobs, options), { ...options, variables }, build);
}

async function runOnce(root, jobs, options, build) {
  await build();
  const folder = mkdtempSync(join(tmpdir(), 'spec-logs-'));
  await runJobs(root, jobs, { ...options, folder });
  const code = report('this run', jobs, readResults(folder));
  if (code === 0) await erase(folder);
  else print(`the logs are in ${folder}`);
  return code;
}

async function runFrozen(root, words, revision) {
  const commit = commitOf(root, revision);
  const folder = resultsFolder(root, { commit, changes: '' });
  const clone = await frozenClone(root, commit, folder);
  const rest = words.filter((word, at) => !/^--commit(=|$)/.test(word) && words[at - 1] !== '--commit');
  // Under `npm run`, the prefix points at the checkout.
  const env = { [CHECKOUT_VARIABLE]: root, npm_config_local_prefix: undefined };
  const ended = await runLast(process.execPath, ['setup/bootstrap.mjs', 'test:system', ...rest], {
    cwd: clone,
    env,
  });
  if (existsSync(join(folder, 'complete'))) removeFrozenClone(folder);
  return exitCodeOf(ended);
}

async function runJobs(root, jobs, { folder, isWhole, isSerial, jestArgs, variables }) {
  if (canIsolate()) await removeAbandoned();
  else print('not root: the files share this computer, and most system specs will fail');
  const scratch = mkdtempSync(join(tmpdir(), `spec-queue-${process.pid}-`));
  try {
    chmodSync(scratch, 0o755);
    const shared = join(scratch, 'shared');
    mkdirSync(shared);
    const programs = await preparePrograms(root, jobs);
    if (isWhole && canIsolate()) await prepareShared(root, shared);
    const run = { root, folder, scratch, shared, jestArgs, variables, ...programs };
    let count = 0;
    const onResult = (result) => {
      addResult(folder, result);
      count += 1;
      const verdict = result.failed > 0 ? 'FAIL' : 'pass';
      if (result.failed > 0) print(tailOf(join(folder, result.log)));
      print(
        `${count}/${jobs.length} ${verdict} ${result.id} (${result.passed} specs, ${Math.round(result.seconds)} s)`,
      );
    };
    await runQueue(jobs, { run, costs: readCosts(root), isSerial, onResult });
  } finally {
    await erase(scratch);
  }
}

function tailOf(file) {
  return readFileSync(file, 'utf8').trimEnd().split('\n').slice(-SHOWN_LOG_LINES).join('\n');
}

function report(title, jobs, results) {
  const { lines, last, code } = queueSummary({ title, ids: jobs.map(({ id }) => id), results });
  for (const line of lines) print(line);
  process.stdout.write(`${last}\n`);
  return stopSignal() ? exitCodeOf({ signal: stopSignal() }) : code;
}
