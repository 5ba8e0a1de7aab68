// The interface between an activation and its host: the store, shard ownership and lifecycle callbacks.

import type { AnyEventObject } from 'xstate';
import type { ActorId } from '../../../messaging/identity.ts';
import type { Subjects } from '../../../messaging/subjects.ts';
import type { Span } from '../../../messaging/telemetry/tracer.ts';
import type { TroupeError } from '../../../schemas/errors.ts';
import type { Kind } from '../../../schemas/kind.ts';
import type { ActorOutbox } from '../../machines/definition/outbox-protocol.ts';
import type { Effect, Steps } from '../../machines/xstate/step.ts';
import type { AdmissionHost } from '../../resources/definition/admission.ts';
import type { ActorDefinition, ActorLimits, EffectScope } from '../../resources/definition/definition.ts';
import type { SharedRule } from '../../resources/definition/observation.ts';
import type { Registry } from '../../resources/registry/registry.ts';
import type { KernelLimits } from '../limits.ts';
import type { Router } from '../sharding/router.ts';
import type { ActorRecord } from '../store/record.ts';
import type { ActorCounts } from '../telemetry/actor-counts.ts';
import type { MessageLog } from '../telemetry/message-log.ts';
import type { Deadlines } from '../timers/deadlines.ts';
import type { ActorMessage } from './mailbox.ts';

/** The state shared by all activations of one kind. */
export interface ActorKind {
  readonly definition: ActorDefinition;
  readonly stepper: Steps;
  readonly limits: ActorLimits;
  readonly counts: ActorCounts;
}

/** The part of an activation that its host uses. */
export interface ActiveActor {
  readonly id: ActorId;
  readonly key: string;
  readonly definition: ActorDefinition;
  /** The span of the latest message. */
  readonly span?: Span;
  /** Only for a user's kind. */
  readonly outbox?: ActorOutbox;
  /** True once it is deactivated. */
  readonly closed: boolean;
  deliver(message: ActorMessage): void;
  /** Counts an effect as running until the returned function is called. */
  begin(): () => void;
  /** For a user's kind: the signal of an entry effect, which is aborted when its state is left. */
  readonly work?: { signalOf(effect: Effect): AbortSignal | undefined };
}

export interface ActivationHost extends AdmissionHost {
  readonly registry: Registry;
  readonly router: Router;
  readonly subjects: Subjects;
  readonly sharedRule: SharedRule | undefined;
  readonly limits: KernelLimits;
  readonly deadlines: Pick<Deadlines, 'backlog'>;
  readonly inspector: { readonly log: MessageLog | undefined };
  /** False once the host has given up the actor's shard. */
  owns(id: ActorId): boolean;
  readonly ownership: { acquiredAt(id: ActorId): number };
  /** False if the shard's previous owner released it with no work in flight, so effects need not be requested again. */
  mustResumeEffects(id: ActorId): boolean;
  /** Called when an activation has no queued messages and no effects in flight. */
  onIdle(activation: ActiveActor): void;
  /** The newest record version of a kind that every running host can read. */
  newestCommonVersion(plural: string): number;
  /** True if other hosts read what this one stores. */
  readonly hasPeers: boolean;
  /** True when this process has seen a record under the key. */
  hasSeen(key: string): boolean;
  /** Called after a commit or a load, so that the host can index the record's deadlines. */
  committed(activation: ActiveActor, record: ActorRecord | undefined, revision: number): void;
  /** Aborted when the host stops. */
  readonly stopped: AbortSignal;
  nextId(): string;
  /** Delivers the result of an effect. It fails with `UNAVAILABLE` if this host no longer owns the actor. */
  deliverResult(id: ActorId, event: AnyEventObject, fields: Partial<ActorMessage>): void;
  readonly effectRunner: {
    /** Performs one effect; never throws. */
    perform(
      activation: ActiveActor,
      effect: Effect,
      record: ActorRecord,
      revision: number,
    ): Promise<void> | undefined;
    scope(activation: ActiveActor, record: ActorRecord, revision: number): EffectScope;
  };
  /** Reports what supervision has given up on. */
  readonly failures: {
    deadLetter(id: ActorId, message: ActorMessage, error: TroupeError, kind: Kind): void;
    quarantined(activation: ActiveActor, record: ActorRecord, message: ActorMessage, error: Error): void;
  };
}
