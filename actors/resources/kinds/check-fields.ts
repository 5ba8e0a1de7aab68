// Finds the stored data that a release does not declare, and that its `upgrades` do not convert.
//
// A schema declares the data. Without one, the initial value declares the fields at the top, and a change of that value
// is a change of the declaration. That also holds for the fields that a schema ignores. The release that started last
// is not checked again, so it always starts.

import { subjectsOf } from '../../../messaging/subjects.ts';
import type { CheckedRelease, FieldTypes } from '../../../schemas/custom/releases.ts';
import { orElse } from '../../../schemas/errors.ts';
import {
  type DurableDefinition,
  type Field,
  fieldAt,
  type Holder,
  isMissing,
  Misfit,
  OPEN,
  typeOfValue,
  upgradeStep,
  valueIn,
  withNestedFields,
} from '../../machines/index.ts';
import { type ActorRecord, hasHost, newestVersion, type Shape, versionOf } from '../../runtime/index.ts';
import type { CheckHost } from './check-methods.ts';
import { type FieldProblem, isTextOfNumber, problemText } from './field-remedies.ts';
import { MAX_PROBLEMS, ProblemList } from './problem-list.ts';
import { standingOf } from './published-release.ts';
import { type RecordCheck, upgradedCopy } from './record-check.ts';

/** How a release differs from the one that started last. */
interface Changes {
  readonly former: FieldTypes;
  readonly added: readonly Field[];
  readonly removed: readonly Field[];
  /** The fields that have a type, and had another one or none. */
  readonly typed: readonly Field[];
  /** True if this actor must not have a field at the top that the release does not declare. */
  isStrict(holder: Holder, record: ActorRecord): boolean;
  /** True if the schema declares this field of data that fits. */
  isInSchema(field: Field, data: Holder['data']): boolean;
}

/** One finding for each entry of `upgrades` that is needed, since that has to suit all actors. */
type Findings = Map<string, { problem: FieldProblem; key: string; count: number }>;

/** The keys of a table at the top are paths too. */
const MAX_KNOWN_PATHS = 10_000;

/** A value of each simple type, to ask a schema whether it still accepts that type. */
const SAMPLES: Record<string, unknown> = { number: 1, string: 'a', boolean: false };

const schemaOf = ({ owner }: Field, { dataSchema }: DurableDefinition) =>
  owner === '' ? dataSchema : undefined;

/** Undefined if no record can have a problem. `shapes` resolves to those of all actors, if they are known. */
export async function fieldCheck(
  definition: DurableDefinition,
  last: CheckedRelease,
  host: CheckHost,
  shapes: () => Promise<readonly Shape[] | undefined>,
): Promise<RecordCheck | undefined> {
  const standing = standingOf(definition, last);
  if (standing === 'unchanged' && (last.fields || last.digest === definition.release())) return undefined;
  const changes = changesOf(definition, last, standing === 'new');
  const { former, added, removed, typed } = changes;
  const lastTypes = { ...last.fields?.lastTypes, ...former };
  const { types: own, initial } = definition.fields();
  const retyped = typed.filter(({ path }) => Object.hasOwn(lastTypes, path) && lastTypes[path] !== own[path]);
  const mayHaveUndeclared = async () =>
    !last.fields?.isChecked ||
    !(await shapes())?.every(({ release, hasUndeclared }) => release && !hasUndeclared);
  const mustRead =
    definition.dataSchema ||
    removed.length + retyped.length > 0 ||
    !last.fields ||
    (standing === 'new' && (await mayHaveUndeclared()));
  if (!mustRead) return undefined;
  const found: Findings = new Map();
  async function problems(): Promise<string[]> {
    const list = new ProblemList();
    const describe = (problem: FieldProblem) => problemText(problem, definition, changes);
    for (const { problem, key, count } of found.values()) list.add(describe(problem), key, count);
    if (list.lines.length > 0 || last.version !== newestVersion(definition)) return list.lines;
    if (!(await hasHost(host.world.bus, subjectsOf(host.cluster), definition.kind.plural))) return [];
    const why = 'running replicas can still store it';
    for (const field of added.length > 0 ? removed : [])
      if (schemaOf(field, definition)?.lacks(initial, field) ?? true) list.add(describe({ field }), why);
    for (const field of Object.keys(own).map(fieldAt)) {
      const from = former[field.path];
      if (!from || from === own[field.path] || !Object.hasOwn(SAMPLES, from)) continue;
      if (schemaOf(field, definition)?.rejects(initial, field, SAMPLES[from]))
        list.add(describe({ field, from }), why);
    }
    for (const field of retyped) {
      const from = lastTypes[field.path] || 'null';
      if (from !== 'null' || standing === 'new') list.add(describe({ field, from }), why);
    }
    return list.lines;
  }
  function visit(key: string, record: ActorRecord): void {
    if (versionOf(record) > newestVersion(definition) || record.actor.outgoing?.isDeleted) return;
    const nowMs = host.world.clock.now();
    // The check of the records reports an upgrade that throws.
    const seen = orElse([], () =>
      problemsOf(upgradedCopy(record, definition, key), definition, changes, nowMs),
    );
    if (seen.length > 0) addFindings(found, key, seen);
  }
  return { visit, problems };
}

function changesOf(definition: DurableDefinition, last: CheckedRelease, isNew: boolean): Changes {
  const { types: own, optional, owners } = definition.fields();
  // After a rollback, the fields of the last release are those of another record version.
  const former = (last.version <= newestVersion(definition) && last.fields?.types) || own;
  const isInferred = ({ owner }: Field) => owners.has(owner) && !(definition.dataSchema && owner === '');
  const added = onlyIn(own, former);
  const required = Object.keys(own)
    .map(fieldAt)
    .filter(({ path, names }) => names.length === 1 && !optional.has(path));
  const inSchema = new Set<string>();
  return {
    former,
    added,
    // A release that has run before ignores the fields that a later one has only added.
    removed: isNew || added.length > 0 ? onlyIn(former, own).filter(({ owner }) => owners.has(owner)) : [],
    typed: Object.keys(own)
      .filter((path) => own[path] !== OPEN && own[path] !== former[path])
      .map(fieldAt)
      .filter(isInferred),
    // COMPAT(0.11.0): it publishes no fields. An actor that it has stored lacks one only if the program has changed.
    isStrict: (holder, { actor }) =>
      last.fields
        ? isNew
        : actor.release?.digest === last.digest &&
          required.some((field) => field.owner === holder.owner && isMissing(holder, field)),
    isInSchema(field, data) {
      if (!definition.dataSchema || field.owner !== '') return false;
      if (inSchema.has(field.path)) return true;
      if (definition.dataSchema.ignores(data, field)) return false;
      if (inSchema.size < MAX_KNOWN_PATHS) inSchema.add(field.path);
      return true;
    },
  };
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

function addFindings(found: Findings, key: string, problems: readonly FieldProblem[]): void {
  for (const [id, problem] of new Map(problems.map((one) => [`${one.field.path} ${one.from}`, one]))) {
    const finding = found.get(id) ?? { problem, key, count: 0 };
    finding.count += 1;
    if (problem.hasOtherText) finding.problem = problem;
    if (found.size < MAX_PROBLEMS) found.set(id, finding);
  }
}

function problemsOf(
  record: ActorRecord,
  definition: DurableDefinition,
  changes: Changes,
  nowMs: number,
): FieldProblem[] {
  const fields = definition.fields();
  const problems: FieldProblem[] = [];
  const fitted = fittedData(record, definition, changes, nowMs);
  if (fitted instanceof Misfit)
    problems.push(misfitProblem(fitted, fields.dataOf(record.actor.context), changes));
  for (const holder of fields.holdersIn(record.actor)) {
    const isOwn = ({ owner }: Field) => owner === holder.owner;
    const hasSchema = definition.dataSchema && holder.owner === '';
    const declared = hasSchema ? new Set(Object.keys(fields.initial)) : fields.owners.get(holder.owner);
    const undeclared = changes.isStrict(holder, record) ? fields.undeclaredIn(holder, declared) : [];
    for (const field of [...changes.removed.filter(isOwn), ...undeclared]) {
      if (valueIn(holder.data, field) === undefined) continue;
      if (hasSchema && (!fitted || fitted instanceof Misfit || changes.isInSchema(field, fitted))) continue;
      problems.push({ field });
    }
    for (const field of changes.typed.filter(isOwn)) {
      const value = valueIn(holder.data, field);
      const isEmpty =
        value === null || (value === undefined && holder.cleared.includes(field.names.join('.')));
      // An actor may have cleared a field that always had a type.
      const from = isEmpty && changes.former[field.path] === OPEN ? 'null' : typeOfValue(value);
      if (from !== OPEN && from !== fields.types[field.path])
        problems.push({ field, from, hasOtherText: from === 'string' && !isTextOfNumber(value) });
    }
  }
  return problems;
}

/** A strict schema rejects an unknown field in its own words, at that field or at its object. */
function misfitProblem(misfit: Misfit, data: Holder['data'], { removed }: Changes): FieldProblem {
  const { keys } = misfit;
  const isRejected = (field: Field) =>
    field.owner === '' &&
    keys.every((key, at) => key === field.names[at]) &&
    valueIn(data, field) !== undefined;
  return { field: fieldAt(String(keys[0] ?? '')), misfit, rejected: removed.find(isRejected) };
}

/** The data with its new fields, if it has a schema. A whole upgrade is costly, and most actors fit without one. */
function fittedData(
  record: ActorRecord,
  definition: DurableDefinition,
  { added }: Changes,
  nowMs: number,
): Holder['data'] | Misfit | undefined {
  const { dataSchema } = definition;
  if (!dataSchema) return undefined;
  const fields = definition.fields();
  const { context } = record.actor;
  const data = fields.dataOf(context);
  const missing = added.filter((field) => field.owner === '' && isMissing({ data, cleared: [] }, field));
  const filled = orElse(data, () => withNestedFields(data, missing, fields.initial));
  if (!dataSchema.misfitIn(fields.withData(context, filled))) return filled;
  try {
    return fields.dataOf(upgradeStep(record, definition, nowMs).context);
  } catch (error) {
    return error instanceof Misfit ? error : undefined;
  }
}
