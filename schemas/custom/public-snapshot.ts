// What the HTTP handler shows of an actor, and what the browser's client reads.

export interface PublicSnapshot {
  /** Increases with each change. It is the ID of a server-sent event. */
  readonly revision: number;
  /** False for an actor that its next event will create, and that is shown in its initial state. */
  readonly exists: boolean;
  /** As in xstate. `stopped` means that the actor does not exist, and has no initial state to show. */
  readonly status: 'active' | 'done' | 'error' | 'stopped';
  readonly value: unknown;
  readonly tags: readonly string[];
  /** The result of the kind's `publicContext`. */
  readonly context: object;
}

/** The types of a kind's public snapshot. */
export interface PublicTypes<Value = unknown, Context = unknown, Tag = string> {
  readonly value: Value;
  readonly context: Context;
  readonly tag: Tag;
}

/** The interval between the keep-alives of a stream. It is below the idle timeout of common proxies. */
export const KEEP_ALIVE_MS = 10_000;
