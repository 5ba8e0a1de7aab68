// The machines of one kind: its own and those of its descendants. Each is a private copy, so that it runs on the xstate
// that Troupe imports, has a limit on microsteps, and can mark the states whose entry effects are aborted on exit.

import {
  type AnyActorLogic,
  type AnyEventObject,
  type AnyStateMachine,
  type AnyStateNode,
  type AnyTransitionDefinition,
  createMachine,
  type UnknownAction,
  type UnknownMachineConfig,
} from 'xstate';
import type { Ref, StoredMachine } from '../../runtime/index.ts';
import { ROOT } from '../record/stored-machine.ts';
import { type ActionInternals, type Implementations, isMachine } from './internals.ts';

/** The maximum number of transitions for one event. A machine that exceeds it is assumed to loop. */
const MAX_MICROSTEPS = 10_000;

/** An action without a body. `entry` precedes an entry effect of the state, and `exit` follows its exit actions. */
export interface Marker {
  readonly marks?: 'entry' | 'exit';
  readonly state: string;
}

export interface Chart {
  readonly machine: AnyStateMachine;
  /** The logic that the machine can invoke or spawn, by the name under which a child is stored. */
  readonly sources: ReadonlyMap<string, AnyActorLogic>;
  /** The states that have entry effects. */
  readonly effectStates: ReadonlySet<AnyStateNode>;
}

/** One set of transitions that an actor's machine, or a child of it, takes together. */
export interface Microstep {
  readonly event: AnyEventObject;
  readonly snapshot: { readonly _nodes: readonly AnyStateNode[] };
  readonly _transitions: readonly AnyTransitionDefinition[];
}

export class Charts {
  readonly root: Chart;
  /** The names in the kind's `effects`. */
  readonly effects: ReadonlySet<string>;
  /** True if an action without an implementation is a missing effect. Otherwise it is skipped, as in xstate. */
  readonly isStrict: boolean;
  /** @internal Lets a simulation measure coverage. It also sees steps that are not committed. */
  onMicrostep: ((id: string | undefined, microstep: Microstep) => void) | undefined;
  private readonly byGiven = new Map<AnyStateMachine, Chart>();

  constructor(machine: AnyStateMachine, effects: readonly string[], hasObject: boolean) {
    this.isStrict = hasObject || effects.length > 0;
    this.effects = new Set(effects);
    this.root = this.of(machine);
  }

  get all(): Chart[] {
    return [...this.byGiven.values()];
  }

  of(given: AnyStateMachine): Chart {
    const known = this.byGiven.get(given);
    if (known) return known;
    const machine: AnyStateMachine = createMachine(
      given.config as UnknownMachineConfig,
      given.implementations as Implementations,
    );
    if (!Number.isFinite(machine.options.maxIterations)) machine.options.maxIterations = MAX_MICROSTEPS;
    const effectStates = new Set(nodesOf(machine.root).filter((node) => this.markEffects(node)));
    const chart = { machine, sources: sourcesOf(machine), effectStates };
    this.byGiven.set(given, chart);
    for (const logic of chart.sources.values()) if (isMachine(logic)) this.of(logic);
    return chart;
  }

  /** The logic of a stored actor. Undefined if the machine no longer has it. */
  logicOf(stored: StoredMachine | undefined, ref: Ref): AnyActorLogic | undefined {
    if (ref === ROOT) return this.root.machine;
    const child = stored?.actors?.[ref];
    if (!child) return undefined;
    if (child.parent === ROOT) return this.root.sources.get(child.src);
    const parent = this.logicOf(stored, child.parent);
    return isMachine(parent) ? this.of(parent).sources.get(child.src) : undefined;
  }

  /** Returns true if the state has entry effects. */
  private markEffects(node: AnyStateNode): boolean {
    const isEffect = (action: UnknownAction) => this.effects.has(nameOf(action) ?? '');
    if (!node.entry.some(isEffect)) return false;
    const marker = (marks: Marker['marks']) => Object.assign(() => {}, { marks, state: node.id });
    node.entry = node.entry.flatMap((action) => (isEffect(action) ? [marker('entry'), action] : [action]));
    node.exit.push(marker('exit'));
    return true;
  }
}

export function nodesOf(node: AnyStateNode): AnyStateNode[] {
  return [node, ...Object.values(node.states).flatMap(nodesOf)];
}

/** Undefined for an inline action. */
export function nameOf(action: ActionInternals): string | undefined {
  return typeof action === 'function' ? undefined : (action.type ?? (action as string));
}

export function actionsOf(node: AnyStateNode): ActionInternals[] {
  const transitions = [...node.transitions.values(), node.always ?? []].flat();
  return [...node.entry, ...node.exit, ...transitions.flatMap((transition) => transition.actions)];
}

function sourcesOf(machine: AnyStateMachine): Map<string, AnyActorLogic> {
  const { actors, actions } = machine.implementations;
  const sources = new Map(Object.entries(actors as Record<string, AnyActorLogic>));
  const addSpawned = (owner: string, candidates: (ActionInternals | undefined)[]) => {
    const spawns = candidates.filter(
      (one): one is ActionInternals & { src: AnyActorLogic } =>
        one?.type === 'xstate.spawnChild' && typeof one.src === 'object',
    );
    for (const [index, { src }] of spawns.entries()) sources.set(`xstate.spawn.${index}.${owner}`, src);
  };
  for (const node of nodesOf(machine.root)) {
    for (const [index, { src }] of [node.config.invoke ?? []].flat().entries())
      if (typeof src === 'object') sources.set(node.invoke[index]!.src as string, src);
    addSpawned(node.id, actionsOf(node));
  }
  for (const [name, action] of Object.entries(actions)) addSpawned(name, [action]);
  return sources;
}

/** True if an event descriptor, which may be `*` or end with `.*`, matches the type. */
export function describes(descriptor: string, type: string): boolean {
  return descriptor === type || (/(^|\.)\*$/.test(descriptor) && type.startsWith(descriptor.slice(0, -1)));
}
