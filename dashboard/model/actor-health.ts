// Sums up an actor's health: the first cause that `troupe why` names, or else what it waits for.
import { actorProblems } from '../../client/actor-problems.ts';
import type { ActorInspection } from '../../messaging/inspection.ts';
import { readableError } from '../../schemas/custom/work-names.ts';
import type { ActorFailures, Health } from './protocol.ts';

export interface ActorHealth {
  readonly tone: Health;
  readonly title: string;
  readonly detail?: string;
}

/** By reason. Every other one is failed work. */
const HEADINGS: Readonly<Record<string, ActorHealth>> = {
  Quarantined: { tone: 'bad', title: 'Quarantined' },
  Stuck: { tone: 'bad', title: 'Stuck' },
  NoHost: { tone: 'bad', title: 'Not served' },
  Cycle: { tone: 'bad', title: 'Cycle' },
  Cancelled: { tone: 'warn', title: 'Cancelled' },
  Overdue: { tone: 'warn', title: 'Overdue' },
};
const FAILED_WORK: ActorHealth = { tone: 'bad', title: 'Failed work' };

/** `letters` is undefined while the dead letters are unknown, as for a user who may not list them. */
export function healthOf(
  inspection: ActorInspection,
  letters: ActorFailures | undefined,
  nowMs: number,
  kind = 'its kind',
): ActorHealth {
  const { actor, owner, waits = [] } = inspection;
  const isPaused = waits.some(({ reason }) => reason === 'Paused');
  const problems = actorProblems({ kind, inspection, isPaused, letter: letters?.cause }, nowMs)
    .concat(letters?.cycle ?? [])
    .map(({ reason, message }) => ({ ...(HEADINGS[reason] ?? FAILED_WORK), detail: readableError(message) }));
  if (problems[0]) return problems.find(({ tone }) => tone === 'bad') ?? problems[0];
  const warn = (title: string, detail?: string): ActorHealth => ({ tone: 'warn', title, detail });
  if (isPaused) return warn('Paused', 'Its work waits until it is resumed');
  if (actor?.isRetrying || waits.some(({ reason }) => reason === 'RetryDelay'))
    return warn('Retrying', 'An attempt has failed');
  if (owner?.activation?.failures) return warn('Retrying');
  if (!letters) return { tone: 'idle', title: 'Unknown', detail: 'Its dead letters have not been read' };
  return { tone: 'good', title: 'Healthy' };
}
