// The context of an actor from `defineHandlers`: its state, and the call that it runs. Pure.

import type { AnyEventObject } from 'xstate';
import type { ActorId } from '../../../messaging/identity.ts';
import type { WaitTicket } from '../../../messaging/state-wait.ts';
import type { FormerResults } from '../../../migrations/records/handler-results.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import type { ActorRecord, CallNotes, PendingRequest } from '../../runtime/index.ts';
import type { LogChange } from './stored-log.ts';
import { outboxOf } from './stored-machine.ts';
import type { Target } from './stored-outbox.ts';

export const IDLE = 'idle';
export const RUNNING = 'running';
/** The machine passes through this state once for each call. */
export const RETURNED = 'returned';
/** The ID and the source name of the invocation that runs a handler. */
export const HANDLER = 'handler';
/** Followed by the name, it is the ID of a named timer. */
export const NAMED_TIMER = 'timers.';

/** What the kernel knows of a kind from `defineHandlers`. */
export interface HandlersDefinition {
  /** Of the handlers and the mutations. */
  readonly names: ReadonlySet<string>;
  /** @internal */
  readonly mutations: ReadonlyMap<string, (...args: never) => unknown>;
  /** @internal The functions without a schema in `inputs`. */
  readonly internal: ReadonlySet<string>;
  /** @internal Runs the mutation that the event names. */
  mutate(run: MutationRun): MutationEnd;
  /** @internal The options with the user's functions. */
  readonly source: unknown;
  /** The state of a new actor in its stored form, without fields that are undefined. */
  readonly initial: Readonly<Record<string, unknown>>;
}

/** The reason why HTTP does not reach an internal method. */
export function internalMethodText(name: string): string {
  return `"${name}" has no schema in the inputs of its kind, so it cannot be called over HTTP`;
}

/** True for a function that HTTP does not reach. */
export function isInternalMethod(
  { handlers }: { readonly handlers?: HandlersDefinition },
  name: string,
): boolean {
  return handlers?.internal.has(name) === true;
}

/** The reply repeats `call`. */
export interface CallEvent<Type extends string = string, Input = unknown> {
  readonly type: Type;
  readonly input?: Input;
  readonly call?: string;
}

/** The end of a call. */
export interface CallResult<Output = unknown> {
  readonly call: string;
  readonly output?: Output;
  readonly error?: { readonly name: string; readonly message: string };
}

/** What `refuse` throws in a handler or a query. The refusal of another actor is a plain `TroupeError`. */
export class Refusal extends TroupeError {
  constructor(reason: string) {
    super('CONFLICT', reason, { details: { refused: true } });
  }
}

export interface HandlerSend {
  readonly to: Target;
  readonly event: AnyEventObject;
  readonly delayMs?: number;
}

/** Replaces the timer with this ID. Without `event`, it only cancels it. */
export interface TimerChange {
  readonly id: string;
  readonly event?: AnyEventObject;
  /** The time from the commit, unless there is `atMs`. */
  readonly delayMs?: number;
  readonly atMs?: number;
}

/** What a handler or a mutation has done. A field is undefined if the function has not used its feature. */
export interface Returned {
  readonly state: object;
  readonly output: unknown;
  readonly sends?: readonly HandlerSend[];
  readonly changes?: readonly LogChange[];
  readonly timers?: readonly TimerChange[];
}

export interface MutationRun {
  readonly id: string;
  readonly actor: ActorId;
  readonly event: CallEvent;
  readonly nowMs: number;
  /** In its stored form. */
  readonly context: HandlersContext;
  readonly record: ActorRecord | undefined;
  /** Set for a dead letter that is redelivered: the run in which it has failed as a handler. */
  readonly failedRun?: string;
  readonly dueAt?: number;
  /** Gets the names of the calls of `failedRun` that a send replaces. */
  readonly repeated?: Set<string>;
  /** Reports a use of the scope after the mutation has ended. */
  readonly onLateUse?: (error: unknown, method: string) => void;
}

export type MutationEnd =
  | { readonly returned: Omit<Returned, 'state'>; readonly storedState: unknown; readonly error?: undefined }
  | {
      readonly returned?: undefined;
      readonly error: NonNullable<CallEnd['error']>;
      readonly thrown: unknown;
    };

export interface CallEnd {
  /** The IDs of the timers that the call has set or cancelled. */
  readonly timers?: readonly string[];
  readonly output?: unknown;
  /** Names the dead letter of a failure whose caller can get the error (handlers/confirmations.ts). */
  readonly letter?: string;
  /** What the error says of the failed run (handlers/failed-runs.ts). */
  readonly details?: object;
  readonly error?: NonNullable<CallResult['error']> & {
    readonly fields?: object;
    readonly isRefusal?: true;
    /** The message contains that of another actor's error, so pages do not get it. */
    readonly quotesOtherActor?: true;
  };
}

export interface RunningCall extends Pick<CallEvent, 'type' | 'call'> {
  /** Set if a caller waits for the result. */
  readonly request?: PendingRequest;
  /** Set if that caller has asked with `until`. */
  readonly ticket?: WaitTicket;
  /** The end user who has made the call. */
  readonly caller?: string;
  /** The sender of a call that nobody waits for. */
  readonly from?: string;
  /** The event as JSON, if a schema has changed it. A dead letter needs it as it was sent. */
  readonly sent?: string;
  /** In place of a large `sent`, if a caller waits. Its dead letter has the schema's output, so `retry` skips it. */
  readonly isDecoded?: true;
  /** The caller is an actor of another, limited service. */
  readonly isLimited?: true;
  /**
   * The request ID of a `send`, if its event has `call`. An ask with this ID gets the outcome.
   * The redelivery of a client's call has the key of its dead letter instead.
   */
  readonly sendId?: string;
  readonly notes?: CallNotes;
  /** @internal It has started from a state other than the initial one. */
  readonly hadState?: true;
}

export type HandlersContext = {
  readonly state: object;
  /** The fields of `state` that have had their initial value. Each gets it once, so a deleted field stays deleted. */
  readonly fields?: readonly string[];
  readonly running?: RunningCall;
  /** Passes the end of a call from the step to its decision. It is never stored. */
  readonly ended?: CallEnd;
} & FormerResults;

export function handlersContextOf({ actor }: ActorRecord): HandlersContext {
  return actor.context as HandlersContext;
}

export function runningCallOf(record: ActorRecord | undefined): RunningCall | undefined {
  if (record?.actor.value !== RUNNING || outboxOf(record)?.isDeleted) return undefined;
  return handlersContextOf(record).running;
}

/** The state with the fields of `initial` that it has never had. */
export function withNewFields({ state, fields = [] }: HandlersContext, initial: object): object {
  let whole = state;
  for (const [field, value] of Object.entries(initial))
    if (!Object.hasOwn(state, field) && (value === undefined || !fields.includes(field)))
      whole = { ...whole, [field]: value };
  return whole;
}
