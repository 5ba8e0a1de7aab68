// Lets a library finish its work when the process is told to terminate.
import { constants } from 'node:os';

const SIGNALS = ['SIGTERM', 'SIGINT'] as const;

/** Gets `isExiting: true` if the process ends as soon as every handler has finished. It must not reject. */
type Handler = (isExiting: boolean) => Promise<void>;

const handlers = new Set<Handler>();

/**
 * Runs `handler` at the first SIGTERM or SIGINT. A listener removes Node's default action, so the process then ends by
 * the same signal, unless the program has a listener of its own. Returns a function that removes the handler.
 */
export function onTermination(handler: Handler): () => void {
  // First, because a `once` listener of the program is no longer counted after it has run.
  if (handlers.size === 0) for (const signal of SIGNALS) process.prependListener(signal, terminate);
  handlers.add(handler);
  return () => {
    if (handlers.delete(handler) && handlers.size === 0) stopListening();
  };
}

function stopListening(): void {
  for (const signal of SIGNALS) process.off(signal, terminate);
}

async function terminate(signal: NodeJS.Signals): Promise<void> {
  const isExiting = process.listenerCount(signal) === 1;
  const running = [...handlers];
  handlers.clear();
  stopListening();
  await Promise.all(running.map((handler) => handler(isExiting)));
  if (!isExiting) return;
  // The first process of a container is not ended by a signal that it has no listener for.
  if (process.pid === 1) process.exit(128 + constants.signals[signal]);
  process.kill(process.pid, signal);
}
