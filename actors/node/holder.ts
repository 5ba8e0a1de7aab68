// Who holds a node's name: one machine at a time, counted by an epoch that only grows. A machine whose epoch is lower
// than the newest is not listened to, and does not obey orders for a higher one. Another machine gets the name once the
// former is not heard any more; while it is heard the other is refused. Pure.
import type { Held, Holder } from '../../schemas/protocols/node-holder.ts';
import type { Occurrence } from '../kernel/registry/definition.ts';

/** An answer to a claim that was refused is asked for again well within this. */
export const CONTEST_MS = 60_000;
/** Two machines that ask at once do not take the name from each other without end. */
const READY_WITHIN_MS = 10_000;

export function isHolder({ holder }: Held, { machine, boot }: Holder): boolean {
  return holder?.machine === machine && holder.boot === boot;
}

/** The holder has had its time to come to be ready, and has not. */
export function isIdle({ heldAt = 0 }: Held, at: number): boolean {
  return at - heldAt > READY_WITHIN_MS;
}

/** The same contender is not written down with each of its questions. */
export function isNewContest({ contested }: Held, { machine, boot }: Holder, at: number): boolean {
  if (contested?.machine !== machine || contested.boot !== boot) return true;
  return at - contested.at > CONTEST_MS / 2;
}

export function isContested({ contested }: Held, at: number): boolean {
  return contested !== undefined && at - contested.at <= CONTEST_MS;
}

/** Grows by time, so that it also does when the Node object is deleted and made again. */
export function heldBy({ epoch = 0 }: Held, claim: Holder, at: number): Held {
  return { holder: holderOf(claim), epoch: Math.max(epoch + 1, at), heldAt: at, contested: undefined };
}

export function contestedBy(claim: Holder, at: number): Held['contested'] {
  return { ...holderOf(claim), at };
}

function holderOf({ machine, boot, address }: Holder): Holder {
  return { machine, boot, ...(address !== undefined && { address }) };
}

/** What users are told when another machine takes the name, or the same one after it has booted. */
export function takenWords(name: string, { holder }: Held, claim: Holder): Occurrence {
  if (holder?.machine === claim.machine) {
    const message = `Node ${name} has been rebooted, boot id: ${claim.boot}`;
    return { type: 'Warning', reason: 'Rebooted', message };
  }
  const message =
    `Node ${name} was replaced by another machine${at(claim)}; the ` +
    `previous one${at(holder)} stopped sending heartbeats`;
  return { type: 'Warning', reason: 'NodeReplaced', message };
}

export function contestedWords(name: string, { holder }: Held, claim: Holder): Occurrence {
  const message =
    `another machine${at(claim)} cannot register as node ${name} while the current ` +
    `one${at(holder)} is sending heartbeats: give it another name`;
  return { type: 'Warning', reason: 'NodeNameConflict', message };
}

function at(holder: Holder | undefined): string {
  return holder?.address === undefined ? '' : ` at ${holder.address}`;
}
