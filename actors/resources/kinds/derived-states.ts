// States that follow from a machine's context alone, such as `paused` or `available`, with a named guard for each.

export interface StateRule<Context, State, Guard> {
  readonly state: State;
  /** The name of the guard, which labels the transitions into the state. */
  readonly guard: Guard;
  /** Omitted in the last rule, which applies when no other does. */
  readonly when?: (context: Context) => boolean;
}

export interface DerivedStates<Context, State extends string, Guard extends string> {
  stateFor(context: Context): State;
  /** For `setup()`. Exactly one of them holds for any context. */
  readonly guards: Record<Guard, (args: { readonly context: Context }) => boolean>;
  /** The `always` transition into a state. */
  enter(state: State): { target: State; guard: Guard };
  /** The `always` transitions from a state into each of the others. */
  leave(state: State): { target: State; guard: Guard }[];
}

/** The first rule that applies to the context selects the state. */
export function derivedStates<Context>() {
  return <const State extends string, const Guard extends string>(
    rules: readonly StateRule<Context, State, Guard>[],
  ): DerivedStates<Context, State, Guard> => {
    const stateFor = (context: Context) => rules.find(({ when }) => when?.(context) ?? true)!.state;
    const transitions = rules.map(({ state, guard }) => ({ target: state, guard }));
    const guards = rules.map(({ state, guard }) => [
      guard,
      ({ context }: { readonly context: Context }) => stateFor(context) === state,
    ]);
    return {
      stateFor,
      guards: Object.fromEntries(guards),
      enter: (state) => transitions.find(({ target }) => target === state)!,
      leave: (state) => transitions.filter(({ target }) => target !== state),
    };
  };
}
