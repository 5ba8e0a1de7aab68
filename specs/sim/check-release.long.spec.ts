// `troupe sim check` on a release: hooks, upgrades, rollbacks, and a start of everything at once.
import { withField } from '../../lab/check/patch.ts';
import { hooksAt } from '../../lab/engine/hooks.ts';
import { replay } from '../../lab/index.ts';
import { app, MOUNTED, object, PROBED, service, template, workload } from './support/apps.ts';
import { check, unfinished } from './support/check.ts';

const POD = 'spec.template.spec';
const HOOK = 'metadata.annotations[helm.sh/hook]';
const annotated = <T extends object>(one: T, annotations: object): T =>
  withField(one, 'metadata.annotations', annotations);
const hook = <T extends object>(one: T, events: string, policy?: string, weight?: string): T =>
  annotated(one, {
    'helm.sh/hook': events,
    ...(policy && { 'helm.sh/hook-delete-policy': policy }),
    ...(weight && { 'helm.sh/hook-weight': weight }),
  });
const job = (container: object = {}) =>
  object('batch/v1', 'Job', 'migrate', {
    template: template('migrate', container, { restartPolicy: 'Never' }),
  });
const secret = (value = 'hunter22') => ({
  apiVersion: 'v1',
  kind: 'Secret',
  metadata: { name: 'db' },
  stringData: { password: value },
});
const USES_SECRET = { envFrom: [{ secretRef: { name: 'db' } }] };
const SERVER = { ...PROBED, lifecycle: { preStop: { sleep: { seconds: 5 } } } };
const web = (container: object = {}, pod?: object) => app('web', 1, { ...SERVER, ...container }, pod);
const waitsFor = (command: string) => ({
  initContainers: [{ name: 'wait', image: 'wait', command: ['sh', '-c', command] }],
});
const storage = (size: string) => ({
  accessModes: ['ReadWriteOnce'],
  resources: { requests: { storage: size } },
});
const database = (name: string, size = '1Gi') =>
  workload(
    'StatefulSet',
    name,
    { serviceName: name, volumeClaimTemplates: [{ metadata: { name: 'data' }, spec: storage(size) }] },
    MOUNTED,
  );
const claim = (name: string, size = '1Gi') => object('v1', 'PersistentVolumeClaim', name, storage(size));
const mounting = (claimName: string) =>
  workload('Deployment', 'files', { strategy: { type: 'Recreate' } }, MOUNTED, {
    volumes: [{ name: 'data', persistentVolumeClaim: { claimName } }],
  });
const SHADOWED = withField(database('db'), `${POD}.volumes`, [
  { name: 'data', persistentVolumeClaim: { claimName: 'data' } },
]);
const labelled = (labels: object, selector: object) => [
  withField(service('web'), 'spec.selector', { app: 'web', ...labels }),
  workload('Deployment', 'web', {
    selector: { matchLabels: { app: 'web', ...selector } },
    template: { ...template('web', SERVER), metadata: { labels: { app: 'web', ...labels } } },
  }),
];
const CHART = { 'helm.sh/chart': 'web-1.0.0' };
const DEFINITION = object('apiextensions.k8s.io/v1', 'CustomResourceDefinition', 'widgets.example.com', {
  group: 'example.com',
  scope: 'Namespaced',
  names: { kind: 'Widget', plural: 'widgets' },
  versions: [{ name: 'v1', served: true, storage: true, schema: { openAPIV3Schema: { type: 'object' } } }],
});
const members = (spec: object) => [
  withField(service('db'), 'spec.clusterIP', 'None'),
  workload(
    'StatefulSet',
    'db',
    { replicas: 2, serviceName: 'db', ...spec },
    { readinessProbe: { exec: { command: ['etcdctl', 'endpoint', 'health'] } } },
  ),
];

/** The title, the experiment, the manifests, the findings, and the previous release. */
type Case = [string, string, object[], string[], object[]?];

// biome-ignore format: a table
const CASES: Case[] = [
  ['hooks in order', 'hooks', [hook(secret(), 'pre-install', undefined, '-1'), hook(job(USES_SECRET), 'pre-install'), ...web(USES_SECRET)], []],
  ['a hook before its Secret', 'hooks', [secret(), hook(job(USES_SECRET), 'pre-install')],
    [`error hook-order ${POD}.containers[0].envFrom[0].secretRef true`]],
  ['a hook before its database', 'hooks', [...app('db', 1), hook(job({ env: [{ name: 'DB_HOST', value: 'db' }] }), 'pre-install')],
    [`error hook-order ${HOOK}`]],
  ['a Secret that is deleted after the hooks', 'hooks', [hook(secret(), 'pre-install', 'hook-succeeded'), ...web(USES_SECRET)],
    ['error hook-order metadata.annotations[helm.sh/hook-delete-policy]']],
  ['a Secret of a later wave', 'hooks', [annotated(secret(), { 'argocd.argoproj.io/sync-wave': '1' }), ...web(USES_SECRET)],
    [`error hook-order ${POD}.containers[0].envFrom[0].secretRef true`]],
  ['pods that wait for a later hook', 'hooks', [hook(job(), 'post-install'), ...web({}, waitsFor('kubectl wait job migrate'))],
    [`warning wait-deadlock ${HOOK}`]],
  ['a hook that stays', 'upgrade', [hook(job(), 'pre-install,pre-upgrade', 'hook-failed')],
    ['error hook-exists metadata.annotations[helm.sh/hook-delete-policy] true']],
  ['a Deployment that is a hook', 'upgrade', [web()[0]!, hook(web()[1]!, 'post-install,post-upgrade')], [`error upgrade-downtime ${HOOK} true`]],
  ['a version in a selector', 'upgrade', labelled(CHART, CHART), ['error immutable-field spec.selector.matchLabels[helm.sh/chart]']],
  ["a version in a Service's selector", 'upgrade', labelled(CHART, {}), ['error upgrade-downtime spec.selector true']],
  ['a new image', 'upgrade', [...web({ image: 'web:2' }), hook(job(), 'pre-upgrade,pre-rollback')], [], web()],
  ['a changed Job', 'upgrade', [job({ image: 'migrate:2' })], [`error immutable-field ${POD}.containers[0].image`], [job()]],
  ['a larger claim template', 'upgrade', [database('db', '2Gi')],
    ['error immutable-field spec.volumeClaimTemplates[0].spec.resources.requests.storage'], [database('db')]],
  ['a renamed StatefulSet', 'upgrade', [database('pg')], ['error lost-claim metadata.name'], [database('db')]],
  ['a volume that a claim template replaces', 'upgrade', [SHADOWED], [], [SHADOWED]],
  ['a renamed claim', 'upgrade', [claim('b'), mounting('b')], [`error lost-claim ${POD}.volumes[0]`], [claim('a'), mounting('a')]],
  ['a renamed Deployment', 'upgrade', [web()[0]!, withField(web()[1]!, 'metadata.name', 'new')], ['error upgrade-downtime metadata.name'], web()],
  ['a removed definition', 'upgrade', [secret()], ['error deleted-definition metadata.name'], [secret(), DEFINITION]],
  ['a changed Secret', 'upgrade', [secret('hunter23'), ...web(USES_SECRET)],
    [`warning config-restarts-nothing ${POD}.containers[0].envFrom[0].secretRef`], [secret(), ...web(USES_SECRET)]],
  ['a hook that joins the release', 'upgrade', [secret()], ['error release-refused metadata.name'], [hook(secret(), 'pre-install')]],
  ['a rollback hook without its Secret', 'upgrade', web(), [`warning rollback-fails ${POD}.containers[0].envFrom[0].secretRef`],
    [...web(), secret(), hook(job(USES_SECRET), 'pre-rollback')]],
  ['a chain of waits', 'cold-start', [...app('db', 1), ...web({}, waitsFor('until nc -z db 80; do sleep 1; done'))], []],
  ['a cycle of waits', 'cold-start', [...app('db', 1, {}, waitsFor('until curl http://web; do sleep 1; done')),
    ...web({}, waitsFor('until nc -z db 80; do sleep 1; done'))],
    [1, 2].map(() => `error start-deadlock ${POD}.initContainers[0].command`)],
  ['members that start in order', 'cold-start', members({}), ['warning start-deadlock spec.podManagementPolicy false']],
  ['members without addresses', 'cold-start', members({ podManagementPolicy: 'Parallel' }),
    ['warning start-deadlock spec.publishNotReadyAddresses true']],
];

test.each(CASES)('%s', async (_, name, manifests, expected, from = undefined) => {
  const report = await check(manifests, [name], { from });
  const lines = report.findings.map(({ severity, id, path, patch }) =>
    `${severity} ${id} ${path} ${patch?.fixed ?? ''}`.trim(),
  );
  expect([lines, report.warnings, unfinished(report.unjudged)]).toEqual([expected, [], []]);
  expect(report.runs).toBeGreaterThan(1);
  expect(JSON.stringify(report)).not.toMatch(/hunter2|aHVudGVyMj/);
});

test('with --wait, a claim that no pod uses fails the release, and the run replays', async () => {
  const { findings, replays } = await check([claim('backup'), ...web()], ['hooks'], { waits: true });
  expect(findings).toMatchObject([
    { id: 'wait-deadlock', severity: 'error', object: 'PersistentVolumeClaim default/backup' },
  ]);
  const result = await replay(JSON.parse(JSON.stringify(replays[0])));
  expect([result.divergence, result.violation?.message]).toEqual([
    undefined,
    expect.stringContaining('is not bound'),
  ]);
});

test('a previous release that is invalid leaves the upgrade untested', async () => {
  const { verdict, gaps } = await check(web(), ['upgrade'], {
    from: [withField(web()[1]!, 'spec.replicas', 'one')],
  });
  expect([verdict, gaps]).toEqual([
    'untested',
    [expect.stringMatching(/previous release is invalid: old.yaml:\d+: spec.replicas/)],
  ]);
});

test('hooks run by weight, then by name, then by kind', () => {
  const named = (kind: string, name: string, weight?: string) =>
    hook(object('v1', kind, name, {}), 'pre-install', undefined, weight);
  const all = [
    named('Job', 'b'),
    named('Secret', 'b'),
    named('Job', 'a'),
    named('Job', 'z', '-10'),
    named('Job', 'y', '-2'),
    hook(job(), 'post-install'),
  ];
  expect(hooksAt(all, 'pre', 'install').map(({ kind, metadata }) => `${kind} ${metadata.name}`)).toEqual([
    'Job z',
    'Job y',
    'Job a',
    'Secret b',
    'Job b',
  ]);
});

test('a chart that generates a password is reported as secret-regenerated unless it looks it up', async () => {
  const severities = async (looksUp: boolean) => {
    const { findings } = await check([secret(), ...web(USES_SECRET)], ['upgrade'], {
      chart: { upgraded: [secret('other'), ...web(USES_SECRET)], looksUp },
    });
    return findings.map(({ id, path }) => `${id} ${path}`);
  };
  expect([await severities(false), await severities(true)]).toEqual([
    ['secret-regenerated data[password]'],
    [],
  ]);
});

test('a chart that generates a certificate and its authority must replace the pods', async () => {
  const rendered = (value: string, checksum: string) => [
    { ...secret(), stringData: { 'tls.crt': value } },
    ...web({ ...MOUNTED, args: [checksum] }, { volumes: [{ name: 'data', secret: { secretName: 'db' } }] }),
    object('apiregistration.k8s.io/v1', 'APIService', 'v1.example.com', {
      group: 'example.com',
      version: 'v1',
      groupPriorityMinimum: 1,
      versionPriority: 1,
      caBundle: btoa(value),
      service: { namespace: 'default', name: 'web', port: 80 },
    }),
  ];
  const found = async (checksum: string) => {
    const chart = { upgraded: rendered('new', checksum), looksUp: false };
    const { findings } = await check(rendered('old', 'old'), ['upgrade'], { chart });
    return findings.map(({ id, path }) => `${id} ${path}`);
  };
  expect([await found('old'), await found('new')]).toEqual([['secret-regenerated data[tls.crt]'], []]);
});

const CLUSTERED = 'jetstream { store_dir: /data }\ncluster { routes = [nats://db-0.db:6222] }';
const get = (path: string) => ({ httpGet: { path, port: 8222 } });

// biome-ignore format: a table
test.each<[string, boolean, string, object, object]>([
  ['a startup probe that needs a leader', true, CLUSTERED, { startupProbe: get('/healthz'), readinessProbe: get('/') }, {}],
  ['only a startup probe', true, CLUSTERED, { startupProbe: get('/healthz') }, {}],
  ['flags in place of a file', true, '', { args: ['-js', '--routes', 'nats://db:6222'], readinessProbe: get('/healthz') }, {}],
  ['a parallel start', false, CLUSTERED, { startupProbe: get('/healthz') }, { podManagementPolicy: 'Parallel' }],
  ['a probe of one server', false, CLUSTERED, { readinessProbe: get('/healthz?js-enabled-only=true') }, {}],
  ['no JetStream', false, `# ${CLUSTERED}`, { readinessProbe: get('/healthz') }, {}],
])('NATS servers with %s: a visible warning is %s', async (_, isShown, value, container, spec) => {
  const manifests = [
    withField(members({})[0]!, 'spec.publishNotReadyAddresses', true),
    workload('StatefulSet', 'db', { replicas: 3, serviceName: 'db', ...spec }, { env: [{ name: 'CONFIG', value }], ...container }),
  ];
  const { findings } = await check(manifests, ['cold-start']);
  expect(findings.filter(({ id, advisory }) => id === 'start-deadlock' && !advisory)).toMatchObject(
    isShown ? [{ severity: 'warning', path: 'spec.podManagementPolicy', patch: { fixed: true } }] : [],
  );
});
