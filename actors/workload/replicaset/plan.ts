// What a ReplicaSet makes of a count of its pods: who is to be made, who is to end, and what it says of itself. Pure.
//
// There are never more pods than were asked for, whatever is lost, comes twice or dies on the way. The name of each pod
// is drawn and stored before the pod is asked for, and it is asked for by a request with an identity of its own, which
// is carried out once, whoever repeats it. A name that was drawn counts as a pod until a count shows what has become
// of it; and a pod that was told to end counts until it is on its way out.

import { sameJson } from '../../../schemas/same-json.ts';
import type { ReplicaSet } from '../../../schemas/workload/replica-set.ts';
import { generatedName } from '../../kernel/api/naming.ts';
import { AT_ONCE, creatable } from '../back-off.ts';
import type { Member, SetCounted } from './events.ts';

export interface Tally {
  readonly revision: number;
  readonly generation: number;
  /** Pods that have not ended and are not on their way out; of them, and of those that stay, so many are … */
  readonly replicas: number;
  readonly labelled: number;
  readonly ready: number;
  readonly available: number;
  /** Pods that are on their way out. */
  readonly terminating: number;
}

export interface SetContext {
  readonly object: ReplicaSet;
  /** How many names were drawn so far. */
  readonly drawn: number;
  /** Names of pods that were asked for and that no count has shown yet. */
  readonly making: readonly string[];
  /** Uids, by name, of pods that were told to end and are not on their way out yet. */
  readonly ending: Readonly<Record<string, string>>;
  readonly tally: Tally;
  /** Why pods could not be made, since epoch milliseconds. */
  readonly failure?: { readonly message: string; readonly at: number };
  /** Failures in a row. */
  readonly attempts: number;
  /** After a failure nothing is made for a while. */
  readonly isHeldBack?: true;
  /** The last order that it has obeyed. */
  readonly order?: { readonly by: string; readonly number: number };
}

export const NOT_COUNTED: Tally = {
  revision: 0,
  generation: 0,
  replicas: 0,
  labelled: 0,
  ready: 0,
  available: 0,
  terminating: 0,
};

export interface Plan {
  readonly context: SetContext;
  /** Names of pods to be made. */
  readonly make: readonly string[];
  /** Uids, by name, of pods to end. */
  readonly end: Readonly<Record<string, string>>;
}

export function planOf(
  before: SetContext,
  { members, leaving, terminating, revision, generation, failing }: SetCounted,
): Plan {
  const { replicas: wanted = 1 } = before.object.spec!;
  const present = new Map(members.map(({ name, uid }) => [name, uid]));
  const gone = new Set(leaving);
  const making = before.making.filter((name) => !present.has(name) && !gone.has(name));
  const ending = Object.entries(before.ending).filter(([name, uid]) => present.get(name) === uid);
  const told = new Set(ending.map(([name]) => name));
  const staying = members.filter(({ name }) => !told.has(name));
  const surplus = Math.max(0, staying.length - wanted);
  const deletable = Math.max(0, AT_ONCE - ending.length);
  const end = staying.slice(0, Math.min(surplus, deletable)).map(({ name, uid }) => [name, uid] as const);
  const missing = Math.max(0, wanted - members.length - making.length);
  const { failure: former, attempts: failed, isHeldBack: wasHeldBack, ...rest } = before;
  // A changed spec may be accepted, so it is tried at once.
  const isHeldBack = generation === before.tally.generation ? wasHeldBack : undefined;
  const hasRetrySucceeded = making.length < before.making.length && !wasHeldBack;
  const isMended = members.length >= wanted || hasRetrySucceeded;
  const failure = isMended ? undefined : former;
  const most = isHeldBack || failing ? 0 : creatable(making.length, failure !== undefined);
  const { names: make, drawn } = draw(
    before,
    Math.min(missing, most),
    (name) => present.has(name) || gone.has(name),
  );
  const kept = staying.slice(end.length);
  const context: SetContext = {
    ...rest,
    drawn,
    making: [...making, ...make],
    ending: Object.fromEntries([...ending, ...end]),
    tally: { ...tallyOf(members, kept), terminating, revision, generation },
    ...(failure && { failure }),
    attempts: failure ? failed : 0,
    ...(isHeldBack && failure && { isHeldBack }),
  };
  return { context, make, end: Object.fromEntries(end) };
}

/** Who was told to end is still there, and counts neither as ready nor as available any more. */
function tallyOf(members: readonly Member[], kept: readonly Member[]) {
  return {
    replicas: members.length,
    labelled: members.filter(({ labelled }) => labelled).length,
    ready: kept.filter(({ ready }) => ready).length,
    available: kept.filter(({ available }) => available).length,
  };
}

function draw(
  { object: { metadata }, drawn, making }: SetContext,
  count: number,
  isTaken: (name: string) => boolean,
): { names: string[]; drawn: number } {
  const names: string[] = [];
  let next = drawn;
  while (names.length < count) {
    next += 1;
    const name = generatedName(`${metadata.name}-`, `${metadata.uid}/${next}`);
    if (!isTaken(name) && !making.includes(name) && !names.includes(name)) names.push(name);
  }
  return { names, drawn: next };
}

/** True when the count is for this very set, newer than the last one, and not what its record shows already. */
export function isNews(context: SetContext, count: SetCounted): boolean {
  const { metadata } = context.object;
  const isOfNow = count.uid === metadata.uid && count.generation === metadata.generation;
  if (!isOfNow || count.revision < context.tally.revision) return false;
  const next = planOf(context, count).context;
  return !sameJson(shownBy(next), shownBy(context));
}

function shownBy({ object: _object, ...context }: SetContext): object {
  return { ...context, tally: { ...context.tally, revision: 0 } };
}
