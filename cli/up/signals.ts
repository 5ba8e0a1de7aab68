// An abort signal for commands that must clean up. It follows the command's own signal and also fires on SIGHUP. A
// second Ctrl-C is ignored, because it would leave the cleanup incomplete.

export interface CleanupGuard {
  readonly signal: AbortSignal;
  /** Restores the default signal handling. */
  release(): void;
}

/** `repeated` is called for each further signal during cleanup. */
export function guardCleanup(signal: AbortSignal, repeated: () => void): CleanupGuard {
  const controller = new AbortController();
  const abort = () => controller.abort();
  if (signal.aborted) abort();
  signal.addEventListener('abort', abort);
  const onSignal = (name: NodeJS.Signals) => {
    if (controller.signal.aborted) repeated();
    else if (name === 'SIGHUP') abort();
  };
  const names = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const;
  for (const name of names) process.on(name, onSignal);
  return {
    signal: controller.signal,
    release() {
      signal.removeEventListener('abort', abort);
      for (const name of names) process.off(name, onSignal);
    },
  };
}
