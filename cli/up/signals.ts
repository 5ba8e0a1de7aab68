// An abort signal for commands that must clean up. It follows the command's own signal and also fires on SIGHUP. A
// second Ctrl-C is ignored, because it would leave the cleanup incomplete.

export interface Ending {
  readonly signal: AbortSignal;
  /** Restores the default signal handling. */
  release(): void;
}

/** `repeated` is called for each further signal during cleanup. */
export function careful(signal: AbortSignal, repeated: () => void): Ending {
  const ending = new AbortController();
  const end = () => ending.abort();
  if (signal.aborted) end();
  signal.addEventListener('abort', end);
  const heard = (name: NodeJS.Signals) => {
    if (ending.signal.aborted) repeated();
    else if (name === 'SIGHUP') end();
  };
  const names = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const;
  for (const name of names) process.on(name, heard);
  return {
    signal: ending.signal,
    release() {
      signal.removeEventListener('abort', end);
      for (const name of names) process.off(name, heard);
    },
  };
}
