// Derives the names of a step's new children from the cause of that step. An idempotency key is a digest of the actor's
// uid and such a name, so work that is repeated after the store went back gets its former key, and other work gets a
// new one. A counter would go back with the store, unnoticed (docs/decisions/0081-keys-from-causes.md). Pure.

import type { AnyActorLogic } from 'xstate';
import { sha256 } from '../../../messaging/system/digest.ts';
import { RESERVED_EVENT } from '../../../messaging/user-event.ts';
import { deadLetterKind } from '../../../schemas/dead-letter.ts';
import { orElse, TroupeError } from '../../../schemas/errors.ts';
import {
  type ActorMessage,
  type ActorRecord,
  type CallNotes,
  type Cause,
  type FailedRun,
  KEPT_KEY,
  type Ref,
  type StoredCauses,
  type StoredMachine,
} from '../../runtime/index.ts';
import { areCallLogs } from '../record/stored-calls.ts';
import { outboxOf } from '../record/stored-machine.ts';
import { CAUSE_LENGTH } from '../record/stored-outbox.ts';
import type { Charts } from './charts.ts';
import { isMachine } from './internals.ts';
import { isRetryMachine, withoutRetry } from './invoke-identity.ts';
import { REPORT, type ReportEvent } from './protocol.ts';
import type { StepOrigin } from './step.ts';

/** Counted refs are below this, or between it and its double. Derived refs are above. Old ones can be fractions. */
export const REF_BASE = 2 ** 44;
/** A round remembers this many request IDs and timers. */
const ROUND_SIZE = 32;
const SEEN_LENGTH = 5;

export function causeOf({ origin, id, options }: ActorMessage, before?: ActorRecord): Cause {
  const { type, identity } = origin;
  if (type === 'outbox' && typeof options?.run === 'string') return { type: 'once', id, run: options.run };
  if (type === 'stream' || type === 'outbox') return { type: 'once', id };
  if (type === 'timer') return { type: 'reusable', id: `${before?.actor.deadlines[origin.deadline]}` };
  const hasKey = identity === 'key' || (typeof identity === 'object' && identity.hasKey);
  if (hasKey && typeof options?.run === 'string') return { type: 'reusable', id, run: options.run };
  return hasKey ? { type: 'reusable', id } : { id };
}

export function isRedelivery({ from }: Pick<ActorMessage, 'from'>): boolean {
  return from?.startsWith(`${deadLetterKind.plural}.`) === true;
}

export function notesOf(message: ActorMessage): CallNotes | undefined {
  const { origin, from: sender, options } = message;
  if (isRedelivery(message)) return options?.notes as CallNotes | undefined;
  const method = origin.type === 'outbox' && options?.onRefused;
  return sender && typeof method === 'string' && !RESERVED_EVENT.test(method)
    ? { onRefused: { sender, method } }
    : undefined;
}

/** Whoever may create a dead letter can write its `run`. Errors: `BAD_REQUEST`. */
export function failedRunIn(text: string): FailedRun {
  const { ref, cause, uid, calls, letter, hadState, stateDigest } = orElse({}, () => JSON.parse(text) ?? {});
  const hasCalls = calls === undefined || areCallLogs(calls);
  if (Number.isFinite(ref) && ref > 0 && typeof (cause ?? '') === 'string' && hasCalls)
    return {
      ref,
      cause,
      calls,
      ...(typeof uid === 'string' && { uid }),
      ...(hadState === true && { hadState }),
      ...(typeof stateDigest === 'string' && { stateDigest }),
      ...(typeof letter === 'string' && { letter }),
    };
  throw new TroupeError('BAD_REQUEST', 'the `run` of the dead letter is not valid');
}

export function digestOfCause(...parts: readonly unknown[]): string {
  return Buffer.from(sha256(JSON.stringify(parts)), 'hex')
    .toString('base64url')
    .slice(0, CAUSE_LENGTH);
}

/** The uid of an actor that this message creates, if that is the same whenever the message is repeated. */
export function uidFrom(message: ActorMessage, cluster: string, key: string): string | undefined {
  const { type, id } = causeOf(message);
  const { origin, options } = message;
  // A failed call is made again with its ID, and may have created an earlier actor with this name.
  const isRetried = origin.type === 'outbox' && options?.isRetriedCall;
  const cause = isRetried ? `${id} ${origin.identity.sequence}` : id;
  return type === 'once' ? uuidOf(`${cluster} ${key} ${cause}`) : undefined;
}

/** The idempotency key of a stored child. Only its record decides it, so it is the same in every replica. */
export function idempotencyKeyOf(uid: string, { ref, cause }: ChildName): string {
  if (cause?.startsWith(KEPT_KEY)) return cause.slice(KEPT_KEY.length);
  // COMPAT(0.11.0): running work has no cause if 0.5.0 or earlier started it, or if its kind had long keys.
  return cause === undefined ? `${uid}.${ref}` : uuidOf(`${uid} ${cause}`);
}

/** A call that is redelivered keeps its key, also if its actor has been deleted and created again. */
function nameOfRun(run: FailedRun, record: ActorRecord | undefined): ChildName {
  if (run.uid === undefined || run.uid === record?.object.metadata.uid) return run;
  return { ref: run.ref, cause: KEPT_KEY + idempotencyKeyOf(run.uid, run) };
}

function uuidOf(text: string): string {
  const hex = sha256(text);
  return `${hex.slice(0, 8)}-${hex.slice(8, 12)}-4${hex.slice(12, 15)}-8${hex.slice(15, 18)}-${hex.slice(18, 30)}`;
}

export interface ChildName {
  readonly ref: Ref;
  readonly cause?: string;
}

/** Names what one step starts and sends. */
export class StepNames {
  /** The next value of {@link StoredMachine.causes}. */
  readonly stored: StoredCauses;
  private readonly seed: string;
  /** The name for the first child, if the step repeats a failed call. */
  private former: ChildName | undefined;
  private readonly counts = new Map<string, number>();

  /** `event` is undefined for the initial step. An upgrade has no message. */
  constructor(
    charts: Charts,
    origin: StepOrigin | undefined,
    machine: StoredMachine | undefined,
    event?: ReportEvent,
    nowMs?: number,
  ) {
    const { type, id, run }: Cause = origin
      ? (causeOfResult(charts, event, machine) ?? origin.cause ?? causeOf(origin.message, origin.before))
      : { type: 'once', id: `upgrade ${machine?.sequence ?? 0}` };
    this.former = run === undefined ? undefined : nameOfRun(failedRunIn(run), origin?.before);
    const counters = `${(machine?.sequence ?? 0) % REF_BASE}.${outboxOf(origin?.before)?.sequence ?? 0}`;
    this.stored = machine?.causes ?? { since: counters };
    // One message can take several steps, as when it creates its actor, and two timers can be due at once.
    const name = [type, id, event?.[REPORT] ? undefined : event?.type];
    if (type === 'reusable') this.stored = withSeen(this.stored, digestOfCause(name).slice(0, SEEN_LENGTH));
    const { since, round } = this.stored;
    this.seed = JSON.stringify([name, type === 'once' ? [] : type ? [since, round] : [counters, nowMs]]);
  }

  /** Names the next child that runs this logic. */
  child(src: string, logic: AnyActorLogic): ChildName {
    const { former } = this;
    this.former = undefined;
    if (former) return { ref: former.ref, cause: former.cause };
    const digest = sha256(this.next(src));
    const ref = 2 * REF_BASE + Number.parseInt(digest.slice(0, 13), 16);
    return isMachine(withoutRetry(logic)) ? { ref } : { ref, cause: digestOfCause(digest) };
  }

  /** The cause of the next message of this type to this actor. */
  message(to: unknown, type: string): string {
    return digestOfCause(this.next(JSON.stringify([(to as { address?: unknown })?.address, type])));
  }

  private next(name: string): string {
    const count = this.counts.get(name) ?? 0;
    this.counts.set(name, count + 1);
    return `${this.seed} ${count} ${name}`;
  }
}

/** An invocation ends once. The success of `withRetry` is the same cause, however many attempts it took. */
function causeOfResult(
  charts: Charts,
  event: ReportEvent | undefined,
  machine: StoredMachine | undefined,
): Cause | undefined {
  const report = event?.[REPORT];
  if (report?.type !== 'done' && report?.type !== 'error') return undefined;
  const child = machine?.actors?.[report.from];
  const isAttempt = child !== undefined && isRetryMachine(charts.logicOf(machine, child.parent));
  const ref = report.type === 'done' && isAttempt ? child.parent : report.from;
  return { type: 'once', id: `${report.type} ${machine?.actors?.[ref]?.cause ?? ref}` };
}

/** No ID occurs twice in one round, so the two together are unique, whatever the order within the round. */
function withSeen({ since, round, seen = '' }: StoredCauses, digest: string): StoredCauses {
  const isOver = seen.includes(digest) || seen.length >= ROUND_SIZE * SEEN_LENGTH;
  if (isOver) return { since, round: (round ?? 0) + 1, seen: digest };
  return { since, ...(round && { round }), seen: seen + digest };
}
