// Types and declared actions for the `setup()` of a kind's machine, so that it needs no casts.
import type { ErrorCode } from '../../../schemas/errors.ts';
import type { Occurrence } from '../definition.ts';

/** Events that the kernel sends to every machine. */
export type KernelEvent =
  | { readonly type: 'object.created' }
  | { readonly type: 'object.changed' }
  | { readonly type: 'object.statusChanged' }
  | { readonly type: 'object.deleted' }
  | {
      readonly type: 'effect.failed';
      readonly effect: string;
      readonly code: ErrorCode;
      readonly message: string;
    }
  | { readonly type: 'child.quarantined'; readonly child: string; readonly message: string };

/** An event as a machine receives it. `at` is the time of the step, in epoch milliseconds. */
export type MachineEvent<Event> = (Event | KernelEvent) & { readonly at: number };

export interface MachineTypes<Context extends { readonly object: unknown }, Event> {
  readonly context: Context;
  readonly events: MachineEvent<Event>;
  /** The initial context is built from it: `context: ({ input }) => ({ ...input, attempts: 0 })`. */
  readonly input: Pick<Context, 'object'>;
  readonly tags: 'settled';
}

/** The `types` of `setup()`: a context that holds the `object`, and the kind's own events. */
export function machineTypes<
  Context extends { readonly object: unknown },
  Event extends { readonly type: string } = never,
>(): MachineTypes<Context, Event> {
  return {} as MachineTypes<Context, Event>;
}

const DECLARED = (): void => {};

/** Declares an effect among the `actions` of `setup()`. Its implementation in `effects` runs after the commit. */
export function effect<Params = undefined>(): (args: unknown, params: Params) => void {
  return DECLARED;
}

/** Effects that the kernel implements: `announce` publishes a fact, and `note` records a Kubernetes Event. */
export const kernelEffects = {
  announce: effect<{ readonly fact: string; readonly [field: string]: unknown }>(),
  note: effect<Occurrence>(),
};
