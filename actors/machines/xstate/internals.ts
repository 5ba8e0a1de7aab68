// The private members of xstate's actors that Troupe uses. The differential spec pins their behaviour, and
// compatibility.ts checks them in the installed version.

import {
  type AnyActorLogic,
  type AnyActorScope,
  type AnyEventObject,
  type AnyMachineSnapshot,
  type AnyStateMachine,
  type createMachine,
  fromPromise,
  type UnknownAction,
} from 'xstate';
import type { Ref } from '../../runtime/index.ts';
import type { REF } from './json.ts';

export interface XActor {
  [REF]?: Ref;
  id: string;
  sessionId: string;
  systemId?: string;
  src: string | AnyActorLogic;
  logic: AnyActorLogic;
  system: XSystem;
  _parent?: XActor;
  _syncSnapshot?: boolean;
  _processingStatus: number;
  _actorScope: AnyActorScope;
  _send(event: AnyEventObject): void;
  _stop(): void;
  start(): void;
  send(event: AnyEventObject): void;
  subscribe(observer: object): void;
  getSnapshot(): XSnapshot;
}

/** The members of an actor system that Troupe replaces. */
export interface XSystem {
  _bookId(): string;
  _relay(source: unknown, target: unknown, event: AnyEventObject): void;
  _sendInspectionEvent(event: XInspection): void;
  scheduler: object;
  get(systemId: string): unknown;
  getAll(): Record<string, unknown>;
}

export interface XInspection {
  readonly type: string;
  readonly actorRef: XActor;
  readonly snapshot?: XSnapshot;
  /** Those of a microstep. */
  readonly _transitions?: readonly { readonly target?: unknown }[];
}

/** The snapshot of a machine. That of other logic lacks the fields of states and children, and can have an `input`. */
export type XSnapshot = AnyMachineSnapshot & { readonly input?: unknown };

/** An action of a state or a transition. xstate sets the fields on the functions of its built-in actions. */
export type ActionInternals = UnknownAction & {
  readonly type?: string;
  readonly params?: unknown;
  readonly resolve?: unknown;
  readonly id?: string;
  readonly event?: { readonly type?: string };
  readonly delay?: unknown;
  readonly src?: string | AnyActorLogic;
  /** Set by `defer()`. */
  readonly isDefer?: boolean;
};

/** A built-in guard, such as `and`. */
export interface GuardInternals {
  check(
    snapshot: XSnapshot,
    args: { context: unknown; event: AnyEventObject },
    self: GuardInternals,
  ): boolean;
}

/** The second argument of `createMachine`, for a machine without declared types. */
export type Implementations = Parameters<typeof createMachine>[1];

/** True between the start of an actor and its stop, completion or failure. */
export function isRunning(actor: XActor): boolean {
  return actor._processingStatus === 1;
}

export function isStopped(actor: XActor): boolean {
  return actor._processingStatus === 2;
}

/** Also true for a machine from another copy of xstate. */
export function isMachine(logic: unknown): logic is AnyStateMachine {
  return (logic as { __xstatenode?: boolean } | undefined)?.__xstatenode === true;
}

/** True for logic that does I/O when it starts: a promise, a callback or an observable. */
export function isInvocation(logic: AnyActorLogic): boolean {
  return !isMachine(logic) && logic.start !== undefined;
}

const PROMISE_START = String(fromPromise(async () => {}).start);

/** xstate does not mark the kinds of logic. A promise has the members and snapshot of a callback, but other code. */
export function isPromiseLogic(logic: AnyActorLogic): boolean {
  return String(logic.start) === PROMISE_START;
}
