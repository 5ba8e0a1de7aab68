// Invariants that users write in TypeScript.
import { stripVTControlCharacters } from 'node:util';
import { hasCode } from '../../schemas/errors.ts';
import { checkArgument, fields, must, ofType, refuse, text } from '../../schemas/options.ts';
import { parseDuration } from '../../schemas/time.ts';
import type { Check, Problem } from './check.ts';
import { ignoredResult, ignoredResultText } from './rule-result.ts';
import type { ClusterState } from './state.ts';

/**
 * Holds if it returns `true` or nothing. To fail, return `false` or a message, or throw as `expect` does. It must be
 * synchronous.
 */
export type Condition =
  | ((cluster: ClusterState) => boolean | string | undefined)
  | ((cluster: ClusterState) => void);

/** The result of {@link always} or {@link eventually}. */
export type Invariant = Check;

/** Milliseconds, or a duration such as `1m30s`. */
type Duration = number | string;

const MAX_MESSAGE_LENGTH = 1_000;

const toMs = (value: unknown): number => (typeof value === 'string' ? parseDuration(value) : value) as number;
const duration = must(
  'milliseconds or a duration such as "30s"',
  (value) => Number.isFinite(toMs(value)) && toMs(value) >= 0,
);

interface AlwaysOptions {
  /** The condition may be false for this long at a time. Default: 0. */
  maxGap?: Duration;
}

interface EventuallyOptions {
  /** The condition must hold within this time after the faults have ended. Default: `10m`. */
  within?: Duration;
}

export const ALWAYS_OPTIONS = fields<AlwaysOptions>({ maxGap: duration });
export const EVENTUALLY_OPTIONS = fields<EventuallyOptions>({ within: duration });

/**
 * The condition must hold after every change and at every second, except for gaps of up to `maxGap`.
 *
 * @example
 * always('two replicas serve', (cluster) => cluster.readyPods({ selector: 'app=shop' }).length >= 2);
 */
export function always(name: string, condition: Condition, options: AlwaysOptions = {}): Invariant {
  checkArgument(ALWAYS_OPTIONS, options, 'always: options');
  return invariantOf('always', name, condition, toMs(options.maxGap ?? 0));
}

/** The condition must hold at some time between the end of the fault phase and `within` later. Default: 10m. */
export function eventually(name: string, condition: Condition, options: EventuallyOptions = {}): Invariant {
  checkArgument(EVENTUALLY_OPTIONS, options, 'eventually: options');
  return invariantOf('eventually', name, condition, toMs(options.within ?? '10m'));
}

export function isInvariant(value: unknown): value is Invariant {
  return typeof (value as Invariant | undefined)?.problems === 'function';
}

function invariantOf(mode: Check['mode'], name: string, condition: Condition, limitMs: number): Invariant {
  checkArgument(text, name, `${mode}: name`);
  checkArgument(ofType('function'), condition, `${mode}: condition`);
  const problems: Check['problems'] = (state) => problemsOf(name, condition, state);
  return { id: name, name, mode, limitMs, isPolled: true, problems };
}

const problemOf = (message: string): Problem => ({
  subject: '',
  message: message.slice(0, MAX_MESSAGE_LENGTH),
  related: [],
});

function problemsOf(name: string, condition: Condition, state: ClusterState): Problem[] {
  let result: unknown;
  try {
    result = condition(state);
  } catch (error) {
    // An unknown kind or a malformed selector is a mistake in the invariant.
    if (hasCode(error, 'UNSUPPORTED', 'BAD_REQUEST')) refuse(`invariant "${name}"`, error.message);
    return [
      problemOf(stripVTControlCharacters(String((error as Error)?.message ?? error)).replace(/\s+/g, ' ')),
    ];
  }
  if (result === false || typeof result === 'string') return [problemOf(result || 'the condition is false')];
  if (typeof Object(result).then === 'function') {
    Promise.resolve(result).catch(() => {});
    refuse(`invariant "${name}"`, 'must synchronously return a boolean, a message or nothing');
  }
  const ignored = ignoredResult(result);
  return ignored ? [{ ...problemOf(ignoredResultText(`invariant "${name}"`, ignored)), isGap: true }] : [];
}
