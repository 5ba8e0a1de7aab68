// Describes a stored timer in the user's terms, since the ID of its deadline is only a number. Pure.

import type { ActorId } from '../../../messaging/identity.ts';
import type { TimerPurpose } from '../../../messaging/inspection.ts';
import { workName } from '../../../schemas/custom/work-names.ts';
import { orElse } from '../../../schemas/errors.ts';
import type { ActorRecord } from '../../runtime/index.ts';
import { eventMessage } from '../outbox/targets.ts';
import { NAMED_TIMER } from '../record/stored-call.ts';
import { timerEventType } from '../record/stored-machine.ts';
import type { Target } from '../record/stored-outbox.ts';

/** Undefined if the ID of the deadline is its name, as for `after` and schedules. */
export function purposeOfTimer(
  { actor }: ActorRecord,
  deadline: string,
  own: ActorId,
): TimerPurpose | undefined {
  const timer = actor.machine?.timers?.[deadline];
  if (!timer) return undefined;
  const { id, to } = timer;
  const type = timerEventType(actor.machine, deadline);
  if (id?.startsWith(NAMED_TIMER)) return { label: id.slice(NAMED_TIMER.length), method: type };
  if (typeof to !== 'object') return { label: workName(type) };
  const receiver = orElse(undefined, () => eventMessage(to.address as Target, { type }, own).to);
  return { label: 'delayed send', method: type, to: receiver };
}
