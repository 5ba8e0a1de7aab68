// What `troupe sim check` reports where Helm differs from `apply`. specs/system/helm-releases.spec.ts runs the same
// releases with Helm itself.
import { withField } from '../../lab/check/patch.ts';
import { RELEASES } from '../support/helm/releases.ts';
import { object, template, workload } from './support/apps.ts';
import { check } from './support/check.ts';

const ENV = 'spec.template.spec.containers[0].env';
const RBAC = 'rbac.authorization.k8s.io';

test.each([
  ['a null storage class', ['error immutable-field spec.storageClassName']],
  ['a change to Recreate', ['warning release-refused metadata.name']],
  ['a change from RollingUpdate to OnDelete', []],
  ['a repeated variable', [`warning change-not-applied ${ENV}[1]`, `warning release-refused ${ENV}[1]`]],
  ['a variable that is no longer repeated', [`warning change-not-applied ${ENV}[0]`]],
  ['a hook that the release owns', []],
])('a chart with %s', async (title, expected) => {
  const [, from, to] = RELEASES.find(([one]) => one === title)!;
  const { findings, runs } = await check(to, ['upgrade'], { from, chart: { upgraded: to, looksUp: false } });
  expect(findings.map(({ severity, id, path }) => `${severity} ${id} ${path}`)).toEqual(expected);
  expect(runs).toBeLessThan(10);
});

test('a key of a ConfigMap without a value exists', async () => {
  const settings = { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: 'settings' }, data: { a: null } };
  const env = [{ name: 'A', valueFrom: { configMapKeyRef: { name: 'settings', key: 'a' } } }];
  expect((await check([settings, workload('Deployment', 'web', {}, { env })], [])).findings).toEqual([]);
});

test.each([
  ['may delete the object', 'warning', 'pre-upgrade', {}],
  ['may only read it', 'error', 'pre-upgrade', { verbs: ['get'] }],
  ['may delete only another', 'error', 'pre-upgrade', { resourceNames: ['cache'] }],
  ['runs too late', 'error', 'post-upgrade', {}],
])('an immutable field with a hook that %s: %s', async (_, severity, event, rule) => {
  const db = (serviceName: string) => workload('StatefulSet', 'db', { serviceName });
  const rbac = { apiVersion: `${RBAC}/v1`, metadata: { name: 'orphan' } };
  const hooks = [
    {
      ...rbac,
      kind: 'Role',
      rules: [{ apiGroups: ['apps'], resources: ['statefulsets'], verbs: ['delete'], ...rule }],
    },
    {
      ...rbac,
      kind: 'RoleBinding',
      roleRef: { apiGroup: RBAC, kind: 'Role', name: 'orphan' },
      subjects: [{ kind: 'ServiceAccount', name: 'default' }],
    },
    object('batch/v1', 'Job', 'orphan', { template: template('orphan', {}, { restartPolicy: 'Never' }) }),
  ].map((one) => withField(one, 'metadata.annotations[helm.sh/hook]', event));
  const { findings, assumptions } = await check([db('peers'), ...hooks], ['upgrade'], { from: [db('db')] });
  expect(findings).toMatchObject([{ id: 'immutable-field', severity }]);
  const assumption = 'The hook Job default/orphan deletes StatefulSet default/db before the upgrade';
  expect(assumptions.includes(assumption)).toBe(severity === 'warning');
});

test('an immutable field of a claim stays an error, although a hook may delete it', async () => {
  const [, from, to] = RELEASES.find(([title]) => title === 'a removed storage class')!;
  const hooks = [
    {
      apiVersion: `${RBAC}/v1`,
      kind: 'RoleBinding',
      metadata: { name: 'migrate' },
      roleRef: { apiGroup: RBAC, kind: 'ClusterRole', name: 'edit' },
      subjects: [{ kind: 'ServiceAccount', name: 'default' }],
    },
    object('batch/v1', 'Job', 'migrate', { template: template('migrate', {}, { restartPolicy: 'Never' }) }),
  ].map((one) => withField(one, 'metadata.annotations[helm.sh/hook]', 'pre-upgrade'));
  const { findings } = await check([...to, ...hooks], ['upgrade'], { from });
  expect(findings).toMatchObject([{ id: 'immutable-field', severity: 'error' }]);
});
