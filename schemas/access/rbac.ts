// The kinds of rbac.authorization.k8s.io/v1: Role, ClusterRole, RoleBinding and ClusterRoleBinding.
import type * as t from 'io-ts';
import { age, type Column, name } from '../columns/column.ts';
import type { Findings } from '../findings.ts';
import { sameJson } from '../json.ts';
import type { Kind } from '../kind.ts';
import { meta } from '../meta.ts';
import { SUBDOMAIN_MAX_BYTES, subdomainErrors } from '../names.ts';
import { type KubeObject, objectMeta } from '../object.ts';
import { type LabelSelector, labelSelector } from '../references.ts';
import { text } from '../scalars.ts';
import { checkLabelSelector } from '../selector.ts';
import { type Fields, list, struct } from '../shape.ts';

export const RBAC_GROUP = 'rbac.authorization.k8s.io';
export const RBAC_API_VERSION = `${RBAC_GROUP}/v1`;

const policyRule = struct(
  'PolicyRule',
  {},
  {
    verbs: meta(list(text), 'The verbs that the rule allows; `*` is all.'),
    apiGroups: meta(list(text), 'API groups of the resources; `""` is the core group and `*` is all.'),
    resources: meta(list(text), 'Resources, such as `pods`, `pods/log` or `*/scale`; `*` is all.'),
    resourceNames: meta(list(text), 'Restricts the rule to objects with these names.'),
    nonResourceURLs: meta(list(text), 'Paths, such as `/healthz` or `/apis/*`. Only in a ClusterRole.'),
  },
);

const subject = struct(
  'Subject',
  { kind: meta(text, 'User, Group or ServiceAccount.'), name: meta(text, 'Name of the subject.') },
  {
    apiGroup: meta(text, `Empty for a ServiceAccount, otherwise ${RBAC_GROUP}.`),
    namespace: meta(text, "Namespace of a ServiceAccount. Default: the RoleBinding's."),
  },
);

const roleRef = struct(
  'RoleRef',
  { kind: meta(text, 'Role or ClusterRole.'), name: meta(text, 'Name of the role.') },
  { apiGroup: meta(text, `Always ${RBAC_GROUP}.`) },
);

export type PolicyRule = t.TypeOf<typeof policyRule>;
export type Subject = t.TypeOf<typeof subject>;
export type RoleRef = t.TypeOf<typeof roleRef>;

/** A Role or a ClusterRole. */
export interface Role extends KubeObject {
  readonly rules?: PolicyRule[];
  readonly aggregationRule?: { readonly clusterRoleSelectors?: LabelSelector[] };
}

/** A RoleBinding or a ClusterRoleBinding. */
export interface RoleBinding extends KubeObject {
  readonly roleRef: RoleRef;
  readonly subjects?: Subject[];
}

/** Names of these kinds are path segments, such as `system:controller:job`. */
function pathSegmentErrors(value: string): string[] {
  if (value === '.' || value === '..') return [`may not be '${value}'`];
  if (Buffer.byteLength(value) > SUBDOMAIN_MAX_BYTES)
    return [`must be no more than ${SUBDOMAIN_MAX_BYTES} bytes`];
  return ['/', '%'].filter((sign) => value.includes(sign)).map((sign) => `may not contain '${sign}'`);
}

function rbacKind(kind: string, description: string, required: Fields, optional: Fields): Kind {
  const head = {
    apiVersion: meta(text, `Always ${RBAC_API_VERSION}.`),
    kind: meta(text, `Always ${kind}.`),
    metadata: objectMeta,
  };
  return {
    kind,
    apiVersion: RBAC_API_VERSION,
    plural: `${kind.toLowerCase()}s`,
    singular: kind.toLowerCase(),
    shortNames: [],
    namespaced: !kind.startsWith('Cluster'),
    categories: [],
    status: 'none',
    nameErrors: pathSegmentErrors,
    codec: meta(struct(kind, { ...head, ...required }, optional), description),
  };
}

function roleKindOf(kind: string, description: string, optional: Fields): Kind {
  const rules = meta(list(policyRule), 'The permissions that the role grants.');
  return {
    ...rbacKind(kind, description, {}, { rules, ...optional }),
    columns: [name, { header: 'Created At', cell: ({ metadata }: Role) => metadata.creationTimestamp ?? '' }],
    rules: checkRole,
  };
}

function subjectColumn(kind: string): Column {
  const nameOf = (one: Subject) =>
    kind === 'ServiceAccount' ? `${one.namespace ?? ''}/${one.name}` : one.name;
  return {
    header: `${kind}s`,
    wide: true,
    cell: ({ subjects = [] }: RoleBinding) =>
      subjects.flatMap((one) => (one.kind === kind ? [nameOf(one)] : [])).join(', '),
  };
}

function bindingKindOf(kind: string, description: string): Kind {
  return {
    ...rbacKind(
      kind,
      description,
      { roleRef: meta(roleRef, { description: 'The role to grant. Immutable.', mapType: 'atomic' }) },
      { subjects: meta(list(subject), 'The users, groups and ServiceAccounts that get the role.') },
    ),
    columns: [
      name,
      { header: 'Role', cell: ({ roleRef }: RoleBinding) => `${roleRef.kind}/${roleRef.name}` },
      age,
      ...['User', 'Group', 'ServiceAccount'].map(subjectColumn),
    ],
    defaults(binding: RoleBinding) {
      binding.roleRef.apiGroup ||= RBAC_GROUP;
      for (const one of binding.subjects ?? [])
        if (one.kind !== 'ServiceAccount') one.apiGroup ||= RBAC_GROUP;
      return binding;
    },
    rules: checkBinding,
    updateRules(before: RoleBinding, after: RoleBinding, findings: Findings) {
      if (!sameJson(before.roleRef, after.roleRef))
        findings.invalid('roleRef', after.roleRef, 'cannot change roleRef');
    },
  };
}

export const roleKind = roleKindOf('Role', 'A set of permissions within one namespace.', {});
export const clusterRoleKind = roleKindOf(
  'ClusterRole',
  'A set of permissions that can be granted in any namespace or in the whole cluster.',
  {
    aggregationRule: meta(
      struct(
        'AggregationRule',
        {},
        { clusterRoleSelectors: meta(list(labelSelector), 'Selects the ClusterRoles to combine.') },
      ),
      'Makes `rules` the union of the rules of other ClusterRoles.',
    ),
  },
);
export const roleBindingKind = bindingKindOf('RoleBinding', 'Grants a role within one namespace.');
export const clusterRoleBindingKind = bindingKindOf(
  'ClusterRoleBinding',
  'Grants a ClusterRole in the whole cluster.',
);

export const RBAC_KINDS: readonly Kind[] = [
  roleKind,
  clusterRoleKind,
  roleBindingKind,
  clusterRoleBindingKind,
];

function checkRole({ kind, rules = [], aggregationRule }: Role, findings: Findings): void {
  for (const [index, rule] of rules.entries()) checkRule(rule, kind === 'Role', `rules[${index}]`, findings);
  if (!aggregationRule || kind === 'Role') return;
  const path = 'aggregationRule.clusterRoleSelectors';
  const { clusterRoleSelectors: selectors = [] } = aggregationRule;
  if (selectors.length === 0)
    findings.required(path, 'at least one clusterRoleSelector required if aggregationRule is non-nil');
  for (const [index, one] of selectors.entries()) checkLabelSelector(one, `${path}[${index}]`, findings);
}

function checkRule(rule: PolicyRule, isNamespaced: boolean, path: string, findings: Findings): void {
  const { verbs, apiGroups, resources, resourceNames, nonResourceURLs: urls } = rule;
  if (!verbs?.length) findings.required(`${path}.verbs`, 'verbs must contain at least one value');
  if (urls?.length) {
    const invalid = (detail: string) => findings.invalid(`${path}.nonResourceURLs`, urls, detail);
    if (isNamespaced) invalid('namespaced rules cannot apply to non-resource URLs');
    if (apiGroups?.length || resources?.length || resourceNames?.length)
      invalid('rules cannot apply to both regular resources and non-resource URLs');
    return;
  }
  if (!apiGroups?.length)
    findings.required(`${path}.apiGroups`, 'resource rules must supply at least one api group');
  if (!resources?.length)
    findings.required(`${path}.resources`, 'resource rules must supply at least one resource');
}

function checkBinding({ kind, roleRef, subjects = [] }: RoleBinding, findings: Findings): void {
  const oneOf = (path: string, value: string | undefined, supported: string[]) => {
    if (!supported.includes(value ?? '')) findings.unsupported(path, value ?? '', supported);
  };
  const isNamespaced = kind === 'RoleBinding';
  oneOf('roleRef.apiGroup', roleRef.apiGroup, [RBAC_GROUP]);
  oneOf('roleRef.kind', roleRef.kind, isNamespaced ? ['Role', 'ClusterRole'] : ['ClusterRole']);
  findings.invalidEach('roleRef.name', roleRef.name, pathSegmentErrors(roleRef.name));
  for (const [index, one] of subjects.entries()) {
    const path = `subjects[${index}]`;
    oneOf(`${path}.kind`, one.kind, ['ServiceAccount', 'User', 'Group']);
    oneOf(`${path}.apiGroup`, one.apiGroup, [one.kind === 'ServiceAccount' ? '' : RBAC_GROUP]);
    if (one.kind !== 'ServiceAccount') continue;
    if (one.name) findings.invalidEach(`${path}.name`, one.name, subdomainErrors(one.name));
    if (!isNamespaced && !one.namespace) findings.required(`${path}.namespace`);
  }
}
