// The phases of a pod.

/** True for Succeeded and Failed: all containers have terminated, and none will be restarted. */
export function isTerminalPhase(phase: string | undefined): boolean {
  return phase === 'Succeeded' || phase === 'Failed';
}
