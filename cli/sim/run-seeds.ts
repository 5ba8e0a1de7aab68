// `troupe sim run`: runs the seeds in parallel, groups their failures and shrinks one example of each group.
import { writeFile } from 'node:fs/promises';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { shellWord } from '../../daemon/printed-command.ts';
import type { SimResult } from '../../lab/engine/result.ts';
import { groupFailures } from '../../lab/engine/summary.ts';
import { type Fork, forkCluster } from '../../lab/fork/fork.ts';
import { type RunSummary, scenarioOutcome, summaryOf } from '../../lab/reports/build.ts';
import { type FailureReport, hasFailed, pluralize, type Report } from '../../lab/reports/report.ts';
import type { Outcome } from '../../lab/reports/test-error.ts';
import { UsageError } from '../errors.ts';
import { parsePointFlag } from '../point-in-time.ts';
import type { Session } from '../session.ts';
import { Progress } from '../up/progress.ts';
import { firstSeed, integerFlag, MAX_WORKERS, type RunFlags } from './flags.ts';
import { readInputs } from './inputs.ts';
import { moduleLoader } from './user-modules.ts';
import { WorkerPool } from './worker-pool.ts';

export const DEFAULT_SEEDS = 50;
const MAX_SEEDS = 100_000;
/** With user code, this many seeds run twice to find nondeterminism. */
const REPEATED_SEEDS = 3;

export interface SimFlags extends RunFlags {
  readonly seeds?: string;
  readonly workers?: string;
  readonly shrink?: boolean;
  readonly fromCluster?: boolean;
  readonly asOf?: string;
}

export async function runSeeds(session: Session, flags: SimFlags): Promise<Outcome<Report>> {
  const { io, clock } = session;
  const startedAt = clock.monotonic();
  const first = firstSeed(flags);
  const count = integerFlag('seeds', flags.seeds, 1, MAX_SEEDS) ?? (flags.seed ? 1 : DEFAULT_SEEDS);
  const workers = integerFlag('workers', flags.workers, 1, MAX_WORKERS) ?? availableParallelism();
  const { objects, scenario, gaps, warnings, explain } = await readInputs(
    session,
    { ...flags, stubs: true },
    await forkIfRequested(session, flags),
  );
  await using pool = new WorkerPool(workers, flags.module ?? [], io);
  const progress = new Progress(io.stderr, clock).step(`0/${count} seeds`);
  /** Holds only the first seed of each outcome, because whole results are large. */
  const examples = new Map<string, SimResult>();
  const outcomeOf = ({ violation }: RunSummary): string =>
    violation ? `${violation.id} ${violation.subject}` : '';
  let [done, failed] = [0, 0];
  try {
    const seeds = Array.from({ length: count }, (_, index) => first + index);
    const runs = await pool.map(seeds, async (seed, run) => {
      const type = flags.module && seed < first + REPEATED_SEEDS ? 'checkDeterminism' : 'runSeed';
      const result = await run({ type, objects, scenario, seed });
      const example = examples.get(outcomeOf(result));
      if (!example || seed < Number(example.seed)) examples.set(outcomeOf(result), result);
      await saveReplay(result, flags);
      done += 1;
      if (hasFailed(result)) failed += 1;
      progress.update(`${done}/${count} seeds, ${failed} failed`);
      return summaryOf(result);
    });
    const groups = groupFailures(runs);
    progress.update(`shrinking ${pluralize(groups.length, 'failure')}`);
    const failures = await pool.map(groups, async (group, run): Promise<FailureReport> => {
      const original = examples.get(outcomeOf(group.example))!;
      const shrunk =
        flags.shrink && original.steps.length > 0
          ? await run({ type: 'shrink', file: original.replay! })
          : undefined;
      if (shrunk?.divergence)
        runs[runs.indexOf(group.example)] = { ...group.example, divergence: shrunk.divergence };
      const example = shrunk?.violation && !shrunk.divergence ? shrunk : original;
      const removedFaults = example === shrunk ? faultCount(original) - faultCount(example) : undefined;
      const repeat = (await saveReplay(example, flags)) ?? `add --seed ${example.seed} --seeds 1`;
      return { seeds: group.seeds, example, removedFaults, repeat };
    });
    const elapsedMs = clock.monotonic() - startedAt;
    return scenarioOutcome(
      {
        scenario,
        world: 'simulation',
        elapsedMs,
        runs,
        failures,
        passingExample: examples.get(''),
        gaps,
        warnings,
      },
      flags,
    );
  } catch (error) {
    throw explain(error);
  } finally {
    progress.done();
  }
}

const faultCount = ({ steps }: SimResult): number => steps.filter(({ isFault }) => isFault).length;

async function forkIfRequested(session: Session, flags: SimFlags): Promise<Fork | undefined> {
  const asOf = parsePointFlag('--as-of', flags.asOf, session.clock.now());
  if (asOf !== undefined && !flags.fromCluster)
    throw new UsageError('--as-of requires --from-cluster', 'sim run');
  if (!flags.fromCluster) return undefined;
  const kinds = moduleLoader(flags.module ?? [])().definitions.map(({ kind }) => kind);
  const fork = await forkCluster(await session.client(), {
    asOf,
    kinds,
    namespace: session.globals.namespace,
  });
  await session.close();
  const size = `${pluralize(fork.objects.length, 'object')} and ${pluralize(fork.nodes.length, 'node')}`;
  session.warn(`Copied ${size} from cluster "${session.cluster}"`);
  return fork;
}

/** Resolves to the command that replays the file, if one was written. */
async function saveReplay(
  { replay, seed }: SimResult,
  { report, module = [] }: SimFlags,
): Promise<string | undefined> {
  if (!replay || report === undefined) return undefined;
  const path = join(report, `seed-${seed}.json`);
  await writeFile(path, `${JSON.stringify(replay, null, 2)}\n`);
  return ['troupe sim replay', shellWord(path), ...module.map((file) => `--module ${shellWord(file)}`)].join(
    ' ',
  );
}
