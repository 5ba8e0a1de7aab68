// Detects that a state directory's host serves the Kubernetes API, by the kubeconfig that the host then writes.
import { existsSync, rmSync } from 'node:fs';
import type { Clock } from '../../messaging/ports.ts';
import type { StateDirectory } from '../state/state-directory.ts';
import { roleProcesses } from '../supervision/roles.ts';

/** The host is already ready at this point, and starts its gateway right away. */
const TIMEOUT_MS = 10_000;
const POLL_MS = 25;

/** Call before starting a host. A stale kubeconfig would signal a gateway that is not running yet. */
export function removeStaleKubeconfig({ directory, kubeconfig }: StateDirectory): void {
  if (!roleProcesses(directory).some(({ role }) => role === 'host')) rmSync(kubeconfig, { force: true });
}

/** Resolves to false if the API is not served within the timeout. */
export async function waitForGateway(
  { kubeconfig }: StateDirectory,
  clock: Clock,
  signal: AbortSignal,
): Promise<boolean> {
  const until = clock.monotonic() + TIMEOUT_MS;
  while (!existsSync(kubeconfig)) {
    if (clock.monotonic() >= until || signal.aborted) return false;
    await clock.sleep(POLL_MS, signal);
  }
  return true;
}
