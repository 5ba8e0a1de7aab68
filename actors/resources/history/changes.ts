// Describes the entries of one key as changes. The cause is derived from fields that a record already has (its request,
// fences and deadlines), so history adds only the username to a write. `applied` is the ID of the commit's message, and
// `createdBy` that of the message that created the object.

import type { ChangeCause, ObjectChange } from '../../../messaging/history.ts';
import { idOfKey } from '../../../messaging/identity.ts';
import type { Bucket, Entry } from '../../../messaging/ports.ts';
import { preciseTimestamp } from '../../../schemas/time.ts';
import { finishedWorkName, purposeOfTimer, runningCallOf } from '../../machines/index.ts';
import {
  type ActorRecord,
  decodeTombstone,
  inNewestVersion,
  recordIn,
  upgradable,
} from '../../runtime/index.ts';
import type { ActorDefinition } from '../definition/definition.ts';
import { committedCall } from './committed-calls.ts';
import { boundedDiff, diffOf } from './diff.ts';

/** True for a version that only stores the outcome of a request which changed nothing. */
export function isOutcomeOnly(entry: Entry): boolean {
  const state = entry.operation === 'put' ? recordIn(entry)?.actor : decodeTombstone(entry.value);
  return state?.outcomes?.current?.isOutcomeOnly === true;
}

export function isCreation(record: ActorRecord | undefined): boolean {
  return record !== undefined && record.actor.createdBy === record.actor.applied;
}

/** `diffBytes` limits the total size of the diffs; 0 omits them. */
export async function changesOf(
  bucket: Bucket,
  entries: readonly Entry[],
  diffBytes: number,
  definition?: ActorDefinition,
): Promise<ObjectChange[]> {
  const changes: ObjectChange[] = [];
  let before: ActorRecord | undefined;
  for (const entry of entries) {
    const stored = await upgradable(bucket, entry.key, recordIn(entry), definition);
    const after = stored && inNewestVersion(stored, definition, entry.key);
    const diff = before && after && diffBytes > 0 && diffOf(before.object, after.object);
    const cause: ChangeCause = after ? causeOf(before, after, entry) : deletionCause(entry);
    const isKnown = after && (before || isCreation(after));
    const call = isKnown && committedCall(idOfKey(entry.key), before, after, diffBytes / entries.length / 4);
    changes.push({
      type: after ? (isCreation(after) ? 'ADDED' : 'MODIFIED') : 'DELETED',
      revision: String(entry.revision),
      time: preciseTimestamp(entry.createdAt),
      uid: (after ?? before)?.object.metadata.uid,
      cause: { ...cause, user: after ? after.actor.user : entry.deletedBy, ...(after && failureIn(after)) },
      state: { from: before?.actor.value, to: after?.actor.value },
      ...(diff && boundedDiff(diff, diffBytes / entries.length)),
      ...(call && { call }),
    });
    before = after;
  }
  return changes;
}

function failureIn({ actor }: ActorRecord): Pick<ChangeCause, 'failure'> {
  if (!actor.failure) return {};
  const { id, ...failure } = actor.failure;
  return id === actor.applied ? { failure } : {};
}

function deletionCause({ value }: Entry): ChangeCause {
  return decodeTombstone(value).isForced ? { type: 'delete', name: 'force' } : { type: 'delete' };
}

function causeOf(
  before: ActorRecord | undefined,
  after: ActorRecord,
  { key, createdAt }: Entry,
): ChangeCause {
  const { applied: id, outcomes, fences = {}, deadlines, quarantine, storedAt = createdAt } = after.actor;
  const from = Object.keys(fences).find((sender) => fences[sender] !== before?.actor.fences?.[sender]);
  const name = after.actor.event?.id === id ? after.actor.event.type : undefined;
  if (isCreation(after)) return { type: 'create', id, from, name };
  // The outcome of the commit's own call is also among the others.
  const own = ['', id, name?.startsWith('xstate.') && runningCallOf(before)?.request?.id];
  if (name !== undefined)
    return {
      type: 'message',
      id,
      from,
      name,
      work: before && finishedWorkName(before, after, name),
      others: outcomes?.current?.others?.filter((other) => !own.includes(other.id)).length || undefined,
    };
  if (!before) return { type: 'unknown', id };
  if (quarantine && !before.actor.quarantine) return { type: 'quarantine', id, name: quarantine.event };
  if (outcomes?.current) {
    const isDelete = after.object.metadata.deletionTimestamp !== before.object.metadata.deletionTimestamp;
    return { type: isDelete ? 'delete' : 'update', id, from };
  }
  const fired = Object.entries(before.actor.deadlines).find(
    ([name, at]) => at <= storedAt && deadlines[name] !== at,
  );
  if (!fired || from) return { type: 'message', id, from };
  const work = purposeOfTimer(before, fired[0], idOfKey(key))?.label;
  return { type: 'timer', id, name: fired[0].replace(/^xstate\.after\./, ''), work };
}
