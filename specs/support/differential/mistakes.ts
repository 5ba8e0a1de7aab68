// Manifests with a mistake that people make, and some without one. Each gets a namespace of its own, and its last
// object is the one whose outcome is compared.
import type { KubeObject } from '../../../schemas/object.ts';
import { object, template, workload } from '../../sim/support/apps.ts';

export interface Mistake {
  readonly objects: readonly KubeObject[];
  readonly namespaceLabels?: Readonly<Record<string, string>>;
}

const web = (container?: object, pod?: object, spec: object = {}) =>
  workload('Deployment', 'web', spec, container, pod);
const pod = (container?: object, spec?: object) =>
  object('v1', 'Pod', 'web', (template('web', container, spec) as { spec: never }).spec);
const jobSpec = (spec: object = {}) => ({
  template: template('web', {}, { restartPolicy: 'Never', ...spec }),
});
const cronJob = (schedule: string, name = 'web', more: object = {}) =>
  object('batch/v1', 'CronJob', name, { schedule, suspend: true, jobTemplate: { spec: jobSpec() }, ...more });
const set = (name: string, spec: object = {}, container?: object, podSpec?: object) => ({
  ...workload('StatefulSet', 'db', { serviceName: 'db', ...spec }, container, podSpec),
  metadata: { name },
});
const service = (spec: object, name = 'web') =>
  object('v1', 'Service', name, { ports: [{ port: 80 }], ...spec });
const withMetadata = (one: KubeObject, metadata: object) => ({
  ...one,
  metadata: { ...one.metadata, ...metadata },
});
const ingress = (path: object, host?: string) =>
  object('networking.k8s.io/v1', 'Ingress', 'web', {
    rules: [
      { host, http: { paths: [{ backend: { service: { name: 'web', port: { number: 80 } } }, ...path }] } },
    ],
  });

const AS_APP = { serviceAccountName: 'app' };
const ACCOUNT = { apiVersion: 'v1', kind: 'ServiceAccount', metadata: { name: 'app' } };
const STRICT_ACCOUNT = {
  ...withMetadata(ACCOUNT, { annotations: { 'kubernetes.io/enforce-mountable-secrets': 'true' } }),
  secrets: [{ name: 'listed' }],
};
const secretVolume = (secretName: string) => ({
  ...AS_APP,
  volumes: [{ name: 'keys', secret: { secretName } }],
});
const MOUNT = { volumeMounts: [{ name: 'data', mountPath: '/data' }] };
const PROBE = { httpGet: { port: 80 } };

const LISTS: Readonly<Record<string, readonly KubeObject[]>> = {
  'no mistake': [ACCOUNT, web({}, AS_APP)],
  'a Pod without its ServiceAccount': [pod({}, AS_APP)],
  'a Deployment without its ServiceAccount': [web({}, AS_APP)],
  'a StatefulSet without its ServiceAccount': [set('db', {}, {}, AS_APP)],
  'a Job without its ServiceAccount': [object('batch/v1', 'Job', 'web', jobSpec(AS_APP))],
  'a missing account in the deprecated field': [web({}, { serviceAccount: 'app' })],
  'a missing account without a token': [web({}, { ...AS_APP, automountServiceAccountToken: false })],
  'a mountable Secret': [STRICT_ACCOUNT, web({}, secretVolume('listed'))],
  'a Secret volume that is not mountable': [STRICT_ACCOUNT, web({}, secretVolume('other'))],
  'envFrom that is not mountable': [
    STRICT_ACCOUNT,
    pod({ envFrom: [{ secretRef: { name: 'other' } }] }, AS_APP),
  ],
  'a pull secret that is not listed': [
    STRICT_ACCOUNT,
    pod({}, { ...AS_APP, imagePullSecrets: [{ name: 'x' }] }),
  ],
  'a missing PriorityClass': [web({}, { priorityClassName: 'high' })],
  'a missing RuntimeClass': [web({}, { runtimeClassName: 'gvisor' })],
  'a handler as the RuntimeClass': [web({}, { runtimeClassName: 'crun' })],
  'an overhead without a RuntimeClass': [pod({}, { overhead: { cpu: '100m' } })],
  'a quota that needs limits': [object('v1', 'ResourceQuota', 'all', { hard: { 'limits.cpu': '4' } }), web()],
  'a limit above the LimitRange': [
    object('v1', 'LimitRange', 'all', { limits: [{ type: 'Container', max: { cpu: '1' } }] }),
    web({ resources: { limits: { cpu: '2' } } }),
  ],
  'a request above the default limit': [
    object('v1', 'LimitRange', 'all', { limits: [{ type: 'Container', default: { cpu: '1' } }] }),
    web({ resources: { requests: { cpu: '2' } } }),
  ],
  'a toleration value with a space': [web({}, { tolerations: [{ key: 'pool', value: 'a b' }] })],
  'an affinity namespace in capitals': [
    web(
      {},
      {
        affinity: {
          podAntiAffinity: {
            requiredDuringSchedulingIgnoredDuringExecution: [{ topologyKey: 'zone', namespaces: ['Shop'] }],
          },
        },
      },
    ),
  ],
  'a finalizer without a domain': [withMetadata(web(), { finalizers: ['cleanup'] })],
  'a Service finalizer without a domain': [withMetadata(service({}), { finalizers: ['cleanup'] })],
  'Sunday as 7': [cronJob('0 0 * * 7')],
  'Sunday as 0': [cronJob('0 0 * * 0')],
  'an unknown time zone': [cronJob('0 0 * * *', 'web', { timeZone: 'Europe/Nowhere' })],
  'a CronJob name of 53 characters': [cronJob('0 0 * * *', 'a'.repeat(53))],
  'a Job name of 64 characters': [object('batch/v1', 'Job', 'a'.repeat(64), jobSpec())],
  'a Job that always restarts': [object('batch/v1', 'Job', 'web', jobSpec({ restartPolicy: 'Always' }))],
  'a StatefulSet name of 52 characters': [set('a'.repeat(52))],
  'a StatefulSet name of 58 characters': [set('a'.repeat(58))],
  'a StatefulSet name with a dot': [set('db.main')],
  'a mount without a volume': [web(MOUNT)],
  'an image with a trailing space': [web({ image: 'web ' })],
  'a port name of 16 characters': [web({ ports: [{ name: 'a'.repeat(16), containerPort: 80 }] })],
  'a host port that differs on the host network': [
    web({ ports: [{ containerPort: 80, hostPort: 81 }] }, { hostNetwork: true }),
  ],
  'a request above its limit': [web({ resources: { requests: { cpu: '2' }, limits: { cpu: '1' } } })],
  'a GPU request without a limit': [web({ resources: { requests: { 'example.com/gpu': '1' } } })],
  'a liveness probe that needs two successes': [web({ livenessProbe: { ...PROBE, successThreshold: 2 } })],
  'a probe with two handlers': [web({ readinessProbe: { ...PROBE, tcpSocket: { port: 80 } } })],
  'a variable with two values': [
    web({ env: [{ name: 'A', value: 'a', valueFrom: { fieldRef: { fieldPath: 'metadata.name' } } }] }),
  ],
  'a selector that misses the template': [web({}, {}, { selector: { matchLabels: { app: 'other' } } })],
  'a rollout that cannot move': [
    web({}, {}, { strategy: { rollingUpdate: { maxSurge: 0, maxUnavailable: 0 } } }),
  ],
  'a Recreate with a surge': [
    web({}, {}, { strategy: { type: 'Recreate', rollingUpdate: { maxSurge: 1 } } }),
  ],
  'a version label with a plus': [withMetadata(web(), { labels: { version: '1.0+build' } })],
  'two ports without names': [service({ ports: [{ port: 80 }, { port: 81 }] })],
  'a Service name that starts with a digit': [service({}, '1web')],
  'a node port outside the range': [service({ type: 'NodePort', ports: [{ port: 80, nodePort: 80 }] })],
  'a node port on a ClusterIP Service': [service({ ports: [{ port: 80, nodePort: 30_080 }] })],
  'an Ingress path without a type': [ingress({ path: '/' })],
  'an Ingress host with a port': [ingress({ path: '/', pathType: 'Prefix' }, 'example.com:80')],
  'a budget with both bounds': [
    object('policy/v1', 'PodDisruptionBudget', 'web', { minAvailable: 1, maxUnavailable: 1 }),
  ],
  'a claim without a size': [
    object('v1', 'PersistentVolumeClaim', 'data', { accessModes: ['ReadWriteOnce'] }),
  ],
  'an empty traffic policy': [service({ internalTrafficPolicy: '' })],
  'an empty mount propagation': [
    web(
      { volumeMounts: [{ ...MOUNT.volumeMounts[0], mountPropagation: '' }] },
      { volumes: [{ name: 'data', emptyDir: {} }] },
    ),
  ],
  'an empty fsGroupChangePolicy': [web({}, { securityContext: { fsGroupChangePolicy: '' } })],
  'an empty hostPath type': [web({}, { volumes: [{ name: 'data', hostPath: { path: '/data', type: '' } }] })],
  'an empty pull policy': [web({ imagePullPolicy: '' })],
  'an empty storage class': [
    object('v1', 'PersistentVolumeClaim', 'data', {
      accessModes: ['ReadWriteOnce'],
      storageClassName: '',
      resources: { requests: { storage: '1Gi' } },
    }),
  ],
  'an empty runtime class': [web({}, { runtimeClassName: '' })],
  'an empty Ingress class': [
    object('networking.k8s.io/v1', 'Ingress', 'web', {
      ingressClassName: '',
      defaultBackend: { service: { name: 'web', port: { number: 80 } } },
    }),
  ],
  'an empty path type': [ingress({ path: '/', pathType: '' })],
  'an empty IP family policy': [service({ ipFamilyPolicy: '' })],
  'an empty load balancer class': [service({ type: 'LoadBalancer', loadBalancerClass: '' })],
  'an empty time zone': [cronJob('0 0 * * *', 'web', { timeZone: '' })],
};

export const MISTAKES: Readonly<Record<string, Mistake>> = {
  ...Object.fromEntries(Object.entries(LISTS).map(([name, objects]) => [name, { objects }])),
  'a pod that Pod Security forbids': {
    objects: [web()],
    namespaceLabels: { 'pod-security.kubernetes.io/enforce': 'restricted' },
  },
};
