// Tests an operator: two undisturbed runs, then one run for each fault, whose states are compared with theirs.
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import { canSeeThreads } from '../programs/process.ts';
import {
  MAX_ATTEMPTS_TO_REACH,
  NothingToTest,
  runAll,
  type UnexpectedExit,
  unselectedTexts,
} from '../programs/runs.ts';
import type { Problem } from '../reports/model.ts';
import { type OperatorEvidence, operatorReport, type RepeatLine } from '../reports/operator-report.ts';
import { caseOf } from '../reports/program-runs.ts';
import { type Outcome, passedResult } from '../reports/test-error.ts';
import { judge, judgementOf } from '../reports/verdict.ts';
import { operatorAccount } from './account.ts';
import { Expectation } from './expectation.ts';
import {
  type OperatorFault,
  parseFault,
  planFaults,
  RBAC_RUN,
  STEP,
  type Traffic,
  verbOf,
} from './faults.ts';
import { checkWrites, gapOf, unreadObjects, unseenSteps } from './gaps.ts';
import { type OperatorTestOptions, type Settings, settingsOf } from './options.ts';
import type { OperatorReport, OperatorRunResult } from './result.ts';
import { type Checkpoint, OperatorRun, objectsOf, type Reference } from './run.ts';

/** What the runs of one test share. */
interface Test {
  readonly account?: string;
  readonly gaps: Problem[];
  readonly warnings: string[];
  /** The IDs of the faults under which the cluster refuses a step, so that no operator could pass them. */
  readonly impossible: Set<string>;
  unexpectedExit?: UnexpectedExit;
}

/** Every cluster has its own certificates, which are not worth reporting. */
const CLUSTER_CERTIFICATES = /^ConfigMap \S+\/(kube-root-ca\.crt|extension-apiserver-authentication):/;

/**
 * Runs an operator, written in any language, under API faults and restarts. Rejects with a `TestError` unless the test
 * passes. Other errors: `BAD_REQUEST` for an invalid option; those of `apply` for a manifest; `SETUP` or `TIMEOUT` if
 * the operator does not start, or is never idle without faults.
 *
 * @example
 * ```ts
 * await testOperator({ command: ['./manager'], manifests: await readFile('app.yaml', 'utf8') });
 * ```
 */
export async function testOperator(options: OperatorTestOptions): Promise<OperatorReport> {
  return passedResult(await operatorOutcome(options, (id, seed) => `add seed: ${seed}, only: ['${id}']`));
}

export async function operatorOutcome(
  options: OperatorTestOptions,
  repeat: RepeatLine,
): Promise<Outcome<OperatorReport>> {
  const settings = settingsOf(options);
  const { seed, only = [] } = settings;
  const manifests = objectsOf(settings.manifests ?? []);
  const later = (settings.steps ?? []).flatMap((step) => ('apply' in step ? objectsOf(step.apply) : []));
  const { account, gap } = operatorAccount(settings.serviceAccount, manifests, [...manifests, ...later]);
  const test: Test = {
    account,
    gaps: gap && (only.length === 0 || only.includes('rbac')) ? [gapOf(gap)] : [],
    warnings: canSeeThreads() ? [] : ['without /proc, an operator that waits for a CPU counts as idle'],
    impossible: new Set(),
  };
  const found = await runTest(settings, test).catch((error: unknown) => {
    if (!(error instanceof NothingToTest)) throw error;
    const [message, ...details] = error.message.split('\n');
    test.gaps.push({ ...gapOf(message!), details });
    return { runs: [], varyingFields: [] };
  });
  const { unexpectedExit, warnings, gaps } = test;
  const evidence = {
    seed,
    ...(account && { serviceAccount: account }),
    ...found,
    ...(unexpectedExit && { unexpectedExit }),
    warnings,
  };
  const report = judge(operatorReport(evidence, gaps, repeat), settings);
  return { report, result: { ...judgementOf(report), ...evidence, warnings: report.warnings } };
}

async function runTest(
  settings: Settings,
  test: Test,
): Promise<Pick<OperatorEvidence, 'runs' | 'varyingFields'>> {
  const { ignore = [], only = [], onProgress } = settings;
  onProgress?.('running without faults');
  const [first, second] = await runAll(['first', 'second'], settings, (name, own) =>
    runUndisturbed(name, own, test),
  );
  if (!first || !second) {
    test.gaps.push(
      gapOf('no fault was injected, because the operator keeps exiting without one; fix that first'),
    );
    return { runs: [], varyingFields: [] };
  }
  const references = first.map(({ objects, watched }, step) => ({
    expectation: new Expectation(objects, second[step]!.objects, ignore),
    watched: watched.filter((target) => second[step]!.watched.includes(target)),
  }));
  const traffic = first.map((checkpoint, step) => commonTraffic(checkpoint.traffic, second[step]!.traffic));
  test.gaps.push(...unreadObjects(first.at(-1)!));
  checkWrites(traffic.at(-1)!, first.at(-1)!.objects, ignore);
  const faults = selectFaults(traffic, settings);
  test.gaps.push(...unseenSteps([first, second]));
  const rbac = test.account !== undefined && (only.length === 0 || only.includes('rbac')) ? [RBAC_RUN] : [];
  test.gaps.push(...unselectedTexts(only, [...rbac, ...faults]).map(gapOf));
  const runs = await runAll(rbac, settings, (fault, own) => runFault(fault, references, own, test));
  // A permission that is missing without a fault would fail every other run too.
  if (runs.every(({ outcome }) => outcome === 'passed')) {
    const run = (fault: OperatorFault, own: Settings): Promise<OperatorRunResult> => {
      onProgress?.(`fault ${faults.indexOf(fault) + 1} of ${faults.length}`);
      return runFault(fault, references, own, test);
    };
    runs.push(...(await runAll(faults, settings, run)));
  }
  noteUnreached(runs, settings, test);
  const tolerated = new Set(
    runs.flatMap(({ outcome, denials = [] }) => (outcome === 'passed' ? denials : [])),
  );
  test.warnings.push(...[...tolerated].map((one) => `the final state is the same, but the operator ${one}`));
  const varying = new Set(references.flatMap(({ expectation }) => [...expectation.varying]));
  return { runs, varyingFields: [...varying].filter((field) => !CLUSTER_CERTIFICATES.test(field)).sort() };
}

/** A fault that was not reached is a gap, unless the test has planned it by mistake, and the user has not named it. */
function noteUnreached(runs: readonly OperatorRunResult[], { only = [] }: Settings, test: Test): void {
  const groupOf = ({ fault }: OperatorRunResult): string => fault.id.replace(/\d+$/, '');
  const reached = new Set(runs.filter(({ outcome }) => outcome !== 'not-reached').map(groupOf));
  for (const run of runs.filter(({ outcome }) => outcome === 'not-reached')) {
    const { id } = run.fault;
    const isImpossible = test.impossible.has(id);
    const text = isImpossible
      ? `${id} cannot be injected, because the cluster refuses the step without the operator`
      : `${id} was not reached in ${MAX_ATTEMPTS_TO_REACH} runs, because its request or event did not occur`;
    // The number of writes can vary, so both undisturbed runs may have had one that most runs lack.
    if (!only.includes(id) && (isImpossible || reached.has(groupOf(run)))) test.warnings.push(text);
    else {
      const advice = only.includes(id) ? 'name another fault in --only' : 'give each run the same work';
      test.gaps.push({ ...gapOf(`${text}; ${advice}`), name: `no-hit:${id}`, cases: [caseOf(run)] });
    }
  }
}

/** Resolves to undefined if the operator keeps exiting. */
async function runUndisturbed(
  name: string,
  settings: Settings,
  test: Test,
): Promise<Checkpoint[] | undefined> {
  await using run = new OperatorRun(settings);
  await run.start(name);
  const checkpoints = [await run.settle()];
  for (const step of settings.steps ?? []) {
    if (run.hasGivenUp) break;
    await run.perform(step);
    checkpoints.push(await run.settle());
  }
  test.unexpectedExit ??= run.unexpectedExit;
  return run.hasGivenUp ? undefined : checkpoints;
}

/** Repeats a run that does not reach its fault, with the waits of the undisturbed runs. */
async function runFault(
  planned: OperatorFault,
  references: readonly Reference[],
  settings: Settings,
  test: Test,
): Promise<OperatorRunResult> {
  // Not retry(): nothing has failed, and each attempt is a new run.
  for (let attempt = 1, fault = planned; ; attempt += 1) {
    const { id, type, description, target } = fault;
    await using run = new OperatorRun(settings, fault, test.account);
    const ending = await endingOf(run, references, settings, attempt > 1);
    test.unexpectedExit ??= run.unexpectedExit;
    if (!ending) test.impossible.add(id);
    if (ending?.outcome !== 'not-reached' || attempt === MAX_ATTEMPTS_TO_REACH)
      return {
        fault: { id, type, description },
        ...(ending ?? { outcome: 'not-reached', step: fault.occurrence, differences: [] }),
        exits: run.exits,
        ...(run.denials.length > 0 && { denials: run.denials }),
      };
    // The seed picks any event of a watch, so the last one that has occurred does as well.
    if (verbOf(target) === 'watch' && !settings.only?.includes(id))
      fault = parseFault(`${type}:${target}:${run.injector.traffic.get(target)}`, settings.seed) ?? fault;
  }
}

/** Resolves to undefined if the cluster refuses a step because of the fault. */
async function endingOf(
  run: OperatorRun,
  references: readonly Reference[],
  settings: Settings,
  waitsForFault: boolean,
): Promise<Pick<OperatorRunResult, 'outcome' | 'step' | 'differences'> | undefined> {
  const { injector } = run;
  const fault = injector.fault!;
  await run.start(fault.id);
  if (fault.type === 'rbac') injector.hits += 1;
  for await (const step of performSteps(run, fault, settings)) {
    if (step === undefined) return undefined;
    const reference = references[step]!;
    const checkpoint = await run.settle(reference, waitsForFault).catch((error: unknown) => {
      if (!hasCode(error, 'TIMEOUT')) throw error;
    });
    if (!checkpoint) return { outcome: 'timed-out', step, differences: [] };
    const differences = reference.expectation.differences(checkpoint.objects);
    if (run.hasGivenUp) differences.push({ object: 'the operator', message: `exited ${run.exits} times` });
    if (differences.length === 0) continue;
    if (injector.hits === 0) differences.push({ object: 'the fault', message: 'had not been injected yet' });
    return { outcome: 'failed', step, differences };
  }
  return {
    outcome: injector.hits > 0 ? 'passed' : 'not-reached',
    step: references.length - 1,
    differences: [],
  };
}

/**
 * Performs the steps, with the faults that belong to one. Yields the number of each step whose end is compared, or
 * undefined if the cluster refuses a step because of the fault.
 */
async function* performSteps(
  run: OperatorRun,
  { type, target, occurrence }: OperatorFault,
  { steps = [] }: Settings,
): AsyncIterable<number | undefined> {
  yield 0;
  for (const [index, step] of steps.entries()) {
    const hit = target === STEP && occurrence === index + 1 ? type : undefined;
    if (hit === 'watch-skip' && occurrence < steps.length) {
      await run.performUnseen(step);
      continue;
    }
    try {
      await (hit === 'downtime' ? run.performWhileDown(step) : run.perform(step));
    } catch (error) {
      // The step needs the operator: its webhook, or something that it creates in the step before.
      const isAffected =
        hit === 'downtime' || (type === 'watch-skip' && target === STEP && occurrence === index);
      if (!isAffected || !(error instanceof TroupeError)) throw error;
      return yield undefined;
    }
    yield index + 1;
  }
  if (type !== 'watch-stale' || occurrence > steps.length) return;
  await run.restartStale(occurrence);
  yield steps.length;
}

/** What both runs did, and so a third is likely to do. */
function commonTraffic(first: Traffic, second: Traffic): Traffic {
  const shared = [...first].filter(([target]) => second.has(target));
  return new Map(shared.map(([target, count]) => [target, Math.min(count, second.get(target)!)]));
}

function selectFaults(traffic: readonly Traffic[], { only, seed }: Settings): OperatorFault[] {
  const planned = planFaults(traffic, seed);
  if (!only?.length) return planned;
  const selected = only.flatMap((one) => parseFault(one, seed) ?? planned.filter(({ type }) => type === one));
  return [...new Map(selected.map((fault) => [fault.id, fault])).values()];
}
