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
  hasField,
  type ManagedFields,
  parseEntry,
  parseManagedFields,
  toManagedFields,
  withManagedFields,
} from './managed-fields.ts';
import { createdTree, PATH_SEPARATOR } from './parts.ts';

export const DEFAULT_MANAGER = 'troupe';
/** As in Kubernetes, the oldest updates beyond this number are merged into one entry. */
const MAX_UPDATERS = 10;
/** With more changed fields, parsing an entry is cheaper than looking each of them up in it. */
const MAX_LOOKUPS = 64;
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
  const entries = (isGiven ? after : withImpliedManager(before, kind)).metadata.managedFields;
  const changed = [...change.set.keys(), ...change.removed].map((path) => path.split(PATH_SEPARATOR));
  const others: NonNullable<ManagedFields> = [];
  let former: FieldOwner | undefined;
  for (const entry of entries ?? []) {
    const mayChange = isGiven || entry.manager === manager || changed.length > MAX_LOOKUPS;
    // Entries are stored in their normal form, so one that loses no field need not be parsed.
    if (!mayChange && !changed.some((names) => hasField(entry, names))) {
      others.push(entry);
      continue;
    }
    const owner = afterChange(parseEntry(entry, before.apiVersion), change);
    const isOwn =
      owner.manager === manager && owner.operation === 'Update' && owner.subresource === subresource;
    if (isOwn && !former) former = owner;
    else others.push(...(toManagedFields([owner]) ?? []));
  }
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
  const all = others.concat(toManagedFields([own]) ?? []);
  if (all.length <= MAX_UPDATERS) return all.length > 0 ? all : undefined;
  return toManagedFields(capUpdateManagers(all.map((entry) => parseEntry(entry, before.apiVersion))));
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
