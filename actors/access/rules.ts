// Pure functions that decide whether an RBAC rule allows an action, and whether one set of rules covers another.
import type { Attributes } from '../../schemas/access/attributes.ts';
import type { PolicyRule } from '../../schemas/access/rbac.ts';

export const FULL_AUTHORITY: PolicyRule[] = [
  { verbs: ['*'], apiGroups: ['*'], resources: ['*'] },
  { verbs: ['*'], nonResourceURLs: ['*'] },
];

function has(values: readonly string[] | undefined, value: string): boolean {
  return values !== undefined && (values.includes('*') || values.includes(value));
}

function matchesPath(pattern: string, path: string): boolean {
  let end = pattern.length;
  while (pattern[end - 1] === '*') end -= 1;
  return end === pattern.length ? pattern === path : path.startsWith(pattern.slice(0, end));
}

export function ruleAllows(rule: PolicyRule, attributes: Attributes): boolean {
  const { verb, group = '', resource = '', subresource, name, path } = attributes;
  if (!has(rule.verbs, verb)) return false;
  if (path !== undefined) return rule.nonResourceURLs?.some((url) => matchesPath(url, path)) ?? false;
  if (!has(rule.apiGroups, group)) return false;
  if (rule.resourceNames?.length && !(name && rule.resourceNames.includes(name))) return false;
  if (!subresource) return has(rule.resources, resource);
  return has(rule.resources, `${resource}/${subresource}`) || has(rule.resources, `*/${subresource}`);
}

/** Expands a rule into individual permissions. A wildcard is kept as a value, which only another wildcard allows. */
export function* permissionsIn(rule: PolicyRule): Generator<Attributes> {
  const { verbs = [], apiGroups = [], resources = [], resourceNames, nonResourceURLs = [] } = rule;
  for (const path of nonResourceURLs) for (const verb of verbs) yield { verb, path };
  for (const group of apiGroups) {
    for (const text of resources) {
      const [, resource = text, subresource] = /^([^/]*)\/(.+)$/.exec(text) ?? [];
      for (const name of resourceNames?.length ? resourceNames : [undefined])
        for (const verb of verbs) yield { verb, group, resource, subresource, name };
    }
  }
}

/** How many permissions {@link permissionsIn} yields. */
export function permissionCount(rule: PolicyRule): number {
  const { verbs = [], apiGroups = [], resources = [], resourceNames = [], nonResourceURLs = [] } = rule;
  return (
    verbs.length *
    (nonResourceURLs.length + apiGroups.length * resources.length * (resourceNames.length || 1))
  );
}

/** The permissions of `wanted` that `held` does not allow. */
export function uncoveredPermissions(
  held: readonly PolicyRule[],
  wanted: readonly PolicyRule[],
): Attributes[] {
  return wanted.flatMap((rule) =>
    [...permissionsIn(rule)].filter((permission) => !held.some((own) => ruleAllows(own, permission))),
  );
}
