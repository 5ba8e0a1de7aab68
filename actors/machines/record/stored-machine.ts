// The record of an actor that runs a machine. Beyond its state value and context, a user's machine can have child
// actors, history and timer payloads. They are in the field `machine`, which is absent while it has used none of them.

import { idOf } from '../../../schemas/custom/actor-name.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import type { ActorRecord } from '../../runtime/index.ts';
import { isPending, type StoredOutbox } from './stored-outbox.ts';

declare module '../../runtime/store/record.ts' {
  interface ObjectTypes {
    '*': KubeObject;
  }

  interface BehaviorFields {
    /** The children, history and timer payloads of a user's machine. */
    readonly machine?: StoredMachine;
    /** The event that a user's actor handled in the commit whose `applied` is `id`. */
    readonly event?: { readonly id: string; readonly type: string };
    /** For a user's actor: a digest of the kind that stored it, and the timers and invokes of its active states. */
    readonly release?: {
      readonly digest: string;
      readonly declared?: readonly string[];
      /** The state value for selectors, since a rolling update stores `value` with the former release's names. */
      readonly state?: unknown;
    };
    /** The stored name of the outbox. Use {@link outboxOf} and {@link withOutbox}. */
    readonly outgoing?: StoredOutbox;
    /** Digest of the related objects that the machine last handled in this state. */
    readonly observed?: string;
    /** True if a user's actor changed state on deletion. It is then kept until it reaches a final state. */
    readonly isCleaningUp?: true;
  }
}

/** Identifies an actor among a machine and its descendants. A number is never used twice for one object. */
export type Ref = number;

/** The ref of the kind's own machine. */
export const ROOT: Ref = 0;

/** The fields that the root machine and child machines have in common. */
export interface StoredSnapshot {
  /** Default: `active`. For the root, a final state is recognised by its value. */
  readonly status?: 'done' | 'error' | 'stopped';
  /** The IDs of the remembered states, by history state. */
  readonly history?: Readonly<Record<string, readonly string[]>>;
  /** The IDs of the active states in order of entry. xstate takes the transitions of parallel regions in this order. */
  readonly entered?: readonly string[];
  /** The fields of the context that are undefined. JSON omits them, and an upgrade must not take them for new. */
  readonly unset?: readonly string[];
  /** Its children, by the ID that `sendTo` uses. */
  readonly children?: Readonly<Record<string, Ref>>;
  readonly output?: unknown;
  readonly error?: unknown;
}

export interface StoredChild extends StoredSnapshot {
  readonly id: string;
  /** The name of its logic in the parent's machine. */
  readonly src: string;
  /** For the child of an `invoke`: helps a later release to recognise it (xstate/invoke-identity.ts). */
  readonly code?: string;
  readonly parent: Ref;
  readonly systemId?: string;
  readonly syncSnapshot?: true;
  /** True for a promise, callback or observable that must be running. */
  readonly isInvocation?: true;
  readonly input?: unknown;
  readonly value?: unknown;
  readonly context?: unknown;
}

/** The event of a deadline. A deadline without an entry sends the root an event whose type is the deadline's ID. */
export interface StoredTimer {
  readonly event: unknown;
  readonly from: Ref;
  /** A ref, or the address of an actor of another object. */
  readonly to: Ref | { readonly address: unknown };
  /** The ID for `cancel`. */
  readonly id?: string;
}

/** The starts of an invocation after a crash (invocations/starts.ts). */
export interface Restarts {
  readonly count: number;
  /** Those since it last survived a probation. */
  readonly suspicion?: number;
  /** Those of them as the only suspect. */
  readonly strikes?: number;
}

export interface StoredMachine extends StoredSnapshot {
  /** The last number that was given to a child, a timer or an emitted event. */
  readonly sequence?: number;
  /** All descendants, by ref. */
  readonly actors?: Readonly<Record<Ref, StoredChild>>;
  /** The descendants whose `invoke` an upgrade has removed. They are kept for a rollback, until the next transition. */
  readonly stopped?: Readonly<Record<Ref, StoredChild>>;
  /** By the ref of the invocation, or of its retry machine. */
  readonly restarts?: Readonly<Record<Ref, Restarts>>;
  /** By deadline ID. */
  readonly timers?: Readonly<Record<string, StoredTimer>>;
  /** The ID of the last report that was applied, which detects one that is repeated after a commit timed out. */
  readonly lastReport?: string;
}

const NONE: readonly Ref[] = [];

/** The promises, callbacks and observables that must be running for this state. */
export function invocationsOf(machine: StoredMachine | undefined): readonly Ref[] {
  if (!machine?.actors) return NONE;
  return Object.entries(machine.actors).flatMap(([ref, child]) => (child.isInvocation ? Number(ref) : []));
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
  return String((error as { message?: unknown } | null | undefined)?.message ?? error);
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

/** How a kind's machine sees its record. */
interface Layout {
  /** The context does not include the object. */
  readonly isPlain?: boolean;
  /** Only a user's machine has its own stepper, and an ID. */
  readonly stepper?: unknown;
}

/** Rebuilds the machine's state from a record. */
export function stateOf<T, Context extends object>(
  record: ActorRecord<T, Context>,
  layout?: Layout,
): State<FullContext<T, Context>> {
  const { value, context, machine } = record.actor;
  const id = layout?.stepper ? idOf(record.object as KubeObject) : undefined;
  if (layout?.isPlain) return { id, value, context: context as never, machine };
  // On Node.js 20, a literal that starts with a spread and then adds a field is several times slower.
  return { id, value, context: Object.assign({}, context, { object: record.object }), machine };
}

export function inputOf(object: KubeObject, { isPlain }: Layout): unknown {
  return isPlain ? (object.spec ?? {}) : { object };
}

/** Separates the object from the rest of a machine's context. `written` is the object that the step started with. */
export function splitContext(
  state: State,
  written: KubeObject,
  { isPlain }: Layout,
): { object: KubeObject; context: Record<string, unknown> } {
  if (isPlain) return { object: written, context: state.context };
  const { object, ...context } = state.context;
  return { object, context };
}

/** The messages to actors and subjects that are committed and not yet delivered. */
export function outboxOf(record: ActorRecord | undefined): StoredOutbox | undefined {
  return record?.actor.outgoing;
}

export function withOutbox({ object, actor }: ActorRecord, outbox: StoredOutbox | undefined): ActorRecord {
  return { object, actor: { ...actor, outgoing: outbox } };
}

/** The number of the last message, while the outbox has something to deliver. */
export function outboxPosition(record: ActorRecord): number | undefined {
  const outbox = outboxOf(record);
  return outbox && isPending(outbox) ? outbox.sequence : undefined;
}

/** The invocations that a record needs. */
export function wantedInvocations(record: ActorRecord | undefined): readonly Ref[] {
  const { quarantine, machine } = record?.actor ?? {};
  return invocationsOf(quarantine || outboxOf(record)?.isDeleted ? undefined : machine);
}

/**
 * The digest of the release that stored a user's actor, if that has nothing to do until its next message or deadline.
 * No host then has to read it, not even to collect garbage. A malformed record is not idle, so it stays in the view.
 */
export function digestIfIdle(record: ActorRecord): string | undefined {
  const {
    object: { metadata },
    actor,
  } = record;
  const digest = actor.release?.digest;
  try {
    const isIdle =
      typeof digest === 'string' &&
      actor.settled &&
      !actor.quarantine &&
      !actor.stuck &&
      (!actor.outgoing || outboxPosition(record) === undefined) &&
      (!actor.machine || invocationsOf(actor.machine).length === 0) &&
      metadata.deletionTimestamp === undefined &&
      !metadata.ownerReferences?.length;
    return isIdle ? digest : undefined;
  } catch {
    return undefined;
  }
}
