// The audit policy that applies when none is given. It records every request except probes, discovery and renewals,
// and the bodies of the changes that decide who may do what.
import { AUTHENTICATED } from '../../../schemas/access/user.ts';
import { AUDIT_VERSION, type AuditPolicy } from './policy.ts';

export const DEFAULT_AUDIT_POLICY: AuditPolicy = {
  apiVersion: AUDIT_VERSION,
  kind: 'Policy',
  omitStages: ['RequestReceived'],
  omitManagedFields: true,
  rules: [
    { level: 'None', nonResourceURLs: ['/healthz*', '/livez*', '/readyz*'] },
    {
      level: 'None',
      userGroups: [AUTHENTICATED],
      verbs: ['get'],
      nonResourceURLs: ['/api*', '/openapi/*', '/version', '/metrics*'],
    },
    {
      level: 'None',
      userGroups: ['system:nodes', 'system:serviceaccounts'],
      verbs: ['get', 'update'],
      resources: [{ group: 'coordination.k8s.io', resources: ['leases'] }],
    },
    {
      level: 'None',
      userGroups: ['system:nodes'],
      resources: [{ resources: ['events', 'services'] }, { group: 'discovery.k8s.io' }],
      verbs: ['create', 'patch', 'get', 'list', 'watch'],
    },
    {
      level: 'Request',
      verbs: ['create', 'update', 'patch', 'delete', 'deletecollection'],
      resources: [{ group: 'rbac.authorization.k8s.io' }, { group: 'admissionregistration.k8s.io' }],
    },
    { level: 'Metadata' },
  ],
};
