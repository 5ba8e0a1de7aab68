// The record upgrade for a machine whose states were renamed, moved, merged or split.

import { anyObject, arrayOf, checkDefinition, fields, mandatory, text } from '../../../schemas/options.ts';
import type {
  ActorRecord,
  RecordUpgrade,
  StoredChild,
  StoredSnapshot,
  StoredTimer,
} from '../../runtime/index.ts';
import { stateOf } from '../record/stored-machine.ts';
import { pathsIn, renamingsOf, withRenamings } from './renamings.ts';
import { derivedName } from './upgrade-names.ts';

/**
 * New state by former state, each as a path such as `shipping.packed`. A function chooses it from the context. The
 * states inside a listed one move with it, and the others keep their names.
 */
type StateMap<Context> = Readonly<Record<string, string | ((context: Context) => string)>>;

interface Renaming<Context> {
  /** Maps each former state to its new one, which is a path or a function of the context. */
  readonly up: StateMap<Context>;
  /** Maps new states back, so that replicas of the previous version can run the actors during a deploy. */
  readonly down: StateMap<Context>;
  /** Lists the optional fields of the context that the previous version does not know. Default: none. */
  readonly added?: readonly string[];
  /** The states belong to the child machine with this name in `setup({ actors })`. Default: the kind's machine. */
  readonly actor?: string;
}

export const RENAME_STATES_OPTIONS = fields<Renaming<unknown>>({
  up: mandatory(anyObject),
  down: mandatory(anyObject),
  added: arrayOf(text),
  actor: text,
});

type Path = readonly string[];

/**
 * An upgrade for renamed states. Pending `after` timers, running invocations and history move with their state.
 *
 * @example
 * const upgrades = [renameStates({ up: { unpaid: 'due' }, down: { due: 'unpaid' } })];
 */
export function renameStates<Context>(options: Renaming<Context>): RecordUpgrade {
  checkDefinition(RENAME_STATES_OPTIONS, options, 'renameStates');
  const { up, down, added = [], actor: src } = options;
  return {
    name: derivedName('renameStates', up, { actor: src }),
    up: (record) => renamed(record, up, src),
    down(record) {
      const { object, actor } = renamed(record, down, src);
      const known = Object.entries(actor.context).filter(([field]) => !added.includes(field));
      return { object, actor: { ...actor, context: Object.fromEntries(known) } };
    },
  };
}

/** Like the `up` of {@link renameStates}. */
export function withMovedStates(record: ActorRecord, moves: Readonly<Record<string, string>>): ActorRecord {
  return renamed(record, moves, undefined);
}

/** Renames within one machine: the root or a child. */
class Renamer<Context> {
  private readonly map: StateMap<Context>;
  private readonly context: () => Context;
  private readonly leaves: readonly Path[];
  private readonly stored: unknown;
  /** The IDs that keep their names. */
  private readonly kept: string[] = [];

  constructor(map: StateMap<Context>, value: unknown, context: () => Context) {
    this.map = map;
    this.context = context;
    this.leaves = leavesOf(value);
    this.stored = value;
  }

  /** The new path of each active state by its first one. `earlier` has the same after the preceding upgrades. */
  paths(earlier: Readonly<Record<string, string>> | undefined): Record<string, string> {
    const paths = earlier ?? Object.fromEntries(pathsIn(this.stored).map((path) => [path, path]));
    return mapEntries(paths, (first, path) => [first, this.path(path.split('.')).join('.')]);
  }

  value(before: unknown): unknown {
    const leaves = this.leaves.map((leaf) => this.path(leaf));
    return leaves.every((leaf, at) => leaf === this.leaves[at]) ? before : toValue(leaves);
  }

  /** Renames the ID of a timer or an invoke, which xstate derives from the ID of an active state. */
  readonly id = (id: string): string => {
    if (this.kept.some((one) => id.endsWith(one))) return id;
    const paths = this.leaves.flatMap((leaf) => leaf.map((_, at) => leaf.slice(0, at + 1)));
    for (const path of paths.sort((left, right) => right.length - left.length)) {
      const suffix = `.${path.join('.')}`;
      const start = id.slice(0, -suffix.length);
      if (id.endsWith(suffix) && /(^|\/)(xstate\.(after|invoke)\.[^.]+|\d+)\../.test(start))
        return `${start}.${this.path(path).join('.')}`;
    }
    return id;
  };

  /** Two active states can be renamed to one, and their timers and invokes must not overwrite each other. */
  keepApart(ids: readonly string[]): void {
    const taken = new Set(ids.filter((id) => this.id(id) === id));
    for (const id of ids.filter((one) => !taken.has(one))) {
      if (taken.has(this.id(id))) this.kept.push(id);
      taken.add(this.id(id));
    }
  }

  snapshot<T extends StoredSnapshot>(stored: T): T {
    const stateId = (id: string) => {
      const [machine, ...path] = id.split('.');
      return [machine, ...this.path(path)].join('.');
    };
    const { history, entered, children } = stored;
    return {
      ...stored,
      history: history && mapEntries(history, (id, states) => [stateId(id), states.map(stateId)]),
      entered: entered && [...new Set(entered.map(stateId))],
      children: children && mapEntries(children, (id, ref) => [this.id(id), ref]),
    };
  }

  /** The longest listed prefix is replaced. */
  private path(path: Path): Path {
    for (let length = path.length; length > 0; length -= 1) {
      const prefix = path.slice(0, length).join('.');
      if (!Object.hasOwn(this.map, prefix)) continue;
      const target = this.map[prefix]!;
      return [
        ...(typeof target === 'string' ? target : target(this.context())).split('.'),
        ...path.slice(length),
      ];
    }
    return path;
  }
}

function renamed<Context>(record: ActorRecord, map: StateMap<Context>, src: string | undefined): ActorRecord {
  const { value, deadlines, machine, release } = record.actor;
  const renamers = new Map<number, Renamer<Context>>();
  const root = src === undefined ? new Renamer(map, value, () => stateOf(record).context) : undefined;
  if (root) renamers.set(0, root);
  for (const [ref, child] of Object.entries(machine?.actors ?? {}))
    if (child.src === src)
      renamers.set(Number(ref), new Renamer(map, child.value, () => child.context as Context));
  for (const [ref, renamer] of renamers) {
    const own = release?.declared?.filter((key) => Number.parseFloat(key) === ref) ?? [];
    renamer.keepApart(own.map((key) => key.replace(/^[^/]+\/(invoke\/)?/, '')));
  }
  const idIn = (ref: number, id: string) => renamers.get(ref)?.id(id) ?? id;
  const childOf = (ref: string, child: StoredChild): [string, StoredChild] => {
    const own = renamers.get(Number(ref));
    const moved = own ? { ...own.snapshot(child), value: own.value(child.value) } : child;
    return [ref, { ...moved, id: idIn(child.parent, child.id), src: idIn(child.parent, child.src) }];
  };
  const timerOf = (deadline: string, timer: StoredTimer): [string, StoredTimer] => {
    const id = timer.id?.startsWith('xstate.after.') && idIn(timer.from, timer.id);
    return [deadline, id ? { ...timer, id, event: { type: id } } : timer];
  };
  const declared = release?.declared?.map((key) => idIn(Number.parseFloat(key), key));
  const states = { ...renamingsOf(record).states };
  for (const [ref, renamer] of renamers) states[ref] = renamer.paths(states[ref]);
  const isMoved = Object.values(states).some((paths) =>
    Object.entries(paths).some(([from, to]) => from !== to),
  );
  const noted =
    isMoved || renamingsOf(record).states ? withRenamings(record, { states }).actor : record.actor;
  const actor = {
    ...noted,
    value: root ? root.value(value) : value,
    deadlines: mapEntries(deadlines, (id, at) => [idIn(0, id), at]),
    ...(declared && { release: { ...noted.release!, declared } }),
    ...(machine && {
      machine: {
        ...(root?.snapshot(machine) ?? machine),
        actors: machine.actors && mapEntries(machine.actors, childOf),
        timers: machine.timers && mapEntries(machine.timers, timerOf),
      },
    }),
  };
  return { ...record, actor };
}

function mapEntries<T>(values: Readonly<Record<string, T>>, map: (key: string, value: T) => [string, T]) {
  return Object.fromEntries(Object.entries(values).map(([key, value]) => map(key, value)));
}

function leavesOf(value: unknown): Path[] {
  if (typeof value === 'string') return [[value]];
  return Object.entries(value ?? {}).flatMap(([key, inner]) => {
    const leaves = leavesOf(inner);
    return leaves.length > 0 ? leaves.map((leaf) => [key, ...leaf]) : [[key]];
  });
}

/** The inverse of {@link leavesOf}. */
function toValue(leaves: readonly Path[]): unknown {
  const keys = [...new Set(leaves.flatMap((leaf) => leaf.slice(0, 1)))];
  if (keys.length === 1 && leaves.every((leaf) => leaf.length <= 1)) return keys[0];
  const inside = (key: string) => leaves.filter(([first]) => first === key).map((leaf) => leaf.slice(1));
  return Object.fromEntries(keys.map((key) => [key, toValue(inside(key))]));
}
