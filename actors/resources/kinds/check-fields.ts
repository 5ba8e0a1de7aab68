// Finds the fields that a release has renamed or given another type, and that its `upgrades` do not convert.
//
// It compares declarations with declarations, because an actor may store any value in a field. The records are read
// only if those differ, to see whether an actor is affected. A release that loses one field and gains another counts as
// a renaming, wherever the two are.

import { subjectsOf } from '../../../messaging/subjects.ts';
import type { CheckedRelease, FieldTypes, Releases } from '../../../schemas/custom/releases.ts';
import { orElse } from '../../../schemas/errors.ts';
import {
  changesNothing,
  type DurableDefinition,
  type Field,
  fieldAt,
  type Holder,
  isMissing,
  OPEN,
  typeOfValue,
  valueIn,
} from '../../machines/index.ts';
import { hasHost, newestVersion, upgradeRecord, versionOf } from '../../runtime/index.ts';
import { BATCH, type CheckHost } from './check-methods.ts';
import {
  type FieldChange,
  isTextOfNumber,
  type NewType,
  problemText,
  type Replacement,
} from './field-remedies.ts';
import { inferChanges, type StoredActor } from './inferred-fields.ts';
import { ProblemList } from './problem-list.ts';

/** One line for each problem. */
export async function fieldProblems(
  definition: DurableDefinition,
  { checked: last }: Releases,
  host: CheckHost,
): Promise<string[]> {
  const version = newestVersion(definition);
  if (!last || last.version > version) return [];
  const problems = new ProblemList();
  const describe = (change: FieldChange) => problemText(change, definition);
  const actors = storedActors(definition, last, host);
  if (!last.fields) {
    for (const { change, key } of await inferChanges(definition, last, actors))
      problems.add(describe(change), key);
    return problems.lines;
  }
  const own = definition.fields().types;
  const keepsEntries = () => (definition.upgrades ?? []).slice(last.version - 1).some(changesNothing);
  const changes = [
    ...replacements(last.fields.types, own).filter(({ mayBeEntries }) => !(mayBeEntries && keepsEntries())),
    ...newTypes(last.fields.lastTypes, own),
  ];
  const filled = newTypes(last.fields.types, own).filter(({ from }) => from === OPEN);
  if (changes.length + filled.length === 0) return [];
  for (const { change, key, count } of await findUnconverted([...changes, ...filled], actors, own))
    problems.add(describe(change), key, count);
  if (problems.lines.length > 0 || last.version < version) return problems.lines;
  if (!(await hasHost(host.world.bus, subjectsOf(host.cluster), definition.kind.plural))) return [];
  for (const change of changes) problems.add(describe(change), 'running replicas can still store it');
  return problems.lines;
}

/** The actors as this release would load them. The check of the records reports an upgrade that throws. */
async function* storedActors(
  definition: DurableDefinition,
  last: CheckedRelease,
  { world, view }: CheckHost,
): AsyncIterable<StoredActor> {
  let seen = 0;
  for await (const entry of view.idle.records(definition.kind.plural)) {
    const { key, record } = entry;
    entry.compact();
    if (++seen % BATCH === 0) await world.clock.sleep(0);
    if (versionOf(record) > last.version || record.actor.outgoing?.isDeleted) continue;
    const holders = orElse([], () =>
      definition.fields().holdersIn(upgradeRecord(record, definition, key).actor),
    );
    yield { key, holders, digest: record.actor.release?.digest };
  }
}

function replacements(former: FieldTypes, own: FieldTypes): Replacement[] {
  const allRemoved = onlyIn(former, own);
  const allAdded = onlyIn(own, former);
  const isNested = ({ names }: Field) => names.length > 1;
  // A field does not move to another machine.
  return [...new Set(allRemoved.map(({ owner }) => owner))].flatMap((owner) => {
    const removed = allRemoved.filter((field) => field.owner === owner);
    const added = allAdded.filter((field) => field.owner === owner);
    if (added.length === 0) return [];
    const move =
      removed.length + added.length === 2 ? moveOf(removed[0]!, added[0]!, former, own) : undefined;
    return {
      removed,
      added,
      move,
      mayBeEntries: !move && (removed.every(isNested) || added.every(isNested)),
    };
  });
}

/** A field at the top has another name, or a field of the same name has moved into or out of an object. */
function moveOf(removed: Field, added: Field, former: FieldTypes, own: FieldTypes): Replacement['move'] {
  const isAlike = (from: Field, to: Field) => shapeOf(from, former) === shapeOf(to, own);
  if (removed.names.length + added.names.length === 2 && isAlike(removed, added))
    return { from: removed, to: added };
  for (const from of withOnlyChildren(removed, former))
    for (const to of withOnlyChildren(added, own))
      if (from.names.length !== to.names.length && from.names.at(-1) === to.names.at(-1) && isAlike(from, to))
        return { from, to };
  return undefined;
}

/** The types of a field and of those inside it. */
function shapeOf({ path }: Field, types: FieldTypes): string {
  const inside = Object.keys(types).filter((one) => one === path || one.startsWith(`${path}.`));
  return JSON.stringify(inside.sort().map((one) => [one.slice(path.length), types[one]]));
}

/** The field, the one inside it if there is only one, and so on. */
function withOnlyChildren(field: Field, types: FieldTypes): Field[] {
  const children = Object.keys(types)
    .map(fieldAt)
    .filter(
      ({ path, names }) => path.startsWith(`${field.path}.`) && names.length === field.names.length + 1,
    );
  return children.length === 1 ? [field, ...withOnlyChildren(children[0]!, types)] : [field];
}

/** Omits the fields whose parent is not an object in `other`, since the change is then that of the parent. */
function onlyIn(types: FieldTypes, other: FieldTypes): Field[] {
  return Object.keys(types)
    .filter((path) => !Object.hasOwn(other, path))
    .map(fieldAt)
    .filter(
      ({ owner, names }) => names.length === 1 || other[owner + names.slice(0, -1).join('.')] === 'object',
    );
}

function newTypes(former: FieldTypes, own: FieldTypes): NewType[] {
  return Object.entries(own).flatMap(([path, to]) =>
    to !== OPEN && Object.hasOwn(former, path) && former[path] !== to
      ? { field: fieldAt(path), from: former[path]!, to }
      : [],
  );
}

interface Finding {
  change: FieldChange;
  readonly key: string;
  count: number;
}

/** One finding for each conversion, since its entry of `upgrades` has to suit all actors. */
async function findUnconverted(
  changes: readonly FieldChange[],
  actors: AsyncIterable<StoredActor>,
  own: FieldTypes,
): Promise<Finding[]> {
  const found = new Map<unknown, Finding>();
  for await (const { key, holders } of actors) {
    const left = changes.flatMap((change) => unconverted(change, holders, own) ?? []);
    for (const [id, change] of new Map(
      left.map((one) => ['from' in one ? `${one.field.path} ${one.from}` : one, one]),
    )) {
      const finding = found.get(id) ?? { change, key, count: 0 };
      finding.count += 1;
      if ('from' in change && change.hasOtherText) finding.change = change;
      found.set(id, finding);
    }
  }
  return [...found.values()];
}

/** The part of the change that is still to be done in an actor. */
function unconverted(
  change: FieldChange,
  holders: readonly Holder[],
  own: FieldTypes,
): FieldChange | undefined {
  const { owner } = 'from' in change ? change.field : change.removed[0]!;
  for (const holder of holders.filter((one) => one.owner === owner)) {
    const otherType = (field: Field): NewType | undefined => {
      const value = valueIn(holder.data, field);
      const [from, to] = [typeOfValue(value), own[field.path]!];
      if (from === to || from === OPEN || to === OPEN) return undefined;
      return { field, from, to, hasOtherText: from === 'string' && !isTextOfNumber(value) };
    };
    if ('from' in change) {
      const stored = otherType(change.field);
      if (stored && [OPEN, stored.from].includes(change.from)) return stored;
      continue;
    }
    const hasRemoved = change.removed.some((field) => valueIn(holder.data, field) !== undefined);
    if (hasRemoved && change.added.some((field) => isMissing(holder, field))) return change;
    // An upgrade may have moved the value without converting it.
    const stored = change.added.map(otherType).find(Boolean);
    if (stored) return stored;
  }
  return undefined;
}
