// What an activation needs of the host it lives on: the store, who owns what, and ears for what has happened.

import type { ActorId } from '../../../messaging/identity.ts';
import type { Span } from '../../../messaging/telemetry/tracer.ts';
import type { TroupeError } from '../../../schemas/errors.ts';
import type { AdmissionHost } from '../admission/plugin.ts';
import type { SharedRule } from '../dispatch/observation.ts';
import type { MessageLog } from '../inspect/message-log.ts';
import type { KernelLimits } from '../limits.ts';
import type { ActorDefinition, ActorLimits } from '../registry/definition.ts';
import type { Registry } from '../registry/registry.ts';
import type { ActorRecord } from '../store/record.ts';
import type { ActorCounts } from '../telemetry/actor-counts.ts';
import type { Deadlines } from '../timers/deadlines.ts';
import type { Mail } from './mailbox.ts';
import type { Effect, Stepper } from './step.ts';

/** What the activations of one kind share. */
export interface ActorKind {
  readonly definition: ActorDefinition;
  readonly stepper: Stepper;
  readonly limits: ActorLimits;
  readonly counts: ActorCounts;
}

/** What a host needs of an activation. */
export interface ActiveActor {
  readonly id: ActorId;
  readonly key: string;
  readonly definition: ActorDefinition;
  /** The span of the latest message. */
  readonly span?: Span;
  /** Counts an effect as running until the returned function is called. */
  begin(): () => void;
}

export interface ActivationHost extends AdmissionHost {
  readonly registry: Registry;
  readonly sharedRule: SharedRule | undefined;
  readonly limits: KernelLimits;
  readonly deadlines: Pick<Deadlines, 'backlog'>;
  readonly inspector: { readonly log: MessageLog | undefined };
  /** False once the host has given up the actor's shard. */
  owns(id: ActorId): boolean;
  /** False when the shard's last holder left nothing under way: what its actors want was asked for already. */
  asksAgain(id: ActorId): boolean;
  /** Nothing waits and nothing is under way any more. */
  rested(activation: ActiveActor): void;
  /** The newest version of a kind's records that every living host can read. */
  readableByAll(plural: string): number;
  /** True when this process has seen a record under the key. */
  hasSeen(key: string): boolean;
  /** A commit has happened: index its deadlines, announce what is to be announced. */
  committed(activation: ActiveActor, record: ActorRecord | undefined, revision: number): void;
  /** Performs one effect; never throws. */
  perform(
    activation: ActiveActor,
    effect: Effect,
    record: ActorRecord,
    revision: number,
  ): Promise<void> | undefined;
  /** A message is given up on. */
  dead(id: ActorId, mail: Mail, error: TroupeError): void;
  quarantined(activation: ActiveActor, record: ActorRecord, mail: Mail, error: Error): void;
}
