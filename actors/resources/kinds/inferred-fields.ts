// COMPAT(0.11.0): that release does not publish the fields of a kind.
// Infers the changes of fields from the stored actors. One actor that agrees with a declaration clears it, so the
// first record usually ends the search.
//
// Its digest covers the names at the top, and nothing tells the types or the nested names. An unchanged program must
// start, so those names are not compared, and a type only where such a program would hardly store it.

import type { CheckedRelease } from '../../../schemas/custom/releases.ts';
import {
  type DurableDefinition,
  type Field,
  fieldAt,
  type Holder,
  isMissing,
  OPEN,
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

const NUMERIC = ['number', 'bigint', 'string'];

export async function inferChanges(
  definition: DurableDefinition,
  last: CheckedRelease,
  actors: AsyncIterable<StoredActor>,
): Promise<Finding[]> {
  const { types, optional } = definition.fields();
  // A new entry in `upgrades` is taken at its word.
  const mayGuess = last.version === newestVersion(definition);
  const declared = Object.keys(types)
    .map(fieldAt)
    .filter(({ path }) => !optional.has(path));
  const unseen = new Set(
    last.digest === definition.release() ? [] : declared.filter(({ names }) => names.length === 1),
  );
  const unconfirmed = new Set(declared.filter(({ path }) => mayGuess && types[path] !== OPEN));
  const retyped = new Map<Field, Finding>();
  /** For each field that the last release did not store, the undeclared ones that it always stored beside it. */
  const replaced = new Map<Field, { removed: Field[]; key: string }>();
  for await (const { key, holders, digest } of actors) {
    for (const holder of holders) {
      const isOwn = (field: Field) => field.owner === holder.owner;
      for (const field of [...unconfirmed].filter(isOwn)) {
        const value = valueIn(holder.data, field);
        const from = typeOfValue(value);
        const to = types[field.path]!;
        if (from === OPEN) continue;
        if (from === to || mayMeanNone(to, value)) unconfirmed.delete(field);
        else retyped.set(field, { change: { field, from, to, isInferred: true }, key });
      }
      for (const field of [...unseen].filter(isOwn)) {
        if (!isMissing(holder, field)) unseen.delete(field);
        // An idle actor lacks the fields that were added after its last message.
        else if (digest === last.digest) {
          const removed = replaced.get(field)?.removed ?? undeclaredIn(holder, definition);
          replaced.set(field, {
            removed: removed.filter((one) => valueIn(holder.data, one) !== undefined),
            key,
          });
        }
      }
    }
    if (unseen.size + unconfirmed.size === 0) break;
  }
  const renamed = new Map<string, { change: { removed: Field[]; added: Field[] }; key: string }>();
  for (const field of unseen) {
    const { removed = [], key = '' } = replaced.get(field) ?? {};
    if (removed.length === 0) continue;
    if (!renamed.has(field.owner)) renamed.set(field.owner, { change: { removed, added: [] }, key });
    renamed.get(field.owner)!.change.added.push(field);
  }
  return [...renamed.values(), ...[...unconfirmed].flatMap((field) => retyped.get(field) ?? [])];
}

/** An initial `false`, `0` or `''` often stands for no value. A number in another form is a changed type. */
function mayMeanNone(declared: string, stored: unknown): boolean {
  const isNumeric =
    NUMERIC.includes(typeOfValue(stored)) && (typeof stored !== 'string' || /^-?[\d.]+$/.test(stored));
  return declared === 'boolean' || (NUMERIC.includes(declared) && !isNumeric);
}

function undeclaredIn({ data, owner, cleared }: Holder, { fields, handlers }: DurableDefinition): Field[] {
  const { types } = fields();
  // Handlers list the fields that were ever declared.
  return Object.keys(data)
    .filter((name) => !/[./]/.test(name) && !Object.hasOwn(types, owner + name))
    .filter((name) => !handlers || cleared.includes(name))
    .map((name) => fieldAt(owner + name));
}
