// Repeats runs: to reproduce a failure, to detect nondeterminism, and to shrink a failure to the faults that it needs.
import { checkArgument, described, fields, hidden, refuse } from '../../schemas/options.ts';
import type { ReplayFile, SimResult } from '../engine/result.ts';
import { isSameFailure } from '../engine/summary.ts';
import { execute, runSeed, SEED_OPTIONS, type SeedOptions } from './run.ts';
import type { UserCode } from './user-code.ts';

export type ReplayOptions = UserCode & Pick<SeedOptions, 'record'>;

const fromFile = described(hidden, (value, path, findings) =>
  findings.invalid(path, value, 'cannot be set, because the file has it'),
);

export const REPLAY_OPTIONS = fields<SeedOptions>({
  ...SEED_OPTIONS.fields,
  objects: fromFile,
  scenario: fromFile,
  seed: fromFile,
  skip: fromFile,
  snapshot: hidden,
});

/** Repeats a run. The result has a `divergence` if the trace differs. Errors: as for `runSeed`. */
export async function replay(file: ReplayFile, options: ReplayOptions = {}): Promise<SimResult> {
  const isReplay = file?.kind === 'Replay' && file.apiVersion === 'lab.troupe.dev/v1';
  if (!isReplay || typeof file.stepHashes !== 'string' || !file.requires?.kinds || !file.requires.invariants)
    refuse('replay', 'not a complete file of kind Replay in lab.troupe.dev/v1');
  checkArgument(REPLAY_OPTIONS, { ...options }, 'options');
  const { objects, scenario, seed, skip } = file;
  return (await execute({ ...options, objects, scenario, seed, skip }, file)).result;
}

/** Runs a seed twice. Returns the first result, with a `divergence` if the second run differs. */
export async function checkDeterminism(options: SeedOptions): Promise<SimResult> {
  const { result, file } = await execute(options);
  const { divergence } = (await execute(options, file)).result;
  return divergence ? { ...result, divergence } : result;
}

/**
 * Removes faults from a failed run until every remaining fault is needed for the same failure. User steps are kept,
 * since an `eventually` invariant would fail without them for another reason. A run that does not replay is returned
 * with its `divergence`.
 */
export async function shrink(file: ReplayFile, options: ReplayOptions = {}): Promise<SimResult> {
  let best = await replay(file, options);
  const { violation, divergence } = best;
  if (!violation || divergence) return best;
  const { objects, scenario, seed } = file;
  const failsWithout = async (steps: SimResult['steps']): Promise<boolean> => {
    const skip = [...best.replay!.skip, ...steps.map(({ id }) => id)];
    const result = await runSeed({ ...options, objects, scenario, seed, skip });
    if (isSameFailure(violation, result.violation)) best = result;
    return best === result;
  };
  const faults = (): SimResult['steps'] => best.steps.filter(({ isFault }) => isFault);
  const idle = faults().filter(({ hits }) => hits === 0);
  if (idle.length > 0) await failsWithout(idle);
  for (let size = Math.ceil(faults().length / 2); size > 0; ) {
    const before = best;
    for (let index = 0; index < faults().length; ) {
      if (!(await failsWithout(faults().slice(index, index + size)))) index += size;
    }
    if (size > 1 || best === before) size >>= 1;
  }
  return best;
}
