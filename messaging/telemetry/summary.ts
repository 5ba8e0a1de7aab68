// A summary names an actor of a user's kind and its work in the user's terms, as in `Order o1 place`. Spans, logs and
// timeouts have it beside the stored names, which programs may match.

import { messageLabel } from '../../schemas/custom/work-names.ts';
import { type ActorId, isCustomPlural } from '../identity.ts';

/** A sender chooses the type of an event. */
const MAX_WORK_LENGTH = 128;

/** Undefined for a built-in kind. It has the actor's name, in which control characters of the ID are escaped. */
export function summaryOf(kind: string, { plural, name }: ActorId, work?: unknown): string | undefined {
  if (!isCustomPlural(plural)) return undefined;
  const shown = typeof work === 'string' && work.slice(0, MAX_WORK_LENGTH).replace(/\p{Cc}/gu, ' ');
  return [kind, name, shown].filter(Boolean).join(' ');
}

/** An event or a timer in the user's terms, such as `place done` for the result of the work `place`. */
export function workLabel(name: string, work: string | undefined): string {
  return name.startsWith('xstate.timer.') ? 'timer' : messageLabel(name, work);
}

/** Adds the call to the message of an error. The cause of a failure ignores that addition, as it has an ID. */
export function withCall(message: string, kind: string, id: ActorId, type: unknown): string {
  const summary = summaryOf(kind, id, type);
  return summary ? `${message} (calling ${summary})` : message;
}
