// Validates updates of a Service: its cluster IP and a few other fields are immutable.
import type { Findings } from '../findings.ts';
import { hasHealthPort } from './defaults.ts';
import type { Service } from './kind.ts';

export function checkServiceUpdate(before: Service, after: Service, findings: Findings): void {
  const [was, is] = [before.spec ?? {}, after.spec ?? {}];
  if (was.type !== 'ExternalName' && is.type !== 'ExternalName') {
    const [former, now] = [was.clusterIPs ?? [], is.clusterIPs ?? []];
    if (former.length > 0 && now.length === 0) {
      findings.invalid('spec.clusterIPs[0]', now, 'primary clusterIP can not be unset');
    } else if (former.length > 0 && former[0] !== now[0]) {
      findings.invalid('spec.clusterIPs[0]', now, 'may not change once set');
    }
    const [first, family] = [was.ipFamilies?.[0], is.ipFamilies?.[0]];
    if (first !== undefined && family !== first) {
      findings.invalid('spec.ipFamilies[0]', is.ipFamilies, 'may not change once set');
    }
  }
  if (
    was.type === 'LoadBalancer' &&
    is.type === 'LoadBalancer' &&
    was.loadBalancerClass !== is.loadBalancerClass
  ) {
    findings.invalid('spec.loadBalancerClass', is.loadBalancerClass, 'may not change once set');
  }
  if (hasHealthPort(was) && hasHealthPort(is) && was.healthCheckNodePort !== is.healthCheckNodePort) {
    findings.invalid('spec.healthCheckNodePort', is.healthCheckNodePort, 'field is immutable');
  }
}
