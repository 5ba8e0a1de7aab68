// Computes the fields that a manager can own, and the fields that a write changes.
import type { Kind } from '../../../../schemas/kinds.ts';
import { type KubeObject, LAST_APPLIED } from '../../../../schemas/object.ts';
import { descriptionOf } from '../../../../schemas/patch/strategy.ts';
import { sameJson } from '../../../../schemas/same-json.ts';
import type { Owner } from './managed-fields.ts';
import { BETWEEN, type Fields, fieldsOf } from './parts.ts';

export interface Scope {
  readonly kind: Kind;
  readonly subresource?: string;
}

export interface Writer extends Scope {
  readonly manager: string;
  /** RFC 3339. */
  readonly now: string;
}

export interface Change {
  /** Fields that are new or have a different value. */
  readonly set: Fields;
  readonly gone: ReadonlySet<string>;
  readonly isNone: boolean;
}

export const METADATA_PATH = 'f:metadata';
export const LAST_APPLIED_PATH = [METADATA_PATH, 'f:annotations', `f:${LAST_APPLIED}`].join(BETWEEN);

/** The part of the object that a write to this subresource can own. */
export function ownable(object: KubeObject, { kind, subresource }: Scope): Record<string, unknown> {
  const {
    apiVersion: _version,
    kind: _kind,
    metadata,
    status,
    ...part
  } = object as KubeObject & Record<string, unknown>;
  if (subresource === 'status') return { status };
  const { annotations, finalizers, generateName, labels, ownerReferences } = metadata;
  part.metadata = { annotations, finalizers, generateName, labels, ownerReferences };
  if (kind.status === 'inline') part.status = status;
  return part;
}

/** Also includes the fields that only contain other fields. */
export function ownableFields(object: KubeObject, scope: Scope): Fields {
  return fieldsOf(ownable(object, scope), descriptionOf(scope.kind), true);
}

export function changeOf(before: KubeObject, after: KubeObject, scope: Scope): Change {
  const [old, fresh] = [ownableFields(before, scope), ownableFields(after, scope)];
  const set = new Map([...fresh].filter(([path, value]) => !sameJson(old.get(path), value)));
  const gone = new Set([...old.keys()].filter((path) => !fresh.has(path)));
  return { set, gone, isNone: set.size + gone.size === 0 };
}

/** A manager loses the fields that another one changes or removes. */
export function afterChange(owner: Owner, { set, gone }: Omit<Change, 'isNone'>): Owner {
  return { ...owner, paths: new Set([...owner.paths].filter((path) => !set.has(path) && !gone.has(path))) };
}
