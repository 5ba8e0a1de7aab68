// COMPAT(0.11.0): that release does not publish the fields of a kind.
// Infers the changes of fields from the stored actors. One actor that agrees with a declaration clears it, so the
// first record usually ends the search.

import type { CheckedRelease } from '../../../schemas/custom/releases.ts';
import {
  type DurableDefinition,
  type Field,
  fieldAt,
  type Holder,
  isMissing,
  OPEN,
  parentIn,
  typeOfValue,
  valueIn,
} from '../../machines/index.ts';
import { newestVersion } from '../../runtime/index.ts';
import type { FieldChange } from './field-remedies.ts';

export interface StoredActor {
  readonly key: string;
  readonly holders: readonly Holder[];
  /** Of the release that stored it. */
  readonly digest: string | undefined;
}

interface Finding {
  readonly change: FieldChange;
  readonly key: string;
}

export async function inferChanges(
  definition: DurableDefinition,
  last: CheckedRelease,
  actors: AsyncIterable<StoredActor>,
): Promise<Finding[]> {
  const { types, optional } = definition.fields();
  // Only the names at the top are certain. For the rest, a new entry in `upgrades` is taken at its word.
  const mayGuess = last.version === newestVersion(definition);
  const declared = Object.keys(types)
    .map(fieldAt)
    .filter(({ path, names }) => !optional.has(path) && (mayGuess || names.length === 1));
  // The digest covers the names.
  const unseen = new Set(last.digest === definition.release() ? [] : declared);
  const unconfirmed = new Set(declared.filter(({ path }) => mayGuess && types[path] !== OPEN));
  const retyped = new Map<Field, Finding>();
  /** For each field that the last release did not store, the undeclared ones that it always stored beside it. */
  const replaced = new Map<Field, { removed: Field[]; key: string }>();
  for await (const { key, holders, digest } of actors) {
    for (const holder of holders) {
      const isOwn = (field: Field) => field.owner === holder.owner;
      for (const field of [...unconfirmed].filter(isOwn)) {
        const from = typeOfValue(valueIn(holder.data, field));
        const to = types[field.path]!;
        if (from === to) unconfirmed.delete(field);
        else if (from !== OPEN) retyped.set(field, { change: { field, from, to, isInferred: true }, key });
      }
      for (const field of [...unseen].filter(isOwn)) {
        if (!parentIn(holder.data, field)) continue;
        if (!isMissing(holder, field)) unseen.delete(field);
        // An idle actor lacks the fields that were added after its last message.
        else if (digest === last.digest) {
          const removed = replaced.get(field)?.removed ?? undeclaredBeside(field, holder, definition);
          replaced.set(field, {
            removed: removed.filter((one) => valueIn(holder.data, one) !== undefined),
            key,
          });
        }
      }
    }
    if (unseen.size + unconfirmed.size === 0) break;
  }
  const renamed = [...unseen].flatMap((field): Finding[] => {
    const { removed = [], key = '' } = replaced.get(field) ?? {};
    return removed.length > 0 ? [{ change: { removed, added: [field], isInferred: true }, key }] : [];
  });
  return [...renamed, ...[...unconfirmed].flatMap((field) => retyped.get(field) ?? [])];
}

function undeclaredBeside(field: Field, holder: Holder, { fields, handlers }: DurableDefinition): Field[] {
  const { types } = fields();
  const prefix = field.path.slice(0, -field.names.at(-1)!.length);
  // Handlers list the fields that were ever declared at the top. A nested object may be one case of a union.
  const wasDeclared = (name: string, value: unknown) =>
    field.names.length === 1
      ? !handlers || holder.cleared.includes(name)
      : [OPEN, typeOfValue(value)].includes(types[field.path]!);
  return Object.entries(parentIn(holder.data, field)!)
    .filter(
      ([name, value]) =>
        !/[./]/.test(name) && !Object.hasOwn(types, prefix + name) && wasDeclared(name, value),
    )
    .map(([name]) => fieldAt(prefix + name));
}
