// The record upgrades that say which `invoke` or timer continues a former one.

import { TroupeError } from '../../../schemas/errors.ts';
import { checkDefinition, fields, text } from '../../../schemas/options.ts';
import type { ActorRecord, RecordUpgrade, StoredChild, StoredSnapshot } from '../../runtime/index.ts';
import { ROOT } from '../record/stored-machine.ts';
import { invokeKey } from '../xstate/declarations.ts';
import { AFTER, RENAMED } from './former-machine.ts';
import { pathsIn, renamingsOf, withRenamings } from './renamings.ts';
import { derivedName } from './upgrade-names.ts';

interface RenameInvokesOptions {
  /** The names belong to the child machine with this name in `setup({ actors })`. Default: the kind's machine. */
  readonly actor?: string;
  /**
   * Only the actors in this state are changed. Work that they are not running counts as ended, and does not start.
   * Default: all states.
   */
  readonly state?: string;
}

export const RENAME_INVOKES_OPTIONS = fields<RenameInvokesOptions>({ actor: text, state: text });

/**
 * `ids` has the new ID of an invoke by its former ID. It keeps its idempotency key, or is stopped if no invoke has the
 * new ID. `actor` names a child machine in `setup({ actors })`. Errors: `INVALID`.
 *
 * @example
 * const upgrades = [renameInvokes({ '0.order.charging': 'charge' })];
 */
export function renameInvokes(
  ids: Readonly<Record<string, string>>,
  options: RenameInvokesOptions = {},
): RecordUpgrade {
  checkDefinition(RENAME_INVOKES_OPTIONS, options, 'renameInvokes');
  const [up, down] = bothWays(ids, 'renameInvokes: each invoke needs a new ID of its own');
  const rename = (record: ActorRecord, to: Ids, inverse: Ids) => {
    const noted = withMatches(record, to, to === down, options);
    return options.state === undefined ? renamed(noted, to, inverse, options.actor) : noted;
  };
  return {
    name: derivedName('renameInvokes', ids, { actor: options.actor, state: options.state }),
    up: (record) => rename(record, up, down),
    down: (record) => rename(record, down, up),
  };
}

/**
 * `ids` has the new event type of an `after` timer by its former one. It keeps its start, and does not fire again if it
 * has fired. It is cancelled if no timer has the new type. Errors: `INVALID`.
 *
 * @example
 * const upgrades = [renameTimers({ 'xstate.after.1000.order.unpaid': 'xstate.after.5000.order.unpaid' })];
 */
export function renameTimers(
  ids: Readonly<Record<string, string>>,
  options: RenameInvokesOptions = {},
): RecordUpgrade {
  checkDefinition(RENAME_INVOKES_OPTIONS, options, 'renameTimers');
  const [up, down] = bothWays(ids, 'renameTimers: each timer needs a new ID of its own');
  const other = [...up.keys()].find((id) => !id.startsWith(AFTER));
  if (other !== undefined)
    throw new TroupeError(
      'INVALID',
      `renameTimers: "${other}" does not have the form ${AFTER}DELAY.STATE_ID`,
    );
  return {
    name: derivedName('renameTimers', ids, { actor: options.actor, state: options.state }),
    up: (record) => withMatches(record, up, false, options),
    down: (record) => withMatches(record, down, true, options),
  };
}

type Ids = ReadonlyMap<string, string>;

function bothWays(ids: Readonly<Record<string, string>>, problem: string): [up: Ids, down: Ids] {
  const up = new Map(Object.entries(ids));
  const down = new Map([...up].map(([from, to]) => [to, from]));
  if (down.size < up.size || ![...down.keys()].every((id) => typeof id === 'string' && id !== ''))
    throw new TroupeError('INVALID', problem);
  return [up, down];
}

/** Notes the pairs for the upgrade of the machine, or removes those that the opposite direction has noted. */
function withMatches(
  record: ActorRecord,
  ids: Ids,
  isDown: boolean,
  { actor, state }: RenameInvokesOptions,
): ActorRecord {
  const children = Object.entries(record.actor.machine?.actors ?? {}).filter(([, { src }]) => src === actor);
  const matches = [...(renamingsOf(record).matches ?? [])];
  for (const [key, { value }] of actor === undefined ? [[ROOT, record.actor] as const] : children) {
    if (state !== undefined && !pathsIn(value).includes(state)) continue;
    const ref = Number(key);
    for (const [from, to] of ids) {
      const opposite = matches.findLastIndex(
        (one) => one.ref === ref && one.from === to && one.to === from && one.isDown !== isDown,
      );
      if (opposite >= 0) matches.splice(opposite, 1);
      else matches.push({ ref, from, to, state, isDown });
    }
  }
  return withRenamings(record, { matches });
}

function renamed(record: ActorRecord, ids: Ids, inverse: Ids, src: string | undefined): ActorRecord {
  const { machine = {}, release } = record.actor;
  // Another invoke that has one of the new IDs gets a vacated one, so that the renaming can be undone.
  const vacated = (id: string): string => (inverse.has(id) ? vacated(inverse.get(id)!) : id);
  const newId = (id: string) => ids.get(id) ?? vacated(id);
  const isRenamed = (ref: number) =>
    ref === ROOT ? src === undefined : src !== undefined && machine.actors?.[ref]?.src === src;
  const withIds = <T extends StoredSnapshot>(ref: number, stored: T): T => {
    if (!isRenamed(ref) || !stored.children) return stored;
    const children = Object.entries(stored.children).map(([id, child]) => [newId(id), child]);
    return { ...stored, children: Object.fromEntries(children) };
  };
  const childOf = (child: StoredChild): StoredChild =>
    isRenamed(child.parent)
      ? { ...child, id: newId(child.id), ...(ids.has(child.id) && { code: RENAMED }) }
      : child;
  const actors = Object.entries(machine.actors ?? {}).map(([ref, child]) => [
    ref,
    withIds(Number(ref), childOf(child)),
  ]);
  const declared = release?.declared?.map((key) => {
    const ref = Number.parseFloat(key);
    const prefix = invokeKey(ref, '');
    return isRenamed(ref) && key.startsWith(prefix) ? invokeKey(ref, newId(key.slice(prefix.length))) : key;
  });
  return {
    ...record,
    actor: {
      ...record.actor,
      ...(machine.actors && { machine: { ...withIds(ROOT, machine), actors: Object.fromEntries(actors) } }),
      ...(declared && { release: { ...release!, declared } }),
    },
  };
}
