// The causes that keep a user's actor from proceeding, as its record stores them, and the condition that shows them.
// Pure.

import { STUCK } from '../../../schemas/custom/stuck.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import type { ActorRecord, StuckCause, StuckSource } from '../../runtime/index.ts';
import { messageOf } from './stored-machine.ts';

/** Work that fails, or has no result, for this long makes its actor stuck. */
export const STUCK_AFTER_MS = 5 * 60_000;

/** The event with which an operator repeats failed work. */
export const RETRY = 'actor.retry';

const MAX_MESSAGE_LENGTH = 512;
const MAX_STACK_LENGTH = 2_048;
const MAX_FRAMES = 10;

/** Sets the causes. The condition shows the failure of the machine, or else the oldest cause, or is removed. */
export function withStuck({ object, actor }: ActorRecord, causes: readonly StuckCause[]): ActorRecord {
  const stuck = causes.length > 0 ? causes : undefined;
  const failed = actor.failedMachine?.isCancelled ? undefined : actor.failedMachine;
  const message = failed && messageOf(actor.machine?.error).slice(0, MAX_MESSAGE_LENGTH);
  const shown = failed ? { ...failed, reason: 'Failed', message: message! } : causes[0];
  return { object: withCondition(object, STUCK, shown), actor: { ...actor, stuck } };
}

/** The first frames of an exception's stack, which starts with a message of any length. */
export function framesOf(thrown: unknown): string | undefined {
  const stack = (thrown as { stack?: unknown } | null | undefined)?.stack;
  if (typeof stack !== 'string') return undefined;
  const start = Math.max(0, stack.search(/^ +at /m));
  return stack
    .slice(start, start + MAX_STACK_LENGTH)
    .split('\n', MAX_FRAMES)
    .join('\n');
}

/** Sets the kernel's condition of this type to `True`. Without a cause, it removes the condition. */
export function withCondition(
  object: KubeObject,
  type: string,
  cause?: Omit<StuckCause, 'source' | 'reason'> & { readonly reason: string },
): KubeObject {
  const { conditions: given, ...fields } = (object.status ?? {}) as { conditions?: unknown };
  // The status of a user's kind has no schema, so `conditions` can be anything.
  const others = Array.isArray(given) ? given.filter((one) => one?.type !== type) : [];
  if (!cause) {
    if (!Array.isArray(given) || others.length === given.length) return object;
    return { ...object, status: others.length > 0 ? { ...fields, conditions: others } : fields };
  }
  const { reason, message, since: lastTransitionTime, stack, release, name } = cause;
  const details = { ...(stack && { stack }), ...(release && { release }), ...(name && { name }) };
  const condition = { type, status: 'True', reason, message, lastTransitionTime, ...details };
  return { ...object, status: { ...fields, conditions: [...others, condition] } };
}

/** A cause as its source describes it. */
export interface Finding extends Pick<StuckCause, 'reason' | 'name'> {
  readonly text: string;
  readonly thrown?: unknown;
}

export function noResultOf(name: string): Finding {
  return {
    reason: 'NoResult',
    name,
    text: `${name} has had no result for ${STUCK_AFTER_MS / 60_000} minutes`,
  };
}

export function causeFrom(
  source: StuckSource,
  { reason, text, thrown, name }: Finding,
  since: string,
  release: string,
): StuckCause {
  const stack = framesOf(thrown);
  const details = { ...(stack && { stack }), ...(name && { name: name.slice(0, MAX_MESSAGE_LENGTH) }) };
  return { source, since, reason, message: text.slice(0, MAX_MESSAGE_LENGTH), release, ...details };
}
