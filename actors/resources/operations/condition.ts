// The condition of a request from a bulk operation or a redelivery. It is checked on the record that the request's
// commit replaces, so no other write can come between the check and the change. Pure.

import type { Entry } from '../../../messaging/ports.ts';
import { asciiJson } from '../../../messaging/user-header.ts';
import { checkedOptions } from '../../../messaging/verb-options.ts';
import { failureOfActor } from '../../../schemas/custom/failures.ts';
import { hasCode, orElse, TroupeError } from '../../../schemas/errors.ts';
import type { Kind } from '../../../schemas/kind.ts';
import { orThrow } from '../../../schemas/or-throw.ts';
import {
  type FieldSelector,
  matches,
  matchesFields,
  parseFieldSelector,
  parseSelector,
} from '../../../schemas/selector.ts';
import {
  deferralError,
  hasOption,
  IS_OLDEST,
  isUserEvent,
  RECALL,
  runningCallOf,
} from '../../machines/index.ts';
import {
  type ActorMessage,
  type ActorRecord,
  DELETE,
  type LoadedRecord,
  recordIn,
} from '../../runtime/index.ts';

/** The actor must exist, and match all that is given. */
export interface Condition {
  readonly uid?: string;
  readonly labelSelector?: string;
  readonly fieldSelector?: string;
  /** The cause of its own failure. */
  readonly cause?: string;
  /** The record of this revision is known to match. A list can select it by what its next upgrade will store. */
  readonly revision?: number;
}

type Conditional = Pick<ActorMessage, 'options'>;

const FIELDS: readonly (keyof Condition)[] = ['uid', 'labelSelector', 'fieldSelector', 'cause', 'revision'];
/** They tell whether a handler runs. */
const PHASE_FIELDS = ['state', 'status.phase'];

/** The value of the header, and of a message's option `condition`. */
export function conditionText(condition: Condition): string {
  return asciiJson(condition);
}

/** Errors: `BAD_REQUEST`. */
export function conditionOf({ options }: Conditional): Condition | undefined {
  const text = options?.condition;
  if (text === undefined) return undefined;
  return checkedOptions(
    'condition',
    orElse(text, () => JSON.parse(String(text))),
    FIELDS,
  );
}

export function isUnmet(error: unknown): boolean {
  return hasCode(error, 'CONFLICT') && error.details.unmet === true;
}

/** For a host that writes the record itself. Errors: `CONFLICT` for which {@link isUnmet} is true; `BAD_REQUEST`. */
export function checkStored(kind: Kind, message: Conditional, entry: Entry | undefined): void {
  const condition = conditionOf(message);
  if (!condition || (entry && entry.revision === condition.revision)) return;
  const record = entry && recordIn(entry);
  check(condition, fieldsOf(kind, condition), record && { record, revision: entry.revision });
}

/**
 * For the actor's owner. Work that the actor has accepted earlier can change the selected fields, so an event or a
 * deletion waits behind it, as an `ask` does. Errors: those of {@link checkStored}, and a deferral.
 */
export function checkInTurn(kind: Kind, message: ActorMessage, current: LoadedRecord | undefined): void {
  const condition = conditionOf(message)!;
  const fields = fieldsOf(kind, condition);
  const record = check(condition, fields, current);
  const { type } = message.event;
  const { stuck, deadlines } = record.actor;
  if (type !== DELETE && !isUserEvent(message)) return;
  if (fields.every(({ field }) => field.startsWith('metadata.'))) return;
  const running = kind.functions && runningCallOf(record);
  if (!running) {
    if (RECALL in deadlines && !stuck && !hasOption(message, IS_OLDEST)) throw deferralError(type);
    return;
  }
  // The selector asks for an actor whose handler runs.
  if (fields.some(({ field }) => PHASE_FIELDS.includes(field))) return;
  if (!stuck?.some(({ source }) => 'ref' in source)) throw deferralError(type);
  if (type !== DELETE)
    throw new TroupeError('CONFLICT', `its handler "${running.type}" is stuck, so "${type}" gets no turn`);
}

function fieldsOf(kind: Kind, { fieldSelector }: Condition): FieldSelector {
  return fieldSelector ? orThrow(parseFieldSelector(fieldSelector, kind)) : [];
}

function check(condition: Condition, fields: FieldSelector, current: LoadedRecord | undefined): ActorRecord {
  if (current && isMet(condition, fields, current)) return current.record;
  throw new TroupeError('CONFLICT', 'the actor is gone, or no longer matches', { details: { unmet: true } });
}

function isMet(condition: Condition, fields: FieldSelector, { record, revision }: LoadedRecord): boolean {
  const { uid, labelSelector, cause } = condition;
  const { object, actor } = record;
  if (uid !== undefined && uid !== object.metadata.uid) return false;
  // A late timer is a cause that the object does not show.
  if (cause && revision !== condition.revision && failureOfActor(object)?.cause !== cause) return false;
  if (labelSelector && !matches(orThrow(parseSelector(labelSelector)), object.metadata.labels ?? {}))
    return false;
  return matchesFields(fields, object, actor.release?.state ?? actor.value, actor.version ?? 1);
}
