// Tells a client that it is used inside a handler, a promise or an entry effect, each of which can run again.
// A client has no argument for its caller, so the async context carries it.
import { AsyncLocalStorage } from 'node:async_hooks';
import { TroupeError } from '../../schemas/errors.ts';

const REMEDIES = {
  handler: 'use its call(Kind, id) or send(Kind, id), or pass a requestId that is made from its key',
  invocation: 'use askActor or sendTo, or pass a requestId that is made from invocationOf(self).key',
  effect: 'use its scope.send or scope.ask, or pass a requestId',
};

export interface RepeatedWork {
  readonly sort: keyof typeof REMEDIES;
  readonly name: string;
  /** What the work has started, such as a server, keeps its context for longer. */
  hasEnded(): boolean;
}

const current = new AsyncLocalStorage<RepeatedWork | undefined>();

export function runAsRepeated<T>(work: RepeatedWork, run: () => T): T {
  return current.run(work, run);
}

/** An actor must not inherit the context of the work whose message has woken it. */
export function outsideRepeated<T>(run: () => T): T {
  return current.getStore() ? current.run(undefined, run) : run();
}

/** Errors: `BAD_REQUEST` if such work sends this event without a request ID. */
export function checkSentOnce(type: unknown, requestId: unknown): void {
  const work = current.getStore();
  if (!work || requestId !== undefined || work.hasEnded()) return;
  throw new TroupeError(
    'BAD_REQUEST',
    `the ${work.sort} "${work.name}" can run again, and would then send "${type}" again; ${REMEDIES[work.sort]}`,
  );
}
