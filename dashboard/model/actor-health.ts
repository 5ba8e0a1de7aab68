// Sums up whether an actor has failed work, from its inspection and its dead letters.
import type { ActorInspection } from '../../messaging/inspection.ts';
import { EDITED, type FailureCause, OVERDUE_MS } from '../../schemas/custom/failures.ts';
import { readableError, workName } from '../../schemas/custom/work-names.ts';
import type { Health } from './protocol.ts';

export interface ActorHealth {
  readonly tone: Health;
  readonly title: string;
  readonly detail?: string;
}

/** `letters` is undefined while the dead letters are unknown, as for a user who may not list them. */
export function healthOf(
  { actor, owner, waits = [], refusedBy = [], isUnserved }: ActorInspection,
  letters: { readonly cause?: FailureCause } | undefined,
  nowMs: number,
): ActorHealth {
  const { quarantine, stuck, isCancelled, timers = [] } = actor ?? {};
  const bad = (title: string, detail: string): ActorHealth => ({ tone: 'bad', title, detail });
  const warn = (title: string, detail?: string): ActorHealth => ({ tone: 'warn', title, detail });
  if (quarantine)
    return bad(
      'Quarantined',
      `Since ${quarantine.since}, on ${workName(quarantine.event)}: ${quarantine.message}`,
    );
  if (stuck) return bad('Stuck', `Since ${stuck.since}, ${stuck.reason}: ${readableError(stuck.message)}`);
  if (letters?.cause) return bad('Failed work', 'It is kept as dead letters');
  if (refusedBy[0])
    return bad('Failed work', `The projection ${refusedBy[0].name} has refused it: ${refusedBy[0].message}`);
  if (isUnserved) return bad('Not served', 'Its kind has no running replica');
  if (isCancelled) return warn('Cancelled', 'An operator has given up its failed work');
  if (waits.some(({ reason }) => reason === 'Paused'))
    return warn('Paused', 'Its work waits until it is resumed');
  if (actor?.isRetrying || waits.some(({ reason }) => reason === 'RetryDelay'))
    return warn('Retrying', 'An attempt has failed');
  if (owner?.activation?.failures) return warn('Retrying');
  if (timers.some(({ name, dueMs }) => name !== EDITED && dueMs <= nowMs - OVERDUE_MS))
    return warn('Overdue', 'A timer has not fired');
  if (!letters) return { tone: 'idle', title: 'Unknown', detail: 'Its dead letters have not been read' };
  return { tone: 'good', title: 'Healthy' };
}
