// What pause, resume and edit do to a record. They need no machine, so any host of the cluster can apply them. Pure.

import type { ActorEdit } from '../../../messaging/actor-operations.ts';
import { EDITED } from '../../../schemas/custom/failures.ts';
import { orElse, TroupeError } from '../../../schemas/errors.ts';
import { isPlainObject, sameJson } from '../../../schemas/json.ts';
import { mergePatch } from '../../../schemas/patch/merge-patch.ts';
import { IDLE, outboxOf, RUNNING, showStored, withCondition } from '../../machines/index.ts';
import type { ActorRecord, LoadedRecord } from '../../runtime/index.ts';

type Context = ActorRecord['actor']['context'];

const PAUSED = 'Paused';
/** The fields of a context of `defineHandlers` that an edit can change with an effect. */
const HANDLERS_FIELDS = ['state', 'fields', 'running', 'results'];

/** True for an actor of `defineHandlers`. A host that does not run the kind can tell that only from the record. */
export function hasHandlers({ object: { status = {} }, actor: { value, context } }: ActorRecord): boolean {
  if (value !== IDLE && value !== RUNNING) return false;
  return Array.isArray(context.results) && isPlainObject(context.state) && isPlainObject(status.state);
}

/** Returns the same record if it is paused already. `since` is in RFC 3339. */
export function paused(record: ActorRecord, since: string, user: string | undefined): ActorRecord {
  const { object, actor } = record;
  if (actor.isPaused) return record;
  const message = `paused${user ? ` by ${user}` : ''}; "troupe actor resume" continues it`;
  // A resume does not compute the status again, so it could not restore a `conditions` that is no list.
  const { conditions = [] } = object.status ?? {};
  const cause = Array.isArray(conditions) ? { since, reason: 'PausedByOperator', message } : undefined;
  return { object: withCondition(object, PAUSED, cause), actor: { ...actor, isPaused: true } };
}

/** Returns the same record if it is not paused. */
export function resumed(record: ActorRecord): ActorRecord {
  const { object, actor } = record;
  return actor.isPaused
    ? { object: withCondition(object, PAUSED), actor: { ...actor, isPaused: undefined } }
    : record;
}

/**
 * The actor's owner completes the edit as it does an upgrade: it starts and stops timers and invocations, and computes
 * the status. Returns the same record for an edit without effect. Errors: `CONFLICT`, `INVALID`.
 */
export function edited({ record, revision }: LoadedRecord, edit: ActorEdit): ActorRecord {
  const { object, actor } = record;
  const name = `${object.kind} "${object.metadata.name}"`;
  if (edit.revision !== undefined && edit.revision !== revision)
    throw new TroupeError('CONFLICT', `${name} is at revision ${revision}, not ${edit.revision}`);
  if (edit.state === undefined && edit.context === undefined) return record;
  if (actor.quarantine || outboxOf(record)?.isDeleted)
    throw new TroupeError('CONFLICT', `the machine of ${name} no longer runs; it can only be deleted`);
  const context = mergePatch(actor.context, edit.context ?? {}) as typeof actor.context;
  if (hasHandlers(record)) checkHandlersRead(context, actor.context);
  const isSame = hasHandlers(record)
    ? HANDLERS_FIELDS.every((field) => sameJson(context[field], actor.context[field]))
    : sameJson(context, actor.context);
  if (isSame && edit.state === undefined) return record;
  // The revision is a time that has passed, and it differs for each edit.
  const changed = {
    ...actor,
    context: hasHandlers(record)
      ? withoutClearedFields(withEditedRun(context, actor.context), actor.context)
      : context,
    deadlines: { ...actor.deadlines, [EDITED]: revision },
  };
  const shown = hasHandlers(record) ? withEditedState(record, context) : object;
  if (edit.state === undefined) return { object: shown, actor: changed };
  const value = movedTo(actor.value, edit.state.split('.'));
  const machine = actor.machine && {
    ...actor.machine,
    status: undefined,
    error: undefined,
    output: undefined,
  };
  const release = actor.release && { ...actor.release, state: undefined };
  return { object: shown, actor: { ...changed, value, machine, release } };
}

/** The status of handlers is their state, so it can show an edit while no replica answers. */
function withEditedState({ object, actor }: ActorRecord, { state }: Context): ActorRecord['object'] {
  const before = actor.context.state as Context;
  const changed = Object.entries(isPlainObject(state) ? state : {})
    .filter(([field, value]) => !sameJson(before[field], value))
    .map(([field, value]) => [field, orElse(value, () => showStored(value))]);
  const shown = { ...(object.status!.state as object), ...Object.fromEntries(changed) };
  return { ...object, status: { ...object.status, state: shown } };
}

/** A running handler can start again on the edited state, which a later actor lacks. */
function withEditedRun(context: Context, before: Context): Context {
  if (!isPlainObject(context.running) || sameJson(context.state, before.state)) return context;
  return { ...context, running: { ...context.running, hadState: true } };
}

/** A field of the state that `fields` does not name gets its initial value. */
function withoutClearedFields(context: Context, before: Context): Context {
  const has = ({ state }: Context, field: string) => Object.hasOwn(Object(state), field);
  const { fields } = context;
  if (!Array.isArray(fields)) return context;
  return { ...context, fields: fields.filter((field) => has(context, field) || !has(before, field)) };
}

/** A field beside `state` would have no effect. Errors: `INVALID`. */
function checkHandlersRead(context: Context, before: Context): void {
  const stray = Object.keys(context).find(
    (field) => !HANDLERS_FIELDS.includes(field) && !sameJson(context[field], before[field]),
  );
  if (stray === undefined) return;
  const field = JSON.stringify(stray.slice(0, 64));
  throw new TroupeError(
    'INVALID',
    `the patch cannot set the field ${field}: handlers read only "state", as in {"state":{${field}:...}}`,
  );
}

function movedTo(value: unknown, [key, ...rest]: readonly string[]): unknown {
  const isActive = isPlainObject(value) && Object.hasOwn(value, key!);
  if (rest.length === 0) return isActive ? { ...value, [key!]: {} } : key;
  return { ...(isActive && value), [key!]: movedTo(isActive ? value[key!] : undefined, rest) };
}
