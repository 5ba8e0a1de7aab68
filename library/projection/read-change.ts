// Reads the current state of a changed actor. Only current values are delivered, so a repeated delivery is never older.
import { asDurable, isOutdated, upgradeStep } from '../../actors/machines/index.ts';
import { type ActorDefinition, withStoredParts } from '../../actors/resources/index.ts';
import {
  type ActorRecord,
  lacksInputs,
  objectRevisionOf,
  recordIn,
  upgradeRecord,
  withInputs,
} from '../../actors/runtime/index.ts';
import { positionOf } from '../../messaging/copies.ts';
import { idOfKey } from '../../messaging/identity.ts';
import type { Bucket } from '../../messaging/ports.ts';
import { idOf } from '../../schemas/custom/actor-name.ts';
import { plainJson } from '../../schemas/custom/tagged-values.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { sameJson } from '../../schemas/json.ts';
import type { ChangedActor } from './changed-actors.ts';
import type { ActorChange } from './types.ts';

export interface ReadChange {
  readonly change: ActorChange;
  /** The digest of the release that has stored the actor, if this one shows another state value or status. */
  readonly converted?: string | undefined;
}

/** Errors: `UNAVAILABLE` if the store lags, or a newer release has stored the actor. */
export async function readChange(
  bucket: Bucket,
  definition: ActorDefinition,
  { key, last }: Pick<ChangedActor, 'key' | 'last'>,
  sequence: number,
  nowMs: number,
): Promise<ReadChange> {
  // A missing key has no revision by which to tell that a former leader has answered.
  const entry = (await bucket.get(key)) ?? (await bucket.get(key, { confirmed: true }));
  const revision = entry?.revision ?? last;
  if (entry && positionOf(entry) < last)
    throw new TroupeError('UNAVAILABLE', `the store lacks revision ${last} of "${key}"`);
  const { namespace, name } = idOfKey(key);
  const change = { id: idOf({ metadata: { name } }), namespace, revision, sequence };
  const stored = entry && recordIn(entry);
  if (!stored) return { change: { ...change, deleted: true } };
  const whole = lacksInputs(stored, definition) ? await withInputs(bucket, key, stored) : stored;
  const { object, isSame, ...state } = upgradedState(definition, key, whole, nowMs);
  const resourceVersion = String(objectRevisionOf({ record: stored, revision }));
  const metadata = { ...object.metadata, resourceVersion };
  return {
    change: { ...change, deleted: false, ...state, object: { ...object, metadata } },
    converted: isSame ? undefined : stored.actor.release?.digest,
  };
}

/** An actor that this release cannot read has the `Stuck` condition, and is delivered as it is stored. */
function upgradedState(given: ActorDefinition, key: string, stored: ActorRecord, nowMs: number) {
  const definition = asDurable(given);
  const { layout, handlers } = definition;
  let record = stored;
  let state = layout.stateOf(stored);
  let { object } = stored;
  try {
    record = upgradeRecord(stored, definition, key);
    if (isOutdated(record, definition)) {
      state = upgradeStep(record, definition, nowMs);
      const status = definition.status!({ ...state, object: record.object });
      object = {
        ...record.object,
        status: withStoredParts(plainJson(status ?? {}) as Record<string, unknown>, stored),
      };
    } else {
      state = layout.stateOf(record);
      object = record.object;
    }
  } catch (error) {
    if (record === stored && error instanceof TroupeError && error.code === 'UNAVAILABLE') throw error;
  }
  const isSame =
    stored.actor.release?.digest === definition.release() ||
    (sameJson(state.value, stored.actor.value) && sameJson(object.status ?? {}, stored.object.status ?? {}));
  if (handlers) return { object, isSame, state: object.status?.state };
  return { object, isSame, state: state.value, context: plainJson(layout.readContext(state.context)) };
}
