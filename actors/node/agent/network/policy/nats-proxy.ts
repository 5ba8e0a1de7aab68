// A pod's egress policy treats the node's NATS proxy as it treats the servers: a pod that may reach one of them may
// reach the proxy, and a pod that is cut off from them stays so. Pure.
import { includes, spansOf } from '../../../../../schemas/address-spans.ts';
import type { Allowance } from '../../../../../schemas/protocols/network-policy.ts';
import type { FirewallRules } from '../../../ports/firewall.ts';
import type { ProxyRoute } from '../../../ports/proxy.ts';

export function withNatsProxy(rules: FirewallRules, route: ProxyRoute | undefined): FirewallRules {
  if (!route) return rules;
  const { pods, addressSets } = rules;
  const reachesServer = ({ peers, protocol = 'TCP', ports }: Allowance) =>
    protocol === 'TCP' &&
    route.servers.some(
      ({ ip, port }) =>
        (!ports || includes([ports], port)) &&
        (peers === undefined || spansOf(ip).some(([address]) => includes(addressSets[peers]!, address))),
    );
  const { ip, port } = route.proxy;
  const toProxy: Allowance = { peers: addressSets.length, protocol: 'TCP', ports: [port, port] };
  return {
    pods: pods.map((pod) =>
      pod.egress?.some(reachesServer) ? { ...pod, egress: [...pod.egress, toProxy] } : pod,
    ),
    addressSets: [...addressSets, spansOf(ip)],
  };
}
