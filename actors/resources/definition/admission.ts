// The interface of a definition's `admission`: the hooks that change or deny writes of its own kind, or of others.

import type { ActorId } from '../../../messaging/identity.ts';
import type { Bucket, World } from '../../../messaging/ports.ts';
import type { UserInfo } from '../../../schemas/access/user.ts';
import type { Kind } from '../../../schemas/kind.ts';
import type { KubeObject, UntypedObject } from '../../../schemas/object.ts';
import type { CommitListener, Router, View } from '../../runtime/index.ts';
import type { EventRecorder } from '../events/event-recorder.ts';
import type { KernelLimits } from '../limits.ts';

export const WEBHOOK_ORDER = 100;

export type Operation = 'CREATE' | 'UPDATE' | 'DELETE' | 'CONNECT';

/** The parts of the admitting host that a plugin can use. */
export interface AdmissionHost {
  readonly world: World;
  readonly cluster: string;
  readonly limits: KernelLimits;
  readonly view: View;
  readonly bucket: Bucket;
  readonly registry: { readonly all: readonly { readonly kind: Kind }[] };
  /** Records Kubernetes Events. */
  readonly recorder: EventRecorder;
  /** Do not send a request to the actor that is being written: its mailbox is blocked until the plugin returns. */
  readonly router: Router;
}

// Untyped: a program's hook may read any field of an untyped object.
export interface AdmissionRequest<T = UntypedObject> {
  readonly id: ActorId;
  /** The kind in the API version of the request. */
  readonly kind: Kind;
  /** The storage version, which lists the served ones. */
  readonly storedKind: Kind;
  readonly operation: Operation;
  readonly subresource: string | undefined;
  /** Decoded, with defaults. A new object has its uid after `mutate`. For DELETE, the stored object. */
  readonly object: T;
  /** Undefined for CREATE. */
  readonly oldObject: T | undefined;
  /** The stored context of the actor's machine. Undefined for CREATE and for an action. */
  readonly context?: Readonly<Record<string, unknown>>;
  /** The revision of `oldObject`. */
  readonly revision: number | undefined;
  /** The revision at which `oldObject` itself last changed. */
  readonly resourceVersion?: number;
  /** Undefined for the administrator and for controllers. */
  readonly user: UserInfo | undefined;
  /** `api`, `host`, `node/NAME`, or the actor that sent the request. */
  readonly from: string | undefined;
  /** The same for every retry of one request. */
  readonly requestId: string;
  /** The body as it was sent, unvalidated. */
  readonly body: unknown;
  readonly options: Readonly<Record<string, unknown>>;
  readonly dryRun: boolean;
  /** Adds a warning to the response. */
  warn(text: string): void;
  /** For `reserve`: calls `listener`, which must not throw, with the result of this attempt to commit. */
  afterCommit(listener: CommitListener): void;
}

/**
 * A hook denies a request by throwing a TroupeError. It may be asynchronous, and runs again when a commit is retried.
 */
// biome-ignore lint/suspicious/noExplicitAny: a program's hook may read any field of an untyped object.
export interface Admission<T = any> {
  readonly name?: string;
  /** Plurals of the kinds that it admits, or `*` for all. Default: the definition's own kind. */
  readonly kinds?: readonly string[] | '*';
  /** Default: CREATE and UPDATE, also of the status. CONNECT adds all the subresources in actions.ts. */
  readonly operations?: readonly Operation[];
  /** Return false while the plugin has nothing to do, so that an action's admission request is not built. */
  isActive?(host: AdmissionHost): boolean;
  /** Lower runs first in each phase. Default 0, with the kind's own hooks first; webhooks have 100. */
  readonly order?: number;
  /**
   * Runs before the object is validated. Either changes `request.object` in place, keeping it well-typed and
   * defaulted, or returns an object, which is decoded and defaulted again. Must change nothing for DELETE. Runs a
   * second time after a webhook has changed the object.
   */
  mutate?(request: AdmissionRequest<T>, host: AdmissionHost): unknown;
  /** Runs on the valid, final object. */
  validate?(request: AdmissionRequest<T>, host: AdmissionHost): void | Promise<void>;
  /**
   * The last step before the commit, which can still fail. It reserves quota or an exclusive resource, and can return
   * the spec fields that record it. Must be idempotent. Also runs for a dry run, but not for a no-op.
   */
  reserve?(request: AdmissionRequest<T>, host: AdmissionHost): unknown;
}

/** Admission that one kind applies to others, such as that of a ResourceQuota. */
export interface AdmissionPlugin<T = KubeObject> extends Admission<T> {
  readonly name: string;
  readonly kinds: readonly string[] | '*';
}
