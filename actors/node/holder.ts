// Tracks which computer holds a node's name. There is one holder at a time, identified by an increasing epoch. Messages
// from a computer with an older epoch are rejected, and it ignores requests for a newer one. Another computer is
// refused the name until the holder's heartbeats stop. Pure.
import type { NodeNameGrant, NodeNameHolder } from '../../schemas/protocols/node-holder.ts';
import type { EventDetails } from '../machines/index.ts';

/**
 * How long a name conflict stays in effect after the other computer's last request. It retries well within this time.
 */
export const NAME_CONFLICT_MS = 60_000;
/** Time that a new holder gets to become ready, so that two computers do not keep taking the name from each other. */
const READY_WITHIN_MS = 10_000;

export function isHolder({ holder }: NodeNameGrant, { machine, boot }: NodeNameHolder): boolean {
  return holder?.machine === machine && holder.boot === boot;
}

/** Whether the holder's time to become ready has elapsed. */
export function isIdle({ grantedAt = 0 }: NodeNameGrant, at: number): boolean {
  return at - grantedAt > READY_WITHIN_MS;
}

/** Avoids a write for every retry of the same contender. */
export function isNewContest(
  { contender }: NodeNameGrant,
  { machine, boot }: NodeNameHolder,
  at: number,
): boolean {
  if (contender?.machine !== machine || contender.boot !== boot) return true;
  return at - contender.at > NAME_CONFLICT_MS / 2;
}

/**
 * A request with the holder's machine ID comes from its next boot or from a clone. Only a clone is still refused when
 * its request is recorded again, because a former boot sends no heartbeats.
 */
export function mayBeReboot(grant: NodeNameGrant, { machine, boot }: NodeNameHolder, at: number): boolean {
  return grant.holder?.machine === machine && !(isContested(grant, at) && grant.contender?.boot === boot);
}

export function isContested({ contender }: NodeNameGrant, at: number): boolean {
  return contender !== undefined && at - contender.at <= NAME_CONFLICT_MS;
}

/** The epoch is derived from the time, so it also increases when the Node object is deleted and recreated. */
export function grantNodeName(
  { epoch = 0 }: NodeNameGrant,
  claim: NodeNameHolder,
  at: number,
): NodeNameGrant {
  return { holder: holderOf(claim), epoch: Math.max(epoch + 1, at), grantedAt: at, contender: undefined };
}

export function contestedBy(claim: NodeNameHolder, at: number): NodeNameGrant['contender'] {
  return { ...holderOf(claim), at };
}

function holderOf({ machine, boot, address }: NodeNameHolder): NodeNameHolder {
  return { machine, boot, ...(address !== undefined && { address }) };
}

/** The Event for a takeover by another computer, or by the same one after a reboot. */
export function takeoverEvent(name: string, { holder }: NodeNameGrant, claim: NodeNameHolder): EventDetails {
  if (holder?.machine === claim.machine) {
    const message = `Node ${name} has been rebooted, boot id: ${claim.boot}`;
    return { type: 'Warning', reason: 'Rebooted', message };
  }
  const message =
    `Node ${name} was replaced by another machine${at(claim)}; the ` +
    `previous one${at(holder)} stopped sending heartbeats`;
  return { type: 'Warning', reason: 'NodeReplaced', message };
}

export function nameConflictEvent(
  name: string,
  { holder }: NodeNameGrant,
  claim: NodeNameHolder,
): EventDetails {
  const remedy = holder?.machine === claim.machine ? 'another name and machine ID' : 'another name';
  const message =
    `another machine${at(claim)} cannot register as node ${name} while the current ` +
    `one${at(holder)} is sending heartbeats: give it ${remedy}`;
  return { type: 'Warning', reason: 'NodeNameConflict', message };
}

function at(holder: NodeNameHolder | undefined): string {
  return holder?.address === undefined ? '' : ` at ${holder.address}`;
}
