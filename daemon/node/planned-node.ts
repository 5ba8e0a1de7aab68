// Starts the real node of a state directory, for `troupe node` and for an embedded cluster.
import { type RealNode, type RealNodeOptions, startRealNode } from '../../actors/node/agent/real/real.ts';
import { type ClusterPlan, nodeResourceNames, type StateDirectory } from '../state/state-directory.ts';

type PlannedNodeOptions = Omit<RealNodeOptions, 'directory' | 'bridge' | 'cgroupRoot'>;
type AgentSettings = Pick<RealNodeOptions, 'nodeIp' | 'labels' | 'taints' | 'secretsOnDisk' | 'limits'>;

/** The settings that a simulated node has too. Those that are given override the plan. */
export function agentSettings(plan: Partial<ClusterPlan>, given: AgentSettings): AgentSettings {
  return {
    nodeIp: given.nodeIp ?? plan.nodeIp,
    labels: given.labels ?? plan.nodeLabels,
    taints: given.taints ?? plan.nodeTaints,
    secretsOnDisk: given.secretsOnDisk ?? plan.secretsOnDisk,
    limits: { ...plan.limits, ...given.limits },
  };
}

/** The options that are given override the plan. Errors: `SETUP`. */
export function startPlannedNode(
  paths: StateDirectory,
  plan: Partial<ClusterPlan>,
  given: PlannedNodeOptions,
): Promise<RealNode> {
  const { cluster, node, world, shards, recordEvent, version, newAddress, podNetwork, natsServers } = given;
  return startRealNode({
    ...{ cluster, node, world, shards, recordEvent, version, newAddress, podNetwork, natsServers },
    ...agentSettings(plan, given),
    ...nodeResourceNames(paths.directory),
    directory: paths.node,
    criSocket: given.criSocket ?? plan.criSocket,
    capacity: given.capacity ?? plan.capacity,
    volumeDirectory: given.volumeDirectory ?? plan.volumeDirectory,
    registryMirrors: given.registryMirrors ?? plan.registryMirrors,
    registriesFile: given.registriesFile ?? plan.registriesFile,
    sandboxImage: given.sandboxImage ?? plan.sandboxImage,
    imageThresholds: given.imageThresholds ?? plan.imageThresholds,
    evictionHard: given.evictionHard ?? plan.evictionHard,
    reserved: given.reserved ?? plan.reserved,
    proxy: given.proxy ?? plan.proxy,
  });
}
