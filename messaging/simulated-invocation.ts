// How a simulation takes over the promises and actions of users' kinds.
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

/** An action with a body, whose step has been committed. */
export interface SimulatedAction {
  readonly name: string;
  readonly object: KubeObject;
  run(): unknown;
}

/** One run of a mutation, whose step may not be committed. */
export interface ObservedMutation {
  readonly object: KubeObject;
  readonly handler: NonNullable<WorkNotes['handler']>;
  readonly result: InvocationResult;
}

/** What one subscription has done with a stream message. */
export interface StreamDelivery {
  readonly stream: string;
  readonly sequence: number;
  /** The subscription has made no event of it. */
  readonly isSkipped: boolean;
  /** Why it has become a dead letter. */
  readonly refusal?: string;
}

/** What a simulation learns about one run of a handler or an effect. */
export interface WorkNotes {
  usesKey?: boolean;
  /** Set for a handler. */
  handler?: { readonly name: string; readonly lacksInput: boolean; readonly code: unknown };
  /** The handler has awaited something other than `call`. */
  waitsOutside?: boolean;
  /** Each `call` of the handler so far. */
  calls?: () => readonly {
    /** It is the same in each run that repeats the call. */
    readonly name?: string;
    readonly label?: { readonly to: string; readonly method: string };
    readonly isQuery?: boolean;
    readonly error?: unknown;
    /** Whether any code has asked for its outcome. */
    readonly isAwaited?: boolean;
  }[];
}

/** A simulation adds the entry: by the `signal` of an invocation, or by the scope of an effect. */
export const WORK_NOTES = new WeakMap<object, WorkNotes>();

/** With `notes`, returns a view of the scope that records a read of its idempotency key. */
export function watchingKey<Scope extends object>(scope: Scope, key: keyof Scope, notes?: WorkNotes): Scope {
  if (!notes) return scope;
  return new Proxy(scope, {
    get(target, field): unknown {
      if (field === key) notes.usesKey = true;
      return Reflect.get(target, field);
    },
  });
}
