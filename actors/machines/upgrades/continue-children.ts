// Assigns the stored children of another release to the invokes and the logic of this one. Pure.
//
// An idempotency key consists of the object's uid and a ref, so a child that keeps its ref keeps its key. With
// `withRetry` that is the ref of the retry machine, which therefore takes the ref of the promise that it replaces.

import type { AnyActorLogic, AnyStateNode } from 'xstate';
import type { Ref, StoredChild, StoredMachine } from '../../runtime/index.ts';
import { ROOT, type State } from '../record/stored-machine.ts';
import type { Chart, Charts } from '../xstate/charts.ts';
import { activeNodes, canContinue, invokeKey, isFinalState, UpgradeNeeded } from '../xstate/declarations.ts';
import { isInvocation, isMachine } from '../xstate/internals.ts';
import {
  ATTEMPT,
  type Invoke,
  type InvokeIdentity,
  identityOf,
  invokesOf,
  isInline,
  isRetryMachine,
} from '../xstate/invoke-identity.ts';
import { matchByEvidence, matchInvokes, renaming } from './match-invokes.ts';

interface Former extends InvokeIdentity {
  /** Undefined after `stopChild`. */
  readonly ref?: Ref;
}

interface Current extends InvokeIdentity {
  readonly node: AnyStateNode;
  readonly invoke: Invoke;
}

/** A running child whose `src` has changed, and which may need another input. */
export interface Replaced extends Pick<Current, 'node' | 'invoke'> {
  readonly ref: Ref;
  /** The machine no longer has the former name. */
  readonly mayBeRenamed: boolean;
}

export interface Continued {
  readonly state: State;
  /** The keys of this release's invokes that need no start. */
  readonly started: ReadonlySet<string>;
  readonly replaced: readonly Replaced[];
  readonly disarm: readonly string[];
}

export interface FormerRelease {
  /** The timers and invokes of the active states in the release that stored the state. */
  readonly declared: readonly string[];
  /** An operator has changed the state, so its invokes have not moved, and none is kept for a rollback. */
  readonly isEdited?: boolean;
}

/** Throws `UpgradeNeeded`. */
export function continueChildren(charts: Charts, state: State, former: FormerRelease): Continued {
  const children = new Children(charts, state.machine ?? {}, former);
  if (!state.machine?.status && !isFinalState(charts.root.machine.root, state.value))
    children.visit(ROOT, charts.root, state.value);
  return children.result(state);
}

class Children {
  private readonly charts: Charts;
  private readonly declared: string[];
  private readonly isEdited: boolean;
  private readonly actors: Record<Ref, StoredChild>;
  private readonly stopped: Record<Ref, StoredChild>;
  private readonly started = new Set<string>();
  private readonly replaced: Replaced[] = [];
  /** The actors whose timers are cancelled. */
  private readonly reset = new Set<Ref>();
  private root: StoredMachine;

  constructor(charts: Charts, machine: StoredMachine, { declared, isEdited = false }: FormerRelease) {
    this.isEdited = isEdited;
    this.charts = charts;
    this.root = machine;
    this.declared = [...declared];
    this.actors = { ...machine.actors };
    this.stopped = isEdited ? {} : { ...machine.stopped };
  }

  result(state: State): Continued {
    const { root, actors, stopped, started, replaced, reset } = this;
    const all = Object.entries(root.timers ?? {});
    const timers = Object.fromEntries(all.filter(([, { from }]) => !reset.has(from)));
    const disarm = all.flatMap(([id, { from }]) => (reset.has(from) ? id : []));
    return { state: { ...state, machine: { ...root, actors, stopped, timers } }, started, replaced, disarm };
  }

  /** Handles the children of an active machine, and then theirs. */
  visit(parent: Ref, chart: Chart, value: unknown): void {
    const actor = this.actors[parent]?.src;
    const nodes = activeNodes(chart.machine.root, value, actor);
    const current: Current[] = nodes.flatMap((node) =>
      node.invoke.map((invoke) => ({ ...identityOf(chart, node, invoke), node, invoke })),
    );
    const former = this.formerInvokes(parent, nodes);
    const isInactive = ({ state }: InvokeIdentity) => !nodes.some(({ path }) => path.join('.') === state);
    const inactive = this.isEdited ? [] : invokesOf(chart).filter(isInactive);
    const pairs = matchInvokes(former, current, {
      hasLogic: (src) => chart.sources.has(src),
      actor,
      inactive,
    });
    const candidates = childrenOf(this.stopped, parent).map((ref) =>
      formerOf(ref, this.stopped[ref]!, nodes),
    );
    const added = current.filter((one) => !pairs.has(one));
    for (const [to, from] of matchByEvidence(candidates, added)) pairs.set(to, this.resume(from));
    const kept = new Set(pairs.values());
    for (const one of former) if (one.ref !== undefined && !kept.has(one)) this.stop(one.ref);
    this.link(parent, (children) => children.filter(([id]) => !former.some((one) => one.id === id)));
    for (const [to, { ref }] of pairs)
      if (ref === undefined || this.assign(ref, to, chart)) this.started.add(invokeKey(parent, to.id));
    for (const ref of childrenOf(this.actors, parent)) {
      if (this.actors[ref]!.status) continue;
      const logic = chart.sources.get(this.actors[ref]!.src);
      if (logic) this.convert(ref, logic);
      const child = this.actors[ref]!;
      if (isMachine(logic) && canContinue(child, chart)) this.visit(ref, this.charts.of(logic), child.value);
    }
  }

  private formerInvokes(parent: Ref, nodes: readonly AnyStateNode[]): Former[] {
    const prefix = invokeKey(parent, '');
    const children = new Map(Object.entries((this.actors[parent] ?? this.root).children ?? {}));
    const ids = this.declared.filter((key) => key.startsWith(prefix)).map((key) => key.slice(prefix.length));
    return ids.map((id) => {
      const ref = children.get(id);
      const child = ref === undefined ? undefined : this.actors[ref];
      return child ? formerOf(ref!, child, nodes) : { id, src: '', state: stateOfId(id, nodes) };
    });
  }

  /** Assigns a stored child to an invoke. Returns false if the invoke must start again. */
  private assign(ref: Ref, { id, src, node, invoke }: Current, chart: Chart): boolean {
    const before = this.actors[ref]!;
    const logic = chart.sources.get(src)!;
    const { systemId, onSnapshot } = invoke;
    this.actors[ref] = { ...before, id, src, systemId, syncSnapshot: onSnapshot ? true : undefined };
    if (!before.status) {
      this.convert(ref, logic);
      const child = this.actors[ref]!;
      const mayBeRenamed = isInline(before.src) || !chart.sources.has(before.src);
      const isWork = child.isInvocation || isRetryMachine(logic);
      const isSame = before.src === src || isWork || (mayBeRenamed && hasState(logic, child.value));
      if (!isSame || !canContinue(child, chart) || (isRetryMachine(logic) && !isRetry(child)))
        return this.replace(ref, before);
      if (isWork && before.src !== src) this.replaced.push({ ref, node, invoke, mayBeRenamed });
    }
    this.link(before.parent, (children) => [...children, [id, ref]]);
    return true;
  }

  private replace(ref: Ref, before: StoredChild): false {
    const refs = subtreeOf(this.actors, ref);
    if (refs.some((one) => this.actors[one]!.isInvocation || isRetry(this.actors[one]!))) {
      const fix = renaming(before.id, 'stopped', this.actors[before.parent]?.src);
      throw new UpgradeNeeded(
        `the invoke "${before.id}" has running work that its new logic cannot continue under the same key; ` +
          `keep the former logic until that has finished, or append ${fix} to \`upgrades\` to start again`,
      );
    }
    for (const one of refs) this.remove(one);
    return false;
  }

  /** Adds or removes `withRetry`. */
  private convert(ref: Ref, logic: AnyActorLogic): void {
    const {
      isInvocation: wasInvocation,
      input,
      value,
      context,
      children,
      unset,
      ...child
    } = this.actors[ref]!;
    if (wasInvocation && isRetryMachine(logic)) {
      const attempt = (this.root.sequence ?? 0) + 1;
      this.root = { ...this.root, sequence: attempt };
      const state = { value: 'running', context: { input, attempt: 1 }, children: { [ATTEMPT]: attempt } };
      this.actors[ref] = { ...child, ...state };
      this.actors[attempt] = { id: ATTEMPT, src: ATTEMPT, parent: ref, isInvocation: true, input };
      this.declared.push(invokeKey(ref, ATTEMPT));
    } else if (isInvocation(logic) && isRetry(this.actors[ref]!)) {
      for (const one of subtreeOf(this.actors, ref)) this.remove(one);
      this.actors[ref] = { ...child, isInvocation: true, input: (context as { input: unknown }).input };
    }
  }

  /** Keeps the child of a removed invoke aside, so that a rollback continues it. */
  private stop(ref: Ref): void {
    for (const one of subtreeOf(this.actors, ref)) {
      if (!this.isEdited) this.stopped[one] = this.actors[one]!;
      this.remove(one);
    }
  }

  private resume(former: Former): Former {
    for (const ref of subtreeOf(this.stopped, former.ref!)) {
      const child = this.stopped[ref]!;
      this.actors[ref] = child;
      delete this.stopped[ref];
      if (ref !== former.ref && child.code) this.declared.push(invokeKey(child.parent, child.id));
    }
    return former;
  }

  private remove(ref: Ref): void {
    delete this.actors[ref];
    this.reset.add(ref);
  }

  private link(parent: Ref, change: (children: [string, Ref][]) => [string, Ref][]): void {
    const children = Object.fromEntries(
      change(Object.entries((this.actors[parent] ?? this.root).children ?? {})),
    );
    if (parent === ROOT) this.root = { ...this.root, children };
    else this.actors[parent] = { ...this.actors[parent]!, children };
  }
}

function childrenOf(actors: Record<Ref, StoredChild>, parent: Ref): Ref[] {
  return Object.entries(actors).flatMap(([ref, child]) => (child.parent === parent ? Number(ref) : []));
}

function subtreeOf(actors: Record<Ref, StoredChild>, ref: Ref): Ref[] {
  return [ref, ...childrenOf(actors, ref).flatMap((child) => subtreeOf(actors, child))];
}

function formerOf(ref: Ref, { id, src, code }: StoredChild, nodes: readonly AnyStateNode[]): Former {
  return { ref, id, src, code, state: stateOfId(id, nodes) };
}

/** A generated ID is an index and the ID of the state, which starts with that of the machine. */
function stateOfId(id: string, nodes: readonly AnyStateNode[]): string | undefined {
  const stateId = /^\d+\.(.*)/s.exec(id)?.[1];
  const exact = nodes.find((node) => node.id === stateId);
  if (exact || !stateId) return exact?.path.join('.');
  const paths = nodes.map(({ path }) => path.join('.')).sort((left, right) => right.length - left.length);
  return paths.find((path) => stateId.endsWith(`.${path}`));
}

function isRetry({ status, value, context }: StoredChild): boolean {
  const {
    input: _input,
    attempt,
    isQueued: _isQueued,
    ...others
  } = (context ?? {}) as Record<string, unknown>;
  const hasFields = typeof attempt === 'number' && Object.keys(others).length === 0;
  return !status && hasFields && (value === 'running' || value === 'waiting');
}

export function hasState(logic: AnyActorLogic, value: unknown): boolean {
  try {
    if (isMachine(logic)) activeNodes(logic.root, value);
    return true;
  } catch {
    return false;
  }
}
