// Checks a joining computer against the address ranges of its cluster, which it learns with its new credential.

import { fetchClusterShape } from '../../actors/node/agent/registration/cluster-shape.ts';
import type { ClusterNetworks } from '../../actors/resources/index.ts';
import type { Clock } from '../../messaging/ports.ts';
import { silentTrace } from '../../messaging/system/index.ts';
import { hasCode } from '../../schemas/errors.ts';
import { preflight } from '../checks/preflight.ts';
import { connectWithContext } from '../connect.ts';
import { nodeConnection } from '../node/node-connection.ts';
import { type ClusterPlan, readPlan, type StateDirectory } from '../state/state-directory.ts';

const REQUEST_TIMEOUT_MS = 3_000;

/** Returns warnings for the user. Errors: `SETUP` if the node could not start. */
export async function joinPreflight(paths: StateDirectory, clock: Clock): Promise<string[]> {
  const plan = readPlan(paths)!;
  if (plan.runtime === 'simulated') return [];
  return preflight(paths.directory, { ...plan, networks: await fetchNetworks(paths, plan, clock) }, clock);
}

/** Undefined if the cluster is unavailable: a node that has joined before starts without it. */
async function fetchNetworks(
  paths: StateDirectory,
  { cluster, node }: ClusterPlan,
  clock: Clock,
): Promise<ClusterNetworks | undefined> {
  const timeout = new AbortController();
  const timer = clock.after(REQUEST_TIMEOUT_MS, () => timeout.abort());
  const options = { name: 'troupe join', clock, trace: silentTrace, signal: timeout.signal, withinMs: 0 };
  try {
    const { world, nats } = await connectWithContext({
      ...options,
      ...(await nodeConnection({ name: node, paths })),
    });
    return (await fetchClusterShape(world, cluster, node, timeout.signal).finally(() => nats.close()))
      ?.networks;
  } catch (error) {
    if (hasCode(error, 'UNAVAILABLE', 'TIMEOUT', 'TOO_MANY_REQUESTS')) return undefined;
    throw error;
  } finally {
    timer.cancel();
  }
}
