// A node's settings after parsing. up.json stores them under these keys, and the node gets them whole.
// daemon/node/settings/node-settings.ts declares what users write.

import type { Threshold } from '../../actors/node/agent/eviction/thresholds.ts';
import type { ImageThresholds } from '../../actors/node/agent/images/thresholds.ts';
import type { AgentLimits } from '../../actors/node/agent/limits.ts';
import type { NodeCapacity } from '../../actors/node/agent/resources/reservations.ts';
import type { ReservedResources } from '../../actors/node/agent/resources/reserved.ts';
import type { Taint } from '../../schemas/pod/affinity.ts';
import type { ProxyChoice } from '../network/packet-rules.ts';

/** Contains no secrets. Paths of files are absolute. */
export interface NodeConfig {
  /** The socket of an existing CRI runtime. Default: a private containerd. */
  readonly criSocket?: string;
  /** If true, the pod network of `criSocket` enforces NetworkPolicies, and the node ignores them. */
  readonly disableNetworkPolicy?: boolean;
  /** The node's InternalIP. Default: the address of the default route. */
  readonly nodeIp?: string;
  readonly nodeLabels?: Readonly<Record<string, string>>;
  /** The taints with which the Node is created. */
  readonly nodeTaints?: readonly Taint[];
  readonly secretsOnDisk?: boolean;
  /** The directory below which new local volumes are created. Default: in the node's directory. */
  readonly volumeDirectory?: string;
  /** The capacity that the node advertises. Default: the computer's. */
  readonly capacity?: Pick<NodeCapacity, 'cpuMillis' | 'memoryBytes'>;
  readonly maxPods?: number;
  /** Mirror URLs by registry name, such as `docker.io`, or `_default` for all registries. */
  readonly registryMirrors?: Readonly<Record<string, string>>;
  /** A registries.yaml. */
  readonly registriesFile?: string;
  /** The full name of the pause image. */
  readonly sandboxImage?: string;
  /** A TOML file with additions to the configuration of the private containerd. */
  readonly containerdConfig?: string;
  /** Overrides of the agent's default limits. */
  readonly limits?: Partial<AgentLimits>;
  readonly imageThresholds?: ImageThresholds;
  /** The node's defaults apply to the other signals, and replace the entries with `isDefault`. */
  readonly evictionHard?: readonly (Threshold & { readonly isDefault?: boolean })[];
  /** Resources that are reserved for the system and not allocatable to pods. */
  readonly reserved?: ReservedResources;
  /** The Service proxy's backend and IPVS scheduler. */
  readonly proxy?: ProxyChoice;
  /** If true, the node adds no chain to a firewall that drops forwarded packets. */
  readonly disableForwardChain?: boolean;
  /** The preferred port for kubelet's metrics, or 0 for none. */
  readonly metricsPort?: number;
}

/** The values that `given` defines replace the stored ones. */
export function overrideConfig(stored: NodeConfig, given: NodeConfig): NodeConfig {
  const defined = Object.entries(given).filter(([, value]) => value !== undefined);
  return { ...stored, ...Object.fromEntries(defined), limits: { ...stored.limits, ...given.limits } };
}
