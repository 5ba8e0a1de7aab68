// The definition of a kind of actor: its machine, events, effects and status. A definition is data for the kernel; it
// has no state and does no I/O.

import type { AnyEventObject } from 'xstate';
import type { ActorId } from '../../../messaging/identity.ts';
import type { Bucket, World } from '../../../messaging/ports.ts';
import type { Subjects } from '../../../messaging/subjects.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import type { Kind } from '../../../schemas/kinds.ts';
import type { KubeObject, UntypedObject } from '../../../schemas/object.ts';
import type { ControllerDefinition, DurableDefinition } from '../../machines/index.ts';
import type { ActorResponse, Router, Runtime, Sender, View, ViewEntry } from '../../runtime/index.ts';
import type { KernelLimits } from '../limits.ts';
import type { Admission } from './admission.ts';
import type { Observe } from './observation.ts';
import type { Owns, Watch } from './watch.ts';

/** The context that every kernel machine has. Each kind adds its own fields. */
export interface ActorContext {
  /** The object that users see. The kernel writes `metadata` and `spec`; the definition computes `status`. */
  readonly object: KubeObject;
}

/** The parts of the receiving host that a kind's own verbs may use. */
export interface VerbHost {
  readonly name: string;
  readonly cluster: string;
  readonly world: World;
  readonly limits: KernelLimits;
  readonly subjects: Subjects;
  readonly bucket: Bucket;
  readonly view: View;
  /** @internal */
  readonly index: Runtime['index'];
  /** @internal */
  readonly startingKinds?: ReadonlySet<string>;
  /** @internal */
  readonly mail?: { ownersHeader(group: string, shards: number): string | undefined };
  readonly router: Router;
  readonly registry: {
    readonly all: readonly ActorDefinition[];
    readonly namespaceKind: Kind | undefined;
    get(plural: string): ActorDefinition | undefined;
  };
  /** False after the host was paused or disconnected. */
  readonly hasRecentHeartbeat: boolean;
  /** Sends an event to an actor, and calls `onDone` after the commit. */
  ask(
    id: ActorId,
    event: AnyEventObject,
    sender: Sender,
    onDone: (done: ActorResponse) => void,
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
export interface WriteSubresource<Own = KubeObject> {
  /** Returns the object after the request, which is then admitted and validated. `body` is unvalidated. */
  // biome-ignore lint/suspicious/noExplicitAny: a program may read any field of the body.
  update(before: Own, body: any): Own;
  /** It changes the status, as the status subresource does, instead of the spec. */
  readonly writesStatus?: true;
  /** Replaces the schema's rules for updates. Throws INVALID. */
  validate?(before: Own, after: Own): void;
}

/** A subresource that is a verb of the NATS API. It runs on the host that receives the request. */
export interface ActionSubresource {
  readonly perform: KindVerb;
}

export type Subresource<Own = KubeObject> = WriteSubresource<Own> | ActionSubresource;

/** What both sorts of kind declare about their objects. */
interface ResourceFields<Own> {
  /** An actor controls objects of these kinds, and reconciles when one of them changes. Default: none. */
  readonly owns?: readonly Owns[];
  /** An actor also reconciles when one of these other objects changes. Default: none. */
  readonly watches?: readonly Watch[];
  /** Turns the objects that the actor owns and watches into an event for its machine. Default: none. */
  readonly observe?: Observe;
  /**
   * This cheap filter gets the stored record, before any upgrade. If it returns false, no reconcile message is sent.
   * Default: no filter.
   */
  readonly needsReconcile?: (entry: ViewEntry<Own>, view: View) => boolean;
  /** @internal After a reconcile, further changes are gathered for this time. Default: 0. */
  readonly reconcilePauseMs?: number;
  /**
   * After a client's write, the actor corrects the fields of the status except `clientFields`, and the conditions that
   * it computes or lists in `ownConditions`. A user's kind corrects only what it computes. By default, both lists are
   * empty.
   */
  readonly statusOwnership?: {
    readonly clientFields?: readonly string[];
    readonly ownConditions?: readonly string[];
  };
  /** These hooks change or deny a write, in the turn of the actor that is written. Default: none. */
  readonly admission?: Admission<Own> | readonly Admission[];
  /** Each entry defines a subresource. By default there are only `status` and `scale`, if the schema has them. */
  readonly subresources?: Readonly<Record<string, Subresource<Own>>>;
  /** @internal Serves the verb `usage`. An empty name selects what a list with these options would return. */
  readonly usage?: (host: VerbHost, id: ActorId, options: Record<string, unknown>) => Promise<ActorResponse>;
  /** @internal Serves the verb `keptlogs`, and selects the node for a `logs` request with the option `kept`. */
  readonly keptLogs?: {
    list(host: VerbHost, id: ActorId, options: Record<string, unknown>): Promise<object>;
    target(host: VerbHost, id: ActorId, request: object): Promise<{ node: string; body: object }>;
  };
  /** @internal By stream verb, such as `logs`: selects the node that serves it. Errors: `BAD_REQUEST`. */
  readonly streamTargets?: Readonly<
    Record<string, (verb: string, object: Own, request: unknown) => { node: string; body: object }>
  >;
  /**
   * Each API request about the kind, even a read, awaits this function, so it can store objects that must always exist.
   * Default: none.
   */
  readonly beforeRequest?: (host: VerbHost) => Promise<void>;
  /** A user's kind: its actors run in the services that host it, and `crd` publishes it to the cluster. */
  readonly isHosted?: boolean;
  // Untyped: a program may read any field of its kind's `crd`.
  readonly crd?: UntypedObject;
  /** Its CustomResourceDefinition is being deleted, so no object may be created. */
  readonly isTerminating?: boolean;
}

/** A built-in kind, or one from `defineActor`. Every host of the cluster runs it. */
export interface ControllerKind<Own = KubeObject> extends ControllerDefinition<Own>, ResourceFields<Own> {}

/** A user's kind, from `defineKind({ kind })` or `defineHandlers`. */
export interface DurableKind extends DurableDefinition, ResourceFields<KubeObject> {}

/** `Own` is the type of the objects that the hooks receive. The kernel holds every kind with the default. */
export type ActorDefinition<Own = KubeObject> = ControllerKind<Own> | DurableKind;

export function admissionOf({ admission = [] }: ActorDefinition): readonly Admission[] {
  return [admission].flat();
}

export function subresourcesOf({ subresources = {} }: ActorDefinition): ReadonlyMap<string, Subresource> {
  return new Map(Object.entries(subresources));
}

/** The low-level form of a definition, which every host of the cluster must be given. Prefer `defineKind`. */
export function defineActor(definition: ActorDefinition): ActorDefinition {
  if (typeof definition.kind.codec?.read === 'function') return definition;
  throw new TroupeError(
    'INVALID',
    `${definition.kind.kind}: to use a plain io-ts codec, call defineKind({ spec })`,
  );
}
