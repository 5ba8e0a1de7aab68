// How a fault is planted: one method of one class is replaced for as long as the plant lasts.
import type { SimOptions } from './cluster.ts';
import type { Swarm } from './swarm.ts';

export interface Planted {
  readonly name: string;
  /** The invariants that may notice; the first one that breaks ends the run. */
  readonly noticed: readonly string[];
  /** It is found within so many seeds, counted from 0. */
  readonly withinSeeds: number;
  /** What the seeds are about, where a fault needs a particular misfortune to show. */
  readonly swarm?: Partial<Swarm>;
  /** Puts it in; returns the way to take it out again. */
  readonly plant: () => { options?: Partial<SimOptions>; remove: () => void };
}

type Methods = Record<string, (this: any, ...args: any[]) => unknown>;

/** Replaces one method of a class; `replacement` gets the original. */
export function replaced(of: { prototype: object }, method: string, replacement: (original: any) => unknown) {
  const prototype = of.prototype as Methods;
  const original = prototype[method];
  if (!original) throw new Error(`there is no method ${method} to plant a fault in`);
  prototype[method] = replacement(original) as Methods[string];
  return {
    remove: () => {
      prototype[method] = original;
    },
  };
}

/** Several plants as one, for a fault against which there is more than one guard. */
export function together(...plants: readonly { readonly remove: () => void }[]) {
  return {
    remove: () => {
      for (const { remove } of plants) remove();
    },
  };
}
