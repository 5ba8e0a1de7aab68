// Finds the fields that a release has renamed or given another type, and that its `upgrades` do not convert.
//
// It compares declarations with declarations, because an actor may store any value in a field. The records are read
// only if those differ, to see whether an actor is affected. A release that loses one field and gains another counts as
// a renaming, wherever the two are.

import { subjectsOf } from '../../../messaging/subjects.ts';
import type { CheckedRelease, FieldTypes, Releases } from '../../../schemas/custom/releases.ts';
import { orElse } from '../../../schemas/errors.ts';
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
import { hasHost, newestVersion, upgradeRecord, versionOf } from '../../runtime/index.ts';
import { BATCH, type CheckHost } from './check-methods.ts';
import { type FieldChange, problemText } from './field-remedies.ts';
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
  const changes = [...renamings(last.fields.types, own), ...newTypes(last.fields.lastTypes, own)];
  if (changes.length === 0) return [];
  for await (const { key, holders } of actors)
    for (const change of changes) {
      const left = unconverted(change, holders, own);
      if (left) problems.add(describe(left), key);
    }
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

function renamings(former: FieldTypes, own: FieldTypes): FieldChange[] {
  const removed = onlyIn(former, own);
  const added = onlyIn(own, former);
  // A field does not move to another machine.
  return [...new Set(removed.map(({ owner }) => owner))].flatMap((owner) => {
    const isOwn = (field: Field) => field.owner === owner;
    return added.some(isOwn) ? { removed: removed.filter(isOwn), added: added.filter(isOwn) } : [];
  });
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

function newTypes(former: FieldTypes, own: FieldTypes): FieldChange[] {
  return Object.entries(own).flatMap(([path, to]) =>
    to !== OPEN && Object.hasOwn(former, path) && former[path] !== to
      ? { field: fieldAt(path), from: former[path]!, to }
      : [],
  );
}

/** The part of the change that is still to be done in an actor. */
function unconverted(
  change: FieldChange,
  holders: readonly Holder[],
  own: FieldTypes,
): FieldChange | undefined {
  const { owner } = 'from' in change ? change.field : change.removed[0]!;
  for (const holder of holders.filter((one) => one.owner === owner)) {
    if ('from' in change) {
      if (typeOfValue(valueIn(holder.data, change.field)) === change.from) return change;
      continue;
    }
    const removed = change.removed.filter((field) => valueIn(holder.data, field) !== undefined);
    const added = change.added.filter((field) => isMissing(holder, field));
    if (removed.length > 0 && added.length > 0) return { removed, added };
    // An upgrade may have moved the value without converting it.
    for (const field of change.added) {
      const [from, to] = [typeOfValue(valueIn(holder.data, field)), own[field.path]!];
      if (from !== to && from !== OPEN && to !== OPEN) return { field, from, to };
    }
  }
  return undefined;
}
