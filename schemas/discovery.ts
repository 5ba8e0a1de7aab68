// Discovery: the summaries with which hosts describe the kinds that are not built into clients.

import type { JsonSchema } from './custom/json-schema.ts';
import { groupOf, type Kind } from './kind.ts';
import { type KubeObject, objectMeta } from './object.ts';
import { Shape } from './shape.ts';

/** `get` on this plural lists the kinds; with a kind's plural as the name, it adds that kind's schema. */
export const DISCOVERY = 'kinds';

const FIELDS = [
  'kind',
  'apiVersion',
  'plural',
  'resource',
  'singular',
  'listKind',
  'shortNames',
  'categories',
  'namespaced',
  'status',
  'scale',
  'printerColumns',
  'selectableFields',
  'revision',
  'storageVersion',
  'isSelectableByState',
] as const;

export type KindSummary = Pick<Kind, (typeof FIELDS)[number]> & { readonly jsonSchema?: JsonSchema };

/** In API subjects, `orders_v1_example_dev` addresses one version of a custom kind. */
export function versionedPlural(kind: Kind): string {
  if (kind.resource === undefined) return kind.plural;
  return [kind.resource, kind.apiVersion.split('/')[1], ...groupOf(kind).split('.')].join('_');
}

export function kindSummaryOf(kind: Kind): KindSummary {
  const summary = Object.fromEntries(FIELDS.map((field) => [field, kind[field]])) as unknown as KindSummary;
  return { ...summary, plural: versionedPlural(kind) };
}

const UNCHECKED = new Shape(
  'object',
  (value, _path, findings) => ({
    ...(value as object),
    metadata: objectMeta.read((value as KubeObject).metadata ?? {}, 'metadata', findings),
  }),
  () => ({}),
);

/** A Kind built from a summary. The client does not validate its objects, only hosts do. */
export function discoveredKind(summary: KindSummary): Kind {
  return { ...summary, codec: UNCHECKED };
}
