// The RBAC authorizer of both APIs. Bindings are indexed by namespace and subject on first use, so a decision reads
// only the user's own bindings. Requests of administrators skip the lookup.
import { keyOf } from '../../messaging/identity.ts';
import { type Attributes, denial } from '../../schemas/access/attributes.ts';
import type { PolicyRule, Role, RoleBinding, RoleRef } from '../../schemas/access/rbac.ts';
import {
  CREDENTIAL_GROUP,
  isAdministrator,
  serviceAccountOf,
  serviceAccountUser,
  type UserInfo,
} from '../../schemas/access/user.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { summarize, type VerbHost, ViewIndex } from '../resources/index.ts';
import type { View, ViewEntry } from '../runtime/index.ts';
import { ruleAllows } from './rules.ts';
import { rulesOf, serviceGrantIn } from './service-grant.ts';

export type PolicyHost = Pick<VerbHost, 'view'>;

/** A role that a binding grants to a user. */
export interface Grant {
  /** Names the binding and the role, such as `RoleBinding "x/default" of Role "y"`. */
  readonly source: string;
  /** Absent for the kinds that a ServiceAccount names. */
  readonly roleRef?: RoleRef;
  /** Undefined if the role does not exist. */
  readonly rules: readonly PolicyRule[] | undefined;
}

const subjectIndexKey = (namespace: string, kind: string, name: string) =>
  `${kind}/${namespace.length}/${namespace}/${name}`;

function subjectIndexKeys({ record }: ViewEntry<RoleBinding>): string[] {
  const { subjects = [], metadata } = record.object;
  const { namespace: own = '' } = metadata;
  return subjects.map(({ kind, name, namespace }) =>
    kind === 'ServiceAccount'
      ? subjectIndexKey(own, 'User', serviceAccountUser(namespace || own, name).username)
      : subjectIndexKey(own, kind, name),
  );
}

const clusterBindings = new ViewIndex('clusterrolebindings', subjectIndexKeys);
const bindings = new ViewIndex('rolebindings', subjectIndexKeys);
const rulesIn = summarize(({ record }: ViewEntry<Role>) => record.object.rules ?? []);
const bindingIn = summarize(({ record }: ViewEntry<RoleBinding>) => {
  const { kind, metadata, roleRef } = record.object;
  const name = [metadata.name, metadata.namespace].filter(Boolean).join('/');
  return { roleRef, source: `${kind} "${name}" of ${roleRef.kind} "${roleRef.name}"` };
});

const declaredIn = summarize((entry): Grant[] => {
  const grant = serviceGrantIn(entry);
  if (!grant) return [];
  const source = `the annotations of ServiceAccount "${grant.serviceAccount}/${grant.namespace}"`;
  return [{ source, rules: rulesOf(grant) }];
});

/** The rules of the role that a binding in `namespace` refers to; undefined if it does not exist. */
export function rulesOfRole(
  view: View,
  { kind, name }: RoleRef,
  namespace: string,
): PolicyRule[] | undefined {
  const id =
    kind === 'Role' ? { plural: 'roles', namespace, name } : { plural: 'clusterroles', namespace: '', name };
  const role = view.get(keyOf(id));
  return role && rulesIn(role);
}

/** Yields the user's cluster-wide roles, then the user's roles and declared kinds in `namespace`. */
export function* grantsOf(view: View, { username, groups }: UserInfo, namespace = ''): Generator<Grant> {
  for (const scope of new Set(['', namespace])) {
    const index = scope === '' ? clusterBindings : bindings;
    for (const term of [
      subjectIndexKey(scope, 'User', username),
      ...groups.map((name) => subjectIndexKey(scope, 'Group', name)),
    ]) {
      for (const entry of index.get(view, term).values()) {
        const { source, roleRef } = bindingIn(entry);
        yield { source, roleRef, rules: rulesOfRole(view, roleRef, scope) };
      }
    }
  }
  const own = serviceAccountOf(username);
  const account = own?.namespace === namespace && view.get(keyOf({ plural: 'serviceaccounts', ...own }));
  if (account) yield* declaredIn(account);
}

/** The first grant that allows the action. */
export function grantFor(view: View, user: UserInfo, attributes: Attributes): Grant | undefined {
  for (const grant of grantsOf(view, user, attributes.path === undefined ? attributes.namespace : ''))
    if (grant.rules?.some((rule) => ruleAllows(rule, attributes))) return grant;
  return undefined;
}

/** Waits until the view has caught up with the store. */
export function waitForCurrentView({ view }: PolicyHost): Promise<void> {
  return view.freshness.confirm();
}

/** A denial is confirmed against the store, so a new binding takes effect at once. Errors: `FORBIDDEN`. */
export async function authorize(host: PolicyHost, user: UserInfo, attributes: Attributes): Promise<void> {
  if (isAdministrator(user) || grantFor(host.view, user, attributes)) return;
  await waitForCurrentView(host);
  if (!grantFor(host.view, user, attributes)) throw denial(user, attributes);
}

/**
 * For work that outlasts its request: the user's issued credential must still be active. A pod's credential ends with
 * the pod, but its ServiceAccount keeps the permissions. Errors: `UNAUTHORIZED`.
 */
export function checkCredentialOf({ view }: PolicyHost, { username, groups }: UserInfo, nowMs: number): void {
  const name = groups.find((group) => group.startsWith(CREDENTIAL_GROUP))?.slice(CREDENTIAL_GROUP.length);
  if (name === undefined || serviceAccountOf(username)) return;
  const stored = view.get(keyOf({ plural: 'usercredentials', namespace: '', name }))?.record.object.spec;
  if (!stored || stored.isRevoked || Number(stored.expiresAt) <= nowMs)
    throw new TroupeError('UNAUTHORIZED', `credential "${name}" is revoked or has expired`);
}
