// Calls a function that normally runs when its state is entered. The event that entered the state is not stored.

import type { AnyStateNode } from 'xstate';
import { messageOf } from '../record/stored-machine.ts';
import { UpgradeNeeded } from '../xstate/declarations.ts';
import type { Member } from '../xstate/snapshots.ts';
import { noteDataUse } from './data-use.ts';

function refuse(): never {
  throw new Error('it reads the event that entered the state');
}

const NO_EVENT: object = new Proxy({}, { get: refuse, ownKeys: refuse });

/** Throws `UpgradeNeeded`, in which `what` names the value. */
export function evaluate(
  given: unknown,
  { actor }: Member,
  node: AnyStateNode,
  what: string,
  event = NO_EVENT,
): unknown {
  if (typeof given !== 'function') return given;
  noteDataUse();
  try {
    return given({ context: actor.getSnapshot().context, event, self: actor });
  } catch (error) {
    const fix =
      'compute it from the context, or append a renameStates() to `upgrades` that moves the actors out';
    throw new UpgradeNeeded(
      `${what} of the state ${node.id} cannot be computed (${messageOf(error)}); ${fix}`,
    );
  }
}
