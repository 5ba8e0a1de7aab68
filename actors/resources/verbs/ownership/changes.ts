// Computes the fields that a manager can own, and the fields that a write changes.

import { sameJson } from '../../../../schemas/json.ts';
import type { Kind } from '../../../../schemas/kinds.ts';
import { type KubeObject, LAST_APPLIED } from '../../../../schemas/object.ts';
import { descriptionOf } from '../../../../schemas/patch/strategy.ts';
import { statusPartOf } from '../status-writes.ts';
import type { FieldOwner } from './managed-fields.ts';
import { type FieldMap, flattenFields, PATH_SEPARATOR, withoutEqualFields } from './parts.ts';

export interface FieldScope {
  readonly kind: Kind;
  readonly subresource?: string;
}

export interface FieldWriter extends FieldScope {
  readonly manager: string;
  /** RFC 3339. */
  readonly now: string;
}

export interface FieldChanges {
  /** Fields that are new or have a different value. */
  readonly set: FieldMap;
  readonly removed: ReadonlySet<string>;
  readonly isEmpty: boolean;
}

export const METADATA_PATH = 'f:metadata';
export const LAST_APPLIED_PATH = [METADATA_PATH, 'f:annotations', `f:${LAST_APPLIED}`].join(PATH_SEPARATOR);

/** The part of the object that a write to this subresource can own. */
export function ownablePart(object: KubeObject, { kind, subresource }: FieldScope): Record<string, unknown> {
  const { apiVersion: _version, kind: _kind, metadata, status, ...part } = object;
  if (subresource === 'status') return statusPartOf(object, kind);
  const { annotations, finalizers, generateName, labels, ownerReferences } = metadata;
  part.metadata = { annotations, finalizers, generateName, labels, ownerReferences };
  if (kind.status === 'inline') part.status = status;
  return part;
}

/** Also includes the fields that only contain other fields. */
export function ownableFields(object: KubeObject, scope: FieldScope): FieldMap {
  return flattenFields(ownablePart(object, scope), descriptionOf(scope.kind), true);
}

export function diffFields(before: KubeObject, after: KubeObject, scope: FieldScope): FieldChanges {
  const schema = descriptionOf(scope.kind);
  const [oldPart, freshPart] = withoutEqualFields(
    ownablePart(before, scope),
    ownablePart(after, scope),
    schema,
  );
  const [old, fresh] = [flattenFields(oldPart, schema, true), flattenFields(freshPart, schema, true)];
  const set = new Map([...fresh].filter(([path, value]) => !sameJson(old.get(path), value)));
  const removed = new Set([...old.keys()].filter((path) => !fresh.has(path)));
  return { set, removed, isEmpty: set.size + removed.size === 0 };
}

/** A manager loses the fields that another one changes or removes. */
export function afterChange(owner: FieldOwner, { set, removed }: Omit<FieldChanges, 'isEmpty'>): FieldOwner {
  return {
    ...owner,
    paths: new Set([...owner.paths].filter((path) => !set.has(path) && !removed.has(path))),
  };
}
