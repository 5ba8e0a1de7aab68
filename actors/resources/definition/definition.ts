// The definition of a kind of actor: its machine, events, effects and status. A definition is data for the kernel; it
// has no state and does no I/O.

import type { AnyEventObject, AnyStateMachine } from 'xstate';
import type { ActorId } from '../../../messaging/identity.ts';
import type { Bucket, Headers, World } from '../../../messaging/ports.ts';
import type { Subjects } from '../../../messaging/subjects.ts';
import type { AnyType, Untyped, UntypedObject } from '../../../schemas/any.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import type { Kind } from '../../../schemas/kinds.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import type { LifecycleOptions } from '../../machines/definition/lifecycle-options.ts';
import type { CallActor } from '../../machines/definition/outbox-protocol.ts';
import type { StreamSubscription } from '../../machines/definition/subscription.ts';
import type { MachineSteps } from '../../machines/xstate/protocol.ts';
import type { CheckStep, State } from '../../machines/xstate/step.ts';
import type { KernelLimits } from '../../runtime/limits.ts';
import type { Router, Sender } from '../../runtime/sharding/router.ts';
import type { ActorRecord, RecordPacking, RecordUpgrade } from '../../runtime/store/record.ts';
import type { View } from '../../runtime/store/view.ts';
import type { ViewEntry } from '../../runtime/store/view-entry.ts';
import type { EventDetails } from '../events/event-correlator.ts';
import type { DeprecatedRequestOptions } from '../renamed.ts';
import type { Admission } from './admission.ts';
import type {
  DeprecatedAdmission,
  DeprecatedSubresources,
  DeprecatedWriteHooks,
} from './deprecated-hooks.ts';
import type { Observe } from './observation.ts';
import type { Owns, Watch } from './watch.ts';

/** The context that every kernel machine has. Each kind adds its own fields. */
export interface ActorContext {
  /** The object that users see. The kernel writes `metadata` and `spec`; the definition computes `status`. */
  readonly object: KubeObject;
}

export type { EventDetails };

/** The services available to an effect. Effects must be idempotent and leave decisions to the machine. */
export interface EffectScope<Own = KubeObject> {
  /** Aborted when this host stops. For an entry effect of a user's kind, also when its state is left. */
  readonly signal: AbortSignal;
  readonly self: ActorId;
  readonly uid: string;
  /** The revision of the commit that requested this effect. */
  readonly fence: number;
  readonly object: Own;
  readonly world: World;
  readonly cluster: string;
  /** This process's read model of all objects. */
  readonly view: View;
  /**
   * Sends an event to another actor and waits until it is stored. Requests with the same `id` are applied only
   * once.
   */
  ask(id: ActorId, event: AnyEventObject, options?: Pick<Sender, 'id' | 'options'>): Promise<unknown>;
  /**
   * Sends a request to a node's agent, retrying for `withinMs` (default: the host's request timeout). With
   * `callerRetries`, a timeout or an UNAVAILABLE reply is not retried.
   */
  askNode(
    node: string,
    verb: string,
    body: unknown,
    options?: Pick<Sender, 'withinMs' | 'callerRetries'> & DeprecatedRequestOptions,
  ): Promise<unknown>;
  /** @internal Sends an event through the outbox. Only for a user's kind. */
  readonly callActor?: CallActor;
  /** Records a Kubernetes Event about this object. */
  recordEvent(details: EventDetails): void;
  // COMPAT(0.2.0): the former name of `recordEvent`.
  /** @deprecated Use `recordEvent`. */
  note(details: EventDetails): void;
}

/** Performs one effect. Its result is sent back to the actor as an event. */
export type PerformEffect<Own = KubeObject> = (
  params: AnyType,
  scope: EffectScope<Own>,
) => Promise<AnyEventObject | undefined>;

/** The parts of the receiving host that a kind's own verbs may use. */
export interface VerbHost {
  readonly name: string;
  readonly cluster: string;
  readonly world: World;
  readonly limits: KernelLimits;
  readonly subjects: Subjects;
  readonly bucket: Bucket;
  readonly view: View;
  readonly router: Router;
  readonly registry: {
    readonly all: readonly ActorDefinition[];
    readonly namespaceKind: Kind | undefined;
    get(plural: string): ActorDefinition | undefined;
  };
  /** False after the host was paused or disconnected. */
  readonly hasRecentHeartbeat: boolean;
  /** @internal True during and shortly after an upgrade from a release without numbered writes. */
  readonly mayLoseSessions?: boolean;
  /** Sends an event to an actor, and calls `onDone` after the commit. */
  ask(
    id: ActorId,
    event: AnyEventObject,
    sender: Sender,
    onDone: (done: { value: unknown; headers: Headers }) => void,
  ): Promise<void>;
}

/**
 * Performs a kind-specific API verb, such as `evict`, and resolves to the reply. `request` identifies the message, and
 * is the same for a retry.
 */
export type KindVerb = (
  id: ActorId,
  body: unknown,
  host: VerbHost,
  request: Pick<Sender, 'id' | 'identity' | 'options' | 'user' | 'traceparent'>,
) => Promise<unknown>;

/** A subresource that changes fields which an ordinary update may not. It is written with `patch`. */
export interface WriteSubresource<Own = UntypedObject> {
  /** Returns the object after the request, which is then admitted and validated. `body` is unvalidated. */
  update(before: Own, body: Untyped): Own;
  /** It changes the status, as the status subresource does, instead of the spec. */
  readonly writesStatus?: true;
  /** Replaces the schema's rules for updates. Throws INVALID. */
  validate?(before: Own, after: Own): void;
}

/** A subresource that is a verb of the NATS API. It runs on the host that receives the request. */
export interface ActionSubresource {
  readonly perform: KindVerb;
}

export type Subresource<Own = UntypedObject> = WriteSubresource<Own> | ActionSubresource;

export interface ActorLimits {
  /** Maximum queued messages per actor; further ones are rejected with TOO_MANY_REQUESTS. */
  readonly mailbox: number;
  /** Idle time after which a settled actor is unloaded from memory. */
  readonly idleMs: number;
  /** Retries of a failing step allowed within `periodMs` before the actor is quarantined. */
  readonly intensity: number;
  readonly periodMs: number;
}

export const DEFAULT_LIMITS: ActorLimits = { mailbox: 256, idleMs: 60_000, intensity: 5, periodMs: 60_000 };

// COMPAT(0.2.0): the former hooks, which the registry converts.
interface DeprecatedHooks<Own> extends DeprecatedWriteHooks<Own> {
  /** @deprecated Use `reply`. */
  readonly answer?: ActorDefinition['reply'];
  /** @deprecated Use `replyIfMissing`. */
  readonly absent?: ActorDefinition['replyIfMissing'];
  /** @deprecated Use `subresources: { name: { perform } }`. */
  readonly verbs?: Readonly<Record<string, KindVerb>>;
}

/** `Own` is the type of the objects that the hooks receive. The kernel holds every kind with the default. */
export interface ActorDefinition<Own = KubeObject> extends DeprecatedHooks<Own> {
  readonly kind: Kind;
  readonly machine: AnyStateMachine;
  /** Decodes an incoming event; throws BAD_REQUEST or INVALID. */
  readonly decodeEvent: (value: unknown) => AnyEventObject;
  readonly effects: Readonly<Record<string, PerformEffect>>;
  /** Kinds whose objects an actor controls. It reconciles when one of them changes. */
  readonly owns?: readonly Owns[];
  /** Other objects that an actor depends on. */
  readonly watches?: readonly Watch[];
  /** Turns the objects that the actor owns and watches into an event for its machine. */
  readonly observe?: Observe;
  /** A cheap filter on the stored record, before any upgrade. When it is false no reconcile message is sent. */
  readonly needsReconcile?: (entry: ViewEntry<Own>, view: View) => boolean;
  /** Computes the object's status from the state at every commit. */
  readonly status?: (state: State & { readonly object: Own }) => Record<string, unknown> | undefined;
  /**
   * After a client's write, the actor corrects the fields of the status except `clientFields`, and the conditions that
   * it computes or lists in `ownConditions`. A user's kind corrects only what it computes.
   */
  readonly statusOwnership?: {
    readonly clientFields?: readonly string[];
    readonly ownConditions?: readonly string[];
  };
  /** Computes the reply to an event from the previous record and the new context. Default `{ accepted }`. */
  readonly reply?: (event: AnyEventObject, record: ActorRecord, after: State['context']) => unknown;
  /** A user's kind: by event type, computes the reply to `ask` from the event and the committed state. */
  readonly replies?: Readonly<Record<string, (state: AnyType) => unknown>>;
  /** Computes the reply to an event for an object that does not exist. Default NOT_FOUND. */
  readonly replyIfMissing?: (event: AnyEventObject) => unknown;
  /** Changes or denies writes, in the turn of the actor that is written. */
  readonly admission?: Admission<Own> | readonly Admission[] | DeprecatedAdmission;
  /** By name. `status` and `scale` follow from the schema. */
  readonly subresources?: Readonly<Record<string, Subresource<Own>>> | DeprecatedSubresources;
  /** @internal Serves the verb `usage`. An empty name selects what a list with these options would return. */
  readonly usage?: (
    host: VerbHost,
    id: ActorId,
    options: Record<string, unknown>,
  ) => Promise<{ value: unknown; headers: Headers }>;
  /** @internal Selects the node that serves `logs`, `exec`, `attach` or `portforward`. Errors: `BAD_REQUEST`. */
  readonly streamTarget?: (verb: string, object: Own, request: unknown) => { node: string; body: object };
  /** Stores the kind's default objects. Awaited before each API request about the kind, including reads. */
  readonly beforeRequest?: (host: VerbHost) => Promise<void>;
  /** A user's kind: its actors run in the services that host it, and `crd` publishes it to the cluster. */
  readonly isHosted?: boolean;
  /** An ordinary machine: the object's spec is its input, and the object is not in its context. */
  readonly isPlain?: boolean;
  /** The spec of an actor that its first message creates. If absent, such a message fails with NOT_FOUND. */
  readonly initialSpec?: (id: ActorId) => unknown;
  readonly subscribes?: readonly StreamSubscription[];
  /** The expiry and schedules of a user's kind. */
  readonly lifecycle?: LifecycleOptions;
  /** Identifies the release of a user's kind. An actor that another release stored is upgraded. */
  readonly release?: () => string;
  /** Runs the machine of a user's kind, which may use all of xstate. */
  readonly stepper?: MachineSteps;
  /** Throws when a step cannot be stored or performed. */
  readonly checkStep?: CheckStep;
  readonly crd?: UntypedObject;
  /** Its CustomResourceDefinition is being deleted, so no object may be created. */
  readonly isTerminating?: boolean;
  readonly limits?: Partial<ActorLimits>;
  /** Migrations of stored records, in order: the first converts version 1 to 2. */
  readonly upgrades?: readonly RecordUpgrade[];
  /** Applies to the records that are stored in the newest version. */
  readonly packing?: RecordPacking;
  /** The fields for readers of `ViewEntry.outline`. Stored in the newest version, while there are other hosts. */
  readonly outline?: (record: ActorRecord) => ActorRecord | undefined;
}

/** The admission hooks of a definition from the registry, which has converted the deprecated forms. */
export function admissionOf({ admission = [] }: ActorDefinition): readonly Admission[] {
  return [admission as Admission | readonly Admission[]].flat();
}

/** The subresources of a definition from the registry. */
export function subresourcesOf({ subresources = {} }: ActorDefinition): ReadonlyMap<string, Subresource> {
  return new Map(Object.entries(subresources));
}

/** Returns an error that is safe to log. For a confidential kind it drops the message, which may quote the object. */
export function redactError({ kind }: ActorDefinition, error: unknown): Error {
  const fault = error instanceof Error ? error : new Error(String(error));
  if (!kind.confidential) return fault;
  return new Error(`${fault.name} (its text is withheld: it may quote a ${kind.kind})`);
}

/** The low-level form of a definition, which every host of the cluster must be given. Prefer `defineKind`. */
export function defineActor(definition: ActorDefinition): ActorDefinition {
  if (typeof definition.kind.codec?.read === 'function') return definition;
  throw new TroupeError(
    'INVALID',
    `${definition.kind.kind}: to use a plain io-ts codec, call defineKind({ spec })`,
  );
}
