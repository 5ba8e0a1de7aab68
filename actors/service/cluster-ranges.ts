// The Service and pod ranges of a cluster. The first host stores them in the cluster record, and they cannot change
// afterwards. A host configured with other ranges is refused, since hosts with different ranges would reject each
// other's allocations. Pure.

import { POD_NETWORK } from '../../schemas/addresses.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { networkOf, overlaps } from '../../schemas/ipv4-range.ts';
import { NODE_PREFIX } from '../node/effects.ts';
import type { ClusterNetworks } from '../resources/index.ts';
import type { ClusterSettings } from '../runtime/index.ts';
import { addressPool, portPool } from './ranges.ts';

export interface ServiceRanges {
  /** The Service CIDR. Default `10.96.0.0/16`. */
  readonly network: string;
  /** The node port range. Default `30000-32767`. */
  readonly nodePorts: string;
  /** The cluster CIDR; each node gets a /24 of it. Default `10.244.0.0/16`. */
  readonly podNetwork?: string;
}

export const SERVICE_RANGES: ServiceRanges = { network: '10.96.0.0/16', nodePorts: '30000-32767' };

/** The command-line flag that sets each range. */
const FLAGS = {
  network: 'service-cluster-ip-range',
  nodePorts: 'service-node-port-range',
  podNetwork: 'cluster-cidr',
} as const;
/** Allows 4,096 nodes. Allocation scans every range of the network. */
const SHORTEST_POD_PREFIX = 12;
const RESERVED_NETWORKS = ['0.0.0.0/8', '127.0.0.0/8', '169.254.0.0/16', '224.0.0.0/3'];

/** The pod and Service networks, with defaults filled in. */
export function networksOf({ podNetwork, network }: Partial<ServiceRanges> = {}): ClusterNetworks {
  return { podNetwork: podNetwork ?? POD_NETWORK, serviceNetwork: network ?? SERVICE_RANGES.network };
}

/** Returns the ranges to store for a new cluster. Throws INVALID. */
export function initialRanges(configured: Partial<ServiceRanges> = {}): ServiceRanges {
  return { ...SERVICE_RANGES, ...checkedRanges(configured) };
}

/** Returns the cluster's stored ranges. Throws CONFLICT when different ranges are configured. */
export function storedRanges(
  { services }: ClusterSettings,
  cluster: string,
  configured: Partial<ServiceRanges> = {},
): ServiceRanges {
  const ranges = services as ServiceRanges;
  checkRangesUnchanged({ podNetwork: POD_NETWORK, ...ranges }, checkedRanges(configured), cluster);
  return ranges;
}

/** Validates ranges and returns them in canonical form: `10.96.1.7/16` becomes `10.96.0.0/16`. Throws INVALID. */
export function checkedRanges({
  network,
  nodePorts,
  podNetwork,
}: Partial<ServiceRanges>): Partial<ServiceRanges> {
  const checked = {
    ...(network !== undefined && { network: addressPool(network).text }),
    ...(nodePorts !== undefined && { nodePorts: portPool(nodePorts).text }),
    ...(podNetwork !== undefined && { podNetwork: checkedPodNetwork(podNetwork) }),
  };
  const { podNetwork: pods, serviceNetwork: services } = networksOf(checked);
  if (!overlaps(pods, services)) return checked;
  if (network === undefined)
    throw invalid('pod', podNetwork!, `must not overlap ${services}, the Service CIDR`);
  throw invalid('service', network, `must not overlap ${pods}, the cluster CIDR`);
}

/** Returns the network in canonical form. Throws INVALID. */
export function checkedPodNetwork(text: string): string {
  const prefix = Number(/^\d+\.\d+\.\d+\.\d+\/(\d\d)$/.exec(text)?.[1]);
  const network = prefix >= SHORTEST_POD_PREFIX && prefix <= NODE_PREFIX ? networkOf(text) : undefined;
  if (network === undefined) {
    throw invalid(
      'pod',
      text,
      `must be an IPv4 network with a prefix of ${SHORTEST_POD_PREFIX} to ${NODE_PREFIX} bits`,
    );
  }
  const reserved = RESERVED_NETWORKS.find((other) => overlaps(other, network));
  if (reserved) throw invalid('pod', text, `must not overlap the reserved range ${reserved}`);
  return network;
}

function invalid(kind: 'pod' | 'service', value: string, why: string): TroupeError {
  return new TroupeError('INVALID', `${kind} network: Invalid value: "${value}": ${why}`);
}

function checkRangesUnchanged(
  stored: ServiceRanges,
  configured: Partial<ServiceRanges>,
  cluster: string,
): void {
  for (const field of ['network', 'nodePorts', 'podNetwork'] as const) {
    const value = configured[field];
    if (value === undefined || value === stored[field]) continue;
    const why = `cluster "${cluster}" was created with ${stored[field]}, which cannot be changed`;
    throw new TroupeError('CONFLICT', `${FLAGS[field]}: Invalid value: "${value}": ${why}`);
  }
}
