// Runs the program with one fault, and judges how the run ends.
import { hasCode } from '../../schemas/errors.ts';
import { MAX_ATTEMPTS_TO_REACH } from '../programs/runs.ts';
import type { Baseline } from './baseline.ts';
import type { Difference } from './expectation.ts';
import { type NatsFault, reportedType } from './faults.ts';
import type { Journal } from './journal.ts';
import type { Settings } from './options.ts';
import type { NatsRunResult } from './result.ts';
import { NatsRun } from './run.ts';
import type { Gap, Scope } from './scope.ts';
import { type Comparison, MAX_ORDERS } from './serial-orders.ts';
import { type Ending, performSteps } from './steps.ts';
import { exhaustion } from './undisturbed.ts';

const MAX_DIFFERENCES = 100;
const ORDERS_GAP =
  `it has too many orders to try (more than ${MAX_ORDERS}), or one did not finish; ` +
  'send fewer messages, which can come in any order';
const ABRUPT_GAP =
  'the program ends at once on SIGTERM, so a deploy loses input that is delivered at most once; drain, or skip deploy';
/** Why a program repeats work under the faults that do not force it to. */
const AVOIDABLE: Partial<Record<NatsFault['type'], string>> = {
  burst: 'a backlog outlasts ack_wait, or work is retried',
  deploy: 'the shutdown leaves work unfinished',
  'rolling-deploy': 'the old instance leaves work unfinished, or both do it',
  'slow-dependency': 'the program reports no progress, or gives the call up',
};

/** Shutdown code can cause or hide a loss during a downtime, so that fault runs with each signal. */
export async function runFault(
  fault: NatsFault,
  baseline: Baseline,
  settings: Settings,
  scope: Scope,
): Promise<NatsRunResult> {
  const result = await judge(fault, baseline, settings, scope);
  if (fault.type !== 'downtime' || result.outcome !== 'passed') return result;
  return judge({ ...fault, isGraceful: true }, baseline, settings, scope);
}

async function judge(
  fault: NatsFault,
  baseline: Baseline,
  settings: Settings,
  scope: Scope,
  { attempt = 1, isRepeat = false } = {},
): Promise<NatsRunResult> {
  const { id, type, description } = fault;
  const watch = scope.tracesFaults ? 'strace' : undefined;
  const mode = { fault, watch, compensatesOverload: true, waitsForFault: attempt > 1 } as const;
  const run = new NatsRun(settings, scope, mode);
  const ending = await performSteps(run, baseline.references)
    .catch((error: unknown) => {
      if (!hasCode(error, 'TIMEOUT')) throw error;
      scope.addGap(`under ${id}, ${error.details.reason}; end its loop, or raise --timeout`, undefined, id);
    })
    .finally(() => noteLeftConsumers(run))
    .finally(() => run[Symbol.asyncDispose]());
  noteExits(run);
  const result = {
    fault: { id, type: reportedType(type), description },
    exits: run.exits,
    differences: [],
    events: [],
  };
  if (!ending) return { ...result, outcome: 'timed-out', ...evidence([], run.journal, scope) };
  const comparison = await baseline.compare(ending, run);
  const differences = [...ending.problems, ...comparison.differences];
  if (run.injector.hitStep === undefined) {
    // On an overloaded computer, the program's own timeouts can end a run before its fault.
    if (attempt < MAX_ATTEMPTS_TO_REACH && (differences.length === 0 || run.overload.hasOccurred))
      return judge(fault, baseline, settings, scope, { attempt: attempt + 1, isRepeat });
    scope.addGap(unreachedText(id, differences), `no-hit:${id}`, id);
    return { ...result, outcome: 'not-reached' };
  }
  if ((comparison.gap || comparison.isUndecided) && ending.problems.length === 0) {
    scope.addGap(undecidedText(id, comparison), `not-judged:${id}`, id);
    return { ...result, outcome: comparison.gap ? 'passed' : 'not-reached' };
  }
  const exhausted = run.history.exhausted.filter(({ name }) => !baseline.exhausted.has(name)).map(exhaustion);
  if (differences.length === 0) {
    noteExcused(run, ending, baseline);
    baseline.noteRisks(ending, run);
    if (type.endsWith('deploy')) noteRepeatedRequests(run);
    if (exhausted[0]) scope.warnings.add(`under ${type}, ${exhausted[0].message}`);
    return { ...result, outcome: 'passed' };
  }
  if (!isRepeat && run.overload.lastMs !== undefined && run.deliveries.hasExpiredAtWork) {
    const repeat = await judge(fault, baseline, settings, scope, { attempt, isRepeat: true });
    if (repeat.outcome !== 'failed')
      scope.warnings.add(`${id} failed once on an overloaded computer, but not when it was repeated`);
    return repeat;
  }
  if (differences.every(({ isReplay }) => isReplay) && (await savesPositionLater(run, baseline))) {
    scope.warnings.add(
      `${differences[0]!.object} gets recent work again after a fault, because the program saves its position late`,
    );
    return { ...result, outcome: 'passed' };
  }
  const gap = gapOf(run, differences[0]!);
  if (gap) {
    scope.addGap(gap.message, gap.name);
    return { ...result, outcome: 'passed' };
  }
  return {
    ...result,
    outcome: 'failed',
    ...evidence([...ending.causes, ...differences, ...exhausted], run.journal, scope),
  };
}

const unreachedText = (id: string, [first]: readonly Difference[]): string =>
  first
    ? `${id} was not reached, because ${first.object} differed before it (${first.message}); fix the race, or ignore it`
    : `${id} was not reached in ${MAX_ATTEMPTS_TO_REACH} runs; raise --idle, or give each run the same work`;

const undecidedText = (id: string, { differences: [first], gap = ORDERS_GAP }: Comparison): string =>
  `${id} was not judged, because ${gap}. ${first!.object}: ${first!.message}`;

function noteExits({ scope, injector, unexpectedExit, exitAfterFault }: NatsRun): void {
  scope.unexpectedExit ??= unexpectedExit;
  if (exitAfterFault)
    scope.warnings.add(`under ${injector.fault!.type}, the program ${exitAfterFault} and was started again`);
}

function noteRepeatedRequests({ client, scope }: NatsRun): void {
  if (client.requests.some(({ attempts }) => attempts > 1))
    scope.warnings.add(
      'a deploy failed a request, which the client repeated; to forbid that, set retry: false',
    );
}

function noteLeftConsumers({ store, traffic, scope }: NatsRun): void {
  for (const [name, { config, stream_name }] of store.consumers)
    if (config.durable_name && !config.inactive_threshold && traffic.readers.isReplaced(name))
      scope.warnings.add(
        `durable consumers of ${stream_name} pile up, because each start creates another; ` +
          'use one name, or set inactive_threshold',
      );
}

/** The gap to report instead of a failure, if a correct program can have this difference. */
function gapOf({ injector, deploy, client }: NatsRun, { object, message }: Difference): Gap | undefined {
  const { id, description, gap } = injector.fault!;
  if (gap)
    return {
      message: `the program does not recover when ${description} (${object}: ${message}); ${gap}`,
      name: `no-recovery:${id}`,
    };
  // Without shutdown code, SIGTERM is a kill, under which no program can keep such a message.
  return deploy.wasAbrupt && client.steps.some((one, step) => one.isAtMostOnce && injector.affects(step))
    ? { message: ABRUPT_GAP }
    : undefined;
}

/** Whether a pause before the fault ends a replay. The work was then in doubt until the program saved its position. */
async function savesPositionLater({ settings, scope, mode }: NatsRun, baseline: Baseline): Promise<boolean> {
  await using run = new NatsRun(settings, scope, { ...mode, pausesBeforeFault: true });
  const ending = await performSteps(run, baseline.references).catch((error: unknown) => {
    if (!hasCode(error, 'TIMEOUT')) throw error;
  });
  if (!ending || ending.problems.length > 0 || run.injector.hitStep === undefined) return false;
  // The undisturbed runs may have ended before they saved the position, so other places can differ.
  return !(await baseline.compare(ending, run)).differences.some(({ place }) =>
    scope.allowsDuplicates(place!),
  );
}

/** Names the duplicates that `allowDuplicates` has excused, although the program might have avoided them. */
function noteExcused(run: NatsRun, { checkpoints }: Ending, { references }: Baseline): void {
  const { scope, history, injector } = run;
  const { type } = injector.fault!;
  const repeatedOutside = (steps: readonly number[]): string | undefined =>
    references[checkpoints.length - 1]!.expectation.differences({
      ...checkpoints.at(-1)!.results,
      doubtfulSteps: new Set(steps),
    }).find((one) => one.type === 'repeated-work')?.object;
  const repeated = run.settings.allowDuplicates && repeatedOutside([0]);
  if (!repeated) return;
  const rewatched = history.rewatchedSteps.size > 0 && repeatedOutside(run.interruptedSteps);
  if (rewatched)
    scope.addGap(
      `${rewatched} gets finished work again when a new watch reads the bucket's keys; ` +
        'store the last revision, or send an idempotency key',
      'new-watch',
    );
  if (run.driver && history.hasReplayed)
    scope.addGap(
      `${repeated} got duplicates after a stream was read again; to judge them, use messages and no driver`,
      'driver-duplicates',
    );
  const cause = AVOIDABLE[type];
  if (cause) scope.warnings.add(`under ${type}, ${repeated} gets allowed duplicates, because ${cause}`);
}

export function evidence(
  all: readonly Difference[],
  journal: Journal,
  { values }: Scope,
): Pick<NatsRunResult, 'differences' | 'events'> {
  const differences = all.slice(0, MAX_DIFFERENCES);
  return {
    differences: differences.map(({ type, object, message }) => ({
      type,
      object: values.withoutSecrets(object),
      message,
    })),
    events: journal
      .excerpt(differences.map(({ object }) => object))
      .map((event) => ({ ...event, text: values.withoutSecrets(event.text) })),
  };
}
