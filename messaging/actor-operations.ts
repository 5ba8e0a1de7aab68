// The wire format of the verbs with which an operator repairs an actor of a user's kind.
import { TroupeError } from '../schemas/errors.ts';
import { isPlainObject } from '../schemas/json.ts';
import { checkedOptions } from './verb-options.ts';

export const OPERATIONS = ['pause', 'resume', 'edit', 'forcedelete', 'erase', 'retry', 'cancel'] as const;
export type Operation = (typeof OPERATIONS)[number];

/** A change of an actor's stored state. */
export interface ActorEdit<State extends string = string> {
  /** The state to continue in, such as `shipping.packed`. Other regions of a parallel state keep theirs. */
  readonly state?: State;
  /** A JSON merge patch of the stored context. A field that is set to null gets its initial value. */
  readonly context?: Readonly<Record<string, unknown>>;
  /** Fail with CONFLICT unless this is the `revision` of the actor's {@link StoredActorState}. */
  readonly revision?: number;
}

/** The reply to `edit`. */
export interface StoredActorState {
  readonly apiVersion: 'troupe.dev/v1';
  readonly kind: 'ActorState';
  /** The revision of the actor's last commit. */
  readonly revision: number;
  readonly state: unknown;
  readonly context: Readonly<Record<string, unknown>>;
}

/** The reply to `retry` and `cancel`. With `dryRun`, it counts what they would do. */
export interface RepairResult {
  readonly apiVersion: 'troupe.dev/v1';
  readonly kind: 'RepairResult';
  /** The number of steps, invocations and machines that were continued or given up. */
  readonly work: number;
  /** The number of dead letters that were redelivered. */
  readonly messages: number;
  /** The number of dead letters that stay: `spec.final` is set, or the actor has not accepted them. */
  readonly skipped: number;
  /** Those of `messages` whose clients had stopped waiting, and may have repeated them. Absent if there are none. */
  readonly callerLeft?: number;
  /** Set if further dead letters wait. Send it in the body of another `retry`, as the client does. */
  readonly continue?: string;
}

export interface RepairOptions {
  /** A repeat with this ID does not continue or give up work a second time. */
  readonly requestId?: string;
  readonly dryRun?: boolean;
}

/** Errors: `BAD_REQUEST`. */
export function checkedEdit(body: unknown): ActorEdit {
  const { state, context, revision } = checkedOptions('edit', body, ['state', 'context', 'revision']);
  const refuse = (text: string) => new TroupeError('BAD_REQUEST', text);
  if (state !== undefined && !(typeof state === 'string' && /^[^.]{1,256}(\.[^.]{1,256}){0,31}$/.test(state)))
    throw refuse('state: must be the path of a state, such as "shipping.packed"');
  if (context !== undefined && !isPlainObject(context)) throw refuse('context: must be a JSON object');
  if (revision !== undefined && !Number.isInteger(revision)) throw refuse('revision: must be a whole number');
  return { state, context, revision } as ActorEdit;
}
