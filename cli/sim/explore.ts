// `troupe sim explore`: searches the actors of a user's module for a failure.
import type { Command } from 'commander';
import type { Exploration, ExploreFault } from '../../lab/index.ts';
import type { Outcome } from '../../lab/reports/test-error.ts';
import type { Session } from '../session.ts';
import { declareVerdictFlags, deliver, EXIT_CODES_HELP, prepareDelivery } from './deliver.ts';
import { loadExplored } from './explored-module.ts';
import { firstSeed, integerFlag, type RunFlags } from './flags.ts';
import { localError } from './inputs.ts';
import { requireOwn } from './user-modules.ts';

export interface ExploreFlags extends RunFlags {
  readonly runs?: string;
  readonly depth?: string;
  readonly maxFailures?: string;
  readonly faults?: string;
  readonly replay?: string;
  readonly samples?: string;
}

const SLOW_LOAD_MS = 5_000;

const HELP = `
The module's default export is the first argument of explore(). Without one, its exported kinds are explored,
or else its exported xstate machines. Events without a schema get their fields from TypeScript types.
Their invocations, effects and handlers really run, so give them fakes.

${EXIT_CODES_HELP}

Examples:
  troupe sim explore shop.ts
  troupe sim explore shop.ts --runs 5000 --seed 7`;

export function declareExplore(sim: Command): void {
  const command = sim
    .command('explore')
    .description('Search your actors for a failure, with generated events, crashes and deploys')
    .argument('<module>', 'TypeScript or JavaScript module')
    .option('--runs <number>', 'number of runs (default: 200)')
    .option('--depth <number>', 'most events that a run adds (default: 16)')
    .option('--max-failures <number>', 'stop after this many distinct failures (default: 10)')
    .option('--seed <number>', 'seed of the runs (default: 1)')
    .option('--faults <list>', 'none, or some of crash,failure,lost-result,delay,rollback (default: all)')
    .option('--replay <value>', 'repeat the run of a failure (default: $TROUPE_REPLAY)')
    .option(
      '--samples <file>',
      'JSON file to read samples from, and to add missing ones to (default: NAME.explore.json)',
    )
    .option('--report <directory>', 'write HTML, JSON and JUnit reports to this directory')
    .option('-o, --output <format>', 'output format: json, junit or html')
    .addHelpText('after', HELP);
  declareVerdictFlags(command);
}

/** Resolves to the exit code. */
export async function runExplore(session: Session, path: string, flags: ExploreFlags): Promise<number> {
  const { io, clock } = session;
  await prepareDelivery(flags);
  const options = {
    runs: integerFlag('runs', flags.runs, 1, 100_000_000),
    depth: integerFlag('depth', flags.depth, 1, 1_000),
    maxFailures: integerFlag('max-failures', flags.maxFailures, 1, 100),
    seed: firstSeed(flags),
    faults: flags.faults === 'none' ? [] : (flags.faults?.split(',') as ExploreFault[] | undefined),
    replay: flags.replay,
    samples: flags.samples ?? `${path.replace(/\.[cm]?[jt]sx?$/, '')}.explore.json`,
    accept: flags.accept,
    strict: flags.strict,
    signal: io.signal,
  };
  const { explore, ExploreError } = requireOwn('troupe/lab') as typeof import('../../lab/index.ts');
  const slow = clock.after(SLOW_LOAD_MS, () => session.warn(`Waiting for the top-level code of ${path}`));
  const { app, machines } = await withoutOutput(() => loadExplored(path))
    .catch((error) => Promise.reject(localError(error)))
    .finally(() => slow.cancel());
  let outcome!: Outcome<Exploration>;
  const onOutcome = (given: Outcome<Exploration>): void => {
    outcome = given;
  };
  const search = () => explore(app, { ...options, module: { file: path, machines, onOutcome } });
  await (machines || flags.output ? withoutOutput(search) : search()).catch((error) => {
    if (!(outcome && error instanceof ExploreError)) throw localError(error);
  });
  return deliver(session, outcome, flags, `${outcome.result.summary}\n`, withoutOutput);
}

/** Discards what the user's program prints, which hundreds of runs would repeat. */
async function withoutOutput<T>(work: () => Promise<T>): Promise<T> {
  const { write } = process.stdout;
  process.stdout.write = (...args: unknown[]) => {
    const done = args.at(-1);
    if (typeof done === 'function') process.nextTick(done);
    return true;
  };
  try {
    return await work();
  } finally {
    process.stdout.write = write;
  }
}
