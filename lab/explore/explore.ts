// `explore`: searches an application's actors for a failure, in many short simulated runs.
import { seededRandom } from '../../messaging/memory/index.ts';
import { checkArgument, refuse } from '../../schemas/options.ts';
import { Generator } from './generator.ts';
import { Knowledge } from './knowledge.ts';
import { type AppSource, EXPLORE_OPTIONS, type ExploreOptions, FAULTS } from './options.ts';
import { type ReportParts, reportOf } from './report.ts';
import type { Exploration, ExploreFailure } from './result.ts';
import { REAL_WAIT, Run, type RunOptions } from './run.ts';
import { shrinkSteps } from './shrink.ts';
import { decodeReplay, encodeReplay } from './steps.ts';

/** A failure is held for this many runs, which may show that one of its events is not a client's. */
const LEARNING_RUNS = 40;

/** A run that never comes to rest is slow. The search ends after this many, if they are at least half of all. */
const MAX_RESTLESS_RUNS = 20;

type Execute = (options: Omit<RunOptions, 'source' | 'knowledge'>) => Promise<Run>;

/** What `explore` rejects with when it does not pass. Its message is the report's summary. */
export class ExploreError extends Error {
  override readonly name = 'ExploreError';
  declare readonly report: Exploration;

  /** @internal */
  constructor(report: Exploration, cause: unknown) {
    super(report.summary, cause === undefined ? {} : { cause });
    // Test runners print the enumerable fields of an error, and the message already says it all.
    Object.defineProperty(this, 'report', { value: report });
  }
}

/**
 * Sends generated events to the actors of these kinds, under crashes, failures and deploys, in virtual time. It runs
 * their invocations, effects and handlers, so those need fakes. A function is called for each run, to create them anew.
 *
 * Errors: `ExploreError` for a failure, or if nothing was tested; `BAD_REQUEST` for an option; those of `serve`.
 *
 * @example
 * test('the shop survives faults', () => explore({ kinds: [Cart, Order] }), 60_000);
 */
export async function explore(app: AppSource, options: ExploreOptions = {}): Promise<Exploration> {
  checkArgument(EXPLORE_OPTIONS, options, 'options');
  const knowledge = new Knowledge();
  const execute: Execute = (own) => {
    options.signal?.throwIfAborted();
    return Run.execute({ source: app, knowledge, ...own });
  };
  const parts = (await replayed(execute, options)) ?? (await search(execute, options));
  const report = reportOf(parts);
  if (report.passed) return report;
  throw new ExploreError(report, parts.failure?.replay && parts.run.finding?.cause);
}

async function replayed(execute: Execute, { replay }: ExploreOptions): Promise<ReportParts | undefined> {
  const line = replay ?? process.env.TROUPE_REPLAY;
  if (!line) return undefined;
  const { kinds, steps } = decodeReplay(line, replay ? 'options.replay' : 'TROUPE_REPLAY');
  // The variable reaches every test, and those of other kinds explore as usual.
  if (kindsOf(await execute({ steps: [] })) !== kinds)
    return replay ? refuse('options.replay', `it is a run of other kinds: ${kinds}`) : undefined;
  const run = await execute({ steps, tellsStory: true });
  const events = run.clients.accepted;
  const failure = run.finding
    ? failureOf(run)
    : untested(events === 0 ? ['No actor accepted an event of the replay.'] : []);
  return { run, runs: 1, events, failure, heading: 'The replayed run:' };
}

async function search(execute: Execute, options: ExploreOptions): Promise<ReportParts> {
  const { runs: maxRuns = 200, depth = 16, seed = 1, faults = FAULTS } = options;
  const generator = new Generator(seededRandom(seed), faults, depth);
  const isValid = ({ knowledge, app, steps }: Run) =>
    knowledge.validSteps(app, steps).length === steps.length;
  let [runs, events, rested, heldRuns] = [0, 0, 0, 0];
  let [run, failed]: (Run | undefined)[] = [];
  do {
    run = await execute(generator.next());
    runs += 1;
    events += run.clients.accepted;
    if (run.isAtRest || run.finding) rested += 1;
    if (!failed && run.finding) failed = run;
    while (failed && !isValid(failed)) {
      const again: Run = await execute({ steps: run.knowledge.validSteps(run.app, failed.steps) });
      failed = again.finding && again;
    }
    if (runs - rested >= Math.max(MAX_RESTLESS_RUNS, rested) || failed?.finding?.check === 'endless') break;
    heldRuns = failed ? heldRuns + 1 : 0;
  } while (failed ? heldRuns <= LEARNING_RUNS && generator.names(run).length > 0 : runs < maxRuns);
  const { knowledge } = run;
  const unsent = generator.names(run).filter((name) => knowledge.internal.has(name));
  if (unsent.length > 0)
    knowledge.warn(
      'internal',
      `Actors send ${unsent.join(', ')}, so clients did not. If they do, list theirs in events.`,
    );
  if (failed) return { runs, events, ...(await shrunk(failed, execute)) };
  if (rested < runs)
    knowledge.warn(
      'rest',
      `${runs - rested} of ${runs} runs ended before their timers and work had finished.`,
    );
  for (const [name, error] of knowledge.errors)
    if (error !== undefined) knowledge.warn(`error ${name}`, `${name} threw each time that it ran: ${error}`);
  for (const name of run.app.safeToRepeat ?? [])
    if (![...knowledge.work.keys()].some((one) => one === name || one.endsWith(`.${name}`)))
      knowledge.warn(`safe ${name}`, `safeToRepeat names ${name}, which never ran.`);
  return { run, runs, events, failure: untested(gapsOf(run, events, rested)) };
}

async function shrunk(
  failed: Run,
  execute: Execute,
): Promise<Pick<ReportParts, 'run' | 'failure' | 'heading'>> {
  const steps = await shrinkSteps(failed, (fewer) => execute({ steps: fewer }));
  const run = await execute({ steps, tellsStory: true });
  if (!run.finding || (steps.length === 0 && run.finding.check !== 'untested')) {
    const what = run.finding ? 'The failure needs no step' : 'The failure did not repeat';
    run.knowledge.warn(
      'repeat',
      `${what}. Create fakes in the function that explore calls, and use no real time or randomness.`,
    );
  }
  const failure = run.finding ? failureOf(run) : { ...failureOf(failed), story: run.story };
  return { run, failure, heading: `Shrunk from ${failed.steps.length} steps to ${steps.length}:` };
}

/** The reasons why an exploration without a finding proves too little. */
function gapsOf({ knowledge, app }: Run, events: number, rested: number): string[] {
  const samples = [...knowledge.needsSample].flatMap(([name, why]) => {
    const [, kind = name, type] = /^(.*?)\.(.*)$/.exec(name) ?? [];
    if (knowledge.internal.has(name) && !app.events?.[kind]) return [];
    const sample = type ? `events: { ${kind}: [{ type: '${type}', … }, …] }` : `specs: { ${kind}: [{ … }] }`;
    return `${name} ${why}, so it needs a sample: ${sample}`;
  });
  return [
    ...samples,
    ...[...knowledge.invalid].flatMap(([name, why]) =>
      why ? `Each ${name} was invalid, so it needs a valid sample: ${why}` : [],
    ),
    ...[...knowledge.work].flatMap(([name, hasEnded]) =>
      hasEnded ? [] : `${name} never ended. ${REAL_WAIT}`,
    ),
    ...(events === 0 ? ['No actor accepted an event, so nothing was tested.'] : []),
    ...(app.whenIdle && !knowledge.wasIdle ? ['No run was idle, so whenIdle was never checked.'] : []),
    ...(rested === 0 && app.atRest ? ['No run came to rest, so atRest was never checked.'] : []),
  ];
}

function untested(reasons: readonly string[]): ExploreFailure | undefined {
  return reasons.length > 0 ? { check: 'untested', message: reasons.join('\n'), story: [] } : undefined;
}

function failureOf(run: Run): ExploreFailure {
  const { check, message } = run.finding!;
  return {
    check,
    message,
    story: run.story,
    replay: encodeReplay({ kinds: kindsOf(run), steps: run.steps }),
  };
}

function kindsOf({ app }: Run): string {
  return app.kinds
    .map(({ kind }) => kind.kind)
    .sort()
    .join();
}
