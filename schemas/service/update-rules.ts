// Validates updates of a Service: its cluster IP and a few other fields are immutable.
import type { Findings } from '../findings.ts';
import { hasHealthPort } from './defaults.ts';
import { isDnsPlaceholder } from './dns-service.ts';
import type { Service } from './kind.ts';

export function checkServiceUpdate(before: Service, after: Service, findings: Findings): void {
  if (isDnsPlaceholder(before)) return;
  const [oldSpec, newSpec] = [before.spec ?? {}, after.spec ?? {}];
  if (oldSpec.type !== 'ExternalName' && newSpec.type !== 'ExternalName') {
    const [former, now] = [oldSpec.clusterIPs ?? [], newSpec.clusterIPs ?? []];
    if (former.length > 0 && now.length === 0) {
      findings.invalid('spec.clusterIPs[0]', now, 'primary clusterIP can not be unset');
    } else if (former.length > 0 && former[0] !== now[0]) {
      findings.invalid('spec.clusterIPs[0]', now, 'may not change once set');
    }
    const [first, family] = [oldSpec.ipFamilies?.[0], newSpec.ipFamilies?.[0]];
    if (first !== undefined && family !== first) {
      findings.invalid('spec.ipFamilies[0]', newSpec.ipFamilies, 'may not change once set');
    }
  }
  if (
    oldSpec.type === 'LoadBalancer' &&
    newSpec.type === 'LoadBalancer' &&
    oldSpec.loadBalancerClass !== newSpec.loadBalancerClass
  ) {
    findings.invalid('spec.loadBalancerClass', newSpec.loadBalancerClass, 'may not change once set');
  }
  if (
    hasHealthPort(oldSpec) &&
    hasHealthPort(newSpec) &&
    oldSpec.healthCheckNodePort !== newSpec.healthCheckNodePort
  ) {
    findings.invalid('spec.healthCheckNodePort', newSpec.healthCheckNodePort, 'field is immutable');
  }
}
