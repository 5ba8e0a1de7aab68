// Presents a test as one run of a scenario, so that it gets the report of `troupe lab run`, and saves its writes.
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { explain } from '../../engine/explanation.ts';
import type { RunResult, RunTimeline, StepResult, Violation, WriteOutcome } from '../../engine/result.ts';
import { singleRunReport } from '../../reports/build.ts';
import { htmlReport } from '../../reports/html-report.tsx';
import { junitReport } from '../../reports/junit.ts';
import type { EvidenceCollector } from '../scenario/evidence.ts';
import { type TestSteps, violationAt } from './test-steps.ts';
import type { WriteChecker } from './write-checker.ts';

const MAX_LANE_SPANS = 5_000;

const uncheckedText = (name: string): string => `${name}: the test has not finished a check()`;

export interface TestRecord {
  readonly seed: number;
  readonly endMs: number;
  readonly steps: Pick<TestSteps, 'scenario' | 'results' | 'warnings'>;
  readonly checkers: readonly WriteChecker[];
  readonly timeline: RunTimeline;
  readonly violations: readonly Violation[];
  readonly warnings: readonly string[];
}

export async function writeTestReport(
  directory: string,
  evidence: EvidenceCollector,
  test: TestRecord,
): Promise<void> {
  const { scenario } = test.steps;
  const history = historyText(test.checkers);
  const result = await evidence.addTo(resultOf(test));
  const report = singleRunReport(result, {
    scenario,
    world: 'machines',
    elapsedMs: test.endMs,
    warnings: [],
  });
  await mkdir(directory, { recursive: true });
  await writeFile(join(directory, 'report.html'), htmlReport(report));
  await writeFile(join(directory, 'report.json'), `${JSON.stringify(report, undefined, 2)}\n`);
  await writeFile(join(directory, 'junit.xml'), junitReport(report));
  await writeFile(join(directory, 'history.json'), `${history}\n`);
}

function historyText(checkers: readonly WriteChecker[]): string {
  const writes = checkers.map(({ name, verdict, history }) => ({ name, check: verdict, history }));
  return JSON.stringify({ apiVersion: 'lab.troupe.dev/v1', kind: 'History', writes });
}

export function resultOf(test: TestRecord): RunResult {
  const { seed, endMs, checkers, timeline } = test;
  const steps = test.steps.results(endMs);
  const violation = violationOf(test);
  const writes = checkers.map((checker) => laneOf(checker, endMs));
  return {
    scenario: test.steps.scenario.name,
    seed,
    endMs,
    steps,
    timeline: { ...timeline, writes },
    violation,
    explanation: violation
      ? explain(
          steps.filter(({ spans }) => spans.some(({ startMs }) => startMs <= violation.atMs)),
          violation,
        )
      : [],
    warnings: [...test.warnings, ...test.steps.warnings, ...(violation ? [] : gapsOfPass(steps, checkers))],
  };
}

/** A failed check comes first. Writes that were not checked come last, because any failure ends a test early. */
function violationOf({ checkers, violations, endMs }: TestRecord): Violation | undefined {
  const failed = checkers.flatMap(({ name, verdict }) =>
    verdict?.error === undefined ? [] : violationAt(verdict.atMs, name, 'acknowledged-writes', verdict.error),
  );
  const unchecked = checkers.flatMap(({ name, verdict }) =>
    verdict ? [] : violationAt(endMs, name, 'acknowledged-writes', uncheckedText(name)),
  );
  return [...failed, ...violations, ...unchecked][0];
}

function gapsOfPass(steps: readonly StepResult[], checkers: readonly WriteChecker[]): string[] {
  const faults = steps.filter(({ isFault }) => isFault);
  if (faults.length === 0) return ['the test has injected no fault'];
  const checkedAtMs = Math.max(
    ...checkers.map(({ verdict }) => verdict!.atMs),
    ...steps.flatMap(({ type, hits, spans }) =>
      type === 'exec' && hits > 0 ? spans.map(({ endMs }) => endMs) : [],
    ),
  );
  const unfollowed = faults
    .filter(({ spans }) => spans.some(({ startMs }) => startMs >= checkedAtMs))
    .map(({ type, stepId }) => `no check() or exec step ran after ${type} (${stepId})`);
  if (unfollowed.length > 0) return unfollowed;
  const spans = faults.flatMap((fault) => fault.spans);
  const hasMetFault = ({ startMs, verdict }: WriteChecker): boolean =>
    spans.some((span) => span.startMs < verdict!.atMs && span.endMs > startMs);
  return checkers
    .filter((checker) => !hasMetFault(checker))
    .map(({ name }) => `${name}: no fault was in force between its first write and its last check()`);
}

/** What a test that writes no report must still learn. Its steps have emitted their own warnings. */
export function finalWarnings({ checkers, steps, warnings, endMs }: TestRecord): string[] {
  const unchecked = checkers.flatMap(({ name, verdict }) => (verdict ? [] : uncheckedText(name)));
  // A test without writes has assertions of its own.
  const isChecked = checkers.length > 0 && unchecked.length === 0;
  return [...warnings, ...unchecked, ...(isChecked ? gapsOfPass(steps.results(endMs), checkers) : [])];
}

/** After `MAX_LANE_SPANS`, each outcome gets one more span, so that the lane still counts every write. */
function laneOf({ name, history, verdict }: WriteChecker, nowMs: number) {
  const { lost = [], duplicated = [], neverSent = [] } = verdict?.result ?? {};
  const anomalies = new Map<number, WriteOutcome>();
  for (const n of lost) anomalies.set(n, 'lost');
  for (const n of duplicated) anomalies.set(n, 'duplicated');
  const spans: { startMs: number; endMs: number; outcome: WriteOutcome; count: number }[] = [];
  for (const { n, startMs, endMs = nowMs, outcome: recorded } of history) {
    const outcome = anomalies.get(n) ?? recorded;
    const open = spans.slice(Math.min(spans.length - 1, MAX_LANE_SPANS));
    const span = open.find((one) => one.outcome === outcome) ?? { startMs, endMs, outcome, count: 0 };
    if (span.count === 0) spans.push(span);
    span.endMs = Math.max(span.endMs, endMs);
    span.count += 1;
  }
  if (verdict && neverSent.length > 0)
    spans.push({
      startMs: verdict.atMs,
      endMs: verdict.atMs,
      outcome: 'never-sent',
      count: neverSent.length,
    });
  return { name, spans };
}
