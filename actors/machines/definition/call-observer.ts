// What an actor of `defineHandlers` reports about its calls while a dashboard's page is open. Values have their stored
// form, and an observer must not keep or change them.

import type { WorkFailure } from '../../../messaging/history.ts';
import type { CallOrigin, CausedWork, MethodSort } from '../../../messaging/recorded-call.ts';
import type { ActorEvent } from '../../runtime/index.ts';

export interface ObservedStart extends CallOrigin {
  /** The ID of its message. */
  readonly id?: string;
  readonly event: ActorEvent;
  readonly sort: MethodSort;
}

export interface ObservedEnd {
  readonly outcome: 'returned' | 'refused' | 'failed' | 'rejected';
  readonly output?: unknown;
  readonly error?: string;
  readonly states?: readonly [before: unknown, after: unknown];
  readonly caused?: readonly CausedWork[];
  readonly revision?: number;
}

/** `key` is that of the actor. A step is reported only after its commit. */
export interface CallObserver {
  /** False if the actor's next step need not be reported. */
  wants(key: string): boolean;
  started(key: string, start: ObservedStart): void;
  attemptFailed(key: string, failure: WorkFailure): void;
  /** The running handler calls another actor. */
  called(key: string, work: CausedWork, reply: Promise<unknown>): void;
  ended(key: string, start: ObservedStart, end: ObservedEnd): void;
  /** The call has ended without a step, unless one with its ID was reported. */
  answered(key: string, start: ObservedStart, end: ObservedEnd): void;
}
