// The record upgrade for a machine whose top-level states were renamed or split.

import type { RecordUpgrade } from '../store/record.ts';
import { type ActorRecord, stateOf } from '../store/record.ts';

/** New state by former state. A function chooses it from the context. States that are not listed keep their name. */
type StateMap<Context> = Readonly<Record<string, string | ((context: Context) => string)>>;

interface Renaming<Context> {
  readonly up: StateMap<Context>;
  /** Applied while hosts of the previous version are running. */
  readonly down: StateMap<Context>;
  /** Optional fields of the context that the previous version does not know. */
  readonly added?: readonly string[];
}

/** Pending `after` timers move with their state. */
export function renameStates<Context>({ up, down, added = [] }: Renaming<Context>): RecordUpgrade {
  return {
    up: (record) => renamed(record, up),
    down(record) {
      const { object, actor } = renamed(record, down);
      const known = Object.entries(actor.context).filter(([field]) => !added.includes(field));
      return { object, actor: { ...actor, context: Object.fromEntries(known) } };
    },
  };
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
