// An abort signal for commands that must clean up. It follows the command's own signal and also fires on SIGHUP. A
// second Ctrl-C does not end the process, because that would leave the cleanup incomplete.

import type { Clock } from '../../messaging/ports.ts';
import { sharedAbortController } from '../../messaging/shared-abort.ts';

/** npm and sudo forward a Ctrl-C that the terminal has already delivered. */
const DUPLICATE_MS = 1_000;

export interface CleanupGuard {
  readonly signal: AbortSignal;
  /** Restores the default signal handling. */
  release(): void;
}

/** `repeated` is called for each further signal during cleanup. */
export function guardCleanup(signal: AbortSignal, repeated: () => void): CleanupGuard {
  const controller = sharedAbortController();
  const abort = () => controller.abort();
  if (signal.aborted) abort();
  signal.addEventListener('abort', abort);
  const onSignal = (name: NodeJS.Signals) => {
    if (controller.signal.aborted) repeated();
    else if (name === 'SIGHUP') abort();
  };
  const names = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const;
  // This must run before the listener that aborts `signal`, or the first signal would count as a repeat.
  for (const name of names) process.prependListener(name, onSignal);
  return {
    signal: controller.signal,
    release() {
      signal.removeEventListener('abort', abort);
      for (const name of names) process.off(name, onSignal);
    },
  };
}

/**
 * Runs `work` with a signal for the next Ctrl-C or SIGTERM. The command's own signal will not do, because a closed pipe
 * also aborts it. If that one is already aborted, a duplicate of its signal is ignored.
 */
export async function withInterrupt<T>(
  clock: Clock,
  own: AbortSignal,
  work: (interrupt: AbortSignal) => Promise<T>,
): Promise<T> {
  const controller = new AbortController();
  const from = clock.monotonic() + (own.aborted ? DUPLICATE_MS : 0);
  const onSignal = () => {
    if (clock.monotonic() < from) return;
    process.off('SIGINT', onSignal);
    controller.abort();
  };
  process.on('SIGINT', onSignal).on('SIGTERM', onSignal);
  return work(controller.signal).finally(() => process.off('SIGINT', onSignal).off('SIGTERM', onSignal));
}
