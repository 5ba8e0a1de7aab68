// The stored form of a user's machine beyond its state value and context: child actors, history and timer payloads.
// It is the `machine` field of a record, and is absent while the machine has used none of them.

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

export interface StoredMachine extends StoredSnapshot {
  /** The last number that was given to a child, a timer or an emitted event. */
  readonly sequence?: number;
  /** All descendants, by ref. */
  readonly actors?: Readonly<Record<Ref, StoredChild>>;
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

/** Omits the fields that are undefined or empty collections, except those that hold a user's value. */
export function compact<T extends object>(fields: T): T {
  const isEmpty = (name: string, value: unknown) =>
    value === undefined ||
    (['history', 'children', 'actors', 'timers'].includes(name) && Object.keys(value as object).length === 0);
  return Object.fromEntries(Object.entries(fields).filter(([name, value]) => !isEmpty(name, value))) as T;
}
