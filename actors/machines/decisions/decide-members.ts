// Stores a member in the commit of its `joined`, and removes it in that of its `left`. So for each caller the two
// events alternate, however often they are sent. Pure.
import { TroupeError } from '../../../schemas/errors.ts';
import { notFound } from '../../../schemas/qualified-resource.ts';
import type { Decision } from '../../runtime/index.ts';
import { hasFailed, outboxOf, withOutbox } from '../record/stored-machine.ts';
import { isPresenceEvent, memberChangeOf, membersOf } from '../record/stored-members.ts';
import type { DurableTurn } from './turn.ts';

/** For an event from a sender or from presence. Errors: `FORBIDDEN`, `NOT_FOUND`, `CONFLICT`. */
export function isKnownMemberChange({ message, before, definition, actor }: DurableTurn): boolean {
  const { type } = message.event;
  if (!isPresenceEvent(definition, type)) return false;
  const change = memberChangeOf(message);
  if (!change) throw new TroupeError('FORBIDDEN', `"${type}" reports presence, so only Troupe may send it`);
  if (!before || (change.uid && change.uid !== before.object.metadata.uid)) throw notFound(actor.id);
  // A repair continues the machine, which must not have missed the change.
  if (hasFailed(before)) throw new TroupeError('CONFLICT', 'an error has stopped the machine');
  return (membersOf(before) ?? []).includes(change.caller) === (change.type === 'joined');
}

export function withMembers(decision: Decision, { message }: DurableTurn): Decision {
  const { record, outcome } = decision;
  const change = memberChangeOf(message);
  // The commit of a mutation that has thrown stores only its failure.
  if (!record || !change || (outcome && 'error' in outcome)) return decision;
  const members = membersOf(record)?.filter((one) => one !== change.caller) ?? [];
  if (change.type === 'joined') members.push(change.caller);
  const outbox = { sequence: 0, ...outboxOf(record), members: members.length > 0 ? members : undefined };
  return { ...decision, record: withOutbox(record, outbox) };
}
