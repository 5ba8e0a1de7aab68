// The calls of an actor from `defineHandlers`, as `inspect` returns them with the option `calls`. Values are JSON text,
// which ends with `…` if it was cut.

/** Hosts record the calls of a kind for this long after such a request. */
export const CALL_RECORDING_MS = 30_000;

export type MethodSort = 'query' | 'mutation' | 'handler';

export interface CallOrigin {
  /** An actor's key, `api`, or `stream.<subscription>`. It can be absent if the call started before the recording. */
  readonly from?: string;
  /** The credential of a client. */
  readonly user?: string;
  /** The end user. */
  readonly caller?: string;
  /** Such as `timer remind` or `schedule nightly (0 3 * * *)`. */
  readonly timer?: string;
}

export interface CausedWork {
  /** `timer` sets a named timer, and `cancel` removes one. */
  readonly type: 'call' | 'send' | 'timer' | 'cancel';
  /** The receiver's key. */
  readonly to?: string;
  readonly method?: string;
  /** The name of the timer. */
  readonly name?: string;
  /** For a timer or a delayed send, in epoch milliseconds. */
  readonly dueMs?: number;
  /** For a call. */
  readonly outcome?: RecordedCall['outcome'];
}

export interface StateChange {
  /** A JSON Pointer into the state. */
  readonly path: string;
  readonly before?: string;
  readonly after?: string;
}

export interface RecordedCall extends CallOrigin {
  /** Counts the calls of one recording. */
  readonly number: number;
  readonly method: string;
  readonly sort: MethodSort;
  /** When its first commit or its reply was recorded, in epoch milliseconds. */
  readonly atMs: number;
  /** For a handler: the time between the commits of its start and its end. */
  readonly tookMs?: number;
  /** `rejected`: the function did not run. `unknown`: the actor was deleted or moved while it ran. */
  readonly outcome: 'running' | 'returned' | 'refused' | 'failed' | 'rejected' | 'unknown';
  readonly failedAttempts?: number;
  /** The commit that has ended it. */
  readonly revision?: number;
  readonly input?: string;
  readonly result?: string;
  /** The reason of a refusal, or the last exception. */
  readonly error?: string;
  readonly changes: readonly StateChange[];
  readonly caused: readonly CausedWork[];
  /** How many items these two lists omit. */
  readonly moreChanges?: number;
  readonly moreCaused?: number;
}

/** The part of a call that one commit shows. */
export type CommittedCall = Pick<RecordedCall, 'from' | 'caused' | 'moreCaused'>;

export interface RecordedCalls {
  /** Oldest first. */
  readonly items: readonly RecordedCall[];
  /** The user may not get the subresource `calls`, so `input`, `result`, `error` and `caller` are omitted. */
  readonly areValuesHidden?: true;
}
