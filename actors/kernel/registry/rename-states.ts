// The record upgrade for a machine whose top-level states were renamed or split.
import { type ActorRecord, stateOf } from '../record.ts';
import type { RecordUpgrade } from '../versions.ts';

/** New state by former state. A function chooses it from the context. States that are not listed keep their name. */
type StateMap<Context> = Readonly<Record<string, string | ((context: Context) => string)>>;

/** `down` is applied while hosts of the previous version are running. Pending `after` timers move with the state. */
export function renameStates<Context>(maps: {
  up: StateMap<Context>;
  down: StateMap<Context>;
}): RecordUpgrade {
  return { up: (record) => renamed(record, maps.up), down: (record) => renamed(record, maps.down) };
}

function renamed<Context>(record: ActorRecord, map: StateMap<Context>): ActorRecord {
  const { value: before, deadlines } = record.actor;
  if (typeof before !== 'string' || !Object.hasOwn(map, before)) return record;
  const target = map[before]!;
  const value = typeof target === 'string' ? target : target(stateOf(record).context);
  const timers = Object.entries(deadlines).map(([id, at]) => {
    const isOfState = id.startsWith('xstate.after.') && id.endsWith(`.${before}`);
    return [isOfState ? id.slice(0, -before.length) + value : id, at];
  });
  return { ...record, actor: { ...record.actor, value, deadlines: Object.fromEntries(timers) } };
}
