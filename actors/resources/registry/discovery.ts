// Resolves the plural in an API subject to a served kind, and describes the served kinds to clients.
import { encode } from '../../../messaging/envelope.ts';
import { jsonSchemaOf } from '../../../schemas/custom/json-schema.ts';
import { describe } from '../../../schemas/describe.ts';
import { kindSummaryOf, versionedPlural } from '../../../schemas/discovery.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { eventKind } from '../../../schemas/event.ts';
import { groupBy } from '../../../schemas/group-by.ts';
import type { Kind } from '../../../schemas/kind.ts';
import { kindOf } from '../../../schemas/kind-table.ts';
import type { Registry } from './registry.ts';

interface Served {
  /** By resource and by versioned plural. */
  readonly byName: ReadonlyMap<string, readonly { readonly kind: Kind }[]>;
  /** The JSON that lists the kinds that are not built in. */
  summaries?: Uint8Array;
}

/** By `Registry.all`. */
const derived = new WeakMap<object, Served>();

const versionsIn = (registry: Registry) => registry.all.flatMap(({ kind }) => kind.versions ?? kind);

function servedIn(registry: Registry): Served {
  if (!derived.has(registry.all)) {
    const names = [...eventKind.versions!, ...versionsIn(registry)].flatMap((kind) =>
      [kind.resource, versionedPlural(kind)].flatMap((name) => (name === undefined ? [] : { name, kind })),
    );
    derived.set(registry.all, { byName: groupBy(names, ({ name }) => name) });
  }
  return derived.get(registry.all)!;
}

/**
 * A custom kind resolves from `orders_v1_example_dev`, `orders_example_dev`, and `orders` unless that is taken. Errors:
 * `BAD_REQUEST` when several groups have the plural.
 */
export function servedKind(registry: Registry, plural: string): Kind | undefined {
  if (plural === eventKind.plural) return eventKind;
  const exact = registry.get(plural)?.kind;
  if (exact) return exact.versions ? exact.versions[0] : exact;
  const found = servedIn(registry).byName.get(plural) ?? [];
  if (found.length <= 1) return found[0]?.kind;
  const plurals = [...new Set(found.map(({ kind }) => kind.plural))];
  if (plurals.length > 1)
    throw new TroupeError('BAD_REQUEST', `"${plural}" is ambiguous: use ${plurals.join(' or ')}`);
  return found[0]!.kind;
}

export function unknownKind(plural: string): TroupeError {
  return new TroupeError('UNSUPPORTED', `the server doesn't have a resource type "${plural}"`);
}

/** Lists in JSON every served version of the kinds that are not built in, or only the kind `plural` with its schema. */
export function discover(registry: Registry, plural: string): Uint8Array {
  if (plural === '') {
    const served = servedIn(registry);
    const custom = () => versionsIn(registry).filter((kind) => !kindOf(kind));
    served.summaries ??= encode({ items: custom().map(kindSummaryOf) });
    return served.summaries;
  }
  const kind = servedKind(registry, plural);
  if (!kind) return encode({ items: [] });
  const jsonSchema = kind.jsonSchema ?? jsonSchemaOf(describe(kind.codec));
  return encode({ items: [{ ...kindSummaryOf(kind), jsonSchema }] });
}
