// Runs code outside the async context of its caller. A replica's connection and timers keep the context in which they
// were created, such as that of one HTTP request, and would pass it to the work of every later request.
import { AsyncResource } from 'node:async_hooks';

/** Where a resource keeps the stores of `AsyncLocalStorage`, in different versions of Node.js. */
const STORES = ['kResourceStore', 'kAsyncLocalStorageContext', 'context_frame'];

/**
 * Node.js has no API for an empty context, and a request can also be what imports this module. If a version has none of
 * these symbols, `detached` gives the context of that import, and still never that of its caller.
 */
export function emptyResource(): AsyncResource {
  const resource = new AsyncResource('troupe');
  for (const symbol of Object.getOwnPropertySymbols(resource))
    if (STORES.includes(symbol.description!)) Reflect.deleteProperty(resource, symbol);
  return resource;
}

const EMPTY = emptyResource();

export function detached<T>(work: () => T): T {
  // `enterWith` changes the current resource, so each call gets its own.
  return EMPTY.runInAsyncScope(() => new AsyncResource('troupe').runInAsyncScope(work));
}
