// Keeps the values of a context that an entry of `upgrades` cannot convert back, such as those of a field that its
// release has added. Records are stored through `down` until no earlier release can be running. Pure.
//
// Invariant: `up(down(record))` has the context of `record`, provided that `up` is pure. If the earlier release changes
// the data from which `up` derives a value, the derived value is the newer one, and replaces the kept one.

import { sha256 } from '../../../messaging/system/digest.ts';
import { orElse } from '../../../schemas/errors.ts';
import { isPlainObject, sameJson, stableText } from '../../../schemas/json.ts';
import type { ActorRecord, KeptValue, RecordUpgrade } from '../../runtime/index.ts';
import { handlersContextOf } from '../record/stored-call.ts';
import { outboxOf, withFields, withOutbox } from '../record/stored-machine.ts';
import type { DeclaredFields } from './declared-fields.ts';
import { checkPlaceholders } from './printed-upgrades.ts';

type Fields = Record<string, unknown>;

/** The first part of a path into the context of a child machine. The child's ref is the second. */
const CHILDREN = '$troupe.children';

/** Wraps the entry of a user's `upgrades` at this index. `state` is for a kind with handlers. Errors: `INVALID`. */
export function keepingValues(
  upgrade: RecordUpgrade,
  index: number,
  state?: () => DeclaredFields,
): RecordUpgrade {
  const { name, up, down } = upgrade;
  checkPlaceholders(upgrade, `upgrades[${index}]`);
  return {
    name,
    up(older) {
      const kept = outboxOf(older)?.kept?.[index];
      if (!kept) return up(older);
      const newer = up(withKept(older, index, []));
      const own = kept.filter(({ by = name }) => by === name);
      const restored = withContexts(newer, own.reduce(withValue, contextsOf(newer)));
      return state ? withKnownFields(restored, own, true) : restored;
    },
    down(newer) {
      // The functions may modify their argument.
      const context = copyOf(contextsOf(newer));
      const older = down(newer);
      // The next load reports an `up` that throws.
      const derived = orElse(context, () => contextsOf(up(copyOf(older))));
      const lost = lostValues(context, derived, []).map((value) => ({ ...value, by: name }));
      const stored = state ? withoutDroppedFields(withKnownFields(older, lost, false), state) : older;
      return withKept(stored, index, lost);
    },
  };
}

/** Handlers give a field its initial value only once. The earlier release must do so again for one that is dropped. */
function withoutDroppedFields(record: ActorRecord, declared: () => DeclaredFields): ActorRecord {
  const context = handlersContextOf(record);
  const isKept = (name: string) =>
    Object.hasOwn(context.state, name) || Object.hasOwn(declared().initial, name);
  return withFields(record, { context: { ...context, fields: context.fields?.filter(isKept) } });
}

/**
 * The state of handlers lists the fields that it has had, so that a deleted one stays deleted. A field that only `down`
 * has dropped leaves that list, and gets its initial value if it returns without this entry.
 */
function withKnownFields(record: ActorRecord, kept: readonly KeptValue[], areKnown: boolean): ActorRecord {
  const context = handlersContextOf(record);
  const dropped = kept.flatMap(({ path: [first, name, ...inner], replaces }) =>
    first === 'state' && name !== undefined && inner.length === 0 && replaces === undefined ? name : [],
  );
  if (!context.fields || dropped.length === 0) return record;
  const others = context.fields.filter((name) => !dropped.includes(name));
  return withFields(record, { context: { ...context, fields: areKnown ? [...others, ...dropped] : others } });
}

function contextsOf({ actor: { context, machine } }: ActorRecord): Fields {
  const children = Object.entries(machine?.actors ?? {}).map(([ref, child]) => [ref, child.context]);
  return { ...context, [CHILDREN]: Object.fromEntries(children) };
}

function withContexts(record: ActorRecord, { [CHILDREN]: children, ...context }: Fields): ActorRecord {
  const { machine } = record.actor;
  if (!machine?.actors) return withFields(record, { context });
  const actors = Object.entries(machine.actors).map(([ref, child]) => [
    ref,
    child.context === undefined ? child : { ...child, context: (children as Fields)[ref] },
  ]);
  return withFields(record, { context, machine: { ...machine, actors: Object.fromEntries(actors) } });
}

function withKept(record: ActorRecord, index: number, values: readonly KeptValue[]): ActorRecord {
  const outbox = outboxOf(record);
  const { [index]: former, ...others } = outbox?.kept ?? {};
  if (!former && values.length === 0) return record;
  const kept = values.length > 0 ? { ...others, [index]: values } : others;
  return withOutbox(record, {
    sequence: 0,
    ...outbox,
    kept: Object.keys(kept).length > 0 ? kept : undefined,
  });
}

function lostValues(value: unknown, derived: unknown, path: readonly string[]): KeptValue[] {
  if (!isPlainObject(value) || !isPlainObject(derived))
    return sameJson(value, derived) ? [] : [{ path, value, replaces: digestOf(derived) }];
  return Object.keys({ ...value, ...derived }).flatMap((name) =>
    lostValues(fieldOf(value, name), fieldOf(derived, name), [...path, name]),
  );
}

function withValue(fields: Fields, kept: KeptValue): Fields {
  const [name = '', ...path] = kept.path;
  const derived = fieldOf(fields, name);
  if (path.length > 0)
    return isPlainObject(derived) ? { ...fields, [name]: withValue(derived, { ...kept, path }) } : fields;
  if (digestOf(derived) !== kept.replaces) return fields;
  const restored = { ...fields, [name]: kept.value };
  if (kept.value === undefined) delete restored[name];
  return restored;
}

function fieldOf(fields: Fields, name: string): unknown {
  return Object.hasOwn(fields, name) ? fields[name] : undefined;
}

function digestOf(value: unknown): string | undefined {
  return value === undefined ? undefined : sha256(stableText(value)).slice(0, 12);
}

function copyOf<T>(stored: T): T {
  return JSON.parse(JSON.stringify(stored));
}
