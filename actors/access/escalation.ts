// RBAC checks that depend on the result of a write. They run as admission plugins, so they cover every write verb.
import type { Attributes } from '../../schemas/access/attributes.ts';
import {
  type PolicyRule,
  RBAC_GROUP,
  RBAC_KINDS,
  type Role,
  type RoleBinding,
} from '../../schemas/access/rbac.ts';
import { isAdministrator, type UserInfo } from '../../schemas/access/user.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { sameJson } from '../../schemas/json.ts';
import { groupOf, resourceOf } from '../../schemas/kind.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { AdmissionPlugin, AdmissionRequest } from '../resources/index.ts';
import type { View } from '../runtime/index.ts';
import { authorize, grantFor, grantsOf, rulesOfRole, waitForCurrentView } from './authorizer.ts';
import { FULL_AUTHORITY, permissionCount, uncoveredPermissions } from './rules.ts';

/**
 * A rule expands to the cross product of its lists, so without a limit a small role could occupy the host for hours.
 */
const MAX_PERMISSIONS = 50_000;
const MAX_COMPARISONS = 20_000_000;
const MAX_LISTED = 200;

/** An apply is authorized as `patch`. If it creates the object, it also needs `create`. */
export const createPermission: AdmissionPlugin = {
  name: 'CreatePermission',
  kinds: '*',
  operations: ['CREATE'],
  order: -100,
  mutate({ user, kind, id: { namespace, name } }, host) {
    if (!user || isAdministrator(user)) return undefined;
    return authorize(host, user, {
      verb: 'create',
      group: groupOf(kind),
      resource: resourceOf(kind),
      namespace,
      name,
    });
  },
};

/** Users can grant only the permissions that they hold, unless they may `escalate` or `bind` the role. */
export const escalationPrevention: AdmissionPlugin = {
  name: 'EscalationPrevention',
  kinds: RBAC_KINDS.map(({ plural }) => plural),
  async validate(request, host) {
    const { user, object, oldObject, kind } = request;
    if (!user || isAdministrator(user)) return;
    if (oldObject && sameJson(withoutSystemMetadata(object), withoutSystemMetadata(oldObject))) return;
    await waitForCurrentView(host);
    const check = kind.kind.endsWith('Binding') ? checkBinding : checkRole;
    check(host.view, user, request as AdmissionRequest<Role & RoleBinding>);
  },
};

function withoutSystemMetadata({ metadata: { labels = {}, annotations = {} }, ...rest }: KubeObject): object {
  return { rest, labels, annotations };
}

function checkRole(view: View, user: UserInfo, request: AdmissionRequest<Role>): void {
  const { object, oldObject } = request;
  const { plural: resource, namespace, name } = request.id;
  if (grantFor(view, user, { verb: 'escalate', group: RBAC_GROUP, resource, namespace, name })) return;
  checkHeld(view, user, request, object.rules ?? []);
  const isAggregated = resource === 'clusterroles' && (object.aggregationRule || oldObject?.aggregationRule);
  if (isAggregated && uncoveredPermissions(heldRules(view, user, ''), FULL_AUTHORITY).length > 0)
    throw forbiddenError(request, 'must have cluster-admin privileges to use the aggregationRule');
}

function checkBinding(view: View, user: UserInfo, request: AdmissionRequest<RoleBinding>): void {
  const { roleRef } = request.object;
  const { namespace } = request.id;
  const { name } = roleRef;
  const resource = `${roleRef.kind.toLowerCase()}s`;
  if (grantFor(view, user, { verb: 'bind', group: RBAC_GROUP, resource, namespace, name })) return;
  const rules = rulesOfRole(view, roleRef, namespace);
  if (!rules) throw new TroupeError('NOT_FOUND', `${resource}.${RBAC_GROUP} "${name}" not found`);
  checkHeld(view, user, request, rules);
}

export function heldRules(view: View, user: UserInfo, namespace: string): PolicyRule[] {
  return [...new Set([...grantsOf(view, user, namespace)].flatMap(({ rules = [] }) => rules))];
}

/** The group `extensions` is not served, but many charts still name it beside the groups that replaced it. */
function withFormerGroup(rule: PolicyRule): PolicyRule {
  const { apiGroups = [] } = rule;
  const isSuccessor = apiGroups.includes('apps') || apiGroups.includes('networking.k8s.io');
  return isSuccessor ? { ...rule, apiGroups: [...apiGroups, 'extensions'] } : rule;
}

function checkHeld(
  view: View,
  user: UserInfo,
  request: AdmissionRequest,
  rules: readonly PolicyRule[],
): void {
  const held = heldRules(view, user, request.id.namespace).map(withFormerGroup);
  const count = rules.reduce((sum, rule) => sum + permissionCount(rule), 0);
  if (count > MAX_PERMISSIONS || count * held.length > MAX_COMPARISONS)
    throw forbiddenError(
      request,
      `${count} permissions are too many to check: split the role, or ask an administrator`,
    );
  const missing = uncoveredPermissions(held, rules);
  if (missing.length === 0) return;
  const userText = `user ${JSON.stringify(user.username)} (groups=${listText(user.groups)})`;
  const lines = missingLines(missing.slice(0, MAX_LISTED));
  const reason = `${userText} is attempting to grant RBAC permissions not currently held`;
  throw withMissingRules(forbiddenError(request, reason), lines);
}

/** Adds the result of {@link missingLines}, in which users' text is quoted, so that each rule can keep its line. */
export function withMissingRules(
  { code, message, details }: TroupeError,
  lines: readonly string[],
): TroupeError {
  const hasOwnLines = !details.name?.includes('\n');
  return new TroupeError(code, [`${message}:`, ...lines].join('\n'), {
    details: { ...details, hasOwnLines },
  });
}

export function missingLines(missing: readonly Attributes[]): string[] {
  const verbs = new Map<string, string[]>();
  for (const { verb, group = '', resource, subresource, name, path } of missing) {
    const names = name ? `, ResourceNames:${listText([name])}` : '';
    const resources = listText([[resource, subresource].filter(Boolean).join('/')]);
    const target =
      path === undefined
        ? `APIGroups:${listText([group])}, Resources:${resources}${names}`
        : `NonResourceURLs:${listText([path])}`;
    verbs.set(target, [...(verbs.get(target) ?? []), verb]);
  }
  return [...verbs].map(([target, own]) => `{${target}, Verbs:${listText(own)}}`).sort();
}

function listText(values: readonly string[]): string {
  return `[${values.map((value) => JSON.stringify(value)).join(' ')}]`;
}

function forbiddenError({ id: { plural, name } }: AdmissionRequest, reason: string): TroupeError {
  return new TroupeError('FORBIDDEN', `${plural}.${RBAC_GROUP} "${name}" is forbidden: ${reason}`, {
    details: { name, group: RBAC_GROUP, kind: plural },
  });
}
