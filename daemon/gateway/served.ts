// Whether the Kubernetes API is served from a directory: its host writes the kubeconfig when it is.
import { existsSync, rmSync } from 'node:fs';
import type { Clock } from '../../messaging/ports.ts';
import type { Place } from '../place.ts';
import { roleProcesses } from '../roles.ts';

/** The host opens it as soon as it is ready, which it is by now. */
const WITHIN_MS = 10_000;
const LOOK_MS = 25;

/** Before anything is started: a kubeconfig from before would tell of a gateway that is not there yet. */
export function notServedYet({ directory, kubeconfig }: Place): void {
  if (!roleProcesses(directory).some(({ role }) => role === 'host')) rmSync(kubeconfig, { force: true });
}

/** Resolves to false when it is not served in time. */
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
