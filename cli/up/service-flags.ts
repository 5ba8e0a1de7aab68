// The addresses and ports of a cluster's Services, named as Kubernetes' API server names them. Checked here, so that
// what is wrong is said where it is typed and not in the log of a host.
import type { Command } from 'commander';
import { balancerPool } from '../../actors/service/load-balancer/pool.ts';
import { checkedPodNetwork, checkedRanges, type ServiceRanges } from '../../actors/service/settled.ts';
import { hasCode } from '../../schemas/errors.ts';
import { UsageError } from '../errors.ts';

export interface ServiceFlags {
  readonly clusterCidr?: string;
  readonly serviceClusterIpRange?: string;
  readonly serviceNodePortRange?: string;
  readonly loadBalancerPool?: string;
}

export function declareServices(on: Command): Command {
  return on
    .option(
      '--cluster-cidr <network>',
      'pod IP range, fixed when the cluster is created (default: 10.244.0.0/16)',
    )
    .option(
      '--service-cluster-ip-range <network>',
      'Service IP range, fixed when the cluster is created (default: 10.96.0.0/16)',
    )
    .option(
      '--service-node-port-range <ports>',
      'node port range, fixed when the cluster is created (default: 30000-32767)',
    )
    .option(
      '--load-balancer-pool <addresses>',
      'CIDRs or ranges for LoadBalancer Services, unless ConfigMap kube-system/load-balancer exists',
    );
}

/** Undefined when none is given: what the cluster has. */
export function servicesOf(flags: ServiceFlags, command: string): Partial<ServiceRanges> | undefined {
  const { serviceClusterIpRange: network, serviceNodePortRange: nodePorts } = flags;
  const pods = checked('cluster-cidr', flags.clusterCidr, command, (text) =>
    network === undefined ? checkedRanges({ podNetwork: text }) : { podNetwork: checkedPodNetwork(text) },
  );
  if (network === undefined && nodePorts === undefined && pods === undefined) return undefined;
  return {
    ...pods,
    ...checked('service-cluster-ip-range', network, command, (text) =>
      checkedRanges({ ...pods, network: text }),
    ),
    ...checked('service-node-port-range', nodePorts, command, (text) => checkedRanges({ nodePorts: text })),
  };
}

/** Undefined when none is given. Whether it overlaps a network of services that is not said the cluster finds out. */
export function loadBalancerPoolOf(flags: ServiceFlags, command: string): string | undefined {
  const { loadBalancerPool, serviceClusterIpRange } = flags;
  const check = (text: string) => balancerPool(text, serviceClusterIpRange);
  return checked('load-balancer-pool', loadBalancerPool, command, check)?.text;
}

/** The same as words for a host, which reads them likewise. */
export function serviceWords(flags: ServiceFlags): string[] {
  const { serviceClusterIpRange: network, serviceNodePortRange: nodePorts, loadBalancerPool } = flags;
  const words: string[] = [];
  if (flags.clusterCidr !== undefined) words.push('--cluster-cidr', flags.clusterCidr);
  if (network !== undefined) words.push('--service-cluster-ip-range', network);
  if (nodePorts !== undefined) words.push('--service-node-port-range', nodePorts);
  if (loadBalancerPool !== undefined) words.push('--load-balancer-pool', loadBalancerPool);
  return words;
}

function checked<Value extends object>(
  flag: string,
  text: string | undefined,
  command: string,
  check: (text: string) => Value,
): Value | undefined {
  if (text === undefined) return undefined;
  try {
    return check(text);
  } catch (error) {
    if (!hasCode(error, 'INVALID')) throw error;
    const why = error.message.split(`"${text}": `).at(-1);
    throw new UsageError(`invalid argument "${text}" for "--${flag}" flag: ${why}`, command);
  }
}
