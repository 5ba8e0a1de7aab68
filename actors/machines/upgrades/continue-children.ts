// Assigns the stored children of another release to the invokes and the logic of this one. Pure.
//
// An idempotency key follows from the object's uid and a child's ref and cause, so a child that keeps both keeps its
// key. With `withRetry` they are those of the retry machine, which takes them from the promise that it replaces.

import type { AnyActorLogic, AnyStateNode } from 'xstate';
import type { Outline } from '../../../schemas/custom/outline.ts';
import type { Ref, StoredChild, StoredMachine } from '../../runtime/index.ts';
import { ROOT, type State } from '../record/stored-machine.ts';
import type { Chart, Charts } from '../xstate/charts.ts';
import { activeNodes, canContinue, invokeKey, isFinalState, UpgradeNeeded } from '../xstate/declarations.ts';
import { isInvocation, isMachine } from '../xstate/internals.ts';
import { ATTEMPT, type Invoke, isInline, isRetryMachine } from '../xstate/invoke-identity.ts';
import { type Candidate, type Former, FormerMachine, stateOfInvoke } from './former-machine.ts';
import { type Comparison, type ContinuedMachine, type Current, renaming } from './match.ts';
import { matchInvokes, matchSpawn } from './match-invokes.ts';
import { checkMovedBetween } from './moved-between.ts';
import { outlineOf, outlinesOf } from './outline.ts';
import type { Renamings } from './renamings.ts';

/** A running child whose `src` has changed, and which may need another input. */
export interface Replaced {
  readonly node: AnyStateNode;
  readonly invoke: Invoke;
  readonly ref: Ref;
  /** The machine no longer has the former name. */
  readonly mayBeRenamed: boolean;
}

export interface Continued {
  readonly state: State;
  /** The machines that are still active. Parents come before their children. */
  readonly machines: ReadonlyMap<Ref, ContinuedMachine>;
  readonly replaced: readonly Replaced[];
  readonly disarm: readonly string[];
}

export interface FormerRelease {
  /** The timers and invokes of the active states in the release that stored the state. */
  readonly declared: readonly string[];
  readonly renamings: Renamings;
  /** Those of the releases that may have stored the state, the most likely first. */
  readonly outlines: readonly Outline[];
  /** An operator has changed the state, so its invokes have not moved, and none is kept for a rollback. */
  readonly isEdited?: boolean;
}

/** Throws `UpgradeNeeded`. */
export function continueChildren(charts: Charts, state: State, former: FormerRelease): Continued {
  const children = new Children(charts, state.machine ?? {}, former);
  const candidates = former.outlines.map((outline): Candidate => [outline, 0]);
  if (!state.machine?.status) children.visit(ROOT, charts.root, state.value, candidates);
  const continued = children.result(state);
  checkMovedBetween({
    machines: continued.machines,
    actors: state.machine?.actors ?? {},
    outline: outlinesOf(charts),
  });
  return continued;
}

class Children {
  private readonly charts: Charts;
  private readonly declared: string[];
  private readonly isEdited: boolean;
  private readonly actors: Record<Ref, StoredChild>;
  private readonly stopped: Record<Ref, StoredChild>;
  private readonly renamings: Renamings;
  private readonly machines = new Map<Ref, ContinuedMachine>();
  private readonly replaced: Replaced[] = [];
  /** The actors whose timers are cancelled. */
  private readonly reset = new Set<Ref>();
  private root: StoredMachine;

  constructor(
    charts: Charts,
    machine: StoredMachine,
    { declared, renamings, isEdited = false }: FormerRelease,
  ) {
    this.renamings = renamings;
    this.isEdited = isEdited;
    this.charts = charts;
    this.root = machine;
    this.declared = [...declared];
    this.actors = { ...machine.actors };
    this.stopped = isEdited ? {} : { ...machine.stopped };
  }

  result(state: State): Continued {
    const { root, actors, stopped, machines, replaced, reset } = this;
    const all = Object.entries(root.timers ?? {});
    const timers = Object.fromEntries(all.filter(([, { from }]) => !reset.has(from)));
    const disarm = all.flatMap(([id, { from }]) => (reset.has(from) ? id : []));
    return { state: { ...state, machine: { ...root, actors, stopped, timers } }, machines, replaced, disarm };
  }

  /** Handles the children of an active machine, and then theirs. */
  visit(parent: Ref, chart: Chart, value: unknown, candidates: readonly Candidate[]): void {
    if (isFinalState(chart.machine.root, value)) {
      for (const ref of childrenOf(this.actors, parent)) this.end(ref);
      return;
    }
    const { charts, declared, renamings, isEdited } = this;
    const actor = this.actors[parent]?.src;
    const nodes = activeNodes(chart.machine.root, value, actor);
    const former = new FormerMachine({ ref: parent, value, nodes, declared, renamings, candidates });
    const comparison = { former, outline: outlineOf(charts, chart), nodes, actor, isEdited };
    const machine = this.continueInvokes(parent, chart, comparison);
    this.machines.set(parent, machine);
    for (const ref of childrenOf(this.actors, parent)) {
      const stored = this.actors[ref]!;
      if (stored.status) continue;
      const src = matchSpawn(stored.src, chart, comparison);
      this.actors[ref] = { ...stored, src };
      const logic = chart.sources.get(src);
      if (logic) this.convert(ref, logic);
      const child = this.actors[ref]!;
      const formerSrc = [...machine.invokes.values()].find((one) => one.ref === ref)?.src ?? stored.src;
      if (isMachine(logic) && canContinue(child, chart))
        this.visit(ref, charts.of(logic), child.value, former.candidatesOf(formerSrc));
    }
  }

  private continueInvokes(parent: Ref, chart: Chart, comparison: Comparison): ContinuedMachine {
    const children = new Map(Object.entries((this.actors[parent] ?? this.root).children ?? {}));
    const former = comparison.former.invokes((id) => {
      const child = this.actors[children.get(id) ?? -1];
      return child && [children.get(id)!, child];
    });
    const stopped = childrenOf(this.stopped, parent).map((ref) =>
      formerOf(ref, this.stopped[ref]!, comparison),
    );
    const pairs = matchInvokes(former, chart, comparison, stopped);
    for (const from of pairs.values()) if (stopped.includes(from)) this.resume(from);
    const kept = new Set([...pairs.values()].map(({ ref }) => ref));
    for (const one of former) if (one.ref !== undefined && !kept.has(one.ref)) this.stop(one);
    this.link(parent, (all) => all.filter(([id]) => !former.some(({ storedId }) => storedId === id)));
    for (const [to, from] of pairs) {
      if (from.ref === undefined || this.assign(from.ref, to, chart)) continue;
      this.replace(from, comparison);
      pairs.delete(to);
    }
    return { ...comparison, invokes: pairs, formerInvokes: former };
  }

  /** Assigns a stored child to an invoke. Returns false if the invoke must start again. */
  private assign(ref: Ref, current: Current, chart: Chart): boolean {
    const { id, src } = current;
    const node = current.node!;
    const invoke = node.invoke.find((one) => one.id === id)!;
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
      if (!isSame || !canContinue(child, chart) || (isRetryMachine(logic) && !isRetry(child))) return false;
      if (isWork && before.src !== src) this.replaced.push({ ref, node, invoke, mayBeRenamed });
    }
    this.link(before.parent, (children) => [...children, [id, ref]]);
    return true;
  }

  private replace(former: Former, comparison: Comparison): void {
    const refs = subtreeOf(this.actors, former.ref!);
    if (refs.some((one) => this.actors[one]!.isInvocation || isRetry(this.actors[one]!))) {
      const fix = renaming(former, undefined, 'invoke', comparison);
      throw new UpgradeNeeded(
        `the invoke "${former.storedId}" has running work that its new logic cannot continue under the same key; ` +
          `keep the former logic until that has finished, or append ${fix} to \`upgrades\` to start again`,
      );
    }
    for (const one of refs) this.remove(one);
  }

  /** Stops a child whose parent is in a final state. */
  private end(ref: Ref): void {
    for (const one of subtreeOf(this.actors, ref)) {
      const { isInvocation: _isInvocation, status = 'stopped', ...child } = this.actors[one]!;
      this.actors[one] = { ...child, status };
    }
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

  /** Keeps the child of a removed invoke aside, as its own release knew it, so that a rollback continues it. */
  private stop({ ref, id, code }: Former): void {
    this.actors[ref!] = { ...this.actors[ref!]!, id, code };
    for (const one of subtreeOf(this.actors, ref!)) {
      if (!this.isEdited) this.stopped[one] = this.actors[one]!;
      this.remove(one);
    }
  }

  private resume(former: Former): void {
    for (const ref of subtreeOf(this.stopped, former.ref!)) {
      const child = this.stopped[ref]!;
      this.actors[ref] = child;
      delete this.stopped[ref];
      if (ref !== former.ref && child.code) this.declared.push(invokeKey(child.parent, child.id));
    }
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

function formerOf(ref: Ref, { id, src, code }: StoredChild, { nodes }: Comparison): Former {
  return { ref, id, storedId: id, src, code, state: stateOfInvoke(id, nodes) };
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
