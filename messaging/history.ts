// The wire format of an object's history, and of the point in time that a request refers to.
import { TroupeError } from '../schemas/errors.ts';
import type { CommittedCall } from './recorded-call.ts';

/** A revision, or a time as a Date or in RFC 3339. */
export type PointInTime = string | number | Date;

/** One changed field: a JSON Patch operation, with the value that it replaced. */
export interface FieldChange {
  readonly op: 'add' | 'replace' | 'remove';
  /** A JSON Pointer, such as `/spec/replicas`. */
  readonly path: string;
  readonly value?: unknown;
  readonly oldValue?: unknown;
}

/** A failed run of a handler or an invocation. */
export interface WorkFailure {
  /** The handler, or the logic in `setup({ actors })`. Inline logic has the ID of its `invoke`, or its state. */
  readonly name: string;
  /** Only with a retry policy. Starts at 1. */
  readonly attempt?: number;
  /** The limit of that policy, if it has one. */
  readonly attempts?: number;
  /** The first 500 characters of the error's message. */
  readonly message: string;
}

/** Such as `ship failed, attempt 2 of 3`. */
export function failureTitle({ name, attempt, attempts }: Omit<WorkFailure, 'message'>): string {
  return `${name} failed${attempt ? `, attempt ${attempt}` : ''}${attempts ? ` of ${attempts}` : ''}`;
}

/** The cause of a change, derived from the stored records. */
export interface ChangeCause {
  readonly type: 'create' | 'update' | 'delete' | 'message' | 'timer' | 'quarantine' | 'unknown';
  /** The `Troupe-Id` of the request or message. */
  readonly id?: string;
  /** The user who made the request. Unrestricted NATS credentials appear as `admin`. */
  readonly user?: string;
  /** The sender, if it is another actor: `replicasets.default.web`, or `replicasets._._` if the user may not get it. */
  readonly from?: string;
  /** The event or operation on a user's actor, the timer that fired, or the event that led to a quarantine. */
  readonly name?: string;
  /** If the message is the result of a handler or an invocation, or a timer with a number: your name of it. */
  readonly work?: string;
  /** The number of further events that a user's actor handled in the same commit. */
  readonly others?: number;
  /** Set if the message or timer is the failure of a handler or an invocation. */
  readonly failure?: WorkFailure;
}

/** One commit. */
export interface ObjectChange {
  readonly type: 'ADDED' | 'MODIFIED' | 'DELETED';
  readonly revision: string;
  /** RFC 3339 with milliseconds, by the clock of the NATS server. */
  readonly time: string;
  readonly uid?: string;
  readonly cause: ChangeCause;
  /** The actor's state before and after. */
  readonly state: { readonly from?: unknown; readonly to?: unknown };
  /** Absent unless both versions are retained, and for Secrets. */
  readonly diff?: readonly FieldChange[];
  /** Values or operations were left out of `diff` to fit the reply into one message. */
  readonly truncated?: true;
  /** @internal For the dashboard, if the actor has handlers. */
  readonly call?: CommittedCall;
}

export interface ObjectHistory {
  readonly apiVersion: 'troupe.dev/v1';
  readonly kind: 'History';
  /** True if `changes` starts with the object's creation, or right after `since`. */
  readonly complete: boolean;
  /** Oldest first. */
  readonly changes: readonly ObjectChange[];
}

/** `createdAt` is in epoch milliseconds. */
export interface Point {
  readonly by: 'revision' | 'createdAt';
  readonly value: number;
}

const RFC_3339 = /^(\d{4}-\d\d-\d\d)T\d\d:\d\d:\d\d(\.\d+)?(Z|[+-]\d\d:\d\d)$/;

/** Undefined unless `given` is a revision above 0 or an RFC 3339 time. */
export function parsePoint(given: unknown): Point | undefined {
  if (typeof given !== 'string' && typeof given !== 'number') return undefined;
  const text = String(given);
  if (/^[1-9]\d{0,15}$/.test(text)) return { by: 'revision', value: Number(text) };
  const day = RFC_3339.exec(text)?.[1];
  const value = Date.parse(text);
  // Date.parse accepts days such as 30 February.
  const isValid = day && !Number.isNaN(value) && new Date(day).toISOString().startsWith(day);
  return isValid ? { by: 'createdAt', value } : undefined;
}

/** An invalid Date or NaN would be serialised as null, which means "now". Errors: `BAD_REQUEST`. */
export function checkPoint(options: { readonly asOf?: unknown; readonly since?: unknown }): void {
  const point = options.asOf ?? options.since;
  if (!Number.isNaN(point?.valueOf())) return;
  throw new TroupeError('BAD_REQUEST', `${point} is not a revision or a time`);
}
