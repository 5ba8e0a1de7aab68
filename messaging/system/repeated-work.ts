// Tells a client that it is used inside a handler, which can run several times for one call.
// A client has no argument for its caller, so the async context carries it.
import { AsyncLocalStorage } from 'node:async_hooks';
import { TroupeError } from '../../schemas/errors.ts';

interface RunningHandler {
  readonly method: string;
  /** Set when the handler has ended. What it has started, such as a server, keeps its context for longer. */
  readonly how?: string | undefined;
}

const current = new AsyncLocalStorage<RunningHandler | undefined>();

export function runAsHandler<T>(handler: RunningHandler, run: () => T): T {
  return current.run(handler, run);
}

/** The work of an actor must not inherit the context of a handler whose message has woken it. */
export function outsideHandler<T>(run: () => T): T {
  return current.getStore() ? current.run(undefined, run) : run();
}

/** Errors: `BAD_REQUEST` if a handler sends this event without a request ID. */
export function checkSentOnce(type: unknown, requestId: unknown): void {
  const handler = current.getStore();
  if (!handler || handler.how !== undefined || requestId !== undefined) return;
  throw new TroupeError(
    'BAD_REQUEST',
    `the handler "${handler.method}" can run again, and would then send "${type}" again; ` +
      'use its call(Kind, id) or send(Kind, id), or pass a requestId that is made from its key',
  );
}
