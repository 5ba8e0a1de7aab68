// What the rest of the kernel uses of an activation's outbox.
import type { AnyEventObject } from 'xstate';
import type { ErrorCode } from '../../../schemas/errors.ts';
import type { Call, EventMessage } from '../../runtime/index.ts';
import type { Target } from '../record/stored-outbox.ts';

/**
 * Resolves to the receiver's object or to its declared reply. `invocation` is the run of an invocation; without it, the
 * call belongs to the effect. Errors: the receiver's refusal.
 */
export type CallActor = (
  to: Target,
  event: AnyEventObject,
  wants: 'object' | 'reply',
  invocation?: string,
) => Promise<unknown>;

export interface Run {
  readonly id: string;
  /** The effect runs again after a crash or a reload, so an earlier start may have made its calls. */
  isResumed: boolean;
}

export interface NewCall {
  readonly message: EventMessage & { readonly call: Call };
  readonly isResumed: boolean;
}

/** A message of `sendTo` or `publish` was refused or is undeliverable. */
export interface OutboxFailed {
  readonly type: 'outbox.failed';
  readonly code: ErrorCode;
  readonly message: string;
  /** For `sendTo`. `kind` is the name of the receiver's CustomResourceDefinition. */
  readonly to?: { readonly kind: string; readonly namespace: string; readonly id: string };
  readonly event?: { readonly type: string; readonly [field: string]: unknown };
  /** For `publish`. */
  readonly subject?: string;
  readonly data?: unknown;
}
