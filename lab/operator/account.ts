// Finds the ServiceAccount whose permissions the operator gets.
import { RBAC_API_VERSION, type Role, type RoleBinding } from '../../schemas/access/rbac.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { refuse } from '../../schemas/options.ts';

/** The value of `serviceAccount` that runs the operator as an administrator. */
export const NO_ACCOUNT = 'none';

export interface OperatorAccount {
  /** `namespace/name`. Absent: the operator runs as an administrator. */
  readonly account?: string;
  /** Why the permissions cannot be tested, although the manifests grant some. */
  readonly gap?: string;
}

/**
 * Without a `named` account, it is the one that the manifests grant access to a group of the custom resources in `all`.
 * Other accounts usually belong to what the operator manages. Errors: `BAD_REQUEST`.
 */
export function operatorAccount(
  named: string | undefined,
  manifests: readonly KubeObject[],
  all: readonly KubeObject[],
): OperatorAccount {
  if (named === NO_ACCOUNT) return {};
  const bindings = manifests.filter(
    ({ apiVersion, kind }) => apiVersion === RBAC_API_VERSION && kind.endsWith('Binding'),
  ) as RoleBinding[];
  if (named !== undefined) {
    const account = named.includes('/') ? named : `default/${named}`;
    const created = manifests.filter(({ kind }) => kind === 'ServiceAccount').map(qualified);
    if (![...created, ...bindings.flatMap(accountsOf)].includes(account))
      refuse('options.serviceAccount', `the manifests neither create nor bind the ServiceAccount ${account}`);
    return { account };
  }
  const groups = all.filter(({ kind }) => kind === 'CustomResourceDefinition').map(({ spec }) => spec?.group);
  const grantsCustomKinds = ({ roleRef, metadata: { namespace = 'default' } }: RoleBinding): boolean =>
    manifests.some(
      (role) =>
        role.kind === roleRef?.kind &&
        role.metadata.name === roleRef.name &&
        (role.kind === 'ClusterRole' || (role.metadata.namespace ?? 'default') === namespace) &&
        (role as Role).rules?.some(({ apiGroups }) => apiGroups?.some((group) => groups.includes(group))),
    );
  const [account, ...others] = new Set(bindings.filter(grantsCustomKinds).flatMap(accountsOf));
  if (account && others.length === 0) return { account };
  const bound = [...new Set(bindings.flatMap(accountsOf))];
  if (bound.length === 0) return {};
  return { gap: `RBAC was not tested; set --service-account to none, or to one of ${bound.join(', ')}` };
}

function qualified({ metadata: { namespace = 'default', name } }: KubeObject): string {
  return `${namespace}/${name}`;
}

function accountsOf({ subjects, metadata }: RoleBinding): string[] {
  return (subjects ?? [])
    .filter(({ kind }) => kind === 'ServiceAccount')
    .map(({ namespace = metadata.namespace ?? 'default', name }) => `${namespace}/${name}`);
}

/** The headers with which an administrator's request gets the permissions of the account. */
export function impersonationHeaders(account: string): Record<string, string[]> {
  const [namespace, name] = account.split('/');
  return {
    'impersonate-user': [`system:serviceaccount:${namespace}:${name}`],
    'impersonate-group': [
      'system:serviceaccounts',
      `system:serviceaccounts:${namespace}`,
      'system:authenticated',
    ],
  };
}
