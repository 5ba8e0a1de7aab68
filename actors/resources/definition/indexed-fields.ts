// The fields by which the index finds users' actors, and their terms. They come from each kind's stored definition.
import { idOfKey } from '../../../messaging/identity.ts';
import { sha256 } from '../../../messaging/system/digest.ts';
import { ADDED_SCHEMAS } from '../../../migrations/store/index-terms.ts';
import { storagePlural } from '../../../schemas/custom/custom-kind.ts';
import { definitionKind, HOSTED } from '../../../schemas/custom/definition.ts';
import { orElse } from '../../../schemas/errors.ts';
import type { FieldSelector } from '../../../schemas/field-selector.ts';
import { STUCK_TERM, type View } from '../../runtime/index.ts';

export interface IndexedFields {
  readonly byPlural: Map<string, readonly string[]>;
  /** A digest of each kind's fields. A change replaces the object. */
  schemas: Readonly<Record<string, string>>;
}

const ofViews = new WeakMap<View, IndexedFields>();

export function indexedFields(view: View): IndexedFields {
  if (ofViews.has(view)) return ofViews.get(view)!;
  const indexed: IndexedFields = { byPlural: new Map(), schemas: ADDED_SCHEMAS };
  ofViews.set(view, indexed);
  view.onEach([definitionKind.plural], ({ key, now }) => {
    const plural = storagePlural(idOfKey(key).name);
    const { metadata, spec } = now?.record.object ?? {};
    // Any client can write a record.
    const fields = orElse([], () =>
      (metadata?.annotations?.[HOSTED] ? spec!.versions : [])
        .flatMap(({ selectableFields }) => selectableFields ?? [])
        .map(({ jsonPath }) => jsonPath.slice(1))
        .sort(),
    );
    const { [plural]: _former, ...schemas } = indexed.schemas;
    indexed.schemas = schemas;
    indexed.byPlural.delete(plural);
    if (fields.length === 0) return;
    indexed.byPlural.set(plural, fields);
    indexed.schemas = { ...schemas, [plural]: sha256(JSON.stringify(fields)).slice(0, 8) };
  });
  return indexed;
}

/** A digest, so that users' values appear in no key or header. */
export function fieldTerm(plural: string, field: string, value: string): string {
  return `f${sha256(JSON.stringify([plural, field, value])).slice(0, 16)}`;
}

/** The terms that every match of the selector has. */
export function selectedTerms(view: View, plural: string, selector: FieldSelector): string[] {
  const fields = indexedFields(view).byPlural.get(plural);
  return selector.flatMap(({ field, equal, value }) => {
    if (field === 'stuck') return value === String(equal) ? STUCK_TERM : [];
    return equal && fields?.includes(field) ? fieldTerm(plural, field, value) : [];
  });
}
