// Runs one job, and turns what Jest has reported into its result.

import { execFile } from 'node:child_process';
import { chmodSync, closeSync, mkdtempSync, openSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { jestPart } from '../decide.mjs';
import { countsIn, jestArguments, specVariables } from '../jest-command.mjs';
import { canIsolate, erase, startIsolated, startPlain } from './isolation.mjs';
import { VERSIONS_AREA } from './jobs.mjs';
import { newLogName } from './results.mjs';

/** It only catches a hang outside Jest's own timeouts. */
const JOB_TIMEOUT_MS = 60 * 60_000;
/** Jest's timeouts only catch hangs. They are written for a spec that runs alone, and jobs share the cores. */
const TIMEOUT_FACTOR = 5;
/** Jobs that do not depend on the real time give way to the others, but get enough to end their child processes. */
const CPU_WEIGHTS = { memory: 0.5, emulated: 0.5, real: 1, alone: 4 };

/**
 * Starts a job. Returns `{ended, kill, cpuSeconds}`, where `ended` resolves to its result. `run` has the `root` of the
 * checkout, the `folder` of the logs, the directory `shared` by all jobs, more `jestArgs`, and the `variables` of all
 * jobs, of those on `containerd2` and of those on the `otherServer`.
 */
export function startJob(job, run) {
  const scratch = mkdtempSync(join(run.scratch, 'job-'));
  chmodSync(scratch, 0o755);
  const counts = join(scratch, 'counts.json');
  const log = newLogName(run.folder, job.id);
  const descriptor = openSync(join(run.folder, log), 'w');
  const env = {
    ...process.env,
    ...run.variables,
    ...(job.containerd === 2 && run.containerd2),
    ...(job.area === VERSIONS_AREA && run.otherServer),
    ...specVariables({ counts, shared: run.shared, side: job.side, length: job.length }),
    TROUPE_SPEC_TIMEOUT_FACTOR: String(TIMEOUT_FACTOR),
  };
  const start = canIsolate() ? startIsolated : startPlain;
  const weight = CPU_WEIGHTS[job.sort];
  const startedAt = Date.now();
  const started = start(commandOf(job, run), { cwd: run.root, env, log: descriptor, scratch, weight });
  let late;
  const timer = setTimeout(() => {
    late = `jest did not end within ${JOB_TIMEOUT_MS / 60_000} minutes`;
    started.kill();
  }, JOB_TIMEOUT_MS);
  const ended = started.ended.then(async (code) => {
    clearTimeout(timer);
    const seconds = (Date.now() - startedAt) / 1_000;
    const reported = countsIn(counts);
    const { passed, failed, skipped, why } = jestPart({ name: job.id, result: reported, code, late });
    // Unless the user has selected specs by title, a skipped spec or a file without specs fails, so that it is noticed.
    const unnoticed = run.selectsTitles ? 0 : skipped || Number(passed + failed === 0);
    const cpuSeconds = started.cpuSeconds() ?? (reported?.files?.[0]?.cpuMs ?? 0) / 1_000;
    if (failed > 0 && canIsolate()) await keepLogs(scratch, join(run.folder, log.replace(/log$/, 'tar')));
    closeSync(descriptor);
    await erase(scratch);
    return {
      id: job.id,
      passed,
      failed: failed + unnoticed,
      failures: reported?.failures,
      why: why ?? (unnoticed > 0 ? `${skipped} skipped, ${passed} passed` : undefined),
      startedAt,
      seconds,
      cpuSeconds: Number(cpuSeconds.toFixed(1)),
      log,
    };
  });
  return { ...started, ended };
}

function commandOf({ path, sort, length }, { root, jestArgs }) {
  const options = ['--runInBand', `--testMatch=**/${path}`];
  if (sort === 'emulated')
    return [process.execPath, join(root, 'setup/emulator/jest.mjs'), ...options, ...jestArgs];
  const cache = `--cacheDirectory=${join(root, 'node_modules/.cache/jest')}`;
  const folders = [path.split('/')[1]];
  return [
    process.execPath,
    ...jestArguments(root, { folders, length, options: [cache, ...options], args: jestArgs }),
  ];
}

/** A failure can name logs in the job's /tmp, which is erased. They are kept as an archive, if there are any. */
function keepLogs(scratch, archive) {
  const script = `cd "$0" && find tmp -xdev -type f -name '*.log' -size -20M -print0 | head -z -n 500 >logs
    [ ! -s logs ] || tar --create --null --files-from=logs --file="$1"`;
  return promisify(execFile)('sh', ['-c', script, scratch, archive]).catch(() => {});
}
