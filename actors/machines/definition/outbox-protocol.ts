// What the rest of the kernel uses of an activation's outbox.

import type { AnyEventObject } from 'xstate';
import type { ErrorCode, TroupeError } from '../../../schemas/errors.ts';
import type { Call, CallLabel, CallLog, EventMessage } from '../../runtime/index.ts';
import type { HandlerSend, TimerChange } from '../record/stored-call.ts';
import type { Target } from '../record/stored-outbox.ts';

/**
 * Resolves to the receiver's object or to its declared reply. `invocation` is the run of an invocation; without it, the
 * call belongs to the effect. Errors: the receiver's refusal.
 */
export type CallActor = (
  to: Target,
  event: AnyEventObject,
  wants: 'object' | 'reply',
  invocation?: string,
  note?: CallNote,
) => Promise<unknown>;

/** What a run knows of one of its calls (outbox/call-notes.ts). */
export interface CallNote {
  readonly isQuery?: true;
  /** Both are missing if the call is invalid. */
  name?: string;
  label?: CallLabel;
  error?: unknown;
  /** Some code has asked for its outcome. */
  isAwaited?: boolean;
  /** It has failed after its handler had ended. */
  isLate?: boolean;
}

/** The calls of the latest attempt of the running handler. */
export interface Attempt {
  readonly run: HandlerRun;
  readonly made: ReadonlySet<string>;
  /** @internal Those of `made` that an earlier run has applied with another input, from another state. */
  readonly outdated?: ReadonlySet<string>;
  readonly notes: readonly CallNote[];
  /** The calls that were stored before the first attempt in this activation. */
  readonly inherited: Readonly<Record<string, CallLog>>;
}

/** The calls of one run of an effect. */
export interface EffectAccount {
  watch<T>(reply: Promise<T>, note: CallNote): Promise<T>;
  /** Returns a promise, which never rejects, if it lists any for review. */
  end(hasThrown: boolean, signal: AbortSignal | undefined): Promise<unknown> | undefined;
}

export interface Run {
  readonly id: string;
  /** The effect runs again after a crash or a reload, so an earlier start may have made its calls. */
  isResumed: boolean;
}

export interface NewCall extends Pick<CallLog, 'label' | 'isQuery'> {
  readonly message: EventMessage & { readonly call: Call };
  readonly isResumed: boolean;
  /** For a handler: the names of the calls that this run of it has made (outbox/handler-calls.ts). */
  readonly made?: ReadonlySet<string>;
  /** For a handler: the stored state with which this run of it has started. */
  readonly state?: unknown;
  /** It was made within the limit of calls and results, and then held. Results that arrive meanwhile do not count. */
  readonly wasWithinLimit?: boolean;
  readonly onStored?: () => void;
}

/** The calls that wait in memory (outbox/call-window.ts). */
export interface HeldCalls {
  readonly runs: ReadonlySet<string>;
  /** All calls of this object that are not stored yet, in order for each receiver. */
  of(uid: string): NewCall[];
}

export interface HandlerRun {
  readonly uid: string;
  /** The same for all runs and attempts of the handler. */
  readonly run: string;
  /** The name of the handler. */
  readonly method: string;
  /** Its function. */
  readonly code: unknown;
  /** The attempt has thrown before its first call, so a later one may be running. */
  readonly hasThrown: boolean;
  /** The stored state at the start of this attempt. */
  readonly state: unknown;
  readonly signal: AbortSignal;
  readonly traceparent?: string;
}

/** The messages of one attempt of a handler. */
export interface HandlerMessages {
  /** Set once the attempt has reached a limit: the error of each further call, or of each further send. */
  readonly callLimit: TroupeError | undefined;
  readonly sendLimit: unknown;
  /** The handler adds one for each call. */
  readonly notes: CallNote[];
  /** Resolves to the receiver's reply. `key` identifies the call in place of the event's fields. */
  call(to: Target, event: AnyEventObject, key: string | undefined, note: CallNote): Promise<unknown>;
  /** Errors: `TOO_LARGE`, which `end` repeats. */
  send(send: HandlerSend): void;
  /** Errors: `TOO_LARGE` if the actor has no room for these timers and the delayed sends. */
  checkTimers(changes: readonly TimerChange[]): void;
  /** Resolves to the sends, if there are any, once the calls are stored. Errors: `TOO_LARGE`, `CONFLICT`. */
  end(isMutation?: boolean): Promise<readonly HandlerSend[] | undefined>;
}

/** A message of `sendTo` or `publish` was refused or is undeliverable. */
export interface OutboxFailed {
  readonly type: 'outbox.failed';
  readonly code: ErrorCode;
  readonly message: string;
  /** For `sendTo`. `kind` is the name of the receiver's CustomResourceDefinition. */
  readonly to?: { readonly kind: string; readonly namespace: string; readonly id: string };
  readonly event?: { readonly type: string; readonly [field: string]: unknown };
  /** For `publish`. */
  readonly subject?: string;
  readonly data?: unknown;
}
