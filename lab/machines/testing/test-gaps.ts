// Finds what a test of `startLab` has not tested, apart from its single steps. Pure.
import { shortDuration } from '../../../schemas/time.ts';
import { durationOf, isFault } from '../../engine/plan.ts';
import type { RunProblem, Span, StepResult } from '../../engine/result.ts';
import { ignoredResultText } from '../../engine/rule-result.ts';
import { isDisturbance, lastExecMs, uncheckedSteps } from '../../engine/unchecked.ts';
import { shortList } from '../../reports/report.ts';
import { flattenSteps } from '../../scenarios/scenario.ts';
import type { NamedCheck } from './named-check.ts';
import type { TestRecord } from './test-record.ts';
import type { WriteChecker } from './write-checker.ts';

const gap = (type: string, message: string, name?: string): RunProblem => ({ type, message, name });

const titlesOf = (steps: readonly StepResult[]): string =>
  shortList([...new Set(steps.map(({ type, name, stepId }) => `${type} (${name ?? stepId})`))]);

export function gapsOf(test: TestRecord): RunProblem[] {
  const steps = test.steps.results(test.endMs);
  const lastingIds = flattenSteps(test.steps.scenario.steps).flatMap((step) =>
    isFault(step) && durationOf(step) > 0 ? step.id : [],
  );
  const lasting = steps.filter(({ stepId }) => lastingIds.includes(stepId));
  return [
    ...test.unawaited.map((call) =>
      gap(
        'unfinished',
        `${call} was under way when the lab stopped. Await it, or stop the check that calls it`,
      ),
    ),
    ...orderGaps(test, steps),
    ...test.checkers.flatMap((checker) => writerGap(checker, steps.filter(isDisturbance)) ?? []),
    ...test.checks.flatMap((check) => checkGaps(check, lasting)),
  ];
}

/** A test needs a fault, and a check after its last one. */
function orderGaps(
  { checkers, checks, rolloutEnds }: TestRecord,
  steps: readonly StepResult[],
): RunProblem[] {
  const times = [
    ...checkers.map(checkedUntilMs),
    ...checks.flatMap(({ answeredAtMs }) => answeredAtMs ?? []),
  ];
  const checkedAtMs = times.reduce((left, right) => Math.max(left, right), lastExecMs(steps));
  const gaps = steps.some(isDisturbance)
    ? []
    : [gap('no-fault', 'the test has injected no fault. Await lab.run or lab.inject', 'no-fault')];
  const unfollowed = uncheckedSteps(steps, checkedAtMs);
  if (checkedAtMs < 0 || unfollowed.length > 0) {
    const after = unfollowed.length > 0 ? ` after ${titlesOf(unfollowed)}` : '';
    const message = `nothing was checked${after}. End with lab.check, the check() of writes, or an exec step`;
    return [...gaps, gap('no-check', message, 'no-check')];
  }
  for (const [label] of [...rolloutEnds].filter(([, endMs]) => endMs > checkedAtMs)) {
    const message = `the rollout of ${label} had not finished at the last check. Run a settle step before it`;
    gaps.push(gap('unfinished', message, `unfinished:${label.split(' ').at(-1)}`));
  }
  return gaps;
}

/** The limits of a load say nothing about the time after its last request. */
function checkedUntilMs({ hasRule, isLoad, verdict, history, readAtMs }: WriteChecker): number {
  if (!hasRule || !verdict) return Number.NEGATIVE_INFINITY;
  return isLoad ? (history.at(-1)?.endMs ?? 0) : (readAtMs ?? verdict.atMs);
}

function writerGap(checker: WriteChecker, disturbances: readonly StepResult[]): RunProblem | undefined {
  const { name, hasRule, verdict, isChecking, startMs, history } = checker;
  if (isChecking || (hasRule && !verdict))
    return gap('no-check', `${name}: the writes were not checked. Await their check()`);
  const first = history.find(({ outcome }) => outcome === 'acknowledged');
  if (!first) {
    const error = history.findLast(({ error }) => error !== undefined)?.error;
    const reason = error === undefined ? 'Await acknowledged()' : `Correct add; last error: ${error}`;
    return gap('no-answer', `${name}: no request was acknowledged. ${reason}`);
  }
  const untilMs = checkedUntilMs(checker);
  // Writes that start during a fault may all fail until its end. Earlier ones must have had something to lose.
  const meets = (span: Span): boolean =>
    span.startMs < untilMs && span.endMs > startMs && (startMs > span.startMs || first.endMs! <= span.endMs);
  if (!hasRule || disturbances.length === 0 || disturbances.some(({ spans }) => spans.some(meets)))
    return undefined;
  const reason = 'no fault was in force between its first acknowledged write and its last check()';
  return gap('no-fault', `${name}: ${reason}. Await acknowledged() before the fault`, `no-fault:${name}`);
}

function checkGaps(check: NamedCheck, lasting: readonly StepResult[]): RunProblem[] {
  const { name, lastError } = check.result;
  const details = lastError === undefined ? [] : [`last error: ${lastError}`];
  const missed = lasting.filter(({ spans, injectedAtMs = 0 }) => {
    const endMs = Math.max(...spans.map((span) => span.endMs));
    const startMs = Math.max(injectedAtMs, Math.min(...spans.map((span) => span.startMs)));
    return spans.length > 0 && check.hasMissed({ startMs, endMs });
  });
  const gaps: RunProblem[] = [];
  if (check.ignored) gaps.push(gap('no-verdict', ignoredResultText(`${name}: the check`, check.ignored)));
  if (missed.length > 0) {
    const advice = 'Ask a part that can answer, or let the fault last longer';
    const message = `${name}: the check got no answer during ${titlesOf(missed)}. ${advice}`;
    gaps.push(gap('no-answer', message, `no-answer:${name}`));
  }
  if (check.hasFallenSilent) {
    const advice = 'Wait for the system to recover before you stop it';
    const message = `${name}: the check has not answered since ${shortDuration(check.answeredAtMs!)}. ${advice}`;
    gaps.push(gap('no-last-answer', message, `no-last-answer:${name}`));
  }
  return gaps.map((one) => ({ ...one, details }));
}
