// The criteria of a list or watch: namespace, labels and fields. Selectors are never ignored, because a list
// with extra objects would make a pruning client delete them.

import { keyOf, toToken } from '../../../messaging/identity.ts';
import type { Kind } from '../../../schemas/kinds.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { orThrow } from '../../../schemas/or-throw.ts';
import {
  type FieldSelector,
  matches,
  matchesFields,
  parseFieldSelector,
  parseSelector,
  type Selector,
} from '../../../schemas/selector.ts';
import type { ActorRecord } from '../../runtime/index.ts';
import type { Show } from '../upgrades/shown-records.ts';

const MAX_NAME_LENGTH = 253;

export interface ListCriteria {
  /** Empty: all namespaces. */
  readonly namespace: string;
  readonly labels: Selector | undefined;
  readonly fields: FieldSelector | undefined;
  /** The terms that apply only after a conversion webhook has converted an object to the requested version. */
  readonly convertedFields?: FieldSelector;
  /** Applies to each record before it is selected or returned. */
  readonly show?: Show | undefined;
  /** Omits the objects that were last written before this time, in epoch milliseconds. */
  readonly notBeforeMs?: number;
  /** A cache key that is equal for textually identical criteria. */
  readonly id: string;
}

/** Reads the options of a list or watch; throws BAD_REQUEST for selectors that do not parse or do not fit the kind. */
export function parseListCriteria(
  kind: Kind,
  namespace: string,
  options: Record<string, unknown>,
  name = '',
): ListCriteria {
  const { labelSelector, fieldSelector } = options;
  const terms =
    typeof fieldSelector === 'string' && fieldSelector
      ? orThrow(parseFieldSelector(fieldSelector, kind))
      : undefined;
  const convertedFields = kind.convertAll && terms?.filter(({ field }) => !field.startsWith('metadata.'));
  const fields = convertedFields ? terms?.filter((term) => !convertedFields.includes(term)) : terms;
  return {
    namespace,
    ...(convertedFields?.length && { convertedFields }),
    labels:
      typeof labelSelector === 'string' && labelSelector ? orThrow(parseSelector(labelSelector)) : undefined,
    fields: name ? [...(fields ?? []), { field: 'metadata.name', equal: true, value: name }] : fields,
    id: JSON.stringify([namespace, name, labelSelector, fieldSelector]),
  };
}

/** The key of the only object that can match, if the criteria name one. */
export function selectedKey(kind: Kind, { namespace, fields }: ListCriteria): string | undefined {
  const name = fields?.find(({ field, equal }) => equal && field === 'metadata.name')?.value;
  if (!name || name.length > MAX_NAME_LENGTH || kind.namespaced !== (namespace !== '')) return undefined;
  return keyOf({ plural: kind.plural, namespace, name });
}

export function matchesCriteria(stored: ActorRecord, { labels, fields, show }: ListCriteria): boolean {
  if (labels && !matches(labels, stored.object.metadata.labels ?? {})) return false;
  if (!fields) return true;
  const { object, actor } = show?.(stored) ?? stored;
  return matchesFields(fields, object, actor.release?.state ?? actor.value, actor.version ?? 1);
}

export function matchesConverted(object: KubeObject, { convertedFields }: ListCriteria): boolean {
  return !convertedFields || matchesFields(convertedFields, object);
}

export function isRecentEnough(
  { createdAt }: { readonly createdAt: number },
  { notBeforeMs }: ListCriteria,
): boolean {
  return notBeforeMs === undefined || createdAt >= notBeforeMs;
}

export function inNamespace(key: string, namespace: string): boolean {
  return namespace === '' || key.startsWith(`${toToken(namespace)}.`, key.indexOf('.') + 1);
}
