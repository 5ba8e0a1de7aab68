// A random statechart as a tree, and its xstate machine. Each transition leads to the next sibling, so an actor enters
// no state twice: work that gets two keys, or a timer that fires twice, is a fault.
import { assign, createMachine, fromPromise } from 'xstate';
import { withRetry } from '../../../library/actors/index.ts';
import type { Random } from '../../../messaging/ports.ts';

/** `uid` is the truth that edits preserve, and that Troupe has to find out. */
export interface Work {
  uid: number;
  /** The source text of its logic, which several invokes may share. */
  text: string;
  /** Undefined for inline logic. */
  name?: string;
  id?: string;
  hasRetry?: boolean;
  hasAction: boolean;
  exits: boolean;
}

export interface Timer {
  uid: number;
  delay: number;
  exits: boolean;
}

export interface Node {
  uid: number;
  key: string;
  id?: string;
  type?: 'parallel' | 'final';
  children: Node[];
  works: Work[];
  timers: Timer[];
  /** Its children are declared in the opposite order. */
  isReversed?: boolean;
  always?: 'open' | 'closed';
  hasOnDone?: boolean;
}

export const nodesIn = (node: Node): Node[] => [node, ...node.children.flatMap(nodesIn)];

export const parentOf = (root: Node, node: Node) => nodesIn(root).find((one) => one.children.includes(node));

export function pathsOf(node: Node, path: string[] = []): [number, string][] {
  return [[node.uid, path.join('.')], ...node.children.flatMap((one) => pathsOf(one, [...path, one.key]))];
}

export class Dice {
  private count = 0;
  private readonly random: Random;

  constructor(random: Random) {
    this.random = random;
  }

  uid = () => ++this.count;
  chance = (probability: number) => this.random.next() < probability;
  pick = <T>(values: readonly T[]): T => values[Math.floor(this.random.next() * values.length)]!;
  some = <T>(counts: number[], create: () => T): T[] => Array.from({ length: this.pick(counts) }, create);

  work(): Work {
    const uid = this.uid();
    const text = this.chance(0.2) ? 'shared' : `logic${uid}`;
    const name = this.chance(0.6) ? text : undefined;
    const id = this.chance(0.3) ? `id${uid}` : undefined;
    return { uid, text, name, id, hasAction: this.chance(0.5), exits: this.chance(0.5) };
  }

  /** A delay that the state does not have yet. */
  delay({ timers }: Node): number {
    const all = Array.from({ length: timers.length + 4 }, (_, at) => 1_000 * (at + 1));
    return this.pick(all.filter((one) => !timers.some(({ delay }) => delay === one)));
  }

  addTimer(node: Node): void {
    node.timers.push({ uid: this.uid(), delay: this.delay(node), exits: this.chance(0.3) });
  }

  empty(fields: Partial<Node> = {}): Node {
    const uid = this.uid();
    return { uid, key: `s${uid}`, children: [], works: [], timers: [], ...fields };
  }

  tree(depth = 0): Node {
    const node = this.empty({ works: this.some([0, 0, 1, 1, 2], () => this.work()) });
    this.some([0, 0, 0, 1, 2], () => this.addTimer(node));
    if (!this.chance([1, 0.35, 0.1, 0][depth]!)) return node;
    node.children = this.some([2, 2, 3], () => this.tree(depth + 1));
    node.hasOnDone = this.chance(0.6);
    if (this.chance(0.2)) node.type = 'parallel';
    else if (this.chance(0.5)) node.children.push(this.empty({ type: 'final' }));
    return node;
  }
}

const withText = <T extends object>(text: string, run: T): T => Object.assign(run, { toString: () => text });

/** `note` gets the uid of each timer that fires and of each result. The machine starts in the states of `initial`. */
export function machineOf(root: Node, note: (uid: number) => void, initial: number[] = []): any {
  const actors: Record<string, any> = {};
  const invokeOf = ({ uid, text, name, id, hasRetry, hasAction, exits }: Work, next?: string) => {
    const promise = fromPromise(withText(text, () => new Promise(() => {})));
    const logic = hasRetry ? withRetry(promise) : promise;
    if (name) actors[name] = logic;
    const actions = hasAction ? { type: 'note', params: uid } : undefined;
    const target = exits ? next : undefined;
    const input = withText(`input${uid}`, () => ({ uid }));
    return { id, src: name ?? logic, input, onDone: (actions || target) && { target, actions } };
  };
  const configOf = (node: Node, next?: string): any => {
    const { uid, id, type, children, always } = node;
    // The oracle only has to notice that it leaves its states.
    if (initial.length > 0 && !initial.includes(uid)) return { meta: node };
    const states = children.map((one, at) => [
      one.key,
      configOf(one, type ? undefined : children[at + 1]?.key),
    ]);
    const after = node.timers.map((one) => [
      one.delay,
      { target: one.exits ? next : undefined, actions: { type: 'note', params: one.uid } },
    ]);
    return {
      id,
      type,
      meta: node,
      initial: type ? undefined : (children.find((one) => initial.includes(one.uid)) ?? children[0])?.key,
      states: Object.fromEntries(node.isReversed ? states.reverse() : states),
      invoke: node.works.map((work) => invokeOf(work, next)),
      after: Object.fromEntries(after),
      on: next && { [`leave${uid}`]: next },
      always: next && always && { target: next, guard: always },
      onDone: node.hasOnDone ? next : undefined,
    };
  };
  const actions = { note: assign((_, uid: any) => note(uid) ?? {}) };
  const guards = { open: () => true, closed: () => false };
  return createMachine(configOf(root), { actors, actions, guards } as any);
}
