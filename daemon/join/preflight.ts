// Checks a joining machine against the address ranges of its cluster, which it learns with its new credential.
import type { ClusterNetworks } from '../../actors/kernel/api/node-desk.ts';
import { clusterShape } from '../../actors/node/agent/registration/cluster-shape.ts';
import type { Clock } from '../../messaging/ports.ts';
import { silentTrace } from '../../messaging/system/index.ts';
import { hasCode } from '../../schemas/errors.ts';
import { preflight } from '../checks/preflight.ts';
import { connectFrom } from '../connect.ts';
import { type Place, type Plan, readPlan } from '../place.ts';

const ANSWER_MS = 3_000;

/** Returns warnings for the user. Errors: `SETUP` if the node could not run pods. */
export async function joinPreflight(place: Place, clock: Clock): Promise<string[]> {
  const plan = readPlan(place)!;
  if (plan.runtime === 'simulated') return [];
  return preflight(place.directory, { ...plan, networks: await askNetworks(place, plan, clock) }, clock);
}

/** Undefined if the cluster is unavailable: a node that has joined before starts without it. */
async function askNetworks(
  place: Place,
  { cluster, node }: Plan,
  clock: Clock,
): Promise<ClusterNetworks | undefined> {
  const late = new AbortController();
  const timer = clock.after(ANSWER_MS, () => late.abort());
  const options = { name: 'troupe join', clock, trace: silentTrace, signal: late.signal, withinMs: 0 };
  try {
    const { world, nats } = await connectFrom({ ...options, contextFile: place.context });
    return (await clusterShape(world, cluster, node, late.signal).finally(() => nats.close()))?.networks;
  } catch (error) {
    if (hasCode(error, 'UNAVAILABLE', 'TIMEOUT')) return undefined;
    throw error;
  } finally {
    timer.cancel();
  }
}
