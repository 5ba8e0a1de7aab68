// The input and result of a kind's `observe` function. It turns the objects that an actor depends on into one event for
// the actor's machine. It runs in the actor's turn, under its supervision, and has no side effects.

import type { AnyEventObject } from 'xstate';
import type { ActorId } from '../../../messaging/identity.ts';
import type { Selector } from '../../../schemas/selector.ts';
import type { EntryOf, View, ViewEntry } from '../../runtime/index.ts';
import type { KindRef, ReferenceWatch, SelectorWatch, SourceWatch } from './watch.ts';

/** The reply to a reconcile message. */
export interface Reconciled {
  /** Reconcile again after this time, even if nothing changes. */
  readonly requeueMs?: number;
  /** How many related objects were read. */
  readonly read?: number;
}

// biome-ignore lint/suspicious/noExplicitAny: a program's `observe` may read any field of an untyped context.
export interface ObserveScope<Context = any> {
  readonly self: ActorId;
  /** The actor's state, context and revision. They can be newer than the view. */
  readonly value: unknown;
  readonly context: Context;
  readonly revision: number;
  readonly view: View;
  readonly nowMs: number;
  /** The objects of a kind in `owns` that this actor controls. */
  owned<Plural extends string>(kind: KindRef<Plural>): EntryOf<Plural>[];
  /** The existing objects that one of the kind's `watches` selects or names. `selector` overrides its own. */
  watched<Plural extends string>(
    watch: SelectorWatch<never, Plural> | ReferenceWatch<never, Plural>,
    selector?: Selector,
  ): EntryOf<Plural>[];
  /** Reconciles again after `ms` at the latest. It is not stored: a host that takes over reconciles at once. */
  requeueIn(ms: number): void;
}

/**
 * Returns the event for the machine, or nothing. An API verb such as `{ type: 'object.delete' }` applies to the
 * actor's own object. A step that leaves state and context equal writes nothing; its effects still run, and the next
 * reconcile waits for them.
 */
// biome-ignore lint/suspicious/noExplicitAny: as for `ObserveScope`; `defineActor` has no type of the context.
export type Observe<Context = any> = (scope: ObserveScope<Context>) => AnyEventObject | undefined;

/** A rule for the objects of every kind, such as garbage collection. It runs before the kind's own `observe`. */
export interface SharedRule extends SourceWatch {
  /** The API verb to apply to the object, if any. */
  verbFor(entry: ViewEntry, view: View): AnyEventObject | undefined;
}
