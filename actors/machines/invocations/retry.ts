// `withRetry`: a retry policy for a promise. It is an ordinary child machine, so its attempts and timers are stored
// like any other state, and it behaves the same under `createActor`.

import {
  type AnyActorRef,
  type AnyEventObject,
  assign,
  cancel,
  createMachine,
  type MachineContext,
  type PromiseActorLogic,
  raise,
  sendTo,
  type UnknownMachineConfig,
} from 'xstate';
import { sha256 } from '../../../messaging/system/digest.ts';
import { backOff } from '../../../schemas/back-off.ts';
import { hasCode, TroupeError } from '../../../schemas/errors.ts';
import { checkDefinition, fields, limit, must, ofType } from '../../../schemas/options.ts';
import { ROOT } from '../record/stored-machine.ts';
import type { Implementations } from '../xstate/internals.ts';
import { ATTEMPT, RETRY_MACHINE } from '../xstate/invoke-identity.ts';
import { refOf } from '../xstate/json.ts';
import { stepTime } from '../xstate/step-time.ts';

/**
 * Tell the retry machine that its attempt waits for its turn, which does not count towards `timeoutMs`. `STARTED` has
 * `leftMs` if the attempt has run before.
 */
export const QUEUED = 'troupe.queued';
export const STARTED = 'troupe.started';

export const ATTEMPT_TIMEOUT = `xstate.after.timeout.${RETRY_MACHINE}.running`;

export interface RetryPolicy {
  /** The work is tried at most this many times, including the first. It may be `Infinity`. Default: 3. */
  readonly attempts?: number;
  /** The second attempt starts after this delay, which doubles for each further one. Default: 1,000. */
  readonly backOffMs?: number;
  /** The delay stops doubling at this value. Default: 60,000. */
  readonly maxBackOffMs?: number;
  /** After this time, an attempt is aborted and fails with the code `TIMEOUT`. Default: no limit. */
  readonly timeoutMs?: number;
  /** Return false for an error that another attempt cannot fix. By default, every error is retried. */
  readonly retryIf?: (error: unknown) => boolean;
  /**
   * Return the delay that an error asks for, as in `Retry-After`. A result above 0 replaces the back-off, and is
   * limited to a day instead of `maxBackOffMs`. Default: none.
   */
  readonly retryAfterMs?: (error: unknown) => number | undefined;
  /**
   * A back-off is randomly shortened by up to this fraction, and a delay from `retryAfterMs` is lengthened, so that
   * many actors do not retry at the same moment. Default: 0.
   */
  readonly jitter?: number;
}

const MAX_RETRY_AFTER_MS = 86_400_000;

const delay = must('a number from 0', (ms) => Number.isFinite(ms) && Number(ms) >= 0);

export const RETRY_OPTIONS = fields<RetryPolicy>({
  attempts: limit,
  backOffMs: delay,
  maxBackOffMs: delay,
  timeoutMs: must('a number above 0', (ms) => Number.isFinite(ms) && Number(ms) > 0),
  retryIf: ofType('function'),
  retryAfterMs: ofType('function'),
  jitter: must('a number from 0 to 1', (share) => typeof share === 'number' && share >= 0 && share <= 1),
});

/** The argument of the retry machine's guards and mappers. */
interface RetryArgs {
  readonly context: MachineContext;
  readonly event: AnyEventObject;
  readonly self: AnyActorRef;
}

interface KnownPolicy {
  readonly attempts: number;
  readonly timeoutMs: number | undefined;
  /** The error of an attempt that has timed out. */
  timeout(): TroupeError;
}

const policies = new WeakMap<object, KnownPolicy>();

/** Undefined unless the logic is a result of `withRetry`. */
export function policyOf(logic: object | undefined): KnownPolicy | undefined {
  return logic && policies.get(logic);
}

export interface Invocation {
  /**
   * The same for all attempts and after a crash, and different for every other invocation. It has at most 40
   * characters: hexadecimal digits, `-` and `.`.
   */
  readonly key: string;
  /** Starts at 1. A restart after a crash continues the same attempt. */
  readonly attempt: number;
}

/** The `self` of each invocation that has asked for its key, which tells a simulation that its work must not repeat. */
export const KEY_USERS = new WeakSet<object>();

/**
 * Describes the invocation whose `self` is given. Under `createActor`, the key is unique only within the process.
 *
 * @example
 * const charge = fromPromise(({ self, signal }) => {
 *   const headers = { 'idempotency-key': invocationOf(self).key };
 *   return fetch('https://bank.example/charges', { method: 'POST', headers, signal });
 * });
 */
export function invocationOf(self: Pick<AnyActorRef, 'sessionId' | '_parent'>): Invocation {
  KEY_USERS.add(self);
  const parent = self._parent;
  // The snapshot of a stored machine has to be restored first.
  const snapshot = refOf(parent) === ROOT ? undefined : parent?.getSnapshot();
  if (snapshot?.machine?.id !== RETRY_MACHINE) return { key: self.sessionId, attempt: 1 };
  return { key: parent!.sessionId, attempt: snapshot.context.attempt };
}

/**
 * Repeats a promise until it succeeds. `onError` receives the error of the last attempt. Errors: `INVALID`.
 *
 * @example
 * const quote = fromPromise(({ signal }) => fetch('https://bank.example/rates', { signal }));
 * setup({ actors: { quote: withRetry(quote, { attempts: 5, timeoutMs: 10_000 }) } });
 */
// biome-ignore lint/suspicious/noExplicitAny: logic reads and writes its input and output, so `unknown` fails.
export function withRetry<Logic extends PromiseActorLogic<any, any>>(
  logic: Logic,
  policy: RetryPolicy = {},
): Logic {
  checkDefinition(RETRY_OPTIONS, policy, 'withRetry');
  const { attempts = 3, timeoutMs, retryIf: mayRetry = () => true } = policy;
  const retryIf = (error: unknown) =>
    !(hasCode(error, 'CONFLICT') && error.details.cancelled) && mayRetry(error);
  const timeout = () => new TroupeError('TIMEOUT', `the attempt did not finish within ${timeoutMs} ms`);
  // The error is thrown on an event of its own, because xstate does not stop the children of a machine that throws.
  const onFailure = (errorOf: (event: AnyEventObject) => unknown) => [
    {
      guard: ({ context, event }: RetryArgs) =>
        context.attempt < attempts && !hasKilledProcess(errorOf(event)) && retryIf(errorOf(event)),
      target: 'waiting',
    },
    {
      target: 'failed',
      actions: sendTo(
        ({ self }) => self,
        ({ event }) => ({ type: 'throw', error: errorOf(event) }),
      ),
    },
  ];
  const rethrow = assign(({ event }) => {
    throw event.error;
  });
  const config = {
    id: RETRY_MACHINE,
    context: ({ input }: { input: unknown }) => ({ input, attempt: 1 }),
    initial: 'running',
    states: {
      running: {
        invoke: {
          id: ATTEMPT,
          src: ATTEMPT,
          input: ({ context }: RetryArgs) => context.input,
          onDone: 'done',
          onError: onFailure(({ error }) => error),
        },
        after: timeoutMs === undefined ? {} : { timeout: onFailure(timeout) },
        on: timeoutMs === undefined ? {} : whileQueued(timeoutMs),
      },
      waiting: {
        after: {
          backOff: { target: 'running', actions: assign({ attempt: ({ context }) => context.attempt + 1 }) },
        },
      },
      failed: { on: { throw: { actions: rethrow } } },
      done: { type: 'final', output: ({ event }: RetryArgs) => event.output },
    },
    output: ({ event }: RetryArgs) => event.output,
  };
  const delays = {
    timeout: timeoutMs ?? 0,
    backOff: delayOf(policy),
  };
  const machine = createMachine(
    config as UnknownMachineConfig,
    { actors: { [ATTEMPT]: logic }, delays } as Implementations,
  );
  policies.set(machine, { attempts, timeoutMs, timeout });
  return machine as unknown as Logic;
}

function delayOf({ backOffMs = 1_000, maxBackOffMs = 60_000, retryAfterMs, jitter }: RetryPolicy) {
  return ({ context, event, self }: RetryArgs): number => {
    const spread = jitter ? jitter * fractionFor(self, context.attempt) : 0;
    const askedMs = 'error' in event ? Number(retryAfterMs?.(event.error)) : 0;
    if (askedMs > 0) return Math.min(Math.ceil(askedMs * (1 + spread)), MAX_RETRY_AFTER_MS);
    const ms = backOff(context.attempt - 1, backOffMs, maxBackOffMs);
    return ms - Math.floor(ms * spread);
  };
}

/** A number in [0, 1). A step has no randomness, so it is a digest of the actor, the attempt and the time. */
function fractionFor(self: AnyActorRef, attempt: number): number {
  let root = self;
  while (root._parent) root = root._parent;
  return (
    Number.parseInt(sha256(`${root.id} ${self.sessionId} ${attempt} ${stepTime()}`).slice(0, 8), 16) / 2 ** 32
  );
}

function whileQueued(timeoutMs: number) {
  return {
    [QUEUED]: { actions: [cancel(ATTEMPT_TIMEOUT), assign({ isQueued: true })] },
    [STARTED]: {
      actions: [
        cancel(ATTEMPT_TIMEOUT),
        raise(
          { type: ATTEMPT_TIMEOUT },
          { id: ATTEMPT_TIMEOUT, delay: ({ event }: Pick<RetryArgs, 'event'>) => event.leftMs ?? timeoutMs },
        ),
        assign({ isQueued: false }),
      ],
    },
  };
}

function hasKilledProcess(error: unknown): boolean {
  return hasCode(error, 'QUARANTINED') && error.details.crashes !== undefined;
}
