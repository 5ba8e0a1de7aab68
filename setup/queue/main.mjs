// The suites that run on the queue: `npm run test:system`, and the selections `test:core` and `test:package`.
// specs/README.md describes their use.
import { chmodSync, existsSync, mkdirSync, mkdtempSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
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
import {
  addResult,
  COSTS,
  commitOf,
  lockResults,
  readResults,
  resultsFolder,
  subjectOf,
} from './results.mjs';
import { shardOf } from './schedule.mjs';
import { queueSummary, recordedCosts } from './summary.mjs';

/** The frozen clone writes its results and costs into the checkout that this variable names. */
const CHECKOUT_VARIABLE = 'TROUPE_SPEC_CHECKOUT';
/** This file in a folder of results says that every job has one. */
const COMPLETE = 'complete';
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
  const chosen = options.shard ? shardOf(matching, readCosts(root), options.shard) : matching;
  if (chosen.length === 0) throw new SetupProblem('no spec file of this suite is in that area or shard');
  return chosen;
}

/** Runs `npm run test:system` and returns the exit code. `build` installs the packages and compiles the checkout. */
export async function runSystemSuite(root, words, build) {
  const options = queueArguments(words);
  // A run outlasts its terminal.
  for (const stream of [process.stdout, process.stderr]) stream.on('error', () => {});
  if (options.commit !== undefined) return runFrozen(root, words, options);
  const checkout = process.env[CHECKOUT_VARIABLE];
  delete process.env[CHECKOUT_VARIABLE];
  const all = jobsIn(root, filesUnder(root, 'specs'));
  const jobs = selected(root, all, options);
  // A run with Jest's options or without namespaces says too little about a commit to count as its result.
  const keepsResults = options.jestArgs.length === 0 && canIsolate() && existsSync(join(root, '.git'));
  if (options.action === 'run' && !keepsResults) return runOnce(root, jobs, options, build);
  const currentSubject = () => (checkout ? { commit: commitOf(root, 'HEAD'), changes: '' } : subjectOf(root));
  const subject = currentSubject();
  const folder = resultsFolder(checkout ?? root, subject);
  if (options.action === 'record') {
    const [ids, costs] = [all.map(({ id }) => id), readCosts(checkout ?? root)];
    writeFileSync(join(checkout ?? root, COSTS), recordedCosts({ ids, results: readResults(folder), costs }));
  }
  const unkept = [];
  if (options.action === 'run') {
    if (!checkout) await lockOrRefuse(folder);
    const known = new Set(options.isFiltered ? [] : readResults(folder).map(({ id }) => id));
    const left = jobs.filter(({ id }) => !known.has(id));
    print(`${left.length} of ${jobs.length} files to run; results and logs are in ${folder}`);
    const keep = (result) => {
      if (unkept.length === 0 && isDeepStrictEqual(currentSubject(), subject))
        return addResult(folder, result);
      if (unkept.length === 0)
        print('the checkout has changed, so no further result is kept; --commit avoids that');
      unkept.push(result);
    };
    if (left.length > 0) {
      await build();
      await runJobs(root, left, { ...options, folder, keep, prepares: !options.isFiltered });
    }
  }
  const results = readResults(folder);
  if (all.every((job) => results.some(({ id }) => id === job.id))) writeFileSync(join(folder, COMPLETE), '');
  const changes = subject.changes || unkept.length > 0 ? ' with uncommitted changes' : '';
  return report(subject.commit.slice(0, 9) + changes, jobs, [...results, ...unkept]);
}

async function lockOrRefuse(folder) {
  if (!(await lockResults(folder)))
    throw new SetupProblem(`another run is writing to ${folder}; --summary shows its results so far`);
}

/** Runs the specs of `paths` that `npm test` leaves out, and keeps no result. */
export function runSelection(root, words, build, { paths, variables }) {
  const options = queueArguments(words, { isSelection: true });
  if (options.commit !== undefined || options.action !== 'run')
    throw new SetupProblem('only "npm run test:system" takes --commit, --summary and --record');
  const jobs = jobsIn(root, paths).filter(({ area }) => area !== VERSIONS_AREA);
  return runOnce(root, selected(root, jobs, options), { ...options, variables }, build);
}

async function runOnce(root, jobs, options, build) {
  await build();
  const folder = mkdtempSync(join(tmpdir(), 'spec-logs-'));
  await runJobs(root, jobs, { ...options, folder, keep: (result) => addResult(folder, result) });
  const code = report('this run', jobs, readResults(folder));
  if (code === 0) await erase(folder);
  else print(`the logs are in ${folder}`);
  return code;
}

async function runFrozen(root, words, options) {
  const commit = commitOf(root, options.commit);
  const folder = resultsFolder(root, { commit, changes: '' });
  if (options.action === 'run') {
    await lockOrRefuse(folder);
    print(`to resume this run or see its --summary, use --commit=${commit.slice(0, 9)}`);
  }
  const clone = await frozenClone(root, commit, folder);
  const rest = words.filter((word, at) => !/^--commit(=|$)/.test(word) && words[at - 1] !== '--commit');
  // Under `npm run`, the prefix points at the checkout.
  const env = { [CHECKOUT_VARIABLE]: root, npm_config_local_prefix: undefined };
  const ended = await runLast(process.execPath, ['setup/bootstrap.mjs', 'test:system', ...rest], {
    cwd: clone,
    env,
  });
  if (existsSync(join(folder, COMPLETE)) && (options.action === 'run' || (await lockResults(folder))))
    removeFrozenClone(folder);
  return exitCodeOf(ended);
}

async function runJobs(root, jobs, { folder, keep, prepares, isSerial, jestArgs, selectsTitles, variables }) {
  if (canIsolate()) await removeAbandoned();
  else
    print('cannot create namespaces, which needs root: no result is kept, and most system specs will fail');
  const scratch = mkdtempSync(join(tmpdir(), `spec-queue-${process.pid}-`));
  try {
    chmodSync(scratch, 0o755);
    const shared = join(scratch, 'shared');
    mkdirSync(shared);
    const programs = await preparePrograms(root, jobs);
    if (prepares) await prepareShared(root, shared);
    const run = { root, folder, scratch, shared, jestArgs, selectsTitles, variables, ...programs };
    let count = 0;
    const onResult = (result) => {
      keep(result);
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
