// Presents a test as one run of a scenario, so that it gets the verdict and the report of `troupe lab run`.
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { explain } from '../../engine/explanation.ts';
import type { CheckResult, RunProblem, RunResult, Violation, WriteOutcome } from '../../engine/result.ts';
import { singleRunOutcome } from '../../reports/build.ts';
import { writeReport } from '../../reports/files.ts';
import type { Report } from '../../reports/report.ts';
import type { Outcome } from '../../reports/test-error.ts';
import type { EvidenceCollector } from '../scenario/evidence.ts';
import { addToLane, type LaneSpan } from './lane-spans.ts';
import { hasFailed, measureLoad } from './load.ts';
import type { NamedCheck } from './named-check.ts';
import { gapsOf } from './test-gaps.ts';
import type { TestRecord } from './test-record.ts';
import { violationAt } from './test-steps.ts';
import type { LabOptions } from './types.ts';
import type { WriteChecker } from './write-checker.ts';

const LINES_PER_PROGRESS = 100_000;

/** With the option `report`, it also writes the files. */
export async function judgeTest(
  test: TestRecord,
  evidence: EvidenceCollector,
  { report: directory, title, accept, strict, onProgress }: LabOptions,
): Promise<Outcome<Report>> {
  const { scenario } = test.steps;
  let shown = 0;
  const onWritten = (lines: number): void => {
    if (lines < shown + LINES_PER_PROGRESS) return;
    shown = lines;
    onProgress?.(`writing the report: ${lines} lines of logs`);
  };
  if (directory !== undefined) onProgress?.('writing the report');
  const result = await evidence.addTo(resultOf(test, accept), directory, onWritten);
  const heading = { scenario, title, world: 'machines', elapsedMs: test.endMs, warnings: [] } as const;
  const outcome = singleRunOutcome(result, heading, { accept, strict });
  if (directory === undefined) return outcome;
  await writeReport(directory, outcome);
  await writeFile(join(directory, 'history.json'), `${historyText(test.checkers)}\n`);
  return outcome;
}

function historyText(checkers: readonly WriteChecker[]): string {
  const writes = checkers.map(({ name, verdict, history }) => ({ name, check: verdict, history }));
  return JSON.stringify({ apiVersion: 'lab.troupe.dev/v1', kind: 'History', writes });
}

/** The earliest failure that is not accepted is the violation. It may have ended the test, which leaves no gaps. */
export function resultOf(test: TestRecord, accept: readonly string[] = []): RunResult {
  const { seed, endMs, checkers, timeline } = test;
  const steps = test.steps.results(endMs);
  const failures = failuresOf(test);
  const violation = failures.find(({ name }) => name === undefined || !accept.includes(name));
  const writes = checkers.map((checker) => laneOf(checker, endMs));
  return {
    scenario: test.steps.scenario.name,
    seed,
    endMs,
    steps,
    timeline: { ...timeline, writes, checks: lanesOfChecks(test.checks) },
    violation,
    explanation: violation
      ? explain(
          steps.filter(({ spans }) => spans.some(({ startMs }) => startMs <= violation.atMs)),
          // The message of a named check starts with its name.
          test.checks.some(({ name }) => name === violation.id)
            ? { ...violation, invariant: 'check' }
            : violation,
        )
      : [],
    findings: [...failures.filter((one) => one !== violation).map(findingOf), ...test.exits],
    gaps: [...test.steps.gaps, ...(violation ? [] : [...test.jobGaps, ...gapsOf(test)])],
    warnings: [...test.warnings, ...test.steps.warnings],
  };
}

/** The earliest comes first. A check that could not be made has no name, so accepting a loss does not accept that. */
function failuresOf({ checkers, checks, violations }: TestRecord): Violation[] {
  const ofChecks = checks.flatMap(({ name, failure }) =>
    failure ? { ...failure.violation, name: failure.isBroken ? `check:${name}` : undefined } : [],
  );
  return [...checkers.flatMap(failuresOfWrites), ...ofChecks, ...violations].sort(
    (left, right) => left.atMs - right.atMs,
  );
}

function failuresOfWrites({ name, verdict, interruptions }: WriteChecker): Violation[] {
  const failures = interruptions
    .filter(({ error }) => error !== verdict?.error)
    .map(({ atMs, error, isOutage }) => ({
      ...violationAt(atMs, name, 'acknowledged-writes', error),
      name: isOutage ? `outage:${name}` : undefined,
    }));
  if (verdict?.error === undefined) return failures;
  const { exceededAtMs, atMs, sinceMs = atMs, error, isAnomaly } = verdict;
  const invariant = exceededAtMs === undefined ? 'acknowledged-writes' : 'request-limits';
  const violation = violationAt(exceededAtMs ?? atMs, name, invariant, error);
  return [...failures, { ...violation, sinceMs, name: isAnomaly ? `writes:${name}` : undefined }];
}

function findingOf({ invariant, message, name }: Violation): RunProblem {
  const [first = '', ...details] = message.split('\n');
  return { type: invariant, message: first, name, details };
}

/** Checks with the same name share a lane. */
function lanesOfChecks(checks: readonly NamedCheck[]): CheckResult[] {
  const lanes = new Map<string, CheckResult>();
  for (const { result } of checks) {
    const earlier = lanes.get(result.name);
    lanes.set(result.name, {
      name: result.name,
      spans: [...(earlier?.spans ?? []), ...result.spans],
      error: earlier?.error ?? result.error,
      lastError: result.lastError ?? earlier?.lastError,
    });
  }
  return [...lanes.values()];
}

function laneOf({ name, history, verdict, isLoad, timeoutMs }: WriteChecker, nowMs: number) {
  const { lost = [], duplicated = [], neverSent = [] } = verdict?.result ?? {};
  const anomalies = new Map<number, WriteOutcome>();
  for (const n of lost) anomalies.set(n, 'lost');
  for (const n of duplicated) anomalies.set(n, 'duplicated');
  const spans: LaneSpan<WriteOutcome>[] = [];
  for (const record of history) {
    const { n, startMs, endMs = nowMs } = record;
    const outcome = isLoad && hasFailed(record, timeoutMs) ? 'unknown' : record.outcome;
    addToLane(spans, { startMs, endMs, outcome: anomalies.get(n) ?? outcome });
  }
  if (verdict && neverSent.length > 0)
    spans.push({
      startMs: verdict.atMs,
      endMs: verdict.atMs,
      outcome: 'never-sent',
      count: neverSent.length,
    });
  return { name, spans, isLoad, measured: measureLoad(history, timeoutMs), error: verdict?.error };
}
