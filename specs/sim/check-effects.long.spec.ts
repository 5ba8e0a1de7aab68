// What `troupe sim check` measures for each container, which patches it verifies, and which findings are new.
import { terminalReport } from '../../cli/sim/check-terminal.ts';
import { withField } from '../../lab/check/patch.ts';
import { checkOutcome } from '../../lab/reports/check-outcome.ts';
import { checkSarif } from '../../lab/reports/check-sarif.ts';
import { junitXml } from '../../lab/reports/junit-xml.ts';
import { toYaml } from '../../schemas/manifest.ts';
import { app, object, service, workload } from './support/apps.ts';
import { check, unfinished } from './support/check.ts';

const POD = 'spec.template.spec';
const META = 'spec.template.metadata';
const sleep = (seconds: number) => ({ lifecycle: { preStop: { sleep: { seconds } } } });
const server = (name: string, port: number, more: object = sleep(5)) => ({
  name,
  image: 'web:1',
  ports: [{ name, containerPort: port }],
  readinessProbe: { tcpSocket: { port }, periodSeconds: 2 },
  ...more,
});
const serving = (...containers: ReturnType<typeof server>[]) => [
  withField(
    service('web'),
    'spec.ports',
    containers.map(({ name }, index) => ({ name, port: 80 + index, targetPort: name })),
  ),
  workload('Deployment', 'web', {}, {}, { containers }),
];
const upgraded = (kind: string, spec: object) =>
  ['web:2', 'web:1'].map((image) => [workload(kind, 'web', spec, { image })]);
const settings = (a: string, annotations = {}) => ({
  apiVersion: 'v1',
  kind: 'ConfigMap',
  metadata: { name: 'web', annotations },
  data: { a },
});
const READER = workload(
  'Deployment',
  'web',
  {},
  { image: 'web:1', envFrom: [{ configMapRef: { name: 'web' } }] },
);
const marked = (path: string, value?: string) =>
  ['2', '1'].map((one) => [settings(value ?? one), withField(READER, `${META}.${path}`, one)]);
const sealed = (value: string) => [
  object('bitnami.com/v1alpha1', 'SealedSecret', 'web', { encryptedData: { a: value } }),
  withField(
    workload('Deployment', 'web', {}, { image: 'web:1', envFrom: [{ secretRef: { name: 'web' } }] }),
    `${META}.annotations[checksum]`,
    value,
  ),
];
const ON_DELETE = { updateStrategy: { type: 'OnDelete' } };

// biome-ignore format: a table
const CASES: [title: string, experiment: string, newAndOld: object[][], findings: string[]][] = [
  ['a second server without a hook', 'rollout', [serving(server('a', 80), server('b', 81, {}))],
    [`warning missing-prestop ${POD}.containers[1].lifecycle.preStop true`]],
  ['two servers that stop early', 'rollout', [serving(server('a', 80, sleep(0)), server('b', 81, {}))],
    [0, 1].map((index) => `warning missing-prestop ${POD}.containers[${index}].lifecycle.preStop true`)],
  ['an exporter without a hook', 'rollout', [serving(server('a', 80), server('metrics', 81, {}))], []],
  ['a second server without a probe', 'rollout-slow-start', [serving(server('a', 80), server('b', 81, { readinessProbe: undefined }))],
    [`advice missing-readiness-probe ${POD}.containers[1].readinessProbe true`]],
  ['a renamed second port', 'upgrade', ['c', 'b'].map((name) => serving(server('a', 80), server(name, 81))),
    ['warning upgrade-downtime spec.ports[1].targetPort']],
  ['a StatefulSet with OnDelete', 'upgrade', upgraded('StatefulSet', ON_DELETE), ['warning change-not-applied spec.updateStrategy.type']],
  ['a DaemonSet with OnDelete', 'upgrade', upgraded('DaemonSet', ON_DELETE), ['warning change-not-applied spec.updateStrategy.type']],
  ['OnDelete without a change', 'upgrade', [1, 2].map(() => [workload('StatefulSet', 'web', ON_DELETE)]), []],
  ['a partition', 'upgrade', upgraded('StatefulSet', { replicas: 2, updateStrategy: { rollingUpdate: { partition: 1 } } }),
    ['warning change-not-applied spec.updateStrategy.rollingUpdate.partition']],
  ['a mistake that both releases have', 'upgrade', [1, 2].map(() => [service('bew'), READER, settings('a')]),
    ['error service-selector spec.selector true']],
  ['a corrected target port', 'upgrade', [80, 81].map((port) => app('web', 1, server('a', port))), []],
  ['a ReplicaSet', 'upgrade', upgraded('ReplicaSet', {}), ['warning change-not-applied kind']],
  ['a hook of the install only', 'upgrade', ['2', '1'].map((one) => [settings(one, { 'helm.sh/hook': 'pre-install' }), READER]),
    ['warning change-not-applied metadata.annotations[helm.sh/hook]']],
  ["the chart's version on the pods", 'upgrade', marked('labels[helm.sh/chart]', 'same'), [`warning needless-restart ${META}.labels[helm.sh/chart]`]],
  ['a checksum of the same values', 'upgrade', marked('annotations[checksum]', 'same'), [`warning needless-restart ${META}.annotations[checksum]`]],
  ['a checksum of other values', 'upgrade', marked('annotations[checksum]'), []],
  ['a checksum of a Secret that an operator writes', 'upgrade', ['2', '1'].map(sealed), [`advice needless-restart ${META}.annotations[checksum]`]],
  ['an annotation for an agent', 'upgrade', marked('annotations[inject]', 'same'), [`advice needless-restart ${META}.annotations[inject]`]],
];

test.each(CASES)('%s', async (_, name, [manifests, from], expected) => {
  const { findings, warnings, unjudged } = await check(manifests!, [name], { from });
  const lines = findings.map(({ advisory, severity, id, path, patch }) =>
    `${advisory ? 'advice' : severity} ${id} ${path} ${patch?.fixed ?? ''}`.trim(),
  );
  expect([lines, warnings, unfinished(unjudged)]).toEqual([expected, [], []]);
});

const listening = (name: string, containerPort: number) =>
  workload('Deployment', name, {}, { ports: [{ containerPort }] });
const selecting = (name: string, selector: object, port = 80) =>
  object('v1', 'Service', name, { selector, ports: [{ port }] });

// biome-ignore format: a table
test.each([
  ['a selector or a target port', [selecting('front', { app: 'db' }), listening('web', 80), listening('db', 81)]],
  ['the only Service of another workload', [selecting('web-public', { app: 'db' }), service('web'), listening('web', 80), listening('db', 81)]],
  ['two likely workloads', [selecting('web', { app: 'bd' }), listening('web', 80), listening('db', 80)]],
  ['an overlap or a target port', [selecting('web', { part: 'a' }),
    ...[listening('web', 81), listening('db', 80)].map((one) => withField(one, `${META}.labels.part`, 'a'))]],
  ["a backend's name or port", [...app('web', 1), selecting('db', { app: 'db' }, 81), listening('db', 81),
    object('networking.k8s.io/v1', 'Ingress', 'web', { defaultBackend: { service: { name: 'web', port: { number: 81 } } } })]],
])('an ambiguous cause names both and has no patch: %s', async (_, manifests) => {
  const { findings } = await check(manifests, []);
  expect(findings.map(({ cause, patch }) => [cause, patch])).toEqual([[expect.stringMatching(/either.*default\/web.*default\/db/i), undefined]]);
});

test.each([
  ['swapped selectors get no patch', ['db', 'web'], [80, 81], undefined],
  ['swapped target ports get verified patches', ['web', 'db'], [81, 80], true],
])('%s', async (_, apps, ports, fixed) => {
  const services = ['web-svc', 'db-svc'].map((name, at) => selecting(name, { app: apps[at] }, ports[at]));
  const { findings } = await check([...services, listening('web', 80), listening('db', 81)], []);
  expect(findings.map(({ patch }) => patch?.fixed)).toEqual([fixed, fixed]);
});

describe('a patch that passes its own experiment is not verified', () => {
  test('if another experiment fails with it, and the other patches still are', async () => {
    const quota = object('v1', 'ResourceQuota', 'team', { hard: { 'limits.memory': '1100Mi' } });
    const container = {
      ...server('a', 80, {}),
      args: ['-Xmx512m'],
      resources: { limits: { memory: '512Mi' } },
    };
    const { findings } = await check([quota, ...app('web', 1, container)], ['memory', 'rollout'], {
      patchesText: true,
    });
    expect(findings).toMatchObject([
      {
        id: 'oom-killed',
        patch: { fixed: false, reason: expect.stringContaining('rollout finds quota-exceeded') },
      },
      { id: 'missing-prestop', patch: { fixed: true } },
    ]);
  });

  test.each(['metrics', 'health'])('if it sends clients to the port for %s', async (name) => {
    const { findings } = await check(app('web', 1, { ports: [{ name, containerPort: 9090 }] }), []);
    expect(findings).toMatchObject([
      { id: 'service-port', patch: { fixed: false, reason: expect.stringContaining(`named ${name}`) } },
    ]);
  });

  test('if it sends clients to a sidecar', async () => {
    const containers = [{ name: 'main', image: 'web:1' }, server('sql', 5432)];
    const front = withField(service('web'), 'spec.ports[0].targetPort', 'http');
    const { findings } = await check([front, workload('Deployment', 'web', {}, {}, { containers })], []);
    expect(findings).toMatchObject([
      { patch: { fixed: false, reason: expect.stringContaining('main declares no') } },
    ]);
  });

  test('if the upgrade refuses it', async () => {
    const manifests = [
      withField(service('web'), 'spec.clusterIP', 'None'),
      workload('StatefulSet', 'web', { serviceName: 'peers' }),
      workload('Deployment', 'client', {}, { env: [{ name: 'WEB_URL', value: 'web-0.web:80' }] }),
    ];
    const { findings } = await check(manifests, ['upgrade'], { from: manifests });
    expect(findings).toMatchObject([
      {
        id: 'wrong-address',
        isNew: false,
        patch: { fixed: false, reason: expect.stringContaining('immutable-field') },
      },
    ]);
  });

  test('if it cannot be written', async () => {
    const text = [service('web'), listening('web', 81)]
      .map(toYaml)
      .join('---\n')
      .replace('ports:', 'ports: &ports');
    const { findings } = await check(text, [], { patchesText: true });
    expect(findings).toMatchObject([{ patch: { fixed: false, reason: expect.stringContaining('by hand') } }]);
  });
});

describe('with a previous release', () => {
  const from = app('web', 1);

  test('every format marks the new findings, and only those fail', async () => {
    const report = await check([...from, ...app('cart', 1)], ['node-loss'], { from, failOn: 'new' });
    expect(report).toMatchObject({ passed: false, findings: [{ isNew: false }, { isNew: true }] });
    const outcome = checkOutcome(report.unjudged);
    expect(terminalReport(outcome)).toMatch(
      /web\n.*yaml:\d+\n[\s\S]*cart\n.*\(new\)\n[\s\S]*2 errors \(1 new\)/,
    );
    expect(junitXml(outcome.report).match(/<failure/g)).toHaveLength(1);
    expect(checkSarif(report, '1').match(/(?<="baselineState": ")\w+/g)).toEqual(['unchanged', 'new']);
  });

  test.each([
    [undefined, false],
    ['new', true],
  ] as const)('an old error with failOn %s passes: %s', async (failOn, passed) => {
    expect(await check(from, ['node-loss'], { from, failOn })).toMatchObject({
      passed,
      findings: [{ isNew: false }],
    });
  });

  test('a container that moves keeps its finding', async () => {
    const [a, b] = [server('a', 80), server('b', 81, {})];
    expect((await check(serving(b, a), ['rollout'], { from: serving(a, b) })).findings).toMatchObject([
      { isNew: false },
    ]);
  });

  test('every finding is new if that release is invalid', async () => {
    const report = await check(from, ['node-loss'], { from: app('web', -1), failOn: 'new' });
    expect([report.passed, report.warnings.at(-1)]).toEqual([
      false,
      expect.stringContaining('counts as new'),
    ]);
  });
});
