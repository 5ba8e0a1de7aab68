// A simulated node that requests from the hosts all that a real one does: its peers, Services, policies and tokens.
import { type Agent, startAgent } from '../actors/node/agent/agent.ts';
import { NO_ROUTES } from '../actors/node/ports/routes.ts';
import { KERNEL_LIMITS } from '../actors/resources/index.ts';
import { simulatedDrivers } from '../library/simulated-node.ts';
import type { World } from '../messaging/ports.ts';
import { CLUSTER } from './testbed.ts';

const isIntact = async () => true;

export function startBenchNode(world: World, index: number, mountsTokens: boolean): Promise<Agent> {
  const node = `n${index}`;
  return startAgent({
    ...simulatedDrivers({ world, node, address: `127.1.${index >> 7}.${(index & 127) + 1}` }),
    world,
    cluster: CLUSTER,
    node,
    shards: KERNEL_LIMITS.shards,
    podRoutes: NO_ROUTES,
    packetRules: { reconcile: async () => [], isIntact },
    firewall: { apply: async () => {}, isIntact },
    mountsTokens,
  });
}
