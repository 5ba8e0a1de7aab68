// The record of an actor that runs a machine. Beyond its state value and context, a user's machine can have child
// actors, history and timer payloads. They are in the field `machine`, which is absent while it has used none of them.

import { isUnlistedFailure } from '../../../migrations/records/failed-machines.ts';
import { type DeadLetter, deadLetterKind, isCopy } from '../../../schemas/dead-letter.ts';
import { withoutLastLines } from '../../../schemas/last-lines.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import {
  type ActorRecord,
  type ActorState,
  isPending,
  type Ref,
  type StoredMachine,
  type StoredOutbox,
} from '../../runtime/index.ts';

declare module '../../runtime/store/record/record.ts' {
  interface ObjectTypes {
    '*': KubeObject;
  }
}

/** The ref of the kind's own machine. */
export const ROOT: Ref = 0;

const NONE: readonly Ref[] = [];

/** The promises, callbacks and observables that must be running for this state. */
export function invocationsOf(machine: StoredMachine | undefined): readonly Ref[] {
  if (!machine?.actors) return NONE;
  const refs: Ref[] = [];
  for (const ref in machine.actors) if (machine.actors[ref]!.isInvocation) refs.push(Number(ref));
  return refs;
}

/** The type of the event that a deadline sends. */
export function timerEventType(machine: StoredMachine | undefined, deadline: string): string {
  return (machine?.timers?.[deadline]?.event as { type: string } | undefined)?.type ?? deadline;
}

/** The `output` of a machine in a final state, or the `error` that stopped it. */
export function resultOf(machine: StoredMachine | undefined): { output?: unknown; error?: string } {
  if (machine?.status === 'error') return { error: messageOf(machine.error) };
  return machine?.output === undefined ? {} : { output: machine.output };
}

export function messageOf(error: unknown): string {
  return withoutLastLines(String((error as { message?: unknown } | null | undefined)?.message ?? error));
}

const TABLES = new Set(['history', 'children', 'actors', 'stopped', 'restarts', 'timers']);

/** Omits the fields that are undefined or empty collections, except those that hold a user's value. */
export function compact<T extends object>(fields: T): T {
  const kept: Partial<T> = {};
  for (const name in fields) {
    const value = fields[name];
    if (value !== undefined && !(TABLES.has(name) && Object.keys(value as object).length === 0))
      kept[name] = value;
  }
  return kept as T;
}

/** The stored state of a machine between steps. */
// biome-ignore lint/suspicious/noExplicitAny: `status` and `reply` of `defineActor` may read any context field.
export interface State<Context = any> {
  readonly value: unknown;
  readonly context: Context;
  readonly machine?: StoredMachine;
  /** The ID of a user's actor. */
  readonly id?: string;
}

/** The record of a machine with this context. */
export type MachineRecord<Context extends { readonly object: unknown }> = ActorRecord<
  Context['object'],
  Omit<Context, 'object'>
>;

/** The context of a record's machine. It is unchecked if the type of the record does not name its fields. */
type FullContext<T, Context> = string extends keyof Context
  ? State['context']
  : Context & { readonly object: T };

/** Rebuilds the state of a machine whose context includes its object, as that of each built-in kind does. */
export function stateOf<T, Context extends object>(
  record: ActorRecord<T, Context>,
  id?: string,
): State<FullContext<T, Context>> {
  const { value, context, machine } = record.actor;
  // On Node.js 20, a literal that starts with a spread and then adds a field is several times slower.
  return { id, value, context: Object.assign({}, context, { object: record.object }), machine };
}

export function withFields({ object, actor }: ActorRecord, fields: Partial<ActorState>): ActorRecord {
  return { object, actor: Object.assign({}, actor, fields) };
}

/** The messages to actors and subjects that are committed and not yet delivered. */
export function outboxOf(record: ActorRecord | undefined): StoredOutbox | undefined {
  return record?.actor.outgoing;
}

export function withOutbox({ object, actor }: ActorRecord, outbox: StoredOutbox | undefined): ActorRecord {
  return { object, actor: { ...actor, outgoing: outbox } };
}

/** The invocations that a record needs. */
export function wantedInvocations(record: ActorRecord | undefined): readonly Ref[] {
  const { quarantine, machine } = record?.actor ?? {};
  return invocationsOf(quarantine || outboxOf(record)?.isDeleted ? undefined : machine);
}

/** True if an error has stopped the machine, and no operator has given it up. */
export function hasFailed({ actor }: ActorRecord): boolean {
  return actor.machine?.status === 'error' && !actor.failedMachine?.isCancelled && !actor.outgoing?.isDeleted;
}

/** True if a user's actor must be in memory. */
export function needsActivation(record: ActorRecord | undefined): boolean {
  if (record && isUnlistedFailure(record)) return true;
  if (record?.actor.outgoing?.members) return true;
  return wantedInvocations(record).length > 0 || record?.actor.stuck !== undefined;
}

/**
 * The digest of the release that stored a user's actor, if that has nothing to do until its next message or deadline.
 * No host then has to read it, not even to collect garbage. A malformed record is not idle, so it stays in the view.
 * A dead letter has no release, so its digest is empty.
 */
export function digestIfIdle(record: ActorRecord): string | undefined {
  const {
    object: { metadata },
    actor,
  } = record;
  const digest = actor.release?.digest;
  try {
    if (record.object.kind === deadLetterKind.kind && isIdleLetter(record.object)) return '';
    const isIdle =
      typeof digest === 'string' &&
      actor.settled &&
      !actor.quarantine &&
      !actor.stuck &&
      !(actor.machine?.status && hasFailed(record)) &&
      // Its owner must notice the resume.
      !actor.isPaused &&
      (!actor.outgoing || !(isPending(actor.outgoing) || actor.outgoing.members)) &&
      (!actor.machine || invocationsOf(actor.machine).length === 0) &&
      metadata.deletionTimestamp === undefined &&
      !metadata.ownerReferences?.length;
    return isIdle ? digest : undefined;
  } catch {
    return undefined;
  }
}

/** The limits bound the number of those that only repeat a caller's error, and need them in the view. */
function isIdleLetter(object: KubeObject): boolean {
  const { deletionTimestamp, ownerReferences } = object.metadata;
  if (object.apiVersion !== deadLetterKind.apiVersion || deletionTimestamp || ownerReferences?.length)
    return false;
  return !isCopy(object as DeadLetter);
}
