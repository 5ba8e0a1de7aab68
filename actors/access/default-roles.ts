// The default roles and bindings. They grant the same permissions as in Kubernetes, for the kinds that Troupe serves,
// and `view` also reads Troupe's JetStream objects.

import {
  type PolicyRule,
  RBAC_API_VERSION,
  RBAC_GROUP,
  type Role,
  type RoleBinding,
} from '../../schemas/access/rbac.ts';
import { CLIENT_SIGNER } from '../../schemas/access/signing-request.ts';
import { ADMINISTRATORS, AUTHENTICATED } from '../../schemas/access/user.ts';
import { JETSTREAM_GROUP } from '../../schemas/jetstream/group.ts';
import { sameJson } from '../../schemas/json.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { FULL_AUTHORITY } from './rules.ts';
import { SCHEDULER_ROLES } from './scheduler-roles.ts';

/** If this annotation is `false`, hosts do not repair a modified default role or binding. */
export const AUTOUPDATE = 'rbac.authorization.kubernetes.io/autoupdate';

const READ = 'get list watch';
const WRITE = 'create delete deletecollection patch update';
const CONNECT = 'pods/attach pods/exec pods/portforward pods/proxy services/proxy';

/** By API group: kinds with a status, which `view` reads and `edit` writes. */
const WORKLOADS = {
  '': 'persistentvolumeclaims pods replicationcontrollers services',
  apps: 'daemonsets deployments replicasets statefulsets',
  autoscaling: 'horizontalpodautoscalers',
  batch: 'cronjobs jobs',
  'networking.k8s.io': 'ingresses',
  policy: 'poddisruptionbudgets',
};
/** The other resources that `view` reads and `edit` writes. */
const EDITABLE = {
  '': 'configmaps events replicationcontrollers/scale serviceaccounts',
  apps: 'deployments/scale replicasets/scale statefulsets/scale',
  'networking.k8s.io': 'networkpolicies',
};
const READ_ONLY = {
  '': 'bindings endpoints limitranges namespaces namespaces/status pods/log resourcequotas resourcequotas/status',
  apps: 'controllerrevisions',
  'discovery.k8s.io': 'endpointslices',
  'metrics.k8s.io': 'nodes pods',
};
const JETSTREAM = { [JETSTREAM_GROUP]: 'natsbuckets natsconsumers natsstreams' };

function rules(verbs: string, ...tables: Record<string, string>[]): PolicyRule[] {
  return tables
    .flatMap((table) => Object.entries(table))
    .map(([group, names]) => ({ verbs: verbs.split(' '), apiGroups: [group], resources: names.split(' ') }));
}

const urls = (paths: string): PolicyRule[] => [{ verbs: ['get'], nonResourceURLs: paths.split(' ') }];
const aggregateTo = (name: string) => ({ [`${RBAC_GROUP}/aggregate-to-${name}`]: 'true' });

function typeAndMetadata(kind: string, name: string, into?: string) {
  const labels = { 'kubernetes.io/bootstrapping': 'rbac-defaults', ...(into && aggregateTo(into)) };
  const metadata = { name, labels, annotations: { [AUTOUPDATE]: 'true' } };
  return {
    apiVersion: RBAC_API_VERSION,
    kind,
    metadata: kind === 'Role' ? { ...metadata, namespace: 'kube-system' } : metadata,
  };
}

function role(name: string, granted: PolicyRule[], into?: string): Role {
  return { ...typeAndMetadata('ClusterRole', name, into), rules: granted };
}

function aggregated(name: string, into?: string): Role {
  return {
    ...typeAndMetadata('ClusterRole', name, into),
    aggregationRule: { clusterRoleSelectors: [{ matchLabels: aggregateTo(name) }] },
  };
}

/** A ClusterRole and the binding that grants it to a group. */
function roleWithBinding(name: string, group: string, granted: PolicyRule[]): [Role, RoleBinding] {
  const roleRef = { apiGroup: RBAC_GROUP, kind: 'ClusterRole', name };
  const subjects = [{ apiGroup: RBAC_GROUP, kind: 'Group', name: group }];
  return [role(name, granted), { ...typeAndMetadata('ClusterRoleBinding', name), roleRef, subjects }];
}

/** The roles for schedulers and for approvers of client certificates. They have no default bindings. */
function componentRoles(): Role[] {
  const named = (verbs: string, table: Record<string, string>, name: string) =>
    rules(verbs, table).map((rule) => ({ ...rule, resourceNames: [name] }));
  const lease = named(`${READ} update`, { 'coordination.k8s.io': 'leases' }, 'kube-scheduler');
  const approve = named('approve', { 'certificates.k8s.io': 'signers' }, CLIENT_SIGNER);
  return [
    ...Object.entries(SCHEDULER_ROLES).map(([name, byVerbs]) => {
      const granted = Object.entries(byVerbs).flatMap(([verbs, table]) => rules(verbs, table));
      return role(name, name === 'system:kube-scheduler' ? [...granted, ...lease] : granted);
    }),
    role('system:certificates.k8s.io:kube-apiserver-client-approver', approve),
  ];
}

/** True for a default role or binding that grants what a host would store. */
export function isUnchangedDefault(object: KubeObject): boolean {
  const { apiVersion, kind, metadata } = object;
  if (apiVersion !== RBAC_API_VERSION || metadata.annotations?.[AUTOUPDATE] !== 'true') return false;
  const wanted = defaultRoles()
    .flat()
    .find(
      (one) =>
        one.kind === kind &&
        one.metadata.name === metadata.name &&
        (one.metadata.namespace ?? '') === (metadata.namespace ?? ''),
    );
  const grantOf = ({ aggregationRule, rules, subjects }: KubeObject) => aggregationRule ?? rules ?? subjects;
  return wanted !== undefined && sameJson(grantOf(wanted), grantOf(object));
}

/** Returns the defaults in stages: an aggregated role comes after the roles that it selects. */
export function defaultRoles(): (Role | RoleBinding)[][] {
  const withStatus = rules(READ, WORKLOADS).map((rule) => ({
    ...rule,
    resources: rule.resources!.flatMap((name) => [name, `${name}/status`]),
  }));
  const edit = [
    ...rules(WRITE, WORKLOADS, EDITABLE),
    ...rules(`${READ} ${WRITE}`, { '': `${CONNECT} secrets`, 'coordination.k8s.io': 'leases' }),
    ...rules('create', { '': 'pods/eviction serviceaccounts/token' }),
    ...rules('impersonate', { '': 'serviceaccounts' }),
  ];
  const admin = [
    ...rules(`${READ} ${WRITE}`, { [RBAC_GROUP]: 'rolebindings roles' }),
    ...rules('create', { 'authorization.k8s.io': 'localsubjectaccessreviews' }),
  ];
  const reviews = (authentication: string, authorization: string) =>
    rules('create', { 'authentication.k8s.io': authentication, 'authorization.k8s.io': authorization });
  const info = '/healthz /livez /readyz /version /version/';
  const reader = {
    ...rules(READ, { '': 'configmaps' })[0],
    resourceNames: ['extension-apiserver-authentication'],
  };
  return [
    [
      ...roleWithBinding('cluster-admin', ADMINISTRATORS, FULL_AUTHORITY),
      ...roleWithBinding(
        'system:basic-user',
        AUTHENTICATED,
        reviews('selfsubjectreviews', 'selfsubjectaccessreviews selfsubjectrulesreviews'),
      ),
      ...roleWithBinding(
        'system:discovery',
        AUTHENTICATED,
        urls(`/api /api/* /apis /apis/* /openapi /openapi/* ${info}`),
      ),
      ...roleWithBinding('system:public-info-viewer', AUTHENTICATED, urls(info)),
      ...roleWithBinding('system:monitoring', 'system:monitoring', [
        ...urls('/healthz /livez /metrics /metrics/* /readyz'),
        ...rules('get', { '': 'nodes/proxy' }),
      ]),
      ...roleWithBinding(
        'system:service-account-issuer-discovery',
        'system:serviceaccounts',
        urls('/.well-known/openid-configuration /openid/v1/jwks'),
      ),
      ...componentRoles(),
      role('system:auth-delegator', reviews('tokenreviews', 'subjectaccessreviews')),
      role('system:aggregate-to-view', [...withStatus, ...rules(READ, EDITABLE, READ_ONLY)], 'view'),
      role('system:troupe:aggregate-to-view', rules(READ, JETSTREAM), 'view'),
      role('system:aggregate-to-edit', edit, 'edit'),
      role('system:aggregate-to-admin', admin, 'admin'),
      { ...typeAndMetadata('Role', 'extension-apiserver-authentication-reader'), rules: [reader] },
    ],
    [aggregated('view', 'edit')],
    [aggregated('edit', 'admin')],
    [aggregated('admin')],
  ];
}
