// An AbortController for a shutdown that many listeners wait for, such as that of a host, an agent or a connection.
import { setMaxListeners } from 'node:events';

/** The default reason of an abort. Passing it saves creating an exception, which is costly for each request. */
export const ABORTED: unknown = AbortSignal.abort().reason;

/** Disables Node's leak warning for more than ten listeners. Many are expected here, and each removes itself. */
export function sharedAbortController(): AbortController {
  const controller = new AbortController();
  setMaxListeners(0, controller.signal);
  return controller;
}
