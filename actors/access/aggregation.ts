// Computes the rules of an aggregated ClusterRole.

import type { PolicyRule, Role } from '../../schemas/access/rbac.ts';
import { orThrow } from '../../schemas/or-throw.ts';
import { matches, selectorOf } from '../../schemas/selector.ts';
import { summarize } from '../resources/index.ts';
import type { View, ViewEntry } from '../runtime/index.ts';

export const clusterRoleSummary = summarize(({ record }: ViewEntry<Role>) => {
  const { metadata, rules, aggregationRule } = record.object;
  return { name: metadata.name, labels: metadata.labels, rules, aggregationRule };
});

/** Follows other aggregated roles to their sources, so roles that select each other cannot keep a removed rule. */
export function aggregatedRules(view: View, { metadata, aggregationRule }: Role): PolicyRule[] {
  const roles = [...view.all('clusterroles')]
    .map(clusterRoleSummary)
    .sort((a, b) => (a.name < b.name ? -1 : 1));
  const visited = new Set([metadata.name]);
  const selectors = [...(aggregationRule?.clusterRoleSelectors ?? [])];
  const rules = new Map<string, PolicyRule>();
  for (const given of selectors) {
    const selector = orThrow(selectorOf(given));
    for (const role of roles) {
      if (visited.has(role.name) || !matches(selector, role.labels)) continue;
      visited.add(role.name);
      if (role.aggregationRule) selectors.push(...(role.aggregationRule.clusterRoleSelectors ?? []));
      else for (const rule of role.rules ?? []) rules.set(JSON.stringify(Object.entries(rule).sort()), rule);
    }
  }
  return [...rules.values()];
}
