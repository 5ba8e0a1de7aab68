// What the parts of one run share.
import { inspect } from 'node:util';
import { NotJsonError } from '../../actors/machines/index.ts';
import { hasCode } from '../../schemas/errors.ts';
import type { BareEvents } from './bare-events.ts';
import type { Knowledge } from './knowledge.ts';
import type { CheckedApp } from './options.ts';
import type { Finding } from './result.ts';
import type { Choice } from './steps.ts';
import type { ExploreWorld } from './world.ts';

const MAX_VALUE_LENGTH = 100;

export interface RunScope {
  readonly app: CheckedApp;
  readonly world: ExploreWorld;
  readonly knowledge: Knowledge;
  readonly bare: BareEvents;
  /** How often `sometimes` has been true. */
  readonly surprises: number;
  /** Adds a line to the story. The function is called only if the run records one. */
  tell(line: () => string): void;
  /** Records a finding. The run ends, unless the actors can continue after it. */
  fail(finding: Finding): void;
  /** Undefined if nothing unusual happens at this moment. */
  choose(subject: string, choices: readonly Choice[]): Choice | undefined;
  /** Reports that the actors or the fakes may have changed. */
  noteChange(): void;
}

/** A user's value on one line. */
export function show(value: unknown): string {
  const text = inspect(value, { breakLength: Infinity, compact: true, depth: 3 }).replace(/\s*\n.*/s, ' …');
  return text.length > MAX_VALUE_LENGTH ? `${text.slice(0, MAX_VALUE_LENGTH)}…` : text;
}

/** True for what JavaScript throws at a mistake in a program. Other errors can be an application's way to refuse. */
export function isMistake(error: unknown): boolean {
  return ['TypeError', 'ReferenceError'].includes((error as Error | undefined)?.name ?? '');
}

export function isUnstorable(error: unknown): boolean {
  return error instanceof NotJsonError || hasCode(error, 'TOO_LARGE');
}
