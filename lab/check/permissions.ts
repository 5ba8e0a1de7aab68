// Reads from the manifests' roles what a workload's pods can do to the cluster. The objects may be invalid.
import { BUILT_IN } from '../../schemas/kinds.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { podSpecOf } from './application.ts';
import { listAt, valueAt } from './patch.ts';

const WRITER_ROLES: readonly unknown[] = ['edit', 'admin', 'cluster-admin'];

export function isAllowed(
  workload: KubeObject,
  verb: string,
  target: { readonly resource: string; readonly namespace?: string; readonly name?: string },
  objects: readonly KubeObject[],
): boolean {
  const { namespace } = workload.metadata;
  const account = valueAt(podSpecOf(workload), 'serviceAccountName') || 'default';
  const rbac = objects.filter((one) => BUILT_IN.of(one) && one.kind.includes('Role'));
  const allows = (rule: unknown, field: string, value: string): boolean =>
    listAt(rule, field).some((one) => one === value || one === '*');
  const coversName = (rule: unknown): boolean =>
    !target.name || listAt(rule, 'resourceNames').length === 0 || allows(rule, 'resourceNames', target.name);
  const isAccount = (subject: unknown): boolean =>
    valueAt(subject, 'name') === account && (valueAt(subject, 'namespace') || namespace) === namespace;
  return rbac
    .filter((binding) => listAt(binding, 'subjects').some(isAccount))
    .filter(({ metadata }) => !metadata.namespace || metadata.namespace === (target.namespace ?? namespace))
    .some((binding) => {
      const [kind, name] = ['kind', 'name'].map((field) => valueAt(binding, `roleRef.${field}`));
      const roles = rbac.filter((role) => role.kind === kind && role.metadata.name === name);
      const rules = roles.flatMap((role) => listAt(role, 'rules'));
      return (
        (kind === 'ClusterRole' && WRITER_ROLES.includes(name)) ||
        rules.some(
          (rule) =>
            allows(rule, 'resources', target.resource) && allows(rule, 'verbs', verb) && coversName(rule),
        )
      );
    });
}
