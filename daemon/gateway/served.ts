// Detects that a state directory's host serves the Kubernetes API, by the kubeconfig that the host then writes.
import { existsSync, rmSync } from 'node:fs';
import type { Clock } from '../../messaging/ports.ts';
import type { Place } from '../place.ts';
import { roleProcesses } from '../roles.ts';

/** The host is already ready at this point, and starts its gateway right away. */
const WITHIN_MS = 10_000;
const LOOK_MS = 25;

/** Call before starting a host. A stale kubeconfig would signal a gateway that is not running yet. */
export function notServedYet({ directory, kubeconfig }: Place): void {
  if (!roleProcesses(directory).some(({ role }) => role === 'host')) rmSync(kubeconfig, { force: true });
}

/** Resolves to false if the API is not served within the timeout. */
export async function untilServed(
  { kubeconfig }: Place,
  clock: Clock,
  signal: AbortSignal,
): Promise<boolean> {
  const until = clock.monotonic() + WITHIN_MS;
  while (!existsSync(kubeconfig)) {
    if (clock.monotonic() >= until || signal.aborted) return false;
    await clock.sleep(LOOK_MS, signal);
  }
  return true;
}
