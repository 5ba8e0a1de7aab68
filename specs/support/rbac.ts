// Short forms of RBAC manifests. Lists are separated by spaces.
import { RBAC_API_VERSION as apiVersion, type PolicyRule } from '../../schemas/access/rbac.ts';

export function rule(verbs: string, resources: string, group = '', names?: string): PolicyRule {
  const own = { verbs: verbs.split(' '), apiGroups: [group], resources: resources.split(' ') };
  return names ? { ...own, resourceNames: names.split(' ') } : own;
}

/** A ClusterRole unless it has a namespace. */
export function roleOf(name: string, rules: PolicyRule[], namespace?: string) {
  return { apiVersion, kind: namespace ? 'Role' : 'ClusterRole', metadata: { name, namespace }, rules };
}

/** Binds `role`, such as `ClusterRole/view`, to the user of the same name as the binding. */
export function bindingOf(user: string, role: string, namespace?: string) {
  const [kind, name] = role.split('/');
  return {
    apiVersion,
    kind: namespace ? 'RoleBinding' : 'ClusterRoleBinding',
    metadata: { name: user, namespace },
    roleRef: { kind, name },
    subjects: [{ kind: 'User', name: user }],
  };
}

export function grantOf(user: string, rules: PolicyRule[], namespace?: string) {
  const role = roleOf(user, rules, namespace);
  return [role, bindingOf(user, `${role.kind}/${user}`, namespace)];
}
