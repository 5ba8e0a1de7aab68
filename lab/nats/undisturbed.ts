// The runs without faults, and what they show by themselves: redeliveries, and effects that no comparison sees.
import { matchesAny } from '../../messaging/memory/subject-tree.ts';
import { hasCode } from '../../schemas/errors.ts';
import { canSeeThreads } from '../programs/process.ts';
import { NothingToTest, runAll, type UnexpectedExit } from '../programs/runs.ts';
import { type Difference, Expectation, type Results } from './expectation.ts';
import type { Point, StepTraits } from './faults.ts';
import type { History, MessageHistory } from './history.ts';
import type { Journal } from './journal.ts';
import { hasInput, type Settings } from './options.ts';
import { summaryOf, unseenText } from './outside.ts';
import { canTrace } from './real/trace.ts';
import { NatsRun, type RunMode } from './run.ts';
import type { Scope } from './scope.ts';
import { type Checkpoint, type Ending, performSteps } from './steps.ts';

/** With only two, a field with few values would often be equal by chance. */
const RUNS = [1, 2, 3];
const MAX_LISTED = 5;

export interface Undisturbed extends Ending {
  readonly journal: Journal;
  readonly points: readonly Point[];
  readonly steps: readonly StepTraits[];
  readonly acknowledging: ReadonlySet<string>;
  readonly memoryStreams: readonly string[];
  readonly readsMemoryStream: boolean;
  readonly history: History;
  /** Whether the program or a stream gets the advisory of each message that has used up `max_deliver`. */
  readonly getsAdvisories: boolean;
  /** The other sockets and files of the program, if the run has looked for them. */
  readonly outside?: string;
  readonly wasTraced: boolean;
  readonly unexpectedExit?: UnexpectedExit;
}

/** Errors: `NothingToTest` if the program does nothing that a fault could change; those of `performSteps`. */
export async function runUndisturbed(
  settings: Settings,
  scope: Scope,
  mode: RunMode = {},
  order?: readonly number[],
): Promise<Undisturbed> {
  await using run = new NatsRun(settings, scope, mode);
  const ending = await performSteps(run, [], order);
  const {
    journal,
    traffic: { points },
    client,
    store,
  } = run;
  if (ending.problems.length === 0) {
    if (points.every(({ verb }) => verb === 'message' || verb === 'fetch' || verb === 'list'))
      throw nothingToTest(run, `received no message and sent none; ${inputAdvice(settings)}`);
    const hasWritten = journal.writes.size > 0 || client.replies.length > 0;
    const hasResults = ending.checkpoints.some(({ results }) => results.entries.length > 0);
    if (!(hasWritten && hasResults) && !settings.check && !settings.dump)
      throw nothingToTest(
        run,
        'left no result to compare; ignore less, send its HTTP calls to $HTTP_URL, or add a dump, a request or a check',
      );
  }
  const acknowledging = [...store.consumers].filter(([, { config }]) => config.ack_policy !== 'none');
  return {
    ...ending,
    journal,
    points,
    steps: client.steps,
    acknowledging: new Set(acknowledging.map(([name]) => name)),
    memoryStreams: store.memoryStreams,
    readsMemoryStream: store.memoryConsumers.some((one) =>
      run.traffic.consumers.has(`${one.stream_name}/${one.name}`),
    ),
    history: run.history,
    getsAdvisories: run.history.exhausted
      .map(({ consumer }) => `$JS.EVENT.ADVISORY.CONSUMER.MAX_DELIVERIES.${consumer.replace('/', '.')}`)
      .every((subject) => store.streamOf(subject) || matchesAny([...run.interests], subject)),
    outside: run.outside && summaryOf(run.outside.targets),
    wasTraced: mode.watch === 'strace',
    unexpectedExit: run.unexpectedExit,
  };
}

const nothingToTest = (run: NatsRun, problem: string): NothingToTest =>
  new NothingToTest(run.failure('SETUP', problem).message);

function inputAdvice({ messages = [] }: Settings): string {
  const subjects = [...new Set(messages.map(({ publish, request }) => publish ?? request))].filter(Boolean);
  return subjects.length > 0
    ? `correct the subject ${subjects.slice(0, MAX_LISTED).join(', ')}, or the consumer's filter`
    : 'give it messages or a driver on its subjects';
}

const resultsOf = ({ checkpoints }: Undisturbed): Results => checkpoints.at(-1)!.results;
const hasProblems = ({ problems }: Undisturbed): boolean => problems.length > 0;
/** An exit explains a redelivery, and is reported itself. */
const redeliveryOf = ({ history, unexpectedExit }: Undisturbed): MessageHistory | undefined =>
  unexpectedExit ? undefined : history.messages.find(({ deliveries, naks }) => deliveries > naks + 1);
const overrunOf = ({ history }: Undisturbed): MessageHistory | undefined =>
  history.messages.find(({ isOverrun }) => isOverrun);

/** The runs that give the expected results. If one has problems, the program fails without faults. */
export async function runWithoutFaults(settings: Settings, scope: Scope): Promise<Undisturbed[]> {
  const runs = await runAll(RUNS, settings, (number, own) =>
    (number === 1 ? runWatched : runUndisturbed)(own, scope),
  );
  if (runs.every((run) => hasProblems(run) === run.wasTraced) && runs[0]!.wasTraced)
    runs[0] = await runSampled(settings, scope);
  scope.unexpectedExit = runs.find((run) => run.unexpectedExit)?.unexpectedExit;
  if (runs.some(hasProblems)) return runs;
  noteOutside(runs[0]!, settings, scope);
  const unanswered = runs.map((run) => ({ ...run, problems: neverAnswered(run.history) }));
  if (unanswered.every(hasProblems)) return unanswered;
  // Runs that start together can all wait for a CPU, so a redelivery fails a test only if a run alone has one too.
  const alone = runs.every(redeliveryOf)
    ? [await runUndisturbed(settings, scope, { compensatesOverload: true })]
    : [];
  noteDeliveries([...runs, ...alone], scope);
  return runs.some(overrunOf) ? withoutOverruns(runs, settings, scope) : runs;
}

/** Some programs do not work under a tracer, such as those that use ptrace or setuid. They run again without it. */
async function runWatched(settings: Settings, scope: Scope): Promise<Undisturbed> {
  if (await canTrace(settings.env)) {
    const run = await runUndisturbed(settings, scope, { watch: 'strace' }).catch((error: unknown) => {
      if (!hasCode(error, 'SETUP') || scope.fixedAddress) throw error;
    });
    if (run) return run;
  }
  return runSampled(settings, scope);
}

async function runSampled(settings: Settings, scope: Scope): Promise<Undisturbed> {
  const run = await runUndisturbed(settings, scope, { watch: 'proc' });
  const text = canSeeThreads()
    ? 'sockets and files that are open only briefly were not seen, because strace is missing or cannot trace here'
    : "the program's other sockets and files were not seen, because this system has no /proc and no strace";
  if (settings.dump) scope.warnings.add(text);
  else scope.addGap(`${text}; install strace, or add a dump`, 'no-strace');
  return run;
}

function noteOutside(
  { outside, wasTraced, checkpoints }: Undisturbed,
  settings: Settings,
  scope: Scope,
): void {
  if (!settings.dump) {
    scope.tracesFaults = wasTraced && !outside;
    if (outside) scope.addGap(unseenText(outside));
    return;
  }
  const rowsAt = ({ results }: Checkpoint): string =>
    scope.values.mask(
      `${results.entries.filter(({ place }) => place.sort === 'dump').map(({ data }) => data)}`,
    );
  const initial = hasInput(settings) ? rowsAt(checkpoints[0]!) : '';
  if (checkpoints.every((one) => rowsAt(one) === initial))
    scope.addGap(
      "the output of the dump never changed, so it shows none of the program's work; print this run's data",
    );
  if (outside)
    scope.warnings.add(`no fault was injected into ${outside}; only what the dump prints was compared`);
}

/** `max_deliver` would otherwise hide that the program answers no message of a consumer. */
function neverAnswered({ messages, exhausted }: History): Difference[] {
  const answered = new Set(
    messages.filter((one) => one.isAcknowledged || one.naks > 0).map((one) => one.consumer),
  );
  return exhausted
    .filter(({ consumer, deliveries }) => deliveries > 1 && !answered.has(consumer))
    .map(exhaustion);
}

export const exhaustion = ({ consumer, name, deliveries }: MessageHistory): Difference => ({
  type: 'never-acknowledged',
  object: `consumer ${consumer}`,
  message: `${name} used up max_deliver (${deliveries}), and is not delivered again`,
});

/** What only some runs show may come from an overloaded computer, so it is no gap. */
function noteDeliveries(runs: readonly Undisturbed[], scope: Scope): void {
  const redelivered = runs.flatMap((run) => redeliveryOf(run) ?? []);
  if (redelivered[0]) {
    const { name } = redelivered[0];
    const text = `without faults, ${name} was redelivered, because it had no answer within ack_wait or --settle`;
    if (redelivered.length < runs.length) scope.warnings.add(text);
    else scope.addGap(`${text}; raise that time, or report progress`, 'redelivered');
  }
  const exhausted = runs.flatMap(({ history }) => history.exhausted[0] ?? []);
  if (exhausted[0]) {
    const text = `without faults, ${exhaustion(exhausted[0]).message}`;
    if (exhausted.length < runs.length || runs[0]!.getsAdvisories) scope.warnings.add(text);
    else scope.addGap(`${text}; terminate it, or store the advisory in a stream`, 'max-deliver');
  }
}

/**
 * Work that outlasts `ack_wait` can be done twice in every run, and would then be expected. So expected results come
 * from runs in which no `ack_wait` ends. The program fails if a further run, with no other beside it, differs too.
 */
async function withoutOverruns(
  runs: Undisturbed[],
  settings: Settings,
  scope: Scope,
): Promise<Undisturbed[]> {
  const extended = await runAll(RUNS, settings, (_, own) =>
    runUndisturbed(own, scope, { extendsAckWait: true }),
  );
  if (extended.some(hasProblems)) return runs;
  const expectation = new Expectation(extended.map(resultsOf), scope, true);
  const judged = (run: Undisturbed): Undisturbed => {
    const overrun = overrunOf(run);
    const found = expectation.differences({ ...resultsOf(run), doubtfulSteps: new Set() });
    if (!overrun || found.length === 0) return run;
    const cause: Difference = {
      type: 'repeated-work',
      object: `consumer ${overrun.consumer}`,
      message: `${overrun.name} was redelivered while the program worked on it; raise ack_wait, or report progress`,
    };
    const effects = found.map((one) => ({
      ...one,
      message: one.message.replace(/faults$/, 'the redelivery'),
    }));
    return { ...run, problems: [cause, ...effects] };
  };
  if (!runs.map(judged).every(hasProblems)) return extended;
  const alone = judged(await runUndisturbed(settings, scope, { compensatesOverload: true }));
  return hasProblems(alone) ? [alone] : extended;
}
