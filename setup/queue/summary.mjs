// The summary of the queue's results. Pure.
//
// A result is `{id, passed, failed, failures, why, startedAt, seconds, cpuSeconds, log}`.
import { costTable } from '../decide.mjs';

const LISTED_TITLES = 5;

const minutes = (seconds) => `${(seconds / 60).toFixed(1)} min`;

/** The time during which any of the jobs ran, which leaves out the pauses of an interrupted run. */
export function elapsedSeconds(results) {
  let total = 0;
  let until = Number.NEGATIVE_INFINITY;
  for (const { startedAt, seconds } of results.toSorted((a, b) => a.startedAt - b.startedAt)) {
    const [start, end] = [startedAt / 1_000, startedAt / 1_000 + seconds];
    total += Math.max(0, end - Math.max(start, until));
    until = Math.max(until, end);
  }
  return total;
}

/**
 * Returns `{lines, last, code}` for the jobs with these `ids`. A job counts with its first failure, or else with its
 * first result. One without a result counts as a failure.
 */
export function queueSummary({ title, ids, results }) {
  const attempts = ids.map((id) => results.filter((result) => result.id === id));
  const missing = ids.filter((_, index) => attempts[index].length === 0);
  const done = attempts.filter((own) => own.length > 0);
  const counted = done.map((own) => own.find(({ failed }) => failed > 0) ?? own[0]);
  const failures = counted.flatMap(({ id, failed, failures = [], why, log }, index) => {
    if (failed === 0) return [];
    const passes = done[index].filter((result) => result.failed === 0).length;
    const flaky = passes > 0 ? `, and passed in ${passes} of ${done[index].length} runs` : '';
    const titles = failures.slice(0, LISTED_TITLES).map((one) => `    ${one}`);
    return [`failed in ${id}: ${failed}${why ? `: ${why}` : ''}${flaky} (${log})`, ...titles];
  });
  const first = done.map(([result]) => result);
  const sum = (list, field) => list.reduce((total, result) => total + result[field], 0);
  const costs = first.map(({ id, seconds, cpuSeconds }) => ({
    path: id,
    cpuMs: cpuSeconds * 1_000,
    wallMs: seconds * 1_000,
  }));

  const failedFiles = counted.filter(({ failed }) => failed > 0).length;
  const passed = sum(counted, 'passed');
  const failed = sum(counted, 'failed') + missing.length;
  return {
    lines: [
      ...costTable(costs),
      ...failures,
      ...(missing.length > 0 ? [`not run: ${missing.join(', ')}`] : []),
      `${title}: ${done.length - failedFiles} files passed, ${failedFiles} failed and ${missing.length} have not run, ` +
        `in ${minutes(elapsedSeconds(first))} and ${minutes(sum(first, 'cpuSeconds'))} of CPU time`,
    ],
    last: `${passed} passed, ${failed} failed`,
    code: failed === 0 && passed > 0 ? 0 : 1,
  };
}

/** Returns the text of costs.json, with the first pass of each job in place of its former record. */
export function recordedCosts({ ids, results, costs }) {
  const rows = ids.toSorted().flatMap((id) => {
    const pass = results.find((result) => result.id === id && result.failed === 0);
    const cost = pass ? [pass.seconds, pass.cpuSeconds].map(Math.ceil) : costs[id];
    return cost ? [`  ${JSON.stringify(id)}: [${cost.join(', ')}]`] : [];
  });
  return `{\n${rows.join(',\n')}\n}\n`;
}
