// The record of a quarantined actor.
import { timestamp } from '../../../schemas/time.ts';
import type { ActorMessage } from '../../runtime/activation/mailbox.ts';
import type { ActorRecord } from '../../runtime/store/record.ts';

/** Marks a record as quarantined. It keeps the state, and stores the reason in the actor and as a condition. */
export function withQuarantine(
  record: ActorRecord,
  failed: ActorMessage,
  message: string,
  nowMs: number,
): ActorRecord {
  const since = timestamp(nowMs);
  const status = (record.object.status ?? {}) as { conditions?: { type: string }[] };
  const condition = {
    type: 'Quarantined',
    status: 'True',
    reason: 'StepFailed',
    message: `${failed.event.type}: ${message}`,
    lastTransitionTime: since,
  };
  const conditions = [...(status.conditions ?? []).filter(({ type }) => type !== 'Quarantined'), condition];
  return {
    object: { ...record.object, status: { ...status, conditions } },
    actor: {
      ...record.actor,
      deadlines: {},
      applied: failed.id,
      user: undefined,
      quarantine: { since, event: failed.event.type, message },
    },
  };
}
