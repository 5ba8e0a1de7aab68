// One machine of a stored actor, as the release that stored it knew it. The record has the invokes and timers of its
// active states. That release's outline, if there is one, adds their transitions and those of all other states. Pure.

import type { AnyStateNode } from 'xstate';
import type {
  Activity,
  MachineOutline,
  Outline,
  Reaction,
  StateOutline,
} from '../../../schemas/custom/outline.ts';
import type { Ref, StoredChild } from '../../runtime/index.ts';
import { invokeKey, timerKey } from '../xstate/declarations.ts';
import { pathsIn, type Renamings, type StatedMatch } from './renamings.ts';
import { isWithin, pathOf } from './state-graph.ts';

export const AFTER = 'xstate.after.';

/** The `code` of a child that `renameInvokes` has renamed. Only its ID counts. */
export const RENAMED = '=';

export interface Former extends Activity {
  /** Its ID in the record, after `upgrades`. Undefined if its state was not active. */
  readonly storedId?: string;
  /** The child of an invoke. Undefined after `stopChild`. */
  readonly ref?: Ref;
  /** True for an invoke whose child no longer runs. */
  readonly hasEnded?: boolean;
  /** The time that is left of a pending timer. */
  readonly leftMs?: number;
  /** `renameStates` has moved the actor into its state, so it starts as after a transition. */
  readonly isEntered?: boolean;
  /** What `upgrades` says about it. */
  readonly stated?: Pick<StatedMatch, 'to' | 'state'>;
}

/** A release that may have stored the record, and the index of this machine in its outline. */
export type Candidate = readonly [outline: Outline, index: number];

interface Source {
  readonly ref: Ref;
  readonly value: unknown;
  /** The states that are active in this release. */
  readonly nodes: readonly AnyStateNode[];
  readonly declared: readonly string[];
  readonly renamings: Renamings;
  /** The most likely first. */
  readonly candidates: readonly Candidate[];
}

export class FormerMachine {
  readonly outline: MachineOutline | undefined;
  /** The current path of each state that was active, by its former path. */
  readonly paths: ReadonlyMap<string, string>;
  readonly matches: readonly StatedMatch[];
  private readonly source: Source;
  /** The former IDs, by those in the record. */
  private readonly invokeIds: ReadonlyMap<string, string>;
  private readonly timerIds: ReadonlyMap<string, string>;

  constructor(source: Source) {
    const { ref, value, declared, renamings, candidates } = source;
    const moved = renamings.states?.[ref];
    const idsWith = (prefix: string, { length }: string) =>
      declared.flatMap((key, at): [string, string][] =>
        key.startsWith(prefix) ? [[key.slice(length), (renamings.declared?.[at] ?? key).slice(length)]] : [],
      );
    this.source = source;
    this.paths = new Map(moved ? Object.entries(moved) : pathsIn(value).map((path) => [path, path]));
    this.matches = renamings.matches?.filter((one) => one.ref === ref) ?? [];
    this.invokeIds = new Map(idsWith(invokeKey(ref, ''), invokeKey(ref, '')));
    this.timerIds = new Map(idsWith(timerKey(ref, AFTER), timerKey(ref, '')));
    this.outline = candidates.map(([outline, at]) => outline[at]).find((one) => one && this.fits(one));
  }

  invokes(childOf: (id: string) => readonly [Ref, StoredChild] | undefined): Former[] {
    const active = [...this.invokeIds].map(([storedId, id]): Former => {
      const [ref, child] = childOf(storedId) ?? [];
      const known = this.active(this.outline?.invokes, id);
      const isRenamed = child
        ? child.code === RENAMED
        : this.matches.some(({ to, state }) => to === storedId && !state);
      return {
        ...known,
        id,
        storedId,
        ref,
        hasEnded: !child || child.status !== undefined,
        src: known?.src ?? child?.src ?? '',
        code: isRenamed ? known?.code : (child?.code ?? known?.code),
        state: known?.state ?? stateOfInvoke(storedId, this.source.nodes),
        stated: this.statedForState(id) ?? (isRenamed ? { to: storedId } : undefined),
      };
    });
    return [...active, ...this.inactive(this.outline?.invokes, this.invokeIds)];
  }

  /** `pending` has the time that is left of each timer that has not fired, by its ID in the record. */
  timers(pending: ReadonlyMap<string, number>): Former[] {
    const active = [...new Set([...this.timerIds.keys(), ...pending.keys()])].map((storedId): Former => {
      const id = this.timerIds.get(storedId) ?? storedId;
      const known = this.active(this.outline?.timers, id) ?? timerOfId(storedId, this.source.nodes);
      return { ...known, id, storedId, leftMs: pending.get(storedId), stated: this.stated(id) };
    });
    return [...active, ...this.inactive(this.outline?.timers, this.timerIds)];
  }

  /** All machines of the release that has this outline. */
  release(): Outline {
    const [all = []] = this.source.candidates.find(([outline, at]) => outline[at] === this.outline) ?? [];
    return all;
  }

  candidatesOf(src: string): Candidate[] {
    return this.source.candidates.flatMap(([outline, at]) => {
      const index = outline[at]?.machines?.[src];
      return index === undefined ? [] : [[outline, index] as const];
    });
  }

  /** The former `onDone` of the state that now has this path. Undefined if the outline does not show it as done. */
  completionOf(path: string): Reaction | undefined {
    const states = this.outline?.states ?? [];
    const active = states.filter((one) => this.paths.has(one.path));
    const isDone = (state: StateOutline): boolean => {
      const children = active.filter(({ parent }) => states[parent] === state);
      return state.type === 'parallel'
        ? children.every(isDone)
        : [state, ...children].some(({ type }) => type === 'final');
    };
    const found = active.find((one) => this.paths.get(one.path) === path && isDone(one));
    return found && (found.done ?? {});
  }

  /** The former states that this release has made active, as when steps become parallel regions. */
  revived(): string[] {
    const existed = (path: string) => this.outline?.states?.some((one) => one.path === path);
    return this.source.nodes
      .map(pathOf)
      .filter((path) => existed(path) && !this.paths.has(path) && !this.isEntered(path));
  }

  /** The innermost active state in the region of a former state that was not active. */
  stateBeside(path: string): string {
    const active = [...this.paths.keys()];
    const outer = active.findLast((one) => isWithin(path, one))!;
    return this.paths.get(active.findLast((one) => isWithin(one, outer))!)!;
  }

  /** True if a release with this outline would have stored the same declarations. A finished machine has none. */
  private fits({ states, invokes, timers }: MachineOutline): boolean {
    const known = states?.filter(({ path }) => this.paths.has(path));
    if (known && known.length < this.paths.size) return false;
    const agree = (all: readonly Activity[], stored: ReadonlyMap<string, string>) => {
      const ids = new Set(all.flatMap(({ id, state }) => (this.paths.has(state!) ? id : [])));
      return ids.size === stored.size && [...stored.values()].every((id) => ids.has(id));
    };
    const hasEnded =
      this.invokeIds.size + this.timerIds.size === 0 && known?.some(({ type }) => type === 'final');
    return hasEnded || (agree(invokes, this.invokeIds) && (!timers || agree(timers, this.timerIds)));
  }

  private active(all: readonly Activity[] | undefined, id: string): Activity | undefined {
    const found = all?.find((one) => one.id === id && this.paths.has(one.state!));
    return found && { ...found, state: this.paths.get(found.state!) };
  }

  private inactive(all: readonly Activity[] | undefined, stored: ReadonlyMap<string, string>): Former[] {
    return (all ?? [])
      .filter(({ state }) => !this.paths.has(state!) || stored.size === 0)
      .map((one) =>
        this.isEntered(one.state!) ? { ...one, isEntered: true } : { ...one, stated: this.stated(one.id) },
      );
  }

  private isEntered(state: string): boolean {
    return (
      !this.paths.has(state) &&
      [...this.paths].some(([from, to]) => from !== to && (isWithin(state, to) || isWithin(to, state))) &&
      this.source.nodes.some((node) => pathOf(node) === state)
    );
  }

  private stated(id: string): StatedMatch | undefined {
    return this.statedForState(id) ?? this.matches.find(({ from }) => from === id);
  }

  private statedForState(id: string): StatedMatch | undefined {
    return this.matches.findLast(({ from, state }) => from === id && state !== undefined);
  }
}

/** A generated ID is an index and the ID of the state. */
export function stateOfInvoke(id: string, nodes: readonly AnyStateNode[]): string | undefined {
  const stateId = /^\d+\.(.*)/s.exec(id)?.[1];
  return stateId && stateWithId(stateId, nodes);
}

function timerOfId(id: string, nodes: readonly AnyStateNode[]): Pick<Activity, 'src' | 'state'> {
  const same = nodes.flatMap(({ after }) => after).find(({ eventType }) => eventType === id);
  if (same) return { src: String(same.delay), state: pathOf(same.source) };
  const [, src = '', stateId = ''] = /^(\d+\.\d+|[^.]+)\.(.*)/s.exec(id.slice(AFTER.length)) ?? [];
  return { src, state: stateWithId(stateId, nodes) };
}

/** A state's ID starts with that of the machine, which may have changed. */
function stateWithId(id: string, nodes: readonly AnyStateNode[]): string | undefined {
  const exact = nodes.find((node) => node.id === id);
  if (exact) return pathOf(exact);
  const paths = nodes.map(pathOf).sort((left, right) => right.length - left.length);
  return paths.find((path) => id.endsWith(`.${path}`));
}
