// The functions of a `defineHandlers` kind as methods. A page has only the kind's type, so any name is a method.
import type { Plain } from '../schemas/custom/tagged-values.ts';
import type { InternalOf, RemoteKind } from './snapshot.ts';

type Method<Run> = Run extends (context: never, ...input: infer Input) => infer Result
  ? (...input: { [At in keyof Input]: Plain<Input[At]> }) => Promise<Plain<Awaited<Result>>>
  : never;

type Methods<All, Internal> = { readonly [Name in keyof All as Exclude<Name, Internal>]: Method<All[Name]> };

/** What a handle has besides the members of `RemoteActor`, as in `RemoteActor<Kind> & RemoteCalls<Kind>`. */
export interface RemoteCalls<Kind extends RemoteKind = RemoteKind> {
  /**
   * A method for each handler, mutation and query, which resolves to its result. It has the order, the retries and the
   * errors of `ask`. After `refuse`, the error has `refused`, and the reason as its message.
   */
  readonly call: '~functions' extends keyof Kind
    ? NonNullable<Kind['~functions']> extends {
        readonly handlers: infer Handlers;
        readonly queries: infer Queries;
      }
      ? Methods<Handlers & Queries, InternalOf<Kind>>
      : unknown
    : unknown;
}

/** `await`, `JSON.stringify` and frameworks probe an object for such names, and must not call the actor. */
const PROBED = /^(then|toJSON|__.*)$|\W/;

/** Each name has one function, so a method can be a dependency of a hook. */
export function methodsOf(call: (type: string, input: unknown) => Promise<unknown>): unknown {
  return new Proxy({} as Record<string | symbol, unknown>, {
    get(known, name) {
      if (typeof name === 'string' && !PROBED.test(name))
        known[name] ??= (input: unknown) => call(name, input);
      return known[name];
    },
  });
}
