// When two pieces of work, one from each release, are the same. Pure.
//
// Work continues under its ID, or if its definition is unchanged. A likeness never pairs two: it only makes Troupe ask.

import type { Activity } from '../../../schemas/custom/outline.ts';
import { groupBy } from '../../../schemas/group-by.ts';
import { HASH_LENGTH, isInline } from '../xstate/invoke-identity.ts';
import { digestOf } from '../xstate/slots.ts';

/** Two are the same if they have these parts, and no other work has. */
export interface Key<T> {
  /** It applies only to work for which all parts are known. */
  partsOf(work: T): readonly unknown[];
  /** Work that shares it is interchangeable, and is paired in order. */
  readonly allowsTwins?: true;
  /** It does not apply to what is left after other keys have paired a part of the work that shares it. */
  readonly isWhole?: true;
}

/** Adds to `pairs`, which has the former work by the current one. */
export function pairBy<T, From extends T, To extends T>(
  { partsOf, allowsTwins, isWhole }: Key<T>,
  former: readonly From[],
  current: readonly To[],
  pairs: Map<To, From>,
  mayPair: (from: From, to: To) => boolean = () => true,
): void {
  const paired = new Set<T>([...pairs.keys(), ...pairs.values()]);
  const groupsOf = <One extends T>(all: readonly One[]) =>
    groupBy(isWhole ? all : all.filter((one) => !paired.has(one)), (one) => {
      const parts = partsOf(one);
      return parts.includes(undefined) ? '' : parts.join('\n');
    });
  if (former.every((one) => paired.has(one))) return;
  const candidates = groupsOf(current);
  for (const [key, from] of groupsOf(former)) {
    const to = candidates.get(key) ?? [];
    if (key === '' || from.length !== to.length || (from.length > 1 && !allowsTwins)) continue;
    if ([...from, ...to].some((one) => paired.has(one))) continue;
    for (const [at, one] of from.entries()) if (mayPair(one, to[at]!)) pairs.set(to[at]!, one);
  }
}

export type Noun = 'invoke' | 'timer';

type Trait = (work: Activity) => string | undefined;

const NO_INPUT = digestOf('').slice(0, HASH_LENGTH);

/** xstate's own ID is a position. */
export const givenId: Trait = ({ id }) => (/^(\d+\.|xstate\.after\.)/.test(id) ? undefined : id);
export const logicName: Trait = ({ src }) => (src === '' || isInline(src) ? undefined : src);
export const inputText: Trait = ({ code }) => code?.slice(HASH_LENGTH);
const logicText: Trait = ({ code }) => code?.slice(0, HASH_LENGTH);
const givenInput: Trait = (one) => (inputText(one) === NO_INPUT ? undefined : inputText(one));
const definition: Trait = (one) => one.code && `${logicName(one) ?? ''} ${one.code}`;
const delay: Trait = ({ src }) => src;
const delayName: Trait = ({ src }) => (Number.isNaN(Number(src)) ? src : undefined);
const transitions: Trait = ({ done, error }) => done && JSON.stringify([done, error]);
const actions: Trait = ({ done }) => done?.actions;
const targets: Trait = ({ done }) => done?.targets;
const state: Trait = (one) => one.state;

const keyOf = (...traits: Trait[]): Key<Activity> => ({
  partsOf: (one) => traits.map((trait) => trait(one)),
});

/** In the order in which they apply. Work stays in its state before it moves. */
export const KEYS: Record<Noun, readonly Key<Activity>[]> = {
  invoke: [
    keyOf(givenId, state),
    keyOf(givenId),
    { ...keyOf(definition, transitions, state), allowsTwins: true },
    keyOf(definition, state),
    keyOf(definition),
    // The name in `setup({ actors })` defines the logic, whatever its source text.
    keyOf(logicName, inputText, state),
  ],
  // The ID of a timer is its delay and its state, and its transitions are its definition.
  timer: [
    keyOf(delayName, state),
    keyOf(delay, transitions, state),
    keyOf(transitions, state),
    keyOf(delay, state),
    keyOf(delay, transitions),
  ],
};

/** What an edit can leave of work that it has also moved. */
const LIKENESS: Record<Noun, readonly Trait[]> = {
  invoke: [givenId, logicName, logicText, givenInput],
  timer: [actions],
};

/** With `isLoose`, also by what unrelated work often has in common. */
export function areAlike(noun: Noun, from: Activity, to: Activity, isLoose: boolean): boolean {
  const loose = noun === 'timer' ? [delay, targets] : [actions];
  const traits = [...LIKENESS[noun], ...(isLoose ? loose : [])];
  return traits.some((trait) => trait(from) !== undefined && trait(from) === trait(to));
}
