// Common causes of outages as scenarios: each fails for the manifests that have the cause, and passes once it is fixed.
import type { ScenarioSpec } from '../../lab/index.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { app, budget, MOUNTED, object, PROBED, service, workload } from './support/apps.ts';
import { runOnKubernetes } from './support/scenarios.ts';

interface Outage {
  readonly manifests: (isFixed: boolean) => KubeObject[];
  readonly scenario: ScenarioSpec;
  readonly message: RegExp;
}

const HOSTNAME = 'kubernetes.io/hostname';
const ZONE = 'topology.kubernetes.io/zone';
const SHOP = { labelSelector: { matchLabels: { app: 'shop' } } };
const ROLL_OUT = [
  { type: 'rollout', object: 'deployment/shop' },
  { type: 'settle', timeout: '2m' },
] as const;
const AVAILABLE = [{ type: 'service-available', service: 'shop', maxGap: '30s' }] as const;
const get = (path: string, more = {}) => ({ httpGet: { path, port: 80 }, ...more });
const ONE_PER_NODE = { requiredDuringSchedulingIgnoredDuringExecution: [{ ...SHOP, topologyKey: HOSTNAME }] };

const OUTAGES: Record<string, Outage> = {
  'anti-affinity that leaves no room for a surge pod': {
    manifests: (isFixed) => {
      const strategy = { rollingUpdate: isFixed ? { maxSurge: 0, maxUnavailable: 1 } : {} };
      return [
        workload(
          'Deployment',
          'shop',
          { replicas: 3, strategy },
          {},
          { affinity: { podAntiAffinity: ONE_PER_NODE } },
        ),
      ];
    },
    scenario: { steps: ROLL_OUT },
    message: /Unschedulable.*anti-affinity/,
  },
  'a liveness probe that checks a dependency': {
    manifests: (isFixed) => [
      ...app('cache', 1),
      ...app('shop', 1, {
        startupProbe: get('/alive', { failureThreshold: 12 }),
        readinessProbe: get('/healthz'),
        livenessProbe: get(isFixed ? '/alive' : '/healthz'),
      }),
    ],
    scenario: {
      images: [
        { image: 'shop', startTime: '1m', dependsOn: ['cache'], probes: [{ path: '/alive', dependsOn: [] }] },
      ],
      steps: [{ type: 'service-outage', service: 'cache', duration: '40s' }],
      invariants: [{ type: 'service-available', service: 'shop', maxGap: '1m' }],
    },
    message: /Service default\/shop has no ready endpoint/,
  },
  'a liveness probe that kills a slow start': {
    manifests: (isFixed) =>
      app('shop', 1, {
        livenessProbe: get('/'),
        ...(isFixed && { startupProbe: get('/', { failureThreshold: 9 }) }),
      }),
    scenario: { images: [{ image: 'shop', startTime: '45s' }] },
    message: /did not settle/,
  },
  'a missing key of a Secret': {
    manifests: (isFixed) => [
      {
        apiVersion: 'v1',
        kind: 'Secret',
        metadata: { name: 'shop' },
        stringData: { token: 'x' },
      } as KubeObject,
      ...app('shop', 1, {
        env: [{ name: 'T', valueFrom: { secretKeyRef: { name: 'shop', key: isFixed ? 'token' : 'TOKEN' } } }],
      }),
    ],
    scenario: {},
    message: /TOKEN/,
  },
  'a server that stops before the proxies know': {
    manifests: (isFixed) =>
      app('shop', 2, {
        ...PROBED,
        ...(isFixed && { lifecycle: { preStop: { exec: { command: ['sh', '-c', 'sleep 3'] } } } }),
      }),
    scenario: { steps: ROLL_OUT, invariants: [{ type: 'error-rate' }] },
    message: /requests to Service default\/shop failed.*refused/,
  },
  'all replicas in one zone': {
    manifests: (isFixed) =>
      app(
        'shop',
        2,
        {},
        isFixed
          ? {
              topologySpreadConstraints: [
                { ...SHOP, maxSkew: 1, topologyKey: ZONE, whenUnsatisfiable: 'DoNotSchedule' },
              ],
            }
          : { nodeSelector: { [ZONE]: 'zone-a' }, affinity: { podAntiAffinity: ONE_PER_NODE } },
      ),
    scenario: {
      cluster: { nodes: 4 },
      steps: [{ type: 'zone-outage', zone: 'zone-a', duration: '40s' }],
      invariants: AVAILABLE,
    },
    message: /no ready endpoint/,
  },
  'a memory limit below the use': {
    manifests: (isFixed) =>
      app('shop', 1, { resources: { limits: { memory: isFixed ? '600Mi' : '500Mi' } } }),
    scenario: { images: [{ image: 'shop', memory: '512Mi' }] },
    message: /did not settle/,
  },
  'a budget that allows no eviction': {
    manifests: (isFixed) => [...app('shop', 2), budget('shop', { maxUnavailable: isFixed ? 1 : 0 })],
    scenario: { steps: [{ type: 'node-upgrade', timeout: '1m', upgradeTime: '5s' }] },
    message: /is blocked: .* PodDisruptionBudget default\/shop needs 2 healthy pods and has 2/,
  },
  'members that are Ready before they rejoin the quorum': {
    manifests: (isFixed) => [
      service('shop'),
      workload('StatefulSet', 'shop', { replicas: 3, serviceName: 'shop' }, isFixed ? PROBED : {}),
    ],
    scenario: {
      images: [{ image: 'shop', startTime: '15s', quorum: 2 }],
      steps: [
        { type: 'rollout', object: 'statefulset/shop' },
        { type: 'settle', object: 'statefulset/shop' },
      ],
      invariants: [{ type: 'service-available' }],
    },
    message: /no ready endpoint/,
  },
  'a rolling update with a ReadWriteOnce disk': {
    manifests: (isFixed) => [
      object('v1', 'PersistentVolumeClaim', 'data', {
        accessModes: ['ReadWriteOnce'],
        resources: { requests: { storage: '1Gi' } },
      }),
      workload(
        'Deployment',
        'shop',
        { strategy: { type: isFixed ? 'Recreate' : 'RollingUpdate' } },
        MOUNTED,
        {
          volumes: [{ name: 'data', persistentVolumeClaim: { claimName: 'data' } }],
        },
      ),
    ],
    scenario: { cluster: { nodes: 2, zones: 1 }, steps: ROLL_OUT },
    message: /is Pending/,
  },
  'a selector with a typo': {
    manifests: (isFixed) => [service(isFixed ? 'shop' : 'shpo'), workload('Deployment', 'shop', {})],
    scenario: { invariants: [{ type: 'service-available' }] },
    message: /selects no pod: none has the labels app=shpo/,
  },
  'a single replica': {
    manifests: (isFixed) => app('shop', isFixed ? 2 : 1),
    scenario: {
      steps: [{ type: 'node-kill', target: { kind: 'Pod' }, duration: '40s' }],
      invariants: AVAILABLE,
    },
    message: /no ready endpoint/,
  },
  'a webhook that reviews its own pods': {
    manifests: (isFixed) => {
      const hook = {
        name: 'guard.example.com',
        admissionReviewVersions: ['v1'],
        sideEffects: 'None',
        clientConfig: { service: { namespace: 'default', name: 'guard', port: 80 } },
        rules: [{ apiGroups: [''], apiVersions: ['v1'], operations: ['CREATE'], resources: ['pods'] }],
        ...(isFixed && { objectSelector: { matchLabels: { app: 'shop' } } }),
      };
      const type = { apiVersion: 'admissionregistration.k8s.io/v1', kind: 'ValidatingWebhookConfiguration' };
      return [{ ...type, metadata: { name: 'guard' }, webhooks: [hook] } as KubeObject, ...app('guard', 1)];
    },
    scenario: {
      steps: [
        { type: 'pod-kill', graceful: true },
        { type: 'settle', timeout: '1m' },
      ],
    },
    message: /Deployment default\/guard has 0 pods/,
  },
};

test.each(Object.entries(OUTAGES))('%s', async (_name, { manifests, scenario, message }) => {
  expect((await runOnKubernetes(manifests(false), scenario)).violation?.message).toMatch(message);
  expect((await runOnKubernetes(manifests(true), scenario)).explanation).toEqual([]);
});
