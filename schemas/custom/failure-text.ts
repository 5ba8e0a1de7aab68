// The words in which the command and the dashboard describe a cause of failures. Pure.
import type { NamedCall } from '../dead-letter.ts';
import type { FailureCause } from './failures.ts';
import { workName } from './work-names.ts';

/** By the reason of an entry for review. */
export const REVIEW_HEADINGS: ReadonlyMap<string, string> = new Map([
  ['SkippedCall', 'skipped a call of an earlier run'],
  ['UnawaitedCall', 'did not await a call that failed'],
  ['PartlyApplied', 'stopped halfway'],
]);

/** Such as `debit of wallets "ada"`. */
export function callText({ kind, id, method }: NamedCall): string {
  return `${method} of ${kind.split('.')[0]} ${JSON.stringify(id)}`;
}

/** What a `retry` says besides its counts. */
export function retryWarnings({
  needsReview,
  callerLeft,
}: {
  readonly needsReview?: number;
  readonly callerLeft?: number;
}): string[] {
  const warnings: string[] = [];
  if (needsReview)
    warnings.push(
      `retry skips ${counted(needsReview, 'dead letter')}, which the list of failures has for review`,
    );
  if (callerLeft)
    warnings.push(
      `retry includes ${counted(callerLeft, 'call')} whose caller had left, and may have repeated it`,
    );
  return warnings;
}

/** Such as `stopped by an error in ship`. */
export function failureHeading({
  sort,
  reason,
  name: given,
  needsReview,
  callerLeft,
  omitted = 0,
}: FailureCause): string {
  const name = given && workName(given);
  switch (sort) {
    case 'failed':
      return `stopped by an error${name ? ` in ${name}` : ''}`;
    case 'failing':
      if (reason === 'NotProjected') return `refused by the projection ${given}`;
      if (reason === 'SetAside') return `set aside from the projection ${given}`;
      return `${name ?? 'work'} ${reason === 'NoResult' ? 'has no result' : 'keeps failing'}`;
    case 'stuck':
      return `stuck${name ? ` at "${name}"` : ''}, ${reason}`;
    case 'deadLetter':
      if (reason === 'Omitted') return `${omitted.toLocaleString('en')} more for review, beyond the limit`;
      if (REVIEW_HEADINGS.has(reason))
        return `${name ?? 'work'} ${REVIEW_HEADINGS.get(reason)}, and needs review`;
      if (reason === 'Refused')
        return `refusals${name ? ` of ${name}` : ''} that no sender got, which retry skips`;
      if (callerLeft && !needsReview)
        return `calls of ${name}, ${reason}, whose callers had left and may have repeated them`;
      return `dead letters${name ? ` of ${name}` : ''}, ${reason}${needsReview ? ', which retry skips' : ''}`;
    case 'overdue':
      return `overdue timers${name ? `, such as ${name}` : ''}`;
    case 'unserved':
      return 'no replica';
  }
}

/** Such as `500 actors, 1,100 messages`. */
export function impactText(count: { sort: string; actors: number; messages: number }): string {
  if (count.sort === 'unserved') return `${counted(count.actors, 'actor')} with unfinished work`;
  const messages = count.messages > 0 ? [counted(count.messages, 'message')] : [];
  return [...(count.actors > 0 ? [counted(count.actors, 'actor')] : []), ...messages].join(', ');
}

export function counted(count: number, noun: string): string {
  return `${count.toLocaleString('en')} ${noun}${count === 1 ? '' : 's'}`;
}
