// The options of an agent: its ports to the computer and the cluster, the computer's capacity, and limits. Each
// optional field documents its default.

import type { World } from '../../../messaging/ports.ts';
import type { Taint } from '../../../schemas/pod/affinity.ts';
import type { PodTraffic } from '../../../schemas/protocols/nats-traffic.ts';
import type { AnnouncedAddresses } from '../ports/announced-addresses.ts';
import type { Cgroups, ComputerLevels, DiskUsage, Files } from '../ports/computer.ts';
import type { DnsSockets } from '../ports/dns-sockets.ts';
import type { Firewall } from '../ports/firewall.ts';
import type { HealthServers } from '../ports/health-check.ts';
import type { PendingConnections } from '../ports/pending-connections.ts';
import type { PodRequests } from '../ports/pod-requests.ts';
import type { Prober } from '../ports/prober.ts';
import type { ApiRelay, NatsRelay, PacketRules } from '../ports/proxy.ts';
import type { PodRoutes } from '../ports/routes.ts';
import type { Runtime } from '../ports/runtime.ts';
import type { Storage } from '../ports/storage.ts';
import type { Volumes } from '../ports/volumes.ts';
import type { Threshold } from './eviction/thresholds.ts';
import type { ImageThresholds } from './images/thresholds.ts';
import type { AgentLimits } from './limits.ts';
import type { Resolver } from './pod/dns.ts';
import type { ComputerIdentity } from './registration/membership.ts';
import type { NodeAddress, NodeInfo } from './registration/registration.ts';
import type { NodeCapacity } from './resources/reservations.ts';
import type { ReservedResources } from './resources/reserved.ts';
import type { ComputerUse } from './resources/usage.ts';
import type { RecordEvent } from './scope.ts';

export interface AgentOptions {
  readonly world: World;
  readonly cluster: string;
  /** The agent registers its Node under this name. */
  readonly node: string;
  /** Runs the containers. */
  readonly runtime: Runtime;
  /** Keeps the pods' directories and logs. */
  readonly files: Files;
  /** Sets up the pods' volumes. */
  readonly volumes: Volumes;
  /** Provisions and mounts persistent volumes. */
  readonly storage: Storage;
  /** Runs network probes against containers. */
  readonly prober: Prober;
  /** Forwards NATS requests for a Service to its pods. By default, the node serves none. */
  readonly requests?: PodRequests;
  /** Measures the image filesystem. By default there is none, so unused images are never removed. */
  readonly disk?: DiskUsage;
  /**
   * The removal of unused images starts and stops at these levels of disk usage. Default: 85 and 80 percent, as in
   * kubelet.
   */
  readonly imageThresholds?: ImageThresholds;
  /** The node has these resources. */
  readonly capacity: NodeCapacity;
  /** Measures the computer's available resources. By default, the node is never under pressure. */
  readonly levels?: ComputerLevels;
  /** The agent evicts pods when a resource falls below its threshold. Default: kubelet's `evictionHard`. */
  readonly evictionHard?: readonly Threshold[];
  /** These resources are reserved for processes other than pods. Default: none. */
  readonly reserved?: ReservedResources;
  /** The Node reports these addresses. The InternalIP is also the host address of its pods. */
  readonly addresses: readonly NodeAddress[];
  /** This must be the cluster's number of shards. */
  readonly shards: number;
  /** The Node gets these labels besides the standard ones. Default: none. */
  readonly labels?: Readonly<Record<string, string>>;
  /** A new Node is created with these taints. An existing Node keeps its own. Default: none. */
  readonly taints?: readonly Taint[];
  /** The Node reports these fields in `status.nodeInfo`. Default: none. */
  readonly info?: Partial<NodeInfo>;
  /** Distinguishes the computer from another with the same node name. Default: none. */
  readonly identity?: ComputerIdentity;
  readonly limits?: Partial<AgentLimits>;
  /** The pod CIDR must avoid these CIDRs, because the computer already routes them. Default: none. */
  readonly avoidCidrs?: readonly string[];
  /** Prepares the pod network. The agent awaits it at each start, before it accepts pods. Default: none. */
  readonly onPodCIDR?: (cidr: string) => Promise<void> | void;
  /** Manages the routes to the pods of other nodes. By default, no routes are managed. */
  readonly podRoutes?: PodRoutes;
  /** Serves the health checks of load balancers. By default, they are not served. */
  readonly health?: HealthServers;
  /** Proxies the traffic of Services. By default, Services are not proxied. */
  readonly packetRules?: PacketRules;
  /** Relays pods' connections to the Kubernetes API. By default, pods reach only an exposed API. */
  readonly apiRelay?: ApiRelay;
  /** Relays pods' connections to NATS. By default, pods get no NATS identity. */
  readonly natsRelay?: NatsRelay;
  /** @internal The NATS traffic of a simulated node's pods, by UID. */
  readonly scriptedTraffic?: () => ReadonlyMap<string, PodTraffic>;
  /**
   * If true, the agent mounts ServiceAccount tokens. By default nothing is automounted, and projected tokens are
   * placeholders.
   */
  readonly mountsTokens?: boolean;
  /**
   * If true, the agent saves the pods' Secrets, tokens and NATS credentials in `files`, so that pods can start after an
   * offline reboot. Default: false.
   */
  readonly secretsOnDisk?: boolean;
  /** Enforces NetworkPolicies. By default there is none, which suits a node that carries no packets. */
  readonly firewall?: Firewall;
  /**
   * Tracks the connections that a pod has not accepted yet. By default, termination does not wait for them.
   */
  readonly pendingConnections?: PendingConnections;
  /** Announces load balancer IPs. By default, they are not announced. */
  readonly announcedAddresses?: AnnouncedAddresses;
  /** Receives the Kubernetes Events about pods. By default, they are dropped. */
  readonly recordEvent?: RecordEvent;
  /** The pods' control groups are created under this one. Default: `/troupe`. */
  readonly cgroupRoot?: string;
  /**
   * Enforces pod-level limits and removes leftover cgroups. By default, limits are recorded but not
   * enforced.
   */
  readonly cgroups?: Cgroups;
  /** Measures the usage of the whole computer. Default: the sum of its containers. */
  readonly machineUse?: () => Promise<ComputerUse | undefined>;
  /** Serves cluster DNS to pods. By default, pods use the computer's resolver. */
  readonly names?: DnsSockets;
  /** Pods get these DNS resolver settings. Default: only the agent's DNS server. */
  readonly resolver?: Partial<Resolver>;
}

export interface AgentPod {
  readonly uid: string;
  readonly namespace: string;
  readonly name: string;
  readonly phase: string;
}
