// The hook that gets the exceptions of users' code.

/** Where an exception was thrown. */
export interface ErrorSource {
  readonly kind: string;
  readonly namespace: string;
  /** The actor's ID. */
  readonly id: string;
  /** `step` covers what a machine evaluates for an event, such as guards and `assign`. */
  readonly type: 'handler' | 'query' | 'invocation' | 'effect' | 'action' | 'step';
  /** The name of that code. For a step, the type of its event. */
  readonly name: string;
  /** Only with a retry policy. Starts at 1. */
  readonly attempt?: number;
  /** The limit of that policy, if it has one. */
  readonly attempts?: number;
}

export type ErrorHook = (error: unknown, source: ErrorSource) => unknown;
