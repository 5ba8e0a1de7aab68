// The actors of roles and bindings. All are passive except aggregated ClusterRoles, which keep their rules up to date.
import { idOfKey } from '../../messaging/identity.ts';
import {
  clusterRoleBindingKind,
  clusterRoleKind,
  type Role,
  roleBindingKind,
  roleKind,
} from '../../schemas/access/rbac.ts';
import { sameJson } from '../../schemas/json.ts';
import { type ActorDefinition, defineKind, passiveMachine, ViewIndex } from '../resources/index.ts';
import { aggregatedRules, clusterRoleSummary } from './aggregation.ts';
import { ensureDefaultRoles } from './bootstrap.ts';
import { createPermission, escalationPrevention } from './escalation.ts';

const shared = { machine: passiveMachine, beforeRequest: ensureDefaultRoles };
const aggregated = new ViewIndex('clusterroles', (entry) =>
  clusterRoleSummary(entry).aggregationRule ? ['all'] : [],
);

const ClusterRole = defineKind({
  ...shared,
  schema: clusterRoleKind,
  watches: [
    {
      kind: clusterRoleKind,
      actors: (_role, { view }) => [...aggregated.get(view, 'all').keys()].map(idOfKey),
    },
  ],
  needsReconcile: (entry) => clusterRoleSummary(entry).aggregationRule !== undefined,
  observe({ view, context }) {
    const role: Role = context.object;
    const rules = role.aggregationRule && aggregatedRules(view, role);
    if (!rules || sameJson(rules, role.rules ?? [])) return undefined;
    return {
      type: 'object.patch',
      body: { rules },
      options: { fieldManager: 'clusterrole-aggregation-controller' },
    };
  },
});

/** Hosts that run user-defined kinds also need this definition, for its admission plugins. */
export const RoleBinding = defineKind({
  ...shared,
  schema: roleBindingKind,
  admission: [createPermission, escalationPrevention],
});

export const RBAC_DEFINITIONS: readonly ActorDefinition[] = [
  defineKind({ ...shared, schema: roleKind }),
  ClusterRole,
  RoleBinding,
  defineKind({ ...shared, schema: clusterRoleBindingKind }),
];
