// A workload with `troupe.dev/restart-on-change` rolls when a Secret or ConfigMap of its pods changes.
import { startCluster } from '../../../index.ts';
import { ManualClock } from '../../../messaging/memory/manual-clock.ts';
import { daemonSet, deployment, statefulSet, template } from '../../support/workloads.ts';

const ANNOTATION = 'troupe.dev/restart-on-change';
const DIGEST = 'troupe.dev/configuration-digest';
const MISPLACED = `metadata.annotations[${ANNOTATION}]: Forbidden: may only be set in a Deployment's,`;

const secret = (password: string) => ({
  apiVersion: 'v1',
  kind: 'Secret',
  metadata: { name: 'db' },
  stringData: { password },
});
const configMap = (password: string) => ({
  apiVersion: 'v1',
  kind: 'ConfigMap',
  metadata: { name: 'db' },
  data: { password },
});
const main = (more: object) => [{ name: 'main', image: 'nginx', ...more }];
const variable = (valueFrom: object) => ({ containers: main({ env: [{ name: 'PASSWORD', valueFrom }] }) });
const volume = (source: object) => ({ volumes: [{ name: 'db', ...source }] });
const FROM_SECRET = variable({ secretKeyRef: { name: 'db', key: 'password' } });

function using(spec: object, workload: any = deployment(2), value: string | null = 'true') {
  const pod = template();
  return {
    ...workload,
    metadata: { ...workload.metadata, annotations: value ? { [ANNOTATION]: value } : {} },
    spec: { ...workload.spec, template: { ...pod, spec: { ...pod.spec, ...spec } } },
  };
}

let cluster: any;
let clock: ManualClock;
let warnings: string[];
const run = (work: Promise<any>) => clock.until(work);
const settle = (seconds = 6) => clock.advance(seconds * 1_000);
const apply = async (...objects: object[]) => {
  for (const object of objects) await run(cluster.apply(object));
  await settle();
};
const pods = async () => (await run(cluster.list('pods'))).items.map(({ metadata }: any) => metadata.uid);
const digest = async () =>
  (await run(cluster.get('deploy', 'web'))).spec.template.metadata.annotations?.[DIGEST];
const events = async (reason: string) =>
  (await run(cluster.list('events'))).items.filter((event: any) => event.reason === reason);
/** How many of the running pods `change` replaces. */
async function replacedBy(change: () => Promise<unknown>) {
  const before = await pods();
  expect(before).not.toEqual([]);
  await change();
  await settle();
  const after = await pods();
  expect(after).toHaveLength(before.length);
  return after.filter((uid: string) => !before.includes(uid)).length;
}

beforeEach(async () => {
  clock = new ManualClock();
  warnings = [];
  const onWarning = (text: string) => void warnings.push(text);
  cluster = await run(startCluster({ clock, nodes: 2, hosts: 2, onWarning }));
});
afterEach(() => run(cluster.close()));

test.each([
  ['Deployment', deployment(2)],
  ['StatefulSet', statefulSet(2)],
  ['DaemonSet', daemonSet()],
])('a %s rolls once for a new password, and only with the annotation', async (_kind, workload) => {
  await apply(secret('one'), using(FROM_SECRET, workload, null));
  expect(await replacedBy(() => apply(secret('two')))).toBe(0);
  await apply(using(FROM_SECRET, workload));
  await settle();
  expect(await replacedBy(() => apply(secret('three')))).toBe(2);
  expect(await events('ConfigurationChanged')).toMatchObject([
    { message: 'Updated the pod template for a change of Secret "db"' },
  ]);
  expect(await replacedBy(() => settle(15))).toBe(0);
});

test.each([
  ['configMapKeyRef', configMap, variable({ configMapKeyRef: { name: 'db', key: 'password' } })],
  ['secretRef', secret, { containers: main({ envFrom: [{ secretRef: { name: 'db' } }] }) }],
  ['configMapRef', configMap, { containers: main({ envFrom: [{ configMapRef: { name: 'db' } }] }) }],
  ['a secret volume', secret, volume({ secret: { secretName: 'db' } })],
  ['a configMap volume', configMap, volume({ configMap: { name: 'db' } })],
  ['a projected secret', secret, volume({ projected: { sources: [{ secret: { name: 'db' } }] } })],
  ['a projected configMap', configMap, volume({ projected: { sources: [{ configMap: { name: 'db' } }] } })],
])('follows %s', async (_how, source, spec) => {
  await apply(source('one'), using(spec));
  expect(await replacedBy(() => apply(source('two')))).toBe(2);
});

test('a label, another object, a pull secret, and applying or replacing the manifest roll nothing', async () => {
  const manifest = using({ ...FROM_SECRET, imagePullSecrets: [{ name: 'registry' }] });
  const registry = (password: string) => ({ ...secret(password), metadata: { name: 'registry' } });
  await apply(secret('one'), registry('one'), manifest);
  const replaced = await replacedBy(async () => {
    await run(cluster.patch('secrets', 'db', { metadata: { labels: { team: 'shop' } } }));
    await apply(secret('one'), configMap('two'), registry('two'), manifest);
    await run(cluster.replace(manifest));
    await run(cluster.apply(manifest, { serverSide: true, fieldManager: 'pipeline' }));
  });
  expect([replaced, (await run(cluster.list('rs'))).items.length]).toEqual([0, 1]);
});

test('waits while a required Secret is missing, and rolls when it is created again', async () => {
  const manifest = using(FROM_SECRET, deployment(2, { strategy: { type: 'Recreate' } }));
  await apply(secret('one'), manifest);
  const remove = () => run(cluster.delete('secrets', 'db')).then(() => run(cluster.replace(manifest)));
  expect(await replacedBy(remove)).toBe(0);
  expect(await replacedBy(() => apply(secret('two')))).toBe(2);
});

test('rolls when an optional ConfigMap appears or goes', async () => {
  await apply(using(volume({ configMap: { name: 'db', optional: true } })));
  expect(await replacedBy(() => apply(configMap('one')))).toBe(2);
  expect(await replacedBy(() => run(cluster.delete('configmaps', 'db')))).toBe(2);
});

test('the digest does not follow from the values alone', async () => {
  await apply(secret('one'), using(FROM_SECRET));
  const first = await digest();
  await run(cluster.delete('secrets', 'db'));
  await apply(secret('one'));
  expect([first, await digest()]).toEqual([expect.any(String), expect.not.stringMatching(first)]);
});

test('a rollback keeps the current digest, and says that it restores no values', async () => {
  await apply(secret('one'), using(FROM_SECRET));
  const { spec } = await run(cluster.get('deploy', 'web'));
  await apply(secret('two'));
  const current = await digest();
  await run(cluster.patch('deploy', 'web', { spec: { template: spec.template } }));
  expect([await digest(), warnings]).toEqual([current, [expect.stringContaining('the current values')]]);
});

test.each([
  ['deployments', deployment(2)],
  ['statefulsets', statefulSet(2)],
  ['daemonsets', daemonSet()],
])(
  'undo of %s fails if only a value has changed, and restores any other change',
  async (plural, workload) => {
    const { rollout } = cluster.resource(plural).ref(workload.metadata.name);
    await apply(secret('one'), using(FROM_SECRET, workload));
    await apply(secret('two'));
    await expect(run(rollout.undo())).rejects.toMatchObject({
      code: 'INVALID',
      message: expect.stringMatching(/revision 1 .* restore the value in the Secret/),
    });
    await apply(using({ ...FROM_SECRET, hostname: 'other' }, workload));
    expect((await run(rollout.undo(1))).spec.template.spec.hostname).toBeUndefined();
  },
);

test('a policy that refuses the write is named, the workload still scales, and it rolls afterwards', async () => {
  const policy = (kind: string, spec: object) => ({
    apiVersion: 'admissionregistration.k8s.io/v1',
    kind,
    metadata: { name: 'freeze' },
    spec,
  });
  const rule = {
    apiGroups: ['apps'],
    apiVersions: ['v1'],
    operations: ['UPDATE'],
    resources: ['deployments'],
  };
  await apply(
    secret('one'),
    using(FROM_SECRET),
    policy('ValidatingAdmissionPolicy', {
      matchConstraints: { resourceRules: [rule] },
      validations: [
        { expression: 'object.spec.template == oldObject.spec.template', message: 'releases are frozen' },
      ],
    }),
    policy('ValidatingAdmissionPolicyBinding', { policyName: 'freeze', validationActions: ['Deny'] }),
  );
  expect(await replacedBy(() => apply(secret('two')))).toBe(0);
  expect((await events('FailedRestart'))[0].message).toContain('releases are frozen');
  await run(cluster.scale('deploy', 'web', 3));
  await settle();
  const thaw = () =>
    run(cluster.delete('validatingadmissionpolicybindings', 'freeze')).then(() => settle(15));
  expect(await replacedBy(thaw)).toBe(3);
});

test('refuses another value, and the annotation on the pod template', async () => {
  await expect(run(cluster.create(using(FROM_SECRET, daemonSet(), 'yes')))).rejects.toThrow(
    `metadata.annotations[${ANNOTATION}]: Unsupported value: "yes"`,
  );
  const misplaced = using(FROM_SECRET, deployment(1), null);
  misplaced.spec.template.metadata.annotations = { [ANNOTATION]: 'true' };
  await expect(run(cluster.create(misplaced))).rejects.toThrow(`spec.template.${MISPLACED}`);
});

test.each([
  ['Secret', secret('one')],
  ['ConfigMap', configMap('one')],
  ['Pod', { apiVersion: 'v1', kind: 'Pod', spec: template().spec }],
  ['ReplicaSet', { ...deployment(1), kind: 'ReplicaSet' }],
])('refuses the annotation on a %s', async (_kind, object) => {
  const metadata = { name: 'db', annotations: { [ANNOTATION]: 'true' } };
  await expect(run(cluster.create({ ...object, metadata }))).rejects.toThrow(MISPLACED);
});

test.each([
  ['no spec', undefined],
  ['no template', { selector: deployment(1).spec!.selector }],
  ['no pod spec', { ...deployment(1).spec, template: { metadata: template().metadata } }],
  ['an invalid name', using(variable({ secretKeyRef: { name: 'a b/*..', key: 'password' } })).spec],
])('a workload with %s gets the same error as without the annotation', async (_what, spec) => {
  const errorOf = (value: string | null) =>
    run(cluster.create({ ...using({}, deployment(1), value), spec })).catch(String);
  expect([await errorOf('true'), await errorOf(null)]).toEqual([
    await errorOf(null),
    expect.stringContaining('is invalid'),
  ]);
});
