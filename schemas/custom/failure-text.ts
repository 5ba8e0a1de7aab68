// The words in which the command and the dashboard describe a cause of failures. Pure.
import type { FailureCause } from './failures.ts';
import { workName } from './work-names.ts';

/** Such as `stopped by an error in ship`. */
export function failureHeading({ sort, reason, name: given, needsReview }: FailureCause): string {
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
      if (reason === 'Refused')
        return `refusals${name ? ` of ${name}` : ''} that no sender got, which retry skips`;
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
