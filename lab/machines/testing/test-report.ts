// Presents a test as one run of a scenario, so that it gets the report of `troupe lab run`, and saves its writes.
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { explain } from '../../engine/explanation.ts';
import type { CheckResult, RunResult, RunTimeline, Violation, WriteOutcome } from '../../engine/result.ts';
import { isDisturbance, lastExecMs, uncheckedSteps } from '../../engine/unchecked.ts';
import { singleRunOutcome } from '../../reports/build.ts';
import { writeReport } from '../../reports/files.ts';
import type { EvidenceCollector } from '../scenario/evidence.ts';
import { addToLane, type LaneSpan } from './lane-spans.ts';
import { hasFailed, measureLoad } from './load.ts';
import type { NamedCheck } from './named-check.ts';
import { type TestSteps, violationAt } from './test-steps.ts';
import type { WriteChecker } from './write-checker.ts';

const uncheckedText = (name: string): string => `${name}: the test has not finished a check()`;

export interface TestRecord {
  readonly seed: number;
  readonly endMs: number;
  readonly steps: Pick<TestSteps, 'scenario' | 'results' | 'warnings'>;
  readonly title?: string;
  readonly checkers: readonly WriteChecker[];
  readonly checks: readonly NamedCheck[];
  /** By workload, when its last rollout finished. */
  readonly rolloutEnds: ReadonlyMap<string, number>;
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
  const result = await evidence.addTo(resultOf(test), directory);
  const outcome = singleRunOutcome(
    result,
    {
      scenario,
      title: test.title,
      gaps: isUnchecked(test)
        ? [{ type: 'no-check', message: 'nothing was checked after the last fault' }]
        : [],
      world: 'machines',
      elapsedMs: test.endMs,
      warnings: [],
    },
    {},
  );
  await mkdir(directory, { recursive: true });
  await writeReport(directory, outcome);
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
    findings: [],
    gaps: [],
    warnings: [
      ...test.warnings,
      ...test.steps.warnings,
      ...(violation ? [] : [...gapsOfPass(test), ...silences(test)]),
    ],
  };
}

/** The earliest failed check comes first. Unchecked writes come last, because any failure ends a test early. */
function violationOf({ checkers, checks, violations, endMs }: TestRecord): Violation | undefined {
  const failedWrites = checkers.flatMap(({ name, verdict }): Violation[] => {
    if (verdict?.error === undefined) return [];
    const { exceededAtMs, atMs, sinceMs = atMs, error } = verdict;
    const invariant = exceededAtMs === undefined ? 'acknowledged-writes' : 'request-limits';
    return [{ ...violationAt(exceededAtMs ?? atMs, name, invariant, error), sinceMs }];
  });
  const failed = [...failedWrites, ...checks.flatMap(({ failure }) => failure?.violation ?? [])];
  const unchecked = neverChecked(checkers).map(({ name }) =>
    violationAt(endMs, name, 'acknowledged-writes', uncheckedText(name)),
  );
  return [...failed.sort((left, right) => left.atMs - right.atMs), ...violations, ...unchecked][0];
}

function neverChecked(checkers: readonly WriteChecker[]): WriteChecker[] {
  return checkers.filter(({ hasRule, verdict }) => hasRule && !verdict);
}

/** The limits of a load say nothing about the time after its last request. */
function checkedUntilMs({ hasRule, isLoad, verdict, history, readAtMs }: WriteChecker): number {
  if (!hasRule || !verdict) return Number.NEGATIVE_INFINITY;
  return isLoad ? (history.at(-1)?.endMs ?? 0) : (readAtMs ?? verdict.atMs);
}

function lastCheckMs({ checkers, checks, steps, endMs }: TestRecord): number {
  const times = [...checkers.map(checkedUntilMs), ...checks.flatMap(({ heldAtMs }) => heldAtMs ?? [])];
  return times.reduce((left, right) => Math.max(left, right), lastExecMs(steps.results(endMs)));
}

export function isUnchecked(test: TestRecord): boolean {
  const checkedAtMs = lastCheckMs(test);
  return checkedAtMs < 0 || uncheckedSteps(test.steps.results(test.endMs), checkedAtMs).length > 0;
}

function gapsOfPass(test: TestRecord): string[] {
  const steps = test.steps.results(test.endMs).filter(isDisturbance);
  if (steps.length === 0) return ['the test has injected no fault'];
  const checkedAtMs = lastCheckMs(test);
  const unfollowed = uncheckedSteps(steps, checkedAtMs);
  if (unfollowed.length > 0)
    return unfollowed.map(({ type, stepId }) => `no check() or exec step ran after ${type} (${stepId})`);
  const spans = steps.flatMap((step) => step.spans);
  const hasMetFault = (checker: WriteChecker): boolean => {
    const untilMs = checkedUntilMs(checker);
    return spans.some((span) => span.startMs < untilMs && span.endMs > checker.startMs);
  };
  const unfinished = [...test.rolloutEnds].filter(([, endMs]) => endMs > checkedAtMs);
  return [
    ...unfinished.map(
      ([label]) => `the rollout of ${label} had not finished at the last check: run a settle step before it`,
    ),
    ...test.checkers
      .filter((checker) => checker.hasRule && !hasMetFault(checker))
      .map(({ name }) => `${name}: no fault was in force between its first write and its last check()`),
  ];
}

/** The checks that stopped answering, and the load that was never served. */
function silences({ checkers, checks }: TestRecord): string[] {
  const isUnserved = ({ hasRule, history }: WriteChecker): boolean =>
    !hasRule && !history.some(({ outcome }) => outcome === 'acknowledged');
  return [
    ...checks.flatMap(({ warnings }) => warnings),
    ...checkers.filter(isUnserved).map(({ name }) => `${name}: no request was acknowledged`),
  ];
}

/** What a test that writes no report must still learn. Its steps have emitted their own warnings. */
export function finalWarnings(test: TestRecord, isStrict = false): string[] {
  const { checkers, checks, violations, warnings } = test;
  const unchecked = neverChecked(checkers).map(({ name }) => uncheckedText(name));
  // A test without checks has assertions of its own, but a strict one must fail on each warning of its report.
  const hasChecks = checks.length > 0 || checkers.some(({ hasRule }) => hasRule);
  const needsCheck = hasChecks || (isStrict && violations.length === 0);
  const hasEndedEarly = unchecked.length > 0 || checks.some(({ failure }) => failure);
  return [
    ...warnings,
    ...unchecked,
    ...(needsCheck && !hasEndedEarly ? gapsOfPass(test) : []),
    ...silences(test),
  ];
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
