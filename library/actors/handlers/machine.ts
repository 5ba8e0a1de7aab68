// The state machine behind `defineHandlers`. It is idle, or runs one handler as an invocation and defers other calls.
import { type AnyActorRef, type AnyStateMachine, assign, enqueueActions, fromPromise, setup } from 'xstate';
import {
  defer,
  type HandlerSend,
  invocationOf,
  messagesOfInvocation,
  type RetryPolicy,
  toJson,
  withRetry,
} from '../../../actors/machines/index.ts';
import { plainJson } from '../../../schemas/custom/tagged-values.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { OtherActors } from './context.ts';
import type { HandlerFunction, HandlerScope } from './types.ts';

/** A record holds the state twice, with its status, and one large result. Together they fit in a message of 1 MiB. */
const MAX_VALUE_BYTES = 256 * 1024;
/** Results before the last one are kept for callers that reconnect. Each commit writes them again. */
const MAX_EARLIER_RESULTS_BYTES = 8 * 1024;
const MAX_MESSAGE_LENGTH = 1_000;

/** `call` is the name under which the result is kept. */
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

export interface HandlersContext<State = object> {
  readonly state: State;
  readonly running?: Pick<CallEvent, 'type' | 'call'>;
  /** The oldest comes first. */
  readonly results: readonly CallResult[];
}

/** The state that a caller waits for. The machine passes through it once for each call. */
export const RETURNED = 'returned';

type Handlers = Readonly<Record<string, HandlerFunction<never>>>;
type Returned = { readonly state: object; readonly output: unknown; readonly sends?: readonly HandlerSend[] };
type Run = { readonly actor: AnyActorRef; readonly event: CallEvent };

export function handlersMachine(initial: object, handlers: Handlers, retry: RetryPolicy): AnyStateMachine {
  // The input names the actor in place of its state, because an invocation's input is stored.
  const handler = fromPromise<Returned, Run>(async ({ input, self, signal }) => {
    const { actor, event } = input;
    if (!Object.hasOwn(handlers, event.type))
      throw new TroupeError('NOT_FOUND', `a deploy has removed the handler "${event.type}"`);
    const state = structuredClone({ ...initial, ...actor.getSnapshot().context.state });
    const others = new OtherActors(() => messagesOfInvocation(self, signal));
    const { call, send } = others;
    const context = Object.freeze({ state, id: actor.id, signal, call, send, ...invocationOf(self) });
    const output = await handlers[event.type]!(context as HandlerScope<never>, event.input as never);
    const sends = await others.end();
    return { sends, state: storable(state, 'state'), output: storable(plainJson(output), 'the result') };
  });
  const on = (transition: object) =>
    Object.fromEntries(Object.keys(handlers).map((name) => [name, transition]));
  return setup({
    types: {} as { context: HandlersContext; events: CallEvent },
    actors: { handler: withRetry(handler, { attempts: 1, ...retry }) },
  }).createMachine({
    context: () => ({ state: structuredClone(initial), results: [] }),
    initial: 'idle',
    states: {
      idle: { on: on({ target: 'running' }) },
      running: {
        entry: assign({ running: ({ event: { type, call } }) => ({ type, call }) }),
        on: on({ actions: defer() }),
        invoke: {
          id: 'handler',
          src: 'handler',
          input: ({ self, event }) => ({ actor: self, event }),
          onDone: {
            target: RETURNED,
            actions: enqueueActions(({ context, event: { output }, enqueue }) => {
              enqueue.assign({
                state: output.state,
                results: resultsAfter(context, { output: output.output }),
              });
              for (const { to, event, delayMs } of output.sends ?? [])
                enqueue.sendTo(() => to as unknown as AnyActorRef, event, { delay: delayMs });
            }),
          },
          onError: {
            target: RETURNED,
            actions: [
              // Without `call`, nobody waits for the error. A failed action is logged and recorded as an Event.
              ({ context: { running }, event }) => {
                if (running?.call === undefined)
                  throw new Error(`the handler "${running?.type}" failed: ${errorOf(event.error).message}`);
              },
              assign({
                results: ({ context, event }) => resultsAfter(context, { error: errorOf(event.error) }),
              }),
            ],
          },
        },
      },
      [RETURNED]: { entry: assign({ running: undefined }), always: 'idle' },
    },
  });
}

/** Fails the call for a value that its commit would refuse, which would leave the actor stuck. */
function storable<Value>(value: Value, name: string): Value {
  const bytes = sizeOf(toJson(value, name, () => {}));
  if (bytes <= MAX_VALUE_BYTES) return value;
  throw new TroupeError('TOO_LARGE', `${name} has ${bytes} bytes, and the limit is ${MAX_VALUE_BYTES}`);
}

function resultsAfter(
  { running, results }: HandlersContext,
  end: Omit<CallResult, 'call'>,
): readonly CallResult[] {
  const call = running?.call;
  if (typeof call !== 'string') return results;
  const kept: CallResult[] = [{ call, ...end }];
  let bytes = 0;
  for (const earlier of results.toReversed()) {
    bytes += sizeOf(earlier);
    if (bytes > MAX_EARLIER_RESULTS_BYTES) break;
    if (earlier.call !== call) kept.push(earlier);
  }
  return kept.reverse();
}

function errorOf(thrown: unknown): NonNullable<CallResult['error']> {
  const { name = 'Error', message = thrown } = Object(thrown) as { name?: unknown; message?: unknown };
  return { name: String(name).slice(0, 100), message: String(message).slice(0, MAX_MESSAGE_LENGTH) };
}

function sizeOf(json: unknown): number {
  return Buffer.byteLength(JSON.stringify(json) ?? '');
}
