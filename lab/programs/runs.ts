// Schedules the runs of a user's program, one for each fault.
import { inParallel } from '../../messaging/parallel.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { refuse } from '../../schemas/options.ts';

export type Outcome = 'passed' | 'failed' | 'not-reached' | 'timed-out';

/** An exit that no fault caused. */
export interface UnexpectedExit {
  /** Such as `exited with code 1`. */
  readonly ending: string;
  /** The end of what the process printed. */
  readonly output: string;
}

/** The runs without faults leave nothing to test. That ends the test with a gap. Its first line says what to change. */
export class NothingToTest extends TroupeError {
  constructor(message: string) {
    super('SETUP', message);
  }
}

/** How often a run is made at most while it does not reach its fault. The program's own timing can move a step. */
export const MAX_ATTEMPTS_TO_REACH = 3;

type Waits = Record<'idleMs' | 'settleMs' | 'timeoutMs', number>;

/** Errors: `BAD_REQUEST` if there is no command, or the waits contradict each other. */
export function withDefaults<Options extends { command: readonly string[] }, Defaults extends Waits>(
  options: Options,
  defaults: Defaults,
): Options & Defaults {
  if (!options.command?.[0]) refuse('options.command', 'must name a program');
  const given = Object.entries(options).filter(([, value]) => value !== undefined);
  const settings = { ...options, ...defaults, ...Object.fromEntries(given) };
  if (settings.settleMs < settings.idleMs) refuse('options.settleMs', 'must not be less than the idle time');
  if (settings.timeoutMs <= settings.settleMs) refuse('options.timeoutMs', 'must exceed the settle time');
  return settings;
}

/** The gap of each entry of `only` that selects none of `faults`. */
export function unselectedTexts(
  only: readonly string[],
  faults: readonly { readonly id: string; readonly type: string }[],
): string[] {
  return only
    .filter((one) => !faults.some(({ id, type }) => one === id || one === type))
    .map(
      (one) => `no fault ${one} applies to this test; remove it from --only, or add input that it can hit`,
    );
}

/** After an error, cancels the other runs and waits until they have cleaned up. */
export async function runAll<T, R, Settings extends { parallel: number; signal?: AbortSignal }>(
  items: readonly T[],
  settings: Settings,
  work: (item: T, settings: Settings) => Promise<R>,
): Promise<R[]> {
  const failed = new AbortController();
  const signal = AbortSignal.any([failed.signal, ...(settings.signal ? [settings.signal] : [])]);
  const results: R[] = [];
  await inParallel(items, settings.parallel, async (item, index) => {
    try {
      if (!signal.aborted) results[index] = await work(item, { ...settings, signal });
    } catch (error) {
      failed.abort(error);
    }
  });
  signal.throwIfAborted();
  return results;
}
