// `explore`: searches an application's actors for a failure, in many short simulated runs.
import { seededRandom } from '../../messaging/memory/index.ts';
import { lineOfError, lineOfFunction } from '../../messaging/system/source-lines.ts';
import { checkArgument, refuse } from '../../schemas/options.ts';
import { prepareReportDirectory, writeReport } from '../reports/files.ts';
import { TestError } from '../reports/test-error.ts';
import { activeNodes, chartOf } from './chart.ts';
import { AppEvents } from './events.ts';
import { Findings } from './findings.ts';
import {
  gapsOf,
  type MissingSample,
  missingSamples,
  type Totals,
  untested,
  usedKinds,
  withSampleAdvice,
} from './gaps.ts';
import { Generator } from './generator.ts';
import { Knowledge } from './knowledge.ts';
import { type AppSource, EXPLORE_OPTIONS, type ExploreOptions, FAULTS } from './options.ts';
import { outcomeOf, type Reported, type ReportParts } from './report.ts';
import type { Exploration, ExplorePath } from './result.ts';
import { type Execute, Run } from './run.ts';
import { ShortSequences } from './sequences.ts';
import { shrinkSteps } from './shrink.ts';
import { ValueSources } from './sources.ts';
import { decodeReplay, encodeReplay, type Step } from './steps.ts';
import { withUserTimers } from './timers.ts';

/** A failure is held for this many random runs, which may show that one of its events is not a client's. */
const LEARNING_RUNS = 40;

/** A run that never comes to rest is slow. The search ends after this many, if they are at least half of all. */
const MAX_RESTLESS_RUNS = 20;

/** A search that has a failure ends after this many runs without a new one. */
const MAX_FRUITLESS_RUNS = 200;

/** A search with fewer runs needs all of them to get beyond the first states. */
const MIN_EXHAUSTIVE_RUNS = 20;

/** What `explore` rejects with when it does not pass. Its message is the report's summary. */
export class ExploreError extends TestError<Exploration> {
  override readonly name = 'ExploreError';
}

/**
 * Sends generated events to the actors of these kinds, under crashes, failures and deploys, in virtual time. It runs
 * their invocations, effects and handlers, so those need fakes. A function is called for each run, to create them anew.
 *
 * Errors: `ExploreError` for a failure, or if something was not tested; `BAD_REQUEST` for an option; those of `serve`.
 *
 * @example
 * test('the shop survives faults', () => explore({ kinds: [Cart, Order] }), 60_000);
 */
export async function explore(app: AppSource, options: ExploreOptions = {}): Promise<Exploration> {
  checkArgument(EXPLORE_OPTIONS, options, 'options');
  const sources = new ValueSources(options, lineOfError(new Error())?.replace(/:\d+$/, ''));
  if (options.report) await prepareReportDirectory(options.report);
  await sources.open();
  let parts = await attempt(app, sources, options);
  // Types are read only for an exploration that cannot pass without them, so one that passes does not pay for them.
  const missing = parts.exhaustive ? missingSamples(parts.run) : [];
  const isTyped = ({ definition, name }: MissingSample) => sources.schemaOf(definition, name);
  if (missing.length > 0 && (await sources.readTypes()) && missing.some(isTyped))
    parts = await attempt(app, sources, options);
  const outcome = outcomeOf(
    parts.exhaustive ? await withSampleAdvice(parts, options.samples) : parts,
    options,
  );
  const { result } = outcome;
  if (options.report) await writeReport(options.report, outcome);
  if (options.module) options.module.onOutcome(outcome);
  if (!result.passed) {
    const first = parts.reported.find(({ failure }) => failure === result.failure);
    throw new ExploreError(result.summary, result, first?.cause);
  }
  // A test that only awaits the exploration never reads its result.
  if (!options.module)
    for (const warning of result.warnings) process.emitWarning(warning, { code: 'TROUPE_EXPLORE' });
  return result;
}

function attempt(app: AppSource, sources: ValueSources, options: ExploreOptions): Promise<ReportParts> {
  const knowledge = new Knowledge(sources, options.accept);
  const execute: Execute = (own) => {
    options.signal?.throwIfAborted();
    return Run.execute({ source: app, knowledge, ...own });
  };
  return withUserTimers(async () => (await replayed(execute, options)) ?? search(execute, options));
}

async function replayed(execute: Execute, { replay }: ExploreOptions): Promise<ReportParts | undefined> {
  const line = replay ?? process.env.TROUPE_REPLAY;
  if (!line) return undefined;
  const { kinds, steps, target } = decodeReplay(line, replay ? 'options.replay' : 'TROUPE_REPLAY');
  // The variable reaches every test, and those of other kinds explore as usual.
  if (kindsOf(await execute({ steps: [], isDry: true })) !== kinds)
    return replay ? refuse('options.replay', `it is a run of other kinds: ${kinds}`) : undefined;
  const run = await execute({ steps, target });
  const events = run.clients.accepted;
  if (!replay) run.knowledge.warn('replay', 'TROUPE_REPLAY is set, so only that run was repeated.');
  // The run of a refused deploy has no event.
  const hasEvents = steps.some(({ type }) => type === 'send' || type === 'create');
  const reported = untested(
    hasEvents && events + run.findings.size === 0 ? ['No actor accepted an event of the replay.'] : [],
  );
  for (const identity of run.findings.keys()) {
    const one = await retold(run, identity, steps, execute);
    reported.splice(identity === target ? 0 : reported.length, 0, { ...one, heading: 'The replayed run:' });
  }
  return { run, runs: 1, events, reported };
}

async function search(execute: Execute, options: ExploreOptions): Promise<ReportParts> {
  const { runs: maxRuns = 200, depth = 16, seed = 1, faults = FAULTS, maxFailures = 10 } = options;
  const events = new AppEvents();
  const generator = new Generator(events, seededRandom(seed), faults, depth);
  const sequences = new ShortSequences(events, faults, depth, Math.floor(maxRuns / 2));
  const findings = new Findings(maxFailures);
  const totals: Totals = { runs: 0, events: 0, rested: 0, usedKinds: new Set() };
  const plans =
    maxRuns >= MIN_EXHAUSTIVE_RUNS ? sequences.plans(await execute({ steps: [], isDry: true })) : undefined;
  let [heldRuns, fruitlessRuns, reached] = [0, 0, 0];
  let run: Run;
  for (;;) {
    const short = findings.isFull ? undefined : plans?.next().value;
    run = await execute(short ?? generator.next());
    if (totals.runs === 0 && options.samples) events.checkSamples(run, options.samples);
    totals.runs += 1;
    for (const kind of usedKinds(run)) totals.usedKinds.add(kind);
    totals.events += run.clients.accepted;
    if (run.isAtRest || run.findings.size > 0) totals.rested += 1;
    if (short && run.isAtRest && run.knowledge.reached.size > reached)
      generator.remember(run.steps.slice(0, short.steps.length + 2));
    reached = run.knowledge.reached.size;
    fruitlessRuns = findings.add(run) ? 0 : fruitlessRuns + 1;
    await findings.revise(execute);
    const restless = totals.runs - totals.rested;
    if (restless >= Math.max(MAX_RESTLESS_RUNS, totals.rested) || findings.count('endless') > 0) break;
    const hasFailed = findings.runs.size > 0;
    heldRuns = hasFailed && !short ? heldRuns + 1 : 0;
    if (hasFailed && heldRuns <= LEARNING_RUNS && events.names(run).length > 0) continue;
    if (
      totals.runs >= maxRuns ||
      findings.isFull ||
      (heldRuns > 0 && Math.min(heldRuns, fruitlessRuns) >= MAX_FRUITLESS_RUNS)
    )
      break;
  }
  run.knowledge.warnOfUnsent(events.names(run));
  const reported: Reported[] = [];
  for (const [identity, failed] of findings.runs) {
    const steps = await shrinkSteps(failed, identity, execute);
    reported.push(await retold(failed, identity, steps, execute));
  }
  reported.push(...gapsOf(run, totals, reported.length > 0));
  const rank = ({ failure }: Reported) => Number(failure.check === 'untested');
  reported.sort((left, right) => rank(left) - rank(right));
  return { ...totals, run, reported, exhaustive: { depth: sequences.depth, runs: sequences.runs } };
}

/** Runs the steps up to one finding of `failed`, and records their story. */
async function retold(
  failed: Run,
  target: string,
  steps: readonly Step[],
  execute: Execute,
): Promise<Reported> {
  const run = await execute({ steps, target, tellsStory: true });
  const found = run.findings.has(target) ? run : failed;
  const { check, name, message, cause, code } = found.findings.get(target)!;
  if (found !== run || (steps.length === 0 && check !== 'untested')) {
    const what = found === run ? 'The failure needs no step' : 'The failure did not repeat';
    run.knowledge.warn(
      'repeat',
      `${what}. Create fakes in the function that explore calls, and use no real time or randomness.`,
    );
  }
  const source = lineOfError(cause) ?? (await lineOfFunction(code));
  const replay = encodeReplay({
    kinds: kindsOf(run),
    steps: found.steps,
    ...(found.findings.size > 1 && { target }),
  });
  return {
    run,
    cause,
    heading: `Shrunk from ${failed.steps.length} steps to ${steps.length}:`,
    failure: {
      check,
      ...(name && { name }),
      message,
      story: run.story,
      replay,
      ...(source && { source }),
      paths: pathsOf(run),
    },
  };
}

function pathsOf({ actors }: Run): ExplorePath[] {
  return [...actors.live.values(), ...actors.deleted].flatMap((actor) => {
    const { kind, id, label, definition } = actor;
    const [transitions, { value }] = [actors.paths.get(label) ?? [], actors.view(actor)];
    const active = activeNodes(definition.machine.root, value).flatMap(
      (node) => chartOf(definition).states.get(node) ?? [],
    );
    return definition.handlers ? [] : { kind, id, transitions, active, value };
  });
}

function kindsOf({ app }: Run): string {
  return app.kinds
    .map(({ kind }) => kind.kind)
    .sort()
    .join();
}
