// The input of `troupe sim check`: charts, kustomizations, hooks and stubs.
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { terminalReport } from '../../cli/sim/check-terminal.ts';
import { renderingSources } from '../../cli/sim/render.ts';
import { sources } from '../../cli/world.ts';
import { loadInput } from '../../lab/check/input.ts';
import { checkOutcome } from '../../lab/reports/check-outcome.ts';
import { checkSarif } from '../../lab/reports/check-sarif.ts';
import { htmlPage } from '../../lab/reports/html.tsx';
import { junitXml } from '../../lab/reports/junit-xml.ts';
import { toYaml } from '../../schemas/manifest.ts';
import { app, CLAIM, DISK, MOUNTED, object, template, workload } from './support/apps.ts';
import { check } from './support/check.ts';

const root = mkdtempSync(join(tmpdir(), 'troupe-input-'));
afterAll(() => rmSync(root, { recursive: true }));

function write(name: string, text: string): void {
  mkdirSync(dirname(join(root, name)), { recursive: true });
  writeFileSync(join(root, name), text, { mode: 0o755 });
}

async function load(
  name: string,
  flags: Parameters<typeof renderingSources>[2] = {},
  PATH = join(root, 'bin'),
) {
  const paths = [join(root, name)];
  const read = renderingSources({ env: { PATH }, sources }, paths, flags);
  return loadInput({ paths, recursive: true, namespace: flags.namespace, sources: read });
}

const TEMPLATE = `{{- if .Values.enabled }}
apiVersion: v1
kind: Service
spec:
  ports: []
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ .Release.Name }}
spec:
  replicas: {{ .Values.replicas }}
  template:
    spec:
      containers:
      {{- if .Values.proxy }}
      - name: proxy
        image: proxy
      {{- end }}
      - name: main
        image: {{ .Values.image }}
        {{- include "probes" . | nindent 8 }}
        resources:
          {{- toYaml .Values.web.resources | nindent 10 }}
  {{- with .Values.strategy }}
  strategy:
    {{- toYaml . | nindent 4 }}
  {{- end }}
{{- end }}
`;

describe('a chart', () => {
  beforeAll(() => {
    const hook = { name: 'smoke', annotations: { 'helm.sh/hook': 'test' } };
    const documents = [...app('web', 1), { apiVersion: 'v1', kind: 'Pod', metadata: hook }];
    const output = documents.map((one) => `---\n# Source: web/templates/web.yaml\n${toYaml(one)}`).join('');
    write('chart/Chart.yaml', 'name: web');
    write('chart/templates/web.yaml', TEMPLATE);
    write('bin/helm', `#!/bin/sh\nprintf '%s\\n' "$@" > "$0.args"\n/bin/cat "$0.out"`);
    write('bin/helm.out', output);
    write('broken/helm', '#!/bin/sh\necho "Error: image is required" >&2\nexit 1');
  });

  test('is rendered with its values, release and namespace, and without its tests', async () => {
    const flags = { values: ['a.yaml', 'b.yaml'], set: ['x=$(y) z'], release: 'web', namespace: 'shop' };
    const input = await load('chart', flags);
    const args = readFileSync(join(root, 'bin/helm.args'), 'utf8').trimEnd().split('\n');
    expect(args.slice(-6)).toEqual([
      ...['--values=a.yaml', '--values=b.yaml', '--set=x=$(y) z'],
      ...['--', 'web', join(root, 'chart')],
    ]);
    expect(args).toEqual(
      expect.arrayContaining(['--namespace=shop', '--api-versions=policy/v1/PodDisruptionBudget']),
    );
    expect([...input.sources.keys()]).toEqual(['Service shop/web', 'Deployment shop/web']);
    expect(input.assumptions).toEqual(['The hooks for tests and deletions do not run']);
  });

  test('has its fields at the lines of the template', async () => {
    const { file, lineOf } = (await load('chart/Chart.yaml')).sources.get('Deployment default/web')!;
    const main = 'spec.template.spec.containers[0]';
    expect(file).toBe(join(root, 'chart/templates/web.yaml'));
    expect(['', 'spec.replicas', `${main}.image`, `${main}.livenessProbe`].map(lineOf)).toEqual([
      7, 12, 21, 20,
    ]);
  });

  test('names the values that its fields come from', async () => {
    const source = (await load('chart')).sources.get('Deployment default/web')!;
    const main = 'spec.template.spec.containers[0]';
    const paths = [
      'spec.replicas',
      `${main}.image`,
      `${main}.resources.limits.memory`,
      'spec.strategy',
      'metadata.name',
    ];
    expect(paths.map((path) => source.valuesKeyOf!(path))).toEqual([
      'replicas',
      'image',
      'web.resources.limits.memory',
      'strategy',
      undefined,
    ]);
  });

  test('that refuses an upgrade is still checked if it may only miss the results of lookup', async () => {
    const refusal = '[ "$2" = --is-upgrade ] && echo "Error: no password" >&2 && exit 1';
    write('strict/helm', `#!/bin/sh\n${refusal}\n/bin/cat ${root}/bin/helm.out`);
    write('db/Chart.yaml', 'name: db');
    const upgrade = () => load('db', { upgrade: 'next' }, join(root, 'strict'));
    await expect(upgrade()).rejects.toThrow(/db for an upgrade: helm template: Error: no password/);
    write('db/templates/_password.tpl', '{{ lookup "v1" "Secret" .Release.Namespace "db" }}');
    expect(await upgrade()).toMatchObject({
      release: { origin: 'chart' },
      warnings: [expect.stringMatching(/rendered as an install.*no password/)],
    });
  });

  test.each([
    ['chart', {}, 'none', /cannot render .*chart: helm is not on the PATH/],
    ['chart', {}, 'broken', /cannot render .*chart: helm template: Error: image is required/],
    ['chart', { values: ['-'] }, 'bin', /--values must be a file/],
    ['chart/templates', { set: ['a=b'] }, 'bin', /--set needs a Helm chart/],
    ['.', {}, 'bin', /Chart.yaml is not a manifest: to render it, pass .*chart$/],
  ])('names the cause for %s with %j and the programs of %s', async (path, flags, programs, message) => {
    await expect(load(path, flags, join(root, programs))).rejects.toThrow(message);
  });
});

describe('a kustomization', () => {
  beforeAll(() => {
    write('k/base/kustomization.yaml', 'resources: [web.yaml]');
    write('k/base/web.yaml', app('web', 1).map(toYaml).join('---\n'));
    const overlay = 'namePrefix: p-\nreplicas: [{name: web, count: 3}]\nconfigMapGenerator: [{name: env}]';
    write('k/prod/kustomization.yaml', `resources: [../base]\n${overlay}`);
    write('k/wrong/kustomization.yaml', 'resources: [lost.yaml]');
  });

  test('is rendered by kubectl, and its objects point to the files of their bases', async () => {
    const input = await load('k/prod', {}, process.env.PATH);
    const { file, lineOf, value } = input.sources.get('Deployment default/p-web')!;
    expect(value).toMatchObject({ spec: { replicas: 3 } });
    expect(JSON.stringify(value)).not.toContain('origin');
    expect(file).toBe(join(root, 'k/base/web.yaml'));
    expect(readFileSync(file, 'utf8').split('\n')[lineOf('spec.replicas') - 1]).toBe('  replicas: 1');
    const generated = [...input.sources].find(([label]) => label.startsWith('ConfigMap'))!;
    expect(generated[1].file).toBe(join(root, 'k/prod/kustomization.yaml'));
  });

  test('names a missing program or file', async () => {
    await expect(load('k/prod')).rejects.toThrow('kubectl is not on the PATH');
    await expect(load('k/wrong', {}, process.env.PATH)).rejects.toThrow('lost.yaml');
  });
});

const needs = (name: string, key = 'key') => ({
  env: [{ name: 'A', valueFrom: { secretKeyRef: { name, key } } }],
});
const claim = (storageClassName: string) =>
  object('v1', 'PersistentVolumeClaim', 'data', { ...CLAIM, storageClassName });
const rbac = (kind: string, fields: object) => ({
  apiVersion: 'rbac.authorization.k8s.io/v1',
  kind,
  metadata: { name: 'certs' },
  ...fields,
});
const HOOK = {
  ...object('batch/v1', 'Job', '', {
    template: template('certs', { args: ['--secret-name=tls'] }, { restartPolicy: 'Never' }),
  }),
  metadata: { name: 'certs', annotations: { 'helm.sh/hook': 'pre-install,pre-upgrade' } },
};
const PERMISSION = [
  rbac('Role', { rules: [{ apiGroups: [''], resources: ['secrets'], verbs: ['create'] }] }),
  rbac('RoleBinding', {
    roleRef: { apiGroup: 'rbac.authorization.k8s.io', kind: 'Role', name: 'certs' },
    subjects: [{ kind: 'ServiceAccount', name: 'default' }],
  }),
];
const EXTERNAL = object('external-secrets.io/v1', 'ExternalSecret', 'db', {
  data: [{ secretKey: 'password' }],
});

test('stubs let the application start, and every output lists them', async () => {
  const volumes = [{ name: 'data', persistentVolumeClaim: { claimName: 'data' } }];
  const route = object('gateway.networking.k8s.io/v1', 'HTTPRoute', 'web', { rules: [] });
  const web = app('web', 1, { ...MOUNTED, ...needs('tls') }, { volumes });
  const report = await check([...web, claim('gp3'), route, HOOK, ...PERMISSION], ['install']);
  expect([report.findings, report.warnings, report.gaps]).toEqual([[], [], []]);
  const outcome = checkOutcome(report.unjudged);
  for (const text of [
    terminalReport(outcome),
    await htmlPage(outcome.report),
    junitXml(outcome.report),
    checkSarif(report, '1'),
  ]) {
    expect(text).toContain('StorageClass gp3 exists');
    expect(text).toContain('The CustomResourceDefinition of HTTPRoute.gateway.networking.k8s.io exists');
    expect(text).toContain('Job default/certs creates Secret default/tls');
  }
});

test.each<[string, object, object]>([
  ['secrets', needs('generated'), {}],
  ['configmaps', { envFrom: [{ configMapRef: { name: 'generated' } }] }, {}],
  ['serviceaccounts', {}, { serviceAccountName: 'generated' }],
])(
  'what a hook may create is no error, even if it is not given the name: %s',
  async (resource, container, pod) => {
    const role = rbac('Role', { rules: [{ apiGroups: [''], resources: [resource], verbs: ['create'] }] });
    const { findings, assumptions } = await check(
      [HOOK, role, PERMISSION[1]!, ...app('web', 1, container, pod)],
      [],
    );
    expect(findings).toEqual([]);
    expect(assumptions.join()).toMatch(/Job default\/certs creates \w+ default\/generated/);
  },
);

test('a key that an ExternalSecret does not list is still a finding', async () => {
  const users = ['password', 'pasword'].map((key) => workload('Deployment', key, {}, needs('db', key)));
  const { findings } = await check([EXTERNAL, ...users], []);
  expect(findings.map(({ id, workload: label }) => [id, label])).toEqual([
    ['missing-config', 'Deployment default/pasword'],
  ]);
});

test.each<[string, object[]]>([
  ['a misspelling of the Secret that the hook names', [HOOK, ...PERMISSION, ...app('web', 1, needs('tsl'))]],
  ['a Secret that the hook may not create', [HOOK, ...app('web', 1, needs('tls'))]],
  ['a Secret that its creator needs', [...PERMISSION, ...app('web', 1, { ...needs('tls'), args: ['tls'] })]],
  ['a misspelled class', [DISK, claim('dsik')]],
  [
    'the class of a static volume',
    [object('v1', 'PersistentVolume', 'v', { storageClassName: 'a' }), claim('a')],
  ],
  ['a removed version', [object('policy/v1beta1', 'PodDisruptionBudget', 'web', {})]],
  ['a misspelled built-in kind', [object('networking.k8s.io/v1', 'Ingres', 'web', {})]],
  [
    'fields of the wrong type',
    app('web', 1, { envFrom: [{ secretRef: null }, { secretRef: { items: 1 } }] }),
  ],
])('%s gets no stub', async (_, objects) => {
  const text = objects.map(toYaml).join('---\n');
  const input = await loadInput({ paths: ['-'], sources: async (name) => [{ name, text }] });
  expect([input.assumptions, input.objects.length]).toEqual([[], objects.length]);
});

test('a webhook that fails open and a wide start margin, as many charts have, do not fail the check', async () => {
  const clientConfig = { service: { namespace: 'default', name: 'web', port: 80 } };
  const webhook = {
    name: 'web.example.com',
    clientConfig,
    sideEffects: 'None',
    admissionReviewVersions: ['v1'],
  };
  const severities = async (failurePolicy: string, only: string[]) => {
    const configuration = {
      apiVersion: 'admissionregistration.k8s.io/v1',
      kind: 'ValidatingWebhookConfiguration',
      metadata: { name: 'web' },
      webhooks: [{ ...webhook, failurePolicy }],
    };
    const livenessProbe = { tcpSocket: { port: 80 }, initialDelaySeconds: 25 };
    const { findings } = await check([configuration, ...app('web', 1, { livenessProbe })], only);
    return findings.map(({ id, severity }) => `${id} ${severity}`);
  };
  expect(await severities('Ignore', ['node-loss', 'slow-start'])).toEqual([
    'single-replica warning',
    'liveness-kills-slow-start info',
  ]);
  expect(await severities('Fail', ['node-loss'])).toEqual(['single-replica error']);
});

test.each([
  [[], 'info'],
  [[{ name: 'DB_HOST', value: 'db.example.com' }], 'warning'],
])('a liveness probe of /readyz with the environment %j has the severity %s', async (env, severity) => {
  const container = { env, livenessProbe: { httpGet: { path: '/readyz', port: 80 } } };
  const { findings } = await check(app('web', 1, container), ['dependency-outage']);
  expect(findings).toMatchObject([{ id: 'liveness-on-dependency', severity }]);
});

test.each([
  ['patch', 'info'],
  ['create', 'info'],
  ['get', 'error'],
])(
  'a Service for a leader label, with pods that may %s pods, has the severity %s',
  async (verb, severity) => {
    const leader = object('v1', 'Service', 'leader', {
      selector: { app: 'db', leader: 'true' },
      ports: [{ port: 80 }],
    });
    const role = rbac('Role', { rules: [{ apiGroups: [''], resources: ['pods'], verbs: [verb] }] });
    const { findings } = await check([leader, role, PERMISSION[1]!, ...app('db', 1)], []);
    expect(findings).toMatchObject([{ id: 'service-selector', severity }]);
  },
);
