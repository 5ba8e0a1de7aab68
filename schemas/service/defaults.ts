// What Kubernetes fills in when a Service leaves it out. Works on the object given, which is the caller's own copy.
// Addresses and node ports are not defaults: the cluster gives them.
import type { Service } from './kind.ts';
import type { ServiceSpec } from './spec.ts';

export const HEADLESS = 'None';
const AFFINITY_SECONDS = 10_800;

export function serviceDefaults(service: Service): Service {
  service.spec ??= {};
  const { spec } = service;
  spec.type ||= 'ClusterIP';
  spec.sessionAffinity ||= 'None';
  if (spec.sessionAffinity === 'ClientIP') {
    spec.sessionAffinityConfig ??= {};
    spec.sessionAffinityConfig.clientIP ??= {};
    spec.sessionAffinityConfig.clientIP.timeoutSeconds ??= AFFINITY_SECONDS;
  } else if (spec.sessionAffinityConfig) delete spec.sessionAffinityConfig;
  for (const port of spec.ports ?? []) {
    port.protocol ||= 'TCP';
    if (port.targetPort === undefined || port.targetPort === '' || port.targetPort === 0) {
      port.targetPort = port.port;
    }
  }
  if (isFromOutside(spec)) spec.externalTrafficPolicy ||= 'Cluster';
  if (spec.type === 'LoadBalancer') spec.allocateLoadBalancerNodePorts ??= true;
  if (spec.type !== 'ExternalName') fillAddressed(spec);
  return service;
}

function fillAddressed(spec: ServiceSpec): void {
  spec.internalTrafficPolicy ||= 'Cluster';
  if (spec.clusterIP && !spec.clusterIPs?.length) spec.clusterIPs = [spec.clusterIP];
  if (!spec.ipFamilies?.length) {
    spec.ipFamilies = [spec.clusterIPs?.[0]?.includes(':') ? 'IPv6' : 'IPv4'];
  }
  spec.ipFamilyPolicy ||= 'SingleStack';
}

/** True for a Service that can be reached from outside the cluster. */
export function isFromOutside({ type, externalIPs = [] }: ServiceSpec): boolean {
  if (type === 'NodePort' || type === 'LoadBalancer') return true;
  return type === 'ClusterIP' && externalIPs.length > 0;
}

export function isHeadless({ clusterIP, clusterIPs = [] }: ServiceSpec): boolean {
  return clusterIP === HEADLESS || clusterIPs[0] === HEADLESS;
}

/** True for a Service that the cluster gives an address. */
export function hasAddress(spec: ServiceSpec): boolean {
  return spec.type !== 'ExternalName' && !isHeadless(spec);
}

/** True for a Service whose ports are on every node, too, if they have a node port. */
export function hasNodePorts({ type }: ServiceSpec): boolean {
  return type === 'NodePort' || type === 'LoadBalancer';
}

/** True for a Service that the cluster gives the node ports that it does not say. */
export function isGivenNodePorts({ type, allocateLoadBalancerNodePorts }: ServiceSpec): boolean {
  return type === 'NodePort' || (type === 'LoadBalancer' && allocateLoadBalancerNodePorts !== false);
}

/** True for a Service whose nodes tell a load balancer whether they have pods of it. */
export function hasHealthPort({ type, externalTrafficPolicy }: ServiceSpec): boolean {
  return type === 'LoadBalancer' && externalTrafficPolicy === 'Local';
}
