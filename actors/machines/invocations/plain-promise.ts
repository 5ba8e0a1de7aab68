// Calls the function of a `fromPromise` without an xstate actor, which most such functions never use. The first read of
// `self`, `system` or `emit` creates one, which follows the same promise. The first read of `signal` creates that.

import { type AnyActorLogic, fromPromise } from 'xstate';
import type { InvocationResult } from '../../../messaging/simulated-invocation.ts';
import type { XActor } from '../xstate/internals.ts';

type Args = Record<string, unknown>;

/** The promises of the kernel. Their `self` is no actor, and only names the invocation. */
export const OWN_LOGIC = new WeakSet<object>();

const REFERENCE: AnyActorLogic = fromPromise(async () => {});
const sorts = new WeakMap<object, 'plain' | 'wrapped' | 'other'>();

/** xstate does not mark the kinds of logic, but each has its own functions. */
function sortOf(logic: AnyActorLogic) {
  if (!sorts.has(logic)) {
    const isSame = (name: keyof AnyActorLogic) => String(logic[name]) === String(REFERENCE[name]);
    const isPlain =
      isSame('transition') && isSame('getInitialSnapshot') && typeof logic.config === 'function';
    sorts.set(logic, !isSame('start') ? 'other' : isPlain ? 'plain' : 'wrapped');
  }
  return sorts.get(logic);
}

export function isPromiseLogic(logic: AnyActorLogic): boolean {
  return sortOf(logic) !== 'other';
}

/** False for logic that wraps the functions of a promise, which only an actor calls. */
export function isPlainPromise(logic: AnyActorLogic): boolean {
  return sortOf(logic) === 'plain';
}

const READ = Symbol('read');

/** They are the argument's own fields and can be assigned, as in xstate. */
const LAZY_FIELDS: PropertyDescriptorMap = {};
for (const name of ['system', 'self', 'signal', 'emit']) {
  const common = { enumerable: true, configurable: true };
  LAZY_FIELDS[name] = {
    ...common,
    get(this: { [READ](name: string): unknown }) {
      return this[READ](name);
    },
    set(value) {
      Object.defineProperty(this, name, { ...common, value, writable: true });
    },
  };
}

export class PlainPromise {
  readonly input: unknown;
  /** Set for {@link OWN_LOGIC}, whose argument is this object. */
  readonly self: object | undefined;
  private readonly logic: AnyActorLogic;
  private controller: AbortController | undefined;
  private result: InvocationResult | undefined;
  private isStopped = false;
  private follower:
    | { readonly actor: XActor; args?: Args; settle?(result: InvocationResult): void }
    | undefined;

  constructor(logic: AnyActorLogic, input: unknown, self: object | undefined) {
    this.logic = logic;
    this.input = input;
    this.self = self;
  }

  get signal(): AbortSignal {
    this.controller ??= new AbortController();
    if (this.isStopped) this.controller.abort();
    return this.controller.signal;
  }

  start(create: () => XActor, onResult: (result: InvocationResult) => void): void {
    const settle = (result: InvocationResult) => {
      if (this.isStopped) return;
      this.result = result;
      this.follower?.settle?.(result);
      onResult(result);
    };
    const call = this.logic.config as (args: object) => unknown;
    try {
      Promise.resolve(call(this.self ? this : this.lazyArgs(create))).then(
        (output) => settle({ output }),
        (error) => settle({ error }),
      );
    } catch (error) {
      settle({ error });
    }
  }

  /** As in xstate, the signal of a promise that has settled is never aborted. */
  stop(reason?: unknown): void {
    if (this.result) return;
    this.isStopped = true;
    this.controller?.abort(reason);
    this.follower?.actor._stop();
  }

  private lazyArgs(create: () => XActor): Args {
    const value = (name: string) => {
      if (name === 'signal') return this.signal;
      if (!this.follower) this.follow(create);
      return this.follower!.args![name];
    };
    return Object.defineProperties(
      Object.defineProperty({ input: this.input }, READ, { value }),
      LAZY_FIELDS,
    );
  }

  private follow(create: () => XActor): void {
    const actor = create();
    const follower: PlainPromise['follower'] = { actor };
    this.follower = follower;
    // The start of its own logic would call the function again.
    actor.logic = fromPromise(
      (args) =>
        new Promise((resolve, reject) => {
          follower.args = args;
          follower.settle = (result) => ('output' in result ? resolve(result.output) : reject(result.error));
        }),
    );
    // Without an observer, xstate rethrows the error from a timer.
    actor.subscribe({ error: () => {} });
    actor.start();
    actor.logic = this.logic;
    if (this.result) follower.settle!(this.result);
    if (this.isStopped) actor._stop();
  }
}
