// Resolves the plural in an API subject to a served kind, and describes the served kinds to clients.
import { jsonSchemaOf } from '../../../schemas/custom/json-schema.ts';
import { describe } from '../../../schemas/describe.ts';
import { type KindSummary, kindSummaryOf, versionedPlural } from '../../../schemas/discovery.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { eventKind } from '../../../schemas/event.ts';
import type { Kind } from '../../../schemas/kind.ts';
import { kindOf } from '../../../schemas/kind-table.ts';
import type { Registry } from './registry.ts';

const servedIn = (registry: Registry) => [
  ...eventKind.versions!,
  ...registry.all.flatMap(({ kind }) => kind.versions ?? kind),
];

/**
 * A custom kind resolves from `orders_v1_example_dev`, `orders_example_dev`, and `orders` unless that is taken. Errors:
 * `BAD_REQUEST` when several groups have the plural.
 */
export function servedKind(registry: Registry, plural: string): Kind | undefined {
  if (plural === eventKind.plural) return eventKind;
  const exact = registry.get(plural)?.kind;
  if (exact) return exact.versions ? exact.versions[0] : exact;
  const found = servedIn(registry).filter(
    (kind) => kind.resource === plural || versionedPlural(kind) === plural,
  );
  const plurals = [...new Set(found.map((kind) => kind.plural))];
  if (plurals.length > 1)
    throw new TroupeError('BAD_REQUEST', `"${plural}" is ambiguous: use ${plurals.join(' or ')}`);
  return found[0];
}

export function unknownKind(plural: string): TroupeError {
  return new TroupeError('UNSUPPORTED', `the server doesn't have a resource type "${plural}"`);
}

/** Lists every served version of the kinds that are not built in, or only the kind `plural` with its schema. */
export function discover(registry: Registry, plural: string): { items: KindSummary[] } {
  if (plural === '')
    return {
      items: registry.all
        .flatMap(({ kind }) => kind.versions ?? kind)
        .filter((kind) => !kindOf(kind))
        .map(kindSummaryOf),
    };
  const kind = servedKind(registry, plural);
  if (!kind) return { items: [] };
  return {
    items: [{ ...kindSummaryOf(kind), jsonSchema: kind.jsonSchema ?? jsonSchemaOf(describe(kind.codec)) }],
  };
}
