// Each kind of cause in one workload that `troupe sim check` finds: its field, its effect, and its patch.
import { readFileSync } from 'node:fs';
import { CAUSES, type CauseId } from '../../lab/check/findings.ts';
import { app, budget, MOUNTED, object, PROBED, service, template, workload } from './support/apps.ts';
import { check, checkConfig } from './support/check.ts';

const POD = 'spec.template.spec';
const MAIN = `${POD}.containers[0]`;
const SHOP = { labelSelector: { matchLabels: { app: 'shop' } } };
const get = (path: string) => ({ httpGet: { path, port: 80 } });
const sleep = (seconds: number) => ({ ...PROBED, lifecycle: { preStop: { sleep: { seconds } } } });
const CPU = { ...PROBED, resources: { requests: { cpu: '1' } } };
const quota = (cpu: string) => object('v1', 'ResourceQuota', 'team', { hard: { 'requests.cpu': cpu } });
const claim = object('v1', 'PersistentVolumeClaim', 'data', {
  accessModes: ['ReadWriteOnce'],
  resources: { requests: { storage: '1Gi' } },
});
const VOLUME = { volumes: [{ name: 'data', persistentVolumeClaim: { claimName: 'data' } }] };
const secret = {
  apiVersion: 'v1',
  kind: 'Secret',
  metadata: { name: 'keys' },
  stringData: { token: 'hunter22' },
};
const autoscaler = (name: string, minReplicas: number, maxReplicas: number) =>
  object('autoscaling/v2', 'HorizontalPodAutoscaler', 'shop', {
    scaleTargetRef: { apiVersion: 'apps/v1', kind: 'Deployment', name },
    minReplicas,
    maxReplicas,
  });
const required = (kind: string, topologyKey: string) => ({
  affinity: { [kind]: { requiredDuringSchedulingIgnoredDuringExecution: [{ ...SHOP, topologyKey }] } },
});
const cronJob = (container: object, spec: object = {}) =>
  object('batch/v1', 'CronJob', 'report', {
    schedule: '0 3 * * *',
    jobTemplate: { spec: { template: template('report', container, { restartPolicy: 'Never' }) } },
    ...spec,
  });
const webhook = {
  apiVersion: 'admissionregistration.k8s.io/v1',
  kind: 'MutatingWebhookConfiguration',
  metadata: { name: 'inject' },
  webhooks: [
    {
      name: 'inject.example.com',
      admissionReviewVersions: ['v1'],
      sideEffects: 'None',
      clientConfig: { service: { namespace: 'default', name: 'shop', port: 80 } },
      rules: [{ apiGroups: ['*'], apiVersions: ['*'], operations: ['CREATE'], resources: ['pods'] }],
    },
  ],
};

/** The id, the experiment, the manifests, the field, the message, and whether a patch fixes it. */
type Case = [CauseId, string, object[], string, RegExp, boolean?];

// biome-ignore format: a table
const CASES: Case[] = [
  ['missing-config', 'install', [secret, ...app('shop', 1, { env: [{ name: 'T', valueFrom: { secretKeyRef: { name: 'keys', key: 'TOKEN' } } }] })],
    `${MAIN}.env[0].valueFrom.secretKeyRef.key`, /No pod is ready.*couldn't find key TOKEN/, false],
  ['missing-config', 'install', [secret, ...app('shop', 1, MOUNTED, {
    volumes: [{ name: 'data', secret: { secretName: 'keys', items: [{ key: 'cert', path: 'c' }] } }] })],
    `${POD}.volumes[0].secret.items[0].key`, /cert/, false],
  ['missing-config', 'install', [cronJob({ envFrom: [{ configMapRef: { name: 'settings' } }] })],
    'spec.jobTemplate.spec.template.spec.containers[0].envFrom[0].configMapRef', /"settings" not found/, false],
  ['missing-volume', 'install', app('shop', 1, MOUNTED, VOLUME), `${POD}.volumes[0]`, /"data" not found/],
  ['pods-rejected', 'install', [quota('4'), ...app('shop', 1)], `${MAIN}.resources`, /must specify requests.cpu/],
  ['quota-exceeded', 'install', [quota('1'), ...app('shop', 2, CPU)], 'spec.hard', /Only 1 of its pods.*exceeded quota/],
  ['unschedulable', 'install', app('shop', 4, {}, required('podAntiAffinity', 'topology.kubernetes.io/zone')),
    `${POD}.affinity.podAntiAffinity`, /Only 3 of its pods/],
  ['never-ready', 'install', app('shop', 1, { readinessProbe: { httpGet: { port: 'web' } } }), `${MAIN}.readinessProbe`, /web/],
  ['never-ready', 'install', [workload('Deployment', 'shop', { paused: true })], 'spec.paused', /paused Deployment/],
  ['service-selector', 'install', [service('sohp'), workload('Deployment', 'shop', {})], 'spec.selector', /(\d+) of \1 requests fail/, true],
  ['service-port', 'install', app('shop', 1, { ports: [{ containerPort: 3000 }] }), 'spec.ports[0].targetPort', /targetPort 80/, true],
  ['autoscaler-inactive', 'install', [autoscaler('shpo', 1, 2), ...app('shop', 1)], 'spec.scaleTargetRef', /never scales/],
  ['autoscaler-inactive', 'install', [autoscaler('shop', 1, 2), ...app('shop', 1, PROBED)], `${MAIN}.resources.requests`, /missing request for cpu/],
  ['apply-resets-replicas', 'autoscale', [autoscaler('shop', 2, 5), ...app('shop', 2, CPU)], 'spec.replicas', /drop from 5 to 2/, true],
  ['quota-exceeded', 'autoscale', [quota('3'), autoscaler('shop', 2, 5), service('shop'), workload('Deployment', 'shop', {}, CPU)],
    'spec.maxReplicas', /Only 3 of 5 pods/, true],
  ['quota-exceeded', 'rollout', [quota('2'), ...app('shop', 2, CPU)], 'spec.strategy', /rollout has not finished/, true],
  ['anti-affinity-blocks-rollout', 'rollout-small-cluster', app('shop', 3, PROBED, required('podAntiAffinity', 'kubernetes.io/hostname')),
    'spec.strategy', /on 3 nodes.*anti-affinity/, true],
  ['rwo-volume-conflict', 'rollout', [claim, ...app('shop', 1, MOUNTED, VOLUME)], 'spec.strategy', /Multi-Attach/, false],
  ['rollout-downtime', 'rollout', [service('shop'), workload('Deployment', 'shop', { replicas: 2, strategy: { type: 'Recreate' } }, PROBED)],
    'spec.strategy', /no endpoint for 1\ds/, false],
  ['rollout-downtime', 'rollout', [service('shop'), workload('Deployment', 'shop', { strategy: { rollingUpdate: { maxUnavailable: 1 } } }, PROBED)],
    'spec.strategy', /no endpoint for 1\ds.*the only pod/, true],
  ['rollout-downtime', 'rollout', [service('shop'), workload('StatefulSet', 'shop', { serviceName: 'shop' }, PROBED)], 'spec.replicas',
    /no endpoint/],
  ['pods-rejected', 'install', app('shop', 1, {}, { serviceAccountName: 'shop' }), `${POD}.serviceAccountName`, /"shop" not found/, false],
  ['probe-port', 'install', app('shop', 1, { ports: [{ containerPort: 80 }], readinessProbe: { httpGet: { port: 8080 } } }),
    `${MAIN}.readinessProbe.httpGet.port`, /Readiness probe failed/, true],
  ['variable-order', 'install', [secret, ...app('shop', 1, { envFrom: [{ secretRef: { name: 'keys' } }], env: Object.entries({
    SOUND: '$$(B) $(date) $(token)', A: '$(B)', B: 'b', C: '$(B)', token: 't' }).map(([name, value]) => ({ name, value })) })],
    `${MAIN}.env[1].value`, /B is defined after A/],
  ['ephemeral-data', 'rollout', [workload('Deployment', 'db', {},
    { volumeMounts: [{ name: 'run', mountPath: '/var/run/postgresql' }, { name: 'data', mountPath: '/var/lib/postgresql/data' }] },
    { volumes: [{ name: 'run', emptyDir: {} }, { name: 'data', emptyDir: {} }] })], `${POD}.volumes[1]`, /postgresql\/data is lost/],
  ['job-sidecar', 'job-sidecar', [object('batch/v1', 'Job', 'report', { template: { spec: { restartPolicy: 'Never',
    containers: [{ name: 'main', image: 'report' }, { name: 'proxy', image: 'cloud-sql-proxy' }] } } })], `${POD}.containers[1]`, /not completed/,
    true],
  ['missing-prestop', 'rollout', app('shop', 2, PROBED), `${MAIN}.lifecycle.preStop`, /\d+ of \d+ requests/, true],
  ['short-grace-period', 'rollout', app('shop', 1, sleep(29)), `${POD}.terminationGracePeriodSeconds`, /SIGKILL in 1 pod/, true],
  ['missing-readiness-probe', 'rollout-slow-start',
    [service('shop'), workload('StatefulSet', 'shop', { replicas: 3, serviceName: 'shop' }, { ports: [{ containerPort: 80 }] })],
    `${MAIN}.readinessProbe`, /quorum of 2 of the 3.*no endpoint/, true],
  ['full-cluster-blocks-rollout', 'rollout-full-cluster', app('shop', 2, CPU), 'spec.strategy', /No pod is replaced/, true],
  ['pdb-blocks-drain', 'node-upgrade', [budget('shop', { maxUnavailable: '0%' }), ...app('shop', 2)],
    'spec.maxUnavailable', /drain has not finished.*needs 2 healthy/, true],
  ['missing-pdb', 'node-upgrade', app('shop', 2, sleep(5)), 'spec', /no endpoint for/, true],
  ['unmanaged-pod', 'node-upgrade', [object('v1', 'Pod', 'shop', { containers: [{ name: 'main', image: 'shop' }] })], 'kind', /is gone/],
  ['single-replica', 'node-loss', [autoscaler('shop', 1, 3), ...app('shop', 3, CPU)], 'spec.minReplicas', /no endpoint for [56]m/, true],
  ['single-node', 'node-loss', app('shop', 2, {}, { nodeSelector: { 'kubernetes.io/hostname': 'big' } }),
    `${POD}.nodeSelector[kubernetes.io/hostname]`, /no endpoint for 2m/, true],
  ['single-zone', 'zone-loss', app('shop', 2, {}, { nodeSelector: { 'topology.kubernetes.io/zone': 'eu-1a' } }),
    `${POD}.nodeSelector[topology.kubernetes.io/zone]`, /no endpoint for 2m/, true],
  ['liveness-kills-slow-start', 'slow-start', app('shop', 1, { livenessProbe: { ...get('/'), initialDelaySeconds: 12, periodSeconds: 2 } }),
    `${MAIN}.livenessProbe`, /takes over 16s to start/, true],
  ['liveness-kills-slow-start', 'install',
    [checkConfig({ images: [{ image: 'shop', startTime: '2m' }] }), ...app('shop', 1, { livenessProbe: get('/') })],
    `${MAIN}.livenessProbe`, /liveness probe killed it/],
  ['liveness-on-dependency', 'dependency-outage', [...app('db', 1), ...app('shop', 1, {
    env: [{ name: 'URL', value: 'postgres://db:80' }], livenessProbe: get('/health'), readinessProbe: get('/health') })],
    `${MAIN}.livenessProbe`, /Take Service default\/db down.*restarted after [23]\ds/, true],
  ['oom-killed', 'memory', app('shop', 1, {
    env: [{ name: 'NODE_OPTIONS', value: '--max-old-space-size=512' }], resources: { limits: { memory: '512Mi' } } }),
    `${MAIN}.resources.limits.memory`, /OOMKilled \d times.*needs 544Mi/, true],
  ['oom-killed', 'memory', [cronJob({ args: ['-Xmx1G'], resources: { limits: { memory: '1G' } } })],
    'spec.jobTemplate.spec.template.spec.containers[0].resources.limits.memory', /OOMKilled/, true],
  ['restart-needs-registry', 'registry-outage', app('shop', 1), `${MAIN}.imagePullPolicy`, /no endpoint for 1m.*tag latest/, true],
  ['webhook-deadlock', 'webhook-outage', [webhook, ...app('shop', 2), ...app('cart', 1)], 'webhooks[0].objectSelector', /inject.example.com/, true],
  ['job-hangs', 'hung-job', [cronJob({}, { concurrencyPolicy: 'Forbid' })],
    'spec.jobTemplate.spec.activeDeadlineSeconds', /no later run has started/, true],
];

test.each(CASES)('%s in %s (%#)', async (id, name, manifests, path, message, fixed = undefined) => {
  const report = await check(manifests, [name]);
  expect(report.findings).toMatchObject([
    { id, path, experiment: { name }, message: expect.stringMatching(message) },
  ]);
  expect(report.findings[0]!.patch?.fixed).toBe(fixed);
  expect(JSON.stringify(report)).not.toContain('hunter22');
});

test('every kind of cause has a case', () => {
  const others = ['requests', 'release', 'effects']
    .map((name) => readFileSync(`specs/sim/check-${name}.long.spec.ts`, 'utf8'))
    .join();
  const own: string[] = CASES.map(([id]) => id);
  expect(Object.keys(CAUSES).filter((id) => !own.includes(id) && !others.includes(` ${id} `))).toEqual([]);
});

test('sound manifests have no finding, whatever nodes and devices they select', async () => {
  const container = {
    readinessProbe: { exec: { command: ['pg_isready'] } },
    image: 'shop:1',
    env: null,
    args: ['-Xmx4g', '-Xmx256m'],
    resources: { limits: { cpu: 1, memory: '512Mi', 'example.com/gpu': 1 } },
    startupProbe: { tcpSocket: { port: 80 }, failureThreshold: 12 },
    livenessProbe: { exec: { command: ['pg_isready'] } },
    lifecycle: { preStop: { exec: { command: ['/drain'] } } },
  };
  const spec = { replicas: 2, strategy: { rollingUpdate: { maxUnavailable: 0 } } };
  const report = await check([
    service('shop'),
    workload('Deployment', 'shop', spec, container, { nodeSelector: { pool: 'web' } }),
    budget('shop', { minAvailable: 1 }),
    workload('DaemonSet', 'shop-logs', {}, { image: 'logs:1' }, { nodeSelector: { pool: 'batch' } }),
    ...app('idle', 0),
  ]);
  expect(report).toMatchObject({
    findings: [],
    gaps: [expect.stringContaining('default/idle has 0 replicas')],
    warnings: [],
  });
  expect(report.experiments.map(({ name }) => name)).toEqual(expect.arrayContaining(['zone-loss', 'memory']));
  expect(report.assumptions).toContain('The nodes have the devices that Deployment default/shop requests');
});
