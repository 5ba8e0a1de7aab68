// How a simulation takes over the promises that users' kinds invoke.
import type { KubeObject } from '../schemas/object.ts';

export type InvocationResult = { readonly output: unknown } | { readonly error: unknown };

/** An invocation of a user's kind whose start and result a simulation controls. */
export interface SimulatedInvocation {
  /** The name of its logic. */
  readonly name: string;
  readonly object: KubeObject;
  /** The idempotency key. */
  readonly key: string;
  /** As JSON. */
  readonly input: string;
  /** Aborted when its actor stops waiting for it. */
  readonly signal: AbortSignal;
  /** Runs a callback later, on the clock of the actor's process. */
  after(ms: number, run: () => void): { cancel(): void };
  /** `usesKey` is true if it has called `invocationOf`. */
  start(onResult: (result: InvocationResult, usesKey: boolean) => void): void;
  /** Gives the actor a result. */
  finish(result: InvocationResult): void;
}
