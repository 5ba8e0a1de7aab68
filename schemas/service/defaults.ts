// Kubernetes' defaults for a Service. They are set in place, in the caller's copy. Cluster IPs and node ports are not
// defaults: the cluster allocates them.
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
  if (isExternallyAccessible(spec)) spec.externalTrafficPolicy ||= 'Cluster';
  if (spec.type === 'LoadBalancer') spec.allocateLoadBalancerNodePorts ??= true;
  if (spec.type !== 'ExternalName') fillClusterIpDefaults(spec);
  return service;
}

function fillClusterIpDefaults(spec: ServiceSpec): void {
  spec.internalTrafficPolicy ||= 'Cluster';
  if (spec.clusterIP && !spec.clusterIPs?.length) spec.clusterIPs = [spec.clusterIP];
  if (!spec.ipFamilies?.length) {
    spec.ipFamilies = [spec.clusterIPs?.[0]?.includes(':') ? 'IPv6' : 'IPv4'];
  }
  spec.ipFamilyPolicy ||= 'SingleStack';
}

/** True for a Service that can be reached from outside the cluster. */
export function isExternallyAccessible({ type, externalIPs = [] }: ServiceSpec): boolean {
  if (type === 'NodePort' || type === 'LoadBalancer') return true;
  return type === 'ClusterIP' && externalIPs.length > 0;
}

export function isHeadless({ clusterIP, clusterIPs = [] }: ServiceSpec): boolean {
  return clusterIP === HEADLESS || clusterIPs[0] === HEADLESS;
}

/** Whether the Service gets a cluster IP. */
export function hasAddress(spec: ServiceSpec): boolean {
  return spec.type !== 'ExternalName' && !isHeadless(spec);
}

/** Whether the Service's type supports node ports. */
export function hasNodePorts({ type }: ServiceSpec): boolean {
  return type === 'NodePort' || type === 'LoadBalancer';
}

/** Whether the cluster allocates the node ports that the Service does not specify. */
export function allocatesNodePorts({ type, allocateLoadBalancerNodePorts }: ServiceSpec): boolean {
  return type === 'NodePort' || (type === 'LoadBalancer' && allocateLoadBalancerNodePorts !== false);
}

/** Whether the Service has a health check node port, on which each node reports whether it has local endpoints. */
export function hasHealthPort({ type, externalTrafficPolicy }: ServiceSpec): boolean {
  return type === 'LoadBalancer' && externalTrafficPolicy === 'Local';
}
