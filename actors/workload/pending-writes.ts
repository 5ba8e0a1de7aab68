// The state in which a workload creates, scales and deletes its pods, ReplicaSets or Jobs. The pending writes are part
// of the context. The state requests all of them on entry and again every REPEAT_MS, until the view shows them.
import type { DerivedStates } from '../resources/index.ts';
import { REPEAT_MS } from './batches.ts';

/** For each effect, the parameters that cover all its pending writes. */
type Writes<Context> = Record<string, (context: Context) => object>;

type ParamsOf<W extends Writes<never>> = { [Type in keyof W]: ReturnType<W[Type]> };

type Effect<Params> = { [Type in keyof Params]: { type: Type; params: Params[Type] } }[keyof Params];

type EntryEffect<Context, Params> = Effect<{
  [Type in keyof Params]: (args: { readonly context: Context }) => Params[Type];
}>;

export function pendingWrites<Context, State extends string, Guard extends string, W extends Writes<Context>>(
  states: DerivedStates<Context, State, Guard>,
  state: NoInfer<State>,
  writes: W,
) {
  const entry = Object.entries(writes).map(([type, paramsOf]) => ({
    type,
    params: ({ context }: { readonly context: Context }) => paramsOf(context),
  }));
  return {
    /** The configuration of the state. The machine adds `on` for the writes that the API refuses. */
    stateConfig: {
      entry: entry as EntryEffect<Context, ParamsOf<W>>[],
      always: states.leave(state),
      after: { [REPEAT_MS]: { target: state, reenter: true } },
    },
    /**
     * The effects for the writes that a new plan adds; `false` skips an effect. There are none if the machine was
     * in another state, because entering this one requests everything.
     */
    added(before: Context, params: { [Type in keyof W]: ReturnType<W[Type]> | false }) {
      const requested = states.stateFor(before) === state ? Object.entries(params) : [];
      const effects = requested.flatMap(([type, given]) => (given ? { type, params: given } : []));
      return effects as Effect<ParamsOf<W>>[];
    },
  };
}
