// What this layer needs to know of a kind: its machine, events, effects and status. It has no state and does no I/O.

import type { AnyEventObject, AnyStateMachine } from 'xstate';
import type { LogQuery, LogRange } from '../../../messaging/actor-log.ts';
import type { ActorId } from '../../../messaging/identity.ts';
import type { World } from '../../../messaging/ports.ts';
import type { StartedRelease } from '../../../schemas/custom/releases.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import type { Kind } from '../../../schemas/kinds.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import type {
  ActorHandle,
  ActorLimits,
  ActorRecord,
  KeyRetention,
  RecordCodec,
  Runtime,
  Sender,
  View,
} from '../../runtime/index.ts';
import type { HandlersDefinition } from '../record/stored-call.ts';
import type { State } from '../record/stored-machine.ts';
import type { PresenceEvents } from '../record/stored-members.ts';
import type { DataSchema } from '../upgrades/data-schema.ts';
import type { DeclaredFields } from '../upgrades/declared-fields.ts';
import type { Layout } from '../xstate/layout.ts';
import type { MachineSteps } from '../xstate/protocol.ts';
import type { CheckStep } from '../xstate/step.ts';
import type { CallObserver } from './call-observer.ts';
import type { InvocationLimits } from './invocation-limits.ts';
import type { DataUse } from './kind-functions.ts';
import type { LifecycleOptions } from './lifecycle-options.ts';
import type { CallActor, EffectAccount, HandlerMessages, HandlerRun } from './outbox-protocol.ts';
import type { StreamSubscription } from './subscription.ts';

/** A Kubernetes Event to be shown by `describe`. */
export interface EventDetails {
  readonly type: 'Normal' | 'Warning';
  readonly reason: string;
  readonly message: string;
}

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
    options?: Pick<Sender, 'withinMs' | 'callerRetries'>,
  ): Promise<unknown>;
  /** @internal The machine's context in its stored form. */
  readonly storedContext?: unknown;
  /** @internal Sends an event through the outbox. Only for a user's kind. */
  readonly callActor?: CallActor;
  /** @internal Only for an effect of a user's kind. */
  readonly account?: EffectAccount;
  /** @internal Only for a user's kind. */
  readonly handlerMessages?: (run: HandlerRun) => HandlerMessages;
  /** @internal Only for a user's kind. */
  readonly readLog?: (log: object, query: LogQuery) => Promise<LogRange>;
  /** Records a Kubernetes Event about this object. */
  recordEvent(details: EventDetails): void;
}

/** Performs one effect. Its result is sent back to the actor as an event. */
export type PerformEffect<Own = KubeObject> = (
  // biome-ignore lint/suspicious/noExplicitAny: each effect of `defineActor` declares its own parameters, or none.
  params: any,
  scope: EffectScope<Own>,
) => Promise<AnyEventObject | undefined>;

/** `Own` is the type of the objects that the hooks receive. */
export interface CommonDefinition<Own = KubeObject>
  extends Omit<RecordCodec, 'isModifiedInPlace' | 'heldVersion' | 'share' | 'largeInputs'> {
  /** Gives the kind's names, and the codec of its objects. */
  readonly kind: Kind;
  readonly machine: AnyStateMachine;
  /** Decodes an incoming event, and throws `BAD_REQUEST` or `INVALID` to reject it. */
  readonly decodeEvent: (value: unknown) => AnyEventObject;
  /**
   * Each function runs after a commit that has requested the action of its name. One is required for each action that
   * the machine does not implement.
   */
  readonly effects: Readonly<Record<string, PerformEffect>>;
  /** Computes the object's status from the state at every commit. By default, no status is computed. */
  readonly status?: (state: State & { readonly object: Own }) => Record<string, unknown> | undefined;
  /** Computes the reply to an event for an object that does not exist. Default: the error `NOT_FOUND`. */
  readonly replyIfMissing?: (event: AnyEventObject) => unknown;
  readonly limits?: Partial<ActorLimits>;
  /** An ordinary machine: the object's spec is its input, and the object is not in its context. */
  readonly isPlain?: boolean;
}

/** A built-in kind. */
export interface ControllerDefinition<Own = KubeObject> extends CommonDefinition<Own> {
  /** Computes the reply to an event from the previous record and the new context. Default: `{ accepted }`. */
  readonly reply?: (event: AnyEventObject, record: ActorRecord, after: State['context']) => unknown;
  /** Throws to reject a step that cannot be stored or performed. Default: none. */
  readonly checkStep?: CheckStep;
  /** Only a user's kind has one. */
  readonly stepper?: undefined;
}

/** A user's kind. */
export interface DurableDefinition extends CommonDefinition {
  /** @internal The `requestIds` of a user's kind. */
  readonly keyRetention?: KeyRetention;
  /** @internal */
  readonly layout: Layout;
  /** Runs the machine of a user's kind, which may use all of xstate. */
  readonly stepper: MachineSteps;
  readonly invocations: InvocationLimits;
  /** Identifies the release of a user's kind. An actor that another release stored is upgraded. */
  readonly release: () => string;
  /** @internal Unlike `release`, this digest changes with the source text of any function of the kind. */
  readonly source: () => string;
  /** @internal */
  readonly fields: () => DeclaredFields;
  /** @internal The `stateSchema` or `contextSchema` of a user's kind. */
  readonly dataSchema?: DataSchema;
  /** @internal */
  readonly dataUse: DataUse;
  /** What the replicas of other releases learn about this one. */
  readonly announced: () => Pick<StartedRelease, 'id' | 'handlers'>;
  /** By event type, computes the reply to `ask` from the event and the committed state. */
  // biome-ignore lint/suspicious/noExplicitAny: the type of the state depends on the kind's machine.
  readonly replies?: Readonly<Record<string, (state: any) => unknown>>;
  /** @internal Computes the context that the HTTP handler shows. */
  readonly publicContext?: (state: object) => unknown;
  /** @internal */
  readonly publicProgress?: boolean;
  /** @internal */
  readonly publicLog?: (entry: unknown) => unknown;
  /** @internal */
  readonly presence?: PresenceEvents;
  /** @internal Set for a kind from `defineHandlers`. */
  readonly handlers?: HandlersDefinition;
  /** @internal The `log` option of a user's kind. */
  readonly log?: object;
  /** @internal The `events` option of a user's kind. */
  readonly eventCodec?: unknown;
  /** The spec of an actor that its first message creates. If absent, such a message fails with NOT_FOUND. */
  readonly initialSpec?: (id: ActorId) => unknown;
  readonly subscribes?: readonly StreamSubscription[];
  /** The expiry and schedules of a user's kind. */
  readonly lifecycle?: LifecycleOptions;
}

export type MachineDefinition = ControllerDefinition | DurableDefinition;

export function isDurable<T extends MachineDefinition>(
  definition: T,
): definition is Extract<T, DurableDefinition> {
  return definition.stepper !== undefined;
}

/** Errors: `INVALID`. */
export function asDurable<T extends MachineDefinition>(definition: T): Extract<T, DurableDefinition> {
  if (isDurable(definition)) return definition;
  throw new TroupeError(
    'INVALID',
    `${definition.kind.kind}: a service can host only kinds from defineKind({ kind })`,
  );
}

/** The runtime of a host, with the services that effects need besides. */
export interface MachineHost extends Runtime {
  /** Records a Kubernetes Event about the object. */
  recordEvent(object: KubeObject, details: EventDetails): void;
  /** The epoch that requests to the node carry. */
  nodeEpoch(node: string): number | undefined;
  /** @internal Set only while a dashboard's page is open. */
  callObserver?: CallObserver;
}

/** What each part of the activation of a user's actor is given. */
export interface DurableOwner {
  readonly definition: DurableDefinition;
  readonly host: MachineHost;
  readonly actor: ActorHandle;
}
