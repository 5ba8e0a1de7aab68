// Derives the shape of a stored machine: its states, fields, timers and children, without the user's data. Pure.

import { EDITED } from '../../../schemas/custom/failures.ts';
import type { ActorRecord, ActorState, MachineShape, Ref, Shape, StoredChild } from '../../runtime/index.ts';

/** Stands for the fields whose names may be data, as in a context that is a map. */
const OTHER_FIELDS = '*';
const FIELD_NAME = /^[a-z_$]{1,40}\d?$/i;
const MAX_FIELDS = 64;
const MAX_CHILDREN = 256;
const MAX_LENGTH = 8_192;
const AFTER = 'xstate.after.';

/** The shape as JSON. Any client can write a record, so it does not throw. */
export function shapeText({ object, actor }: ActorRecord): string {
  try {
    const { release, version, machine, value, context } = actor;
    const isEdited = EDITED in actor.deadlines;
    // An edited record is outdated for every release.
    if (!release || isEdited) return '{}';
    const { hasUndeclared } = release;
    const isOrdinary = !machine?.stopped && !('renamings' in release) && hasOrdinaryChildren(actor);
    const own = {
      value,
      context,
      status: machine?.status,
      unset: machine?.unset,
      children: machine?.children,
    };
    const text = JSON.stringify({
      release: release.digest,
      version,
      hasSpec: Object.keys((object as { spec?: object }).spec ?? {}).length > 0,
      hasDeferred: actor.deferred !== undefined,
      hasUndeclared,
      hasFailure: actor.failedMachine && true,
      root: isOrdinary ? machineShape(actor, 0, own) : undefined,
    } satisfies Shape);
    return text.length <= MAX_LENGTH
      ? text
      : JSON.stringify({ release: release.digest, version, hasUndeclared });
  } catch {
    return '{}';
  }
}

/** The `systemId` of a spawned child can be data, and can collide with that of an invoke. */
function hasOrdinaryChildren({ machine }: ActorState): boolean {
  if (!machine?.actors) return true;
  const children = Object.values(machine.actors);
  return children.length <= MAX_CHILDREN && children.every(({ systemId, code }) => !systemId || code);
}

function machineShape(actor: ActorState, ref: Ref, own: Partial<StoredChild>, id?: string): MachineShape {
  const { src, code, isInvocation, status, value } = own;
  const [declared, pending]: [string[], string[]] = [[], []];
  if (value === undefined)
    return { id, src, code, isInvocation, status, fields: [], declared, pending, children: [] };
  const prefix = `${ref}/`;
  for (const key of actor.release!.declared ?? [])
    if (key.startsWith(prefix)) declared.push(key.slice(prefix.length));
  for (const deadline in actor.deadlines) {
    const { from = 0, id: type = deadline } = actor.machine?.timers?.[deadline] ?? {};
    if (from === ref && type.startsWith(AFTER)) pending.push(type);
  }
  const children = actor.machine?.actors ? childShapes(actor, ref, own, declared) : [];
  return { id, src, code, status, value, fields: fieldsOf(own), declared, pending, children };
}

function childShapes(
  actor: ActorState,
  parent: Ref,
  own: Partial<StoredChild>,
  declared: string[],
): MachineShape[] {
  const all: MachineShape[] = [];
  for (const [key, child] of Object.entries(actor.machine!.actors!)) {
    if (child.parent !== parent) continue;
    const isInvoked = own.children?.[child.id] === Number(key) && declared.includes(`invoke/${child.id}`);
    all.push(machineShape(actor, Number(key), child, isInvoked ? child.id : undefined));
  }
  if (all.length < 2) return all;
  const shapes = new Map(all.map((shape) => [JSON.stringify(shape), shape]));
  return [...shapes.keys()].sort().map((text) => shapes.get(text)!);
}

/** A field that is left out counts as missing, which can only make the upgrade of the shape fail. */
function fieldsOf({ context, unset = [] }: Partial<StoredChild>): string[] {
  const all = Object.keys(context ?? {}).concat(unset);
  if (all.length > MAX_FIELDS) return [OTHER_FIELDS];
  const fields = new Set<string>();
  for (const field of all) fields.add(FIELD_NAME.test(field) ? field : OTHER_FIELDS);
  return [...fields].sort();
}
