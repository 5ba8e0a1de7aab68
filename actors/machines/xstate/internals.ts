// The private members of xstate's actors that Troupe uses. The differential spec pins their behaviour.

import type { AnyActorLogic, AnyActorScope, AnyEventObject, AnyStateMachine } from 'xstate';
import type { Untyped } from '../../../schemas/any.ts';
import type { Ref } from '../record/stored-machine.ts';
import type { REF } from './json.ts';

export interface XActor {
  [REF]?: Ref;
  id: string;
  sessionId: string;
  systemId?: string;
  src: string | AnyActorLogic;
  logic: AnyActorLogic;
  system: Untyped;
  _parent?: XActor;
  _syncSnapshot?: boolean;
  _processingStatus: number;
  _actorScope: AnyActorScope;
  _send(event: AnyEventObject): void;
  _stop(): void;
  start(): void;
  send(event: AnyEventObject): void;
  subscribe(observer: object): void;
  getSnapshot(): Untyped;
}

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
