// The work that keeps an actor from expiring, because a deletion would lose it. Pure.

import type { ActorRecord } from '../../runtime/index.ts';
import type { DurableDefinition } from '../definition/definition.ts';
import { hasFailed } from '../record/stored-machine.ts';
import { AFTER } from '../upgrades/former-machine.ts';
import { isPromiseLogic } from '../xstate/internals.ts';
import { isRetryMachine } from '../xstate/invoke-identity.ts';

/**
 * True for a failed machine, an `after`, a delayed send or raise, a named timer, and a handler or a promise that has
 * no result yet. A schedule and a callback do not count, since they can go on for ever.
 */
export function hasUnfinishedWork(record: ActorRecord, { handlers, stepper }: DurableDefinition): boolean {
  const { machine, deferred, deadlines } = record.actor;
  if (machine?.status) return hasFailed(record);
  if (handlers && deferred?.length) return true;
  if (Object.keys(machine?.timers ?? {}).length > 0) return true;
  // An `after` of the root machine is stored only as a deadline.
  if (Object.keys(deadlines).some((id) => id.startsWith(AFTER))) return true;
  return Object.entries(machine?.actors ?? {}).some(([ref, { isInvocation, status }]) => {
    const logic = stepper.charts.logicOf(machine, Number(ref));
    return isInvocation ? logic && isPromiseLogic(logic) : !status && isRetryMachine(logic);
  });
}
