// Prepares an update of a Service before it is validated. Allocated IPs and node ports are kept if the update omits
// them, and fields that only the previous type supports are dropped.
import {
  hasAddress,
  hasHealthPort,
  hasNodePorts,
  isFromOutside,
  isGivenNodePorts,
  isHeadless,
} from './defaults.ts';
import type { Service } from './kind.ts';
import type { ServicePort, ServiceSpec } from './spec.ts';

/** Returns `wanted` with those adjustments, given that it replaces `before`. `wanted` may be unvalidated. */
export function carryService(before: Service, wanted: Service): Service {
  const was = before.spec ?? {};
  const given = wanted.spec;
  if (typeof given !== 'object' || given === null) return wanted;
  const is: ServiceSpec = { ...given, type: given.type || 'ClusterIP' };
  keepGiven(was, is);
  dropForeign(was, is);
  return { ...wanted, spec: is };
}

function keepGiven(was: ServiceSpec, is: ServiceSpec): void {
  const keepsAddress = is.type !== 'ExternalName' && (hasAddress(was) || isHeadless(was));
  if (keepsAddress && !is.clusterIP) {
    is.clusterIP = was.clusterIP;
    if (!is.clusterIPs?.length) is.clusterIPs = was.clusterIPs;
  }
  if (keepsAddress && !is.ipFamilies?.length) is.ipFamilies = was.ipFamilies;
  if (keepsAddress && !is.ipFamilyPolicy) is.ipFamilyPolicy = was.ipFamilyPolicy;
  if (hasNodePorts(was) && isGivenNodePorts(is)) is.ports = withNodePorts(was.ports ?? [], is.ports);
  if (hasHealthPort(was) && hasHealthPort(is) && !is.healthCheckNodePort) {
    is.healthCheckNodePort = was.healthCheckNodePort;
  }
}

/** A port without a nodePort keeps that of the previous port with the same number and protocol. */
function withNodePorts(
  former: readonly ServicePort[],
  ports: ServicePort[] | undefined,
): ServicePort[] | undefined {
  if (!Array.isArray(ports)) return ports;
  const keyOf = ({ port, protocol }: ServicePort) => `${protocol || 'TCP'}/${port}`;
  const known = new Map(former.map((port) => [keyOf(port), port.nodePort]));
  const said = new Set(ports.map((port) => port?.nodePort).filter(Boolean));
  return ports.map((port) => {
    if (typeof port !== 'object' || port === null || port.nodePort) return port;
    const nodePort = known.get(keyOf(port));
    return nodePort && !said.has(nodePort) ? { ...port, nodePort } : port;
  });
}

/** Drops the fields that only the previous type supports, unless the update changed them. */
function dropForeign(was: ServiceSpec, is: ServiceSpec): void {
  if (is.type === 'ExternalName' && was.type !== 'ExternalName') {
    for (const field of [
      'clusterIP',
      'clusterIPs',
      'ipFamilies',
      'ipFamilyPolicy',
      'internalTrafficPolicy',
    ] as const) {
      if (JSON.stringify(is[field]) === JSON.stringify(was[field])) delete is[field];
    }
  }
  if (hasNodePorts(was) && !hasNodePorts(is)) {
    const former = new Set((was.ports ?? []).map(({ nodePort }) => nodePort));
    is.ports = is.ports?.map(({ nodePort, ...port }) =>
      nodePort && !former.has(nodePort) ? { nodePort, ...port } : port,
    );
  }
  if (hasHealthPort(was) && !hasHealthPort(is) && is.healthCheckNodePort === was.healthCheckNodePort) {
    delete is.healthCheckNodePort;
  }
  if (isFromOutside(was) && !isFromOutside(is) && is.externalTrafficPolicy === was.externalTrafficPolicy) {
    delete is.externalTrafficPolicy;
  }
  if (was.type !== 'LoadBalancer' || is.type === 'LoadBalancer') return;
  for (const field of ['allocateLoadBalancerNodePorts', 'loadBalancerClass'] as const) {
    if (is[field] === was[field]) delete is[field];
  }
}
