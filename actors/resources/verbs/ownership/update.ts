// Records in `managedFields` the writes that are not server-side applies.
//
// Troupe's controllers and clients that name no field manager write as `troupe`. An object that has no other manager
// stores no `managedFields`, because they follow from the object. That keeps them out of a pod's writes.
import type { Kind } from '../../../../schemas/kinds.ts';
import { type KubeObject, LAST_APPLIED } from '../../../../schemas/object.ts';
import { descriptionOf } from '../../../../schemas/patch/strategy.ts';
import { afterChange, diffFields, type FieldWriter, LAST_APPLIED_PATH, ownablePart } from './changes.ts';
import {
  type FieldOwner,
  type ManagedFields,
  parseManagedFields,
  toManagedFields,
  withManagedFields,
} from './managed-fields.ts';
import { createdTree } from './parts.ts';

export const DEFAULT_MANAGER = 'troupe';
/** As in Kubernetes, the oldest updates beyond this number are merged into one entry. */
const MAX_UPDATERS = 10;
const OLDEST_UPDATES_MANAGER = 'ancient-changes';

/** The object with its `managedFields`, whether they are stored or implied. */
export function withImpliedManager(object: KubeObject, kind: Kind): KubeObject {
  const { managedFields, creationTimestamp: now } = object.metadata;
  if (managedFields || now === undefined) return object;
  return withManagedFields(object, singleManagerFields(object, { kind, manager: DEFAULT_MANAGER, now }));
}

export function managedAfterCreate(object: KubeObject, writer: FieldWriter): ManagedFields {
  return writer.manager === DEFAULT_MANAGER ? undefined : singleManagerFields(object, writer);
}

function singleManagerFields(object: KubeObject, writer: FieldWriter): ManagedFields {
  const { kind, manager, now: time } = writer;
  const fieldsV1 = createdTree(ownablePart(object, writer), descriptionOf(kind));
  // `kubectl apply --server-side` takes over all fields of this annotation's manager, and removes those that its
  // manifest lacks. `troupe` also owns fields such as a pod's nodeName.
  if (manager === DEFAULT_MANAGER) delete fieldsV1['f:metadata']?.['f:annotations']?.[`f:${LAST_APPLIED}`];
  if (Object.keys(fieldsV1).length === 0) return undefined;
  return [
    { manager, operation: 'Update', apiVersion: kind.apiVersion, time, fieldsType: 'FieldsV1', fieldsV1 },
  ];
}

/** `after` can have `managedFields` of its own, which replace the stored ones. `[{}]` clears them. */
export function managedAfterUpdate(
  before: KubeObject,
  after: KubeObject,
  writer: FieldWriter,
): ManagedFields {
  const { kind, manager, now, subresource } = writer;
  const stored = before.metadata.managedFields;
  const sent = after.metadata.managedFields ?? [];
  const isGiven = !subresource && sent.some((entry) => stored || entry.manager !== DEFAULT_MANAGER);
  if (!isGiven && !stored && manager === DEFAULT_MANAGER) return undefined;
  const change = diffFields(before, after, writer);
  if (change.isEmpty) return isGiven ? toManagedFields(parseManagedFields(after)) : stored;
  const owners = parseManagedFields(isGiven ? after : withImpliedManager(before, kind)).map((owner) =>
    afterChange(owner, change),
  );
  const former = owners.find(
    (owner) => owner.manager === manager && owner.operation === 'Update' && owner.subresource === subresource,
  );
  const paths = new Set([...(former?.paths ?? []), ...change.set.keys()]);
  if (manager === DEFAULT_MANAGER) paths.delete(LAST_APPLIED_PATH);
  const own: FieldOwner = {
    manager,
    operation: 'Update',
    apiVersion: kind.apiVersion,
    time: now,
    subresource,
    paths,
  };
  return toManagedFields(capUpdateManagers([...owners.filter((owner) => owner !== former), own]));
}

/** `owners` are in the order of their last write. */
function capUpdateManagers(owners: readonly FieldOwner[]): readonly FieldOwner[] {
  const updaters = owners.filter(({ operation, paths }) => operation === 'Update' && paths.size > 0);
  if (updaters.length <= MAX_UPDATERS) return owners;
  const old = updaters.filter(
    ({ manager }, index) => manager === OLDEST_UPDATES_MANAGER || index <= updaters.length - MAX_UPDATERS,
  );
  const paths = new Set(old.flatMap((owner) => [...owner.paths]));
  const ancient = { ...old.at(-1)!, manager: OLDEST_UPDATES_MANAGER, subresource: undefined, paths };
  return [ancient, ...owners.filter((owner) => !old.includes(owner))];
}
