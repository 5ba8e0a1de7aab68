// A turn is one message with all that its decision may read. Stages complete the decision, one after another.

import type { InspectedWait } from '../../../messaging/inspection.ts';
import type { Headers } from '../../../messaging/ports.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import type {
  ActorEffect,
  ActorHandle,
  ActorMessage,
  ActorRecord,
  ActorState,
  Behavior,
  Cause,
  Decider,
  Decision,
  LoadedRecord,
  Ref,
} from '../../runtime/index.ts';
import type { CommonDefinition, DurableDefinition, MachineHost } from '../definition/definition.ts';
import type { Attempt, HeldCalls } from '../definition/outbox-protocol.ts';
import type { StuckTracker } from '../failures/stuck.ts';
import type { Callers } from '../handlers/callers.ts';
import type { LogWriter } from '../log/log-writer.ts';
import type { Layout } from '../xstate/layout.ts';
import type { KindLimits, Step, Steps } from '../xstate/step.ts';

/** An admitted write of the object. */
export interface ObjectWrite {
  readonly object: KubeObject;
  /** The event for the machine; undefined if nothing changed. */
  readonly event: 'object.created' | 'object.changed' | 'object.statusChanged' | 'object.deleted' | undefined;
  /** The headers of the reply. */
  readonly headers: Headers;
}

export interface Turn {
  readonly message: ActorMessage;
  /** The record to decide on. For a first message, it is that of a creation that is not stored yet. */
  readonly before: ActorRecord | undefined;
  /** The result of admission, for a write verb. */
  readonly write: ObjectWrite | undefined;
  /** Set if the step follows from something other than the message. */
  readonly cause?: Cause;
  readonly nowMs: number;
  readonly host: MachineHost;
  readonly actor: ActorHandle;
  readonly definition: CommonDefinition;
  readonly rules: StepRules;
}

/** How a kind's machine is stepped and stored. It is built with the behavior. */
export interface StepRules extends KindLimits {
  readonly stepper: Steps;
  readonly layout: Layout;
  /** Further fields of the record after a step. */
  fieldsAfter?(step: Step, before: ActorRecord | undefined, message: ActorMessage): Partial<ActorState>;
  /** True if only finalizers keep the record. */
  isFinished(step: Step, record: ActorRecord): boolean;
}

export interface DurableTurn extends Turn {
  readonly definition: DurableDefinition;
  /** What the activation knows besides its record. */
  readonly memory: {
    readonly stuck: StuckTracker;
    readonly invocations: { hasResult(ref: Ref): boolean } | undefined;
    readonly logWriter: LogWriter | undefined;
    readonly heldCalls?: HeldCalls;
    readonly attempt?: Attempt;
    readonly callers: Callers | undefined;
    readonly deferrals: { checkTurn(message: ActorMessage): void } | undefined;
  };
}

/** A decision that stores a record. */
export type Commit = Decision & { readonly record: ActorRecord };

/** Returns the same decision if it has nothing to add. The contract of {@link Decider.decide} applies to it. */
export type Stage<T extends Turn, D extends Decision = Decision> = (decision: D, turn: T) => D;

export function runStages<T extends Turn, D extends Decision>(
  stages: readonly Stage<T, D>[],
  first: D,
  turn: T,
): D {
  let decision = first;
  for (const stage of stages) decision = stage(decision, turn);
  return decision;
}

/** A behavior that runs a machine. Its caller admits writes, and turns `attach` into the runtime's. */
export interface MachineBehavior extends Omit<Behavior, 'attach' | 'repeatReply'> {
  attach(actor: ActorHandle): MachineDecider;
  /** Undefined if the reply is the object. */
  repeatReply(request: Pick<ActorMessage, 'event' | 'options'>, record: ActorRecord): unknown;
}

export interface MachineDecider<T extends Turn = Turn>
  extends Pick<Decider, 'work' | 'fail' | 'receive' | 'pending' | 'joins'> {
  /** Throws if another release must decide on this write, or on the first message that has got `error`. */
  checkRelease?(message: ActorMessage, error?: unknown): void;
  /** Returns a promise only if the message needs something from the store first. */
  enrich?(message: ActorMessage): Promise<ActorMessage> | undefined;
  turnOf(message: ActorMessage, before: ActorRecord | undefined, write?: ObjectWrite): T;
  step(turn: T): Decision;
  /** Completes a decision after the last step of its commit. */
  complete?(decision: Decision, turn: T): Decision;
  /** What only the activation knows of the actor's waits. */
  waits?(record: ActorRecord): InspectedWait[];
  /** Returns a promise if the effect runs on. */
  perform(effect: ActorEffect, stored: LoadedRecord): Promise<void> | undefined;
}
