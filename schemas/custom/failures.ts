// The sorts of failed work, and the ID that all failures with one cause share. Pure.
//
// A cause is the reason, the name of the work, the message without its data, and the function that threw. Lines, files
// and the release are not part of it, because a deploy changes them without changing the bug.
import { type DeadLetter, isRetried, MAX_NAMED_CALLS, type NamedCalls } from '../dead-letter.ts';
import { orElse } from '../errors.ts';
import type { KubeObject } from '../object.ts';
import { idOf } from './actor-name.ts';
import { type StuckCondition, stuckConditionOf } from './stuck.ts';

/**
 * `failed`: an error has stopped the machine. `failing`: its work has failed or hung for five minutes, or a
 * projection refuses it. `stuck`: it cannot get past a step. `deadLetter`: a message was given up on. `overdue`: a
 * timer has not fired. `unserved`: no replica runs the kind.
 */
export type FailureSort = 'failed' | 'failing' | 'stuck' | 'deadLetter' | 'overdue' | 'unserved';

/** What one piece of failed work says about its cause. */
export interface FailureCause extends NamedCalls {
  /** Eight hexadecimal digits. */
  readonly cause: string;
  readonly sort: FailureSort;
  /**
   * The reason of the `Stuck` condition, the error code of a dead letter, `Refused`, `Overdue`, `NoHost`,
   * `NotProjected`, `SetAside`, `SkippedCall`, `UnawaitedCall`, `PartlyApplied` or `Omitted`.
   */
  readonly reason: string;
  /** Your name of the work: an invocation, a handler, an effect, a timer, an event or a projection. */
  readonly name?: string;
  readonly message: string;
  readonly stack?: string;
  /** The ID of the release in which it failed. */
  readonly release?: string;
  /** `retry` skips these dead letters: their work has ended or was refused, or their senders were told or forbidden. */
  readonly needsReview?: true;
  /** Their clients had stopped waiting, and may have repeated these calls. `retry` would then apply them again. */
  readonly callerLeft?: true;
  /** For the reason `Omitted`: the number of entries for review that the limits have deleted. */
  readonly omitted?: number;
}

/** The failure of one actor or message. */
export interface FailureDetails extends FailureCause {
  /** RFC 3339. */
  readonly since: string;
}

export const CAUSE_ID = /^[0-9a-f]{8}$/;
/** A timer is overdue when it is this late. */
export const OVERDUE_MS = 60_000;
/**
 * The deadline of a record that an operator has edited. It wakes the actor, and the upgrade removes it. Its value is
 * not a time, so it is never overdue.
 */
export const EDITED = 'troupe.edited';

const MAX_MESSAGE_LENGTH = 512;
const MAX_STACK_LENGTH = 2_048;
/** A shorter value of an event is too likely to be an ordinary word of the message. */
const MIN_VALUE_LENGTH = 3;
const MAX_VALUES = 64;
const DATA = '*';

/** Text that names a property or a status, and so tells one bug from another although it looks like data. */
const KEPT = /\((?:reading|setting) '[A-Za-z_$]+'\)|\b(?:HTTP|status|status code|code):? [1-5]\d\d\b/;
const VALUES = [
  /"(?:[^"\\]|\\.)*"|(?<!\w)'[^']*'(?!\w)|`[^`]*`/,
  /\{.*\}|\[.*\]/,
  /[^\s"'(]*(?:\d|\w[@/]\w|:\/\/)[^\s"')]*/,
  /\b[0-9a-fA-F]{8,}\b/,
];
const KEPT_OR_VALUE = new RegExp(`(${KEPT.source})|${VALUES.map(({ source }) => source).join('|')}`, 'g');

/** Undefined for an actor that is neither stuck nor quarantined. */
export function failureOfActor(object: KubeObject): FailureDetails | undefined {
  const condition = stuckConditionOf(object) ?? quarantineOf(object);
  if (!condition) return undefined;
  const { reason, name, message, stack, release, lastTransitionTime: since } = condition;
  return identified({ sort: sortOfReason(reason), reason, name, message, stack, release, since }, [
    idOf(object),
  ]);
}

/** The sort of a `Stuck` condition. */
export function sortOfReason(reason: string): FailureSort {
  return reason === 'Failed' ? 'failed' : ['KeepsFailing', 'NoResult'].includes(reason) ? 'failing' : 'stuck';
}

/** False for an error that a caller has got, for a refusal that its sender has handled, and for a part of another. */
export function isFailedWork({ spec }: DeadLetter): boolean {
  return spec?.final !== 'Answered' && !spec?.handled && !spec?.partOf;
}

export function failureOfDeadLetter(letter: DeadLetter, isSkipped = !isRetried(letter)): FailureDetails {
  const { metadata, spec } = letter;
  const { code = '', final, type: name, message = '', stack, release, receiver, event } = spec ?? {};
  const { review, calls, moreCalls, omitted } = spec ?? {};
  const reason = review ?? (final === 'Refused' ? final : code);
  const values = [...(receiver ? [idOf({ metadata: receiver })] : []), ...valuesOf(event)];
  const since = metadata.creationTimestamp ?? '';
  const needsReview = (isFailedWork(letter) && isSkipped) || undefined;
  const callerLeft = spec?.callerLeft || undefined;
  return {
    ...identified(
      { sort: 'deadLetter', reason, name, message, stack, release, since, needsReview, callerLeft },
      values,
    ),
    ...(calls && { calls: calls.slice(0, MAX_NAMED_CALLS) }),
    ...(moreCalls && { moreCalls }),
    ...(omitted && { omitted }),
  };
}

/** The kind that a dead letter is listed under, such as `orders.example.dev`: its receiver's, or else its sender's. */
export function kindOfDeadLetter({ spec }: DeadLetter): string {
  return spec?.receiver?.kind ?? spec?.kind ?? '';
}

/** All overdue timers have one cause, since it is not in their code. */
export function overdueFailure(timer: string, since: string): FailureDetails {
  const message = `a timer is more than ${OVERDUE_MS / 1_000} seconds late`;
  return { ...identified({ sort: 'overdue', reason: 'Overdue', message, since }, []), name: timer };
}

/** The failure of an actor that the function of a projection refuses. */
export function projectionFailure(
  refusal: { projection: string; message: string; since: string; isSetAside: boolean },
  metadata: { readonly name: string },
): FailureDetails {
  const { projection: name, message, since, isSetAside } = refusal;
  const reason = isSetAside ? 'SetAside' : 'NotProjected';
  return identified({ sort: 'failing', reason, name, message, since }, [idOf({ metadata })]);
}

export function unservedFailure(kind: string): FailureCause {
  const fix = 'start the service that passes it to serve() or hostKinds()';
  const message = `no replica serves the kind ${kind}, so its actors do not run; ${fix}`;
  return { cause: digestOf('NoHost'), sort: 'unserved', reason: 'NoHost', message };
}

function quarantineOf({ status }: KubeObject): StuckCondition | undefined {
  const conditions = Array.isArray(status?.conditions) ? status.conditions : [];
  const found = conditions.find((one) => one?.type === 'Quarantined' && one.status === 'True');
  return found && { ...found, reason: 'Quarantined' };
}

/** Any client can write a condition, so its fields can have any type and size. */
function identified(given: Omit<FailureDetails, 'cause'>, values: readonly string[]): FailureDetails {
  const text = (value: unknown, length = MAX_MESSAGE_LENGTH) => String(value ?? '').slice(0, length);
  const reason = text(given.reason);
  const name = text(given.name);
  const message = text(given.message);
  const stack = text(given.stack, MAX_STACK_LENGTH);
  const release = text(given.release);
  const parts = [given.sort, reason, withoutIds(name), withoutData(message, values), throwerOf(stack)];
  if (given.needsReview) parts.push('review');
  if (given.callerLeft) parts.push('left');
  return {
    cause: digestOf(JSON.stringify(parts)),
    sort: given.sort,
    reason,
    ...(name && { name }),
    message,
    ...(stack && { stack }),
    ...(release && { release }),
    ...(given.needsReview && { needsReview: true }),
    ...(given.callerLeft && { callerLeft: true }),
    since: text(given.since),
  };
}

/** A subject or the ID of a child can have an ID in it, but `step1` and `step2` are different work. */
function withoutIds(name: string): string {
  return name.replace(/(?<![A-Za-z\d])(?:\d+|(?=[A-Za-z]*\d[A-Za-z]*\d)[A-Za-z\d]+)(?![A-Za-z\d])/g, DATA);
}

/** What `withCall` adds to the message of a timeout. */
const NAMED_CALL = / \(calling [\w.-]+ \S+ [^()]*\)/g;

/** Replaces numbers, quoted text, addresses and the known `values`. A list of them becomes one. */
function withoutData(message: string, values: readonly string[]): string {
  let text = message.replace(NAMED_CALL, '').replace(KEPT_OR_VALUE, (_, kept) => kept ?? DATA);
  for (const value of values) {
    if (value.length < MIN_VALUE_LENGTH || !text.includes(value)) continue;
    const escaped = value.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&');
    text = text.replace(new RegExp(`(?<![\\w'])${escaped}(?![\\w'])`, 'g'), DATA);
  }
  return text.replace(/\*(?:[\s,:;.-]*\*)*[,:;.]?/g, DATA);
}

/** The strings in an event, apart from its type. */
function valuesOf(event: string | undefined): string[] {
  const values: string[] = [];
  const collect = (key: string, value: unknown) => {
    if (typeof value === 'string' && key !== 'type' && values.length < MAX_VALUES) values.push(value);
    return value;
  };
  if (event) orElse(undefined, () => JSON.parse(event, collect));
  return values;
}

/** The function of the first frame, without its class. Empty for an anonymous one. */
function throwerOf(stack: string): string {
  const [frame = ''] = /^ *at .*/m.exec(stack) ?? [];
  return /^ *at (?:async |new )?(?:\S*\.)?([^\s.]+) [([]/.exec(frame)?.[1] ?? '';
}

/** FNV-1a. */
function digestOf(text: string): string {
  let hash = 0x811c9dc5;
  for (let at = 0; at < text.length; at += 1) hash = Math.imul(hash ^ text.charCodeAt(at), 0x01000193);
  return (hash >>> 0).toString(16).padStart(8, '0');
}
