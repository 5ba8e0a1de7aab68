// Reports a call that has failed while no caller waited for it: in the log, as an Event and as a dead letter.

import type { AnyEventObject } from 'xstate';
import type { TroupeError } from '../../../schemas/errors.ts';
import type { LoadedRecord } from '../../runtime/index.ts';
import type { DurableOwner } from '../definition/definition.ts';
import { originOfSender, storeInBackground } from '../failures/dead-letters.ts';

/** The effect whose parameters are a {@link FailedCall}. */
export const CALL_FAILED = 'troupe.callFailed';

export interface FailedCall {
  readonly id: string;
  readonly from: string | undefined;
  readonly event: AnyEventObject;
  readonly error: TroupeError;
}

/** It follows the commit, because a call whose failure is not stored runs again, and may then succeed. */
export function reportFailedCall(
  { actor, host }: DurableOwner,
  { id, from, event, error }: FailedCall,
  { record }: LoadedRecord,
): void {
  const details = { reason: 'ActionFailed', message: `the handler "${event.type}" failed: ${error.message}` };
  host.world.trace.log('warn', 'machine error', { key: actor.key, ...details });
  host.recordEvent(record.object, { type: 'Warning', ...details });
  actor.deadLetter(actor.id, { event, id, from }, error);
  const letter = { id: `${actor.key} ${id}`, origin: originOfSender(from), event, error };
  void storeInBackground(host, { ...letter, owner: actor.id, to: actor.id }).finally(actor.begin());
}
