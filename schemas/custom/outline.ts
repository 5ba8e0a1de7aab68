// What a release publishes about its machines, so that a later one can tell a moved invoke or timer from a new one.

/** Hashes of the transitions for one event. A field is absent if none of them has it. */
export interface Reaction {
  readonly actions?: string;
  readonly targets?: string;
  readonly guards?: string;
}

/** An `invoke`, or a timer of `after`. */
export interface Activity {
  /** The ID of an invoke, or the event type of a timer. */
  readonly id: string;
  /** The name of an invoke's logic, or a timer's delay. Empty if unknown. */
  readonly src: string;
  /** The path of its state. Undefined if unknown, as are the other fields. */
  readonly state?: string;
  /** Hashes of the source text of its logic and of its `input`. A bundler can change them. */
  readonly code?: string;
  readonly done?: Reaction;
  readonly error?: Reaction;
}

export interface StateOutline {
  readonly path: string;
  /** The index of its parent, or -1. */
  readonly parent: number;
  readonly type?: 'parallel' | 'final';
  /** The indexes of the states that its transitions can enter. */
  readonly enters: readonly number[];
  readonly done?: Reaction;
}

export interface MachineOutline {
  readonly invokes: readonly Activity[];
  // COMPAT(0.4.0): that release publishes only the invokes of the kind's own machine.
  readonly timers?: readonly Activity[];
  readonly states?: readonly StateOutline[];
  /** The index in the outline of each child machine, by its name. */
  readonly machines?: Readonly<Record<string, number>>;
  /** A hash of the inline logic of each `spawnChild`, by the name under which its children are stored. */
  readonly spawns?: Readonly<Record<string, string>>;
  /** The entry effects, each with the ID of its state and a hash of the source text of its `params`. */
  readonly effects?: readonly {
    readonly state: string;
    readonly type: string;
    readonly params: string;
    /** A hash of the values in its `params` that tell it from the state's other effects of that name. */
    readonly values?: string;
  }[];
}

/** The kind's own machine is the first. */
export type Outline = readonly MachineOutline[];
