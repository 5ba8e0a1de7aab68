// Refuses hosts that are too old for this agent. From 0.12 on, a host names its release with the cluster's settings.
import type { World } from '../../../../messaging/ports.ts';
import { subjectsOf } from '../../../../messaging/subjects.ts';
import { hasCode, TroupeError } from '../../../../schemas/errors.ts';
import { olderProcessText } from '../../../../schemas/version.ts';

/** A host that is starting serves the settings a moment before it serves the access checks. */
const PROBES = 10;
const PROBE_MS = 1_000;
const EMPTY = new Uint8Array(0);

// COMPAT(0.11.0): its hosts name no release. They are the first that serve a node's access checks.
/** Call it if a host has named no release. Errors: `SETUP` if hosts keep answering, and all are older than 0.11. */
export async function refuseOlderHosts(
  { bus, clock }: Pick<World, 'bus' | 'clock'>,
  cluster: string,
  node: string,
  signal: AbortSignal,
): Promise<void> {
  const from = subjectsOf(cluster).fromNode(node);
  const probe = (subject: string) =>
    bus.request(subject, EMPTY, { timeoutMs: PROBE_MS }).then(
      () => 'served',
      (error: unknown) =>
        hasCode(error, 'UNAVAILABLE') && error.details.noResponders ? 'unserved' : 'unknown',
    );
  for (let count = 0; count < PROBES; count += 1) {
    if (count > 0) await clock.sleep(PROBE_MS, signal);
    if (signal.aborted || (await probe(from.access)) !== 'unserved') return;
    if ((await probe(from.cluster('shape'))) !== 'served') return;
  }
  throw new TroupeError('SETUP', olderProcessText(`each host of cluster "${cluster}"`));
}
