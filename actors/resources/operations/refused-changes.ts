// The actors of a kind that its projections have refused: one plain record, beside the projections' positions.
//
// A projection moves past such an actor only after it is listed here, and removes it only after it has delivered it.
// Hosts read the list for `failures`, and change it for `retry`, `cancel` and `erase`.
import { positionOf } from '../../../messaging/copies.ts';
import { type ActorId, idOfKey, keyOf } from '../../../messaging/identity.ts';
import type { Bucket, ReadOptions } from '../../../messaging/ports.ts';
import { updateWithRetry } from '../../../messaging/retry.ts';
import { type FailureDetails, projectionFailure } from '../../../schemas/custom/failures.ts';
import { sameJson } from '../../../schemas/json.ts';
import {
  type ActorRecord,
  plainRecord,
  readPlainRecord,
  recordIn,
  writePlainRecord,
} from '../../runtime/index.ts';

/** The requests of a bulk operation compete for the one record. */
const MAX_ATTEMPTS = 100;
const ERASED = 'the actor was erased, and its deletion has not been delivered';

export interface RefusedChange {
  readonly projection: string;
  /** The actor's key, and the revision of its first commit that was not delivered. */
  readonly key: string;
  readonly revision: number;
  readonly message: string;
  /** RFC 3339. */
  readonly since: string;
  /** The instance that delivers it. A new one writes its own ID, so a late write of the former one fails. */
  readonly holder: string;
  /** The store's revision when `cancel` set the actor aside. */
  readonly setAsideAt?: number | undefined;
  /** A digest of the ID of the last `retry` or `cancel`. */
  readonly request?: string | undefined;
}

export interface RefusedChanges {
  readonly items: readonly RefusedChange[];
  /** Of the record, or 0. */
  readonly revision: number;
}

const listId = (plural: string): ActorId => ({ plural: 'projections', namespace: '', name: plural });

/** The record with the position of a projection. */
export const projectionId = (plural: string, name: string): ActorId => listId(`${plural}.${name}`);

export function failureOfRefusal(refusal: RefusedChange): FailureDetails {
  return projectionFailure(
    { ...refusal, isSetAside: refusal.setAsideAt !== undefined },
    idOfKey(refusal.key),
  );
}

export async function readRefusals(
  bucket: Bucket,
  plural: string,
  options?: ReadOptions,
): Promise<RefusedChanges> {
  const stored = await readPlainRecord(bucket, listId(plural), options);
  return { items: itemsIn(stored?.record), revision: stored?.revision ?? 0 };
}

/** True if a projection has refused the actor, with this cause if one is given. */
export async function isRefusedChange(bucket: Bucket, key: string, cause?: string): Promise<boolean> {
  const { items } = await readRefusals(bucket, idOfKey(key).plural);
  return items.some((one) => one.key === key && (!cause || failureOfRefusal(one).cause === cause));
}

/** `change` runs again after a conflict. Errors: its own, and those of the store. */
export function updateRefusals(
  bucket: Bucket,
  plural: string,
  change: (items: readonly RefusedChange[]) => Promise<RefusedChange[]> | RefusedChange[],
): Promise<RefusedChanges> {
  return updateWithRetry({ maxAttempts: MAX_ATTEMPTS, conflicts: ['STALE_REVISION'] }, async () => {
    const before = await readRefusals(bucket, plural, { confirmed: true });
    const items = await change(before.items);
    if (sameJson(items, before.items)) return before;
    const record = plainRecord({
      apiVersion: 'troupe.dev/v1',
      kind: 'RefusedChanges',
      metadata: { name: plural },
      status: { items },
    });
    return { items, revision: await writePlainRecord(bucket, listId(plural), record, before.revision) };
  });
}

/** An error can quote the actor's state, so its text is removed. The actor stays listed until its deletion arrives. */
export async function eraseRefusals(bucket: Bucket, key: string): Promise<void> {
  const { plural } = idOfKey(key);
  const list = keyOf(listId(plural));
  if (!(await bucket.get(list))) return;
  const isOwn = (one: RefusedChange) => one.key === key;
  const { revision } = await updateRefusals(bucket, plural, (items) =>
    items.map((one) => (isOwn(one) ? { ...one, message: ERASED } : one)),
  );
  const versions = await bucket.history(list);
  const last = versions.findLast((one) => one.revision < revision && itemsIn(recordIn(one)).some(isOwn));
  if (last) await bucket.trim(list, positionOf(last), { erase: true });
}

function itemsIn(record: ActorRecord | undefined): readonly RefusedChange[] {
  return (record?.object.status?.items as RefusedChange[] | undefined) ?? [];
}
