// Looks for responses without a field that kube-apiserver's OpenAPI document requires. Generated clients, such as
// Python's, cannot decode them.
import type { Api } from '../../../bench/versus/api.ts';
import { app, budget, MOUNTED, object, PROBED, template, workload } from '../../sim/support/apps.ts';
import { until } from '../real-cluster.ts';
import { accepts } from './field-selectors.ts';
import { WIDGET_DEFINITION } from './manifests.ts';
import { listableResources, read, type Schemas } from './resources.ts';

const struct = (required: string, properties: object = {}) => ({ required: required.split(' '), properties });
const usage = { containers: { items: struct('name usage') } };
/** These types are missing in the document, so their fields are those without `omitempty` in Go. */
const UNPUBLISHED: Readonly<Record<string, object>> = {
  Table: struct('columnDefinitions rows', {
    columnDefinitions: { items: struct('name type format description priority') },
    rows: { items: struct('cells') },
  }),
  PodMetricsList: struct('items', { items: { items: struct('timestamp window containers', usage) } }),
  NodeMetricsList: struct('items', { items: { items: struct('timestamp window usage') } }),
};

export class RequiredFields {
  /** Paths such as `Pod.status.conditions[].type`. */
  readonly missing = new Set<string>();
  /** The kinds of the checked objects. */
  readonly kinds = new Set<string>();
  readonly #schemas: Schemas;

  constructor(schemas: Schemas) {
    this.#schemas = schemas;
  }

  check(value: any, schema = this.#schemas.of(value) ?? UNPUBLISHED[value.kind]): void {
    if (!schema) return;
    this.kinds.add(value.kind);
    this.#visit(value, schema, value.kind);
  }

  #visit(value: any, reference: any, path: string): void {
    const schema = this.#schemas.resolve(reference);
    if (!schema || typeof value !== 'object' || value === null) return;
    for (const field of schema.required ?? []) if (value[field] == null) this.missing.add(`${path}.${field}`);
    for (const [key, inner] of Object.entries(value)) {
      if (Array.isArray(value)) this.#visit(inner, schema.items, `${path}[]`);
      else this.#visit(inner, schema.properties?.[key] ?? schema.additionalProperties, `${path}.${key}`);
    }
  }
}

export const IMAGES = {
  done: { run: { exitAfterMs: 10 } },
  crash: { run: { exitAfterMs: 10, exitCode: 1 } },
};

const once = (image: string) => ({
  backoffLimit: 0,
  template: template(image, {}, { restartPolicy: 'Never' }),
});
const claim = { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Gi' } } };
const pod = (name: string, container: object, spec?: object) => ({
  ...object('v1', 'Pod', name, {}),
  spec: (template(name, container, spec) as any).spec,
});
const bare = (apiVersion: string, kind: string, name: string, fields: object = {}) => ({
  apiVersion,
  kind,
  metadata: { name },
  ...fields,
});
const balancer = { type: 'LoadBalancer', selector: { app: 'web' }, ports: [{ port: 80 }] };
const target = (name: string) => ({ apiVersion: 'apps/v1', kind: 'Deployment', name });
const version = WIDGET_DEFINITION.spec.versions[0]!;
const rule = { apiGroups: ['none.example'], apiVersions: ['v1'], operations: ['CREATE'], resources: ['a'] };

/** Objects whose status or dependents Troupe writes, when they succeed and when they fail. */
const OBJECTS: readonly any[] = [
  ...app('web', 2, { ...PROBED, resources: { requests: { cpu: '10m' } } }),
  ...app('none', 0),
  workload('DaemonSet', 'daemon', {}),
  workload('DaemonSet', 'nowhere', {}, {}, { nodeSelector: { no: 'node' } }),
  workload(
    'StatefulSet',
    'db',
    { volumeClaimTemplates: [{ metadata: { name: 'data' }, spec: claim }] },
    MOUNTED,
  ),
  workload('StatefulSet', 'empty', { replicas: 0 }),
  workload('ReplicaSet', 'refused', {}, {}, { priorityClassName: 'absent' }),
  object('v1', 'ReplicationController', 'old', { selector: { app: 'old' }, template: template('old') }),
  object('batch/v1', 'Job', 'done', once('done')),
  object('batch/v1', 'Job', 'crash', once('crash')),
  object('batch/v1', 'Job', 'suspended', { ...once('done'), suspend: true }),
  object('batch/v1', 'CronJob', 'cron', { schedule: '* * * * *', jobTemplate: { spec: once('done') } }),
  pod('crash', { image: 'crash' }, { initContainers: [{ name: 'init', image: 'done' }] }),
  pod('large', { resources: { requests: { cpu: '1000' } } }),
  pod('unconfigured', { envFrom: [{ configMapRef: { name: 'absent' } }] }),
  budget('web', { minAvailable: 1 }),
  budget('none', { maxUnavailable: 1 }),
  object('autoscaling/v2', 'HorizontalPodAutoscaler', 'web', {
    scaleTargetRef: target('web'),
    maxReplicas: 3,
  }),
  object('autoscaling/v2', 'HorizontalPodAutoscaler', 'lost', {
    scaleTargetRef: target('no'),
    maxReplicas: 3,
  }),
  object('v1', 'Service', 'balancer', balancer),
  object('v1', 'Service', 'refused', { ...balancer, loadBalancerIP: '198.51.100.1' }),
  object('v1', 'PersistentVolumeClaim', 'pending', { ...claim, storageClassName: 'absent' }),
  object('v1', 'ResourceQuota', 'quota', { hard: { pods: '100' } }),
  object('v1', 'LimitRange', 'range', { limits: [] }),
  bare('v1', 'Node', 'unmanaged'),
  bare('v1', 'Namespace', 'deleted'),
  bare('scheduling.k8s.io/v1', 'PriorityClass', 'zero', { value: 0 }),
  object('networking.k8s.io/v1', 'ServiceCIDR', 'other', { cidrs: ['192.0.2.0/24'] }),
  object('apiregistration.k8s.io/v1', 'APIService', 'v1.absent.example', {
    group: 'absent.example',
    version: 'v1',
    service: { namespace: 'default', name: 'absent' },
    groupPriorityMinimum: 1,
    versionPriority: 1,
  }),
  object('admissionregistration.k8s.io/v1', 'ValidatingAdmissionPolicy', 'policy', {
    matchConstraints: { resourceRules: [rule] },
    validations: [{ expression: 'true' }],
  }),
  // These leave out required fields that Kubernetes fills in.
  {
    ...WIDGET_DEFINITION,
    spec: { ...WIDGET_DEFINITION.spec, versions: [version, { name: 'v0', schema: version.schema }] },
  },
  bare('rbac.authorization.k8s.io/v1', 'RoleBinding', 'view', {
    roleRef: { kind: 'ClusterRole', name: 'view' },
  }),
  bare('storage.k8s.io/v1', 'CSIDriver', 'csi.example'),
  object('storage.k8s.io/v1', 'VolumeAttachment', 'attachment', {
    attacher: 'csi.example',
    nodeName: 'n1',
    source: { persistentVolumeName: 'absent' },
  }),
  object('batch/v1', 'Job', 'policy', {
    ...once('done'),
    podFailurePolicy: { rules: [{ action: 'Ignore', onPodConditions: [{ type: 'DisruptionTarget' }] }] },
  }),
];

/** A text that each response contains once the cluster has acted on `OBJECTS`. */
const SETTLED = {
  '/apis/apps/v1/deployments': '"availableReplicas":2',
  '/apis/apps/v1/statefulsets': '"readyReplicas":1',
  '/apis/apps/v1/replicasets': 'ReplicaFailure',
  '/apis/batch/v1/namespaces/default/jobs/done': '"type":"Complete"',
  '/apis/batch/v1/namespaces/default/jobs/crash': '"type":"Failed"',
  '/apis/autoscaling/v2/namespaces/default/horizontalpodautoscalers/web': 'ScalingActive',
  '/apis/autoscaling/v2/namespaces/default/horizontalpodautoscalers/lost': 'AbleToScale',
  '/api/v1/namespaces/default/pods/crash': 'CrashLoopBackOff',
  '/apis/metrics.k8s.io/v1beta1/pods': '"usage"',
};
const TABLE = 'application/json;as=Table;v=v1;g=meta.k8s.io';

/** Checks each revision of each object while a cluster runs `OBJECTS`, and then each other response. */
export async function checkResponses(api: Api, document: any, fields: RequiredFields) {
  const resources = await listableResources(api);
  const check = async (method: string, path: string, body?: object) =>
    fields.check(JSON.parse(String(await api.send(method, path, body))));
  const watches: Disposable[] = [];
  for (const { path, verbs } of resources)
    if (verbs.includes('watch')) watches.push(await api.watch(path, (_, item) => fields.check(item)));
  for (const one of OBJECTS) {
    const { path, namespaced } = resources.find(
      (it) => it.kind === one.kind && it.apiVersion === one.apiVersion,
    )!;
    await check('POST', namespaced ? path.replace(/[^/]+$/, 'namespaces/default/$&') : path, one);
  }
  for (const [path, text] of Object.entries(SETTLED))
    await until(
      `${path} has ${text}`,
      async () => String(await api.send('GET', path)).includes(text) || undefined,
    );
  await check('DELETE', '/api/v1/namespaces/deleted');
  await check('GET', '/apis/apps/v1/namespaces/default/deployments/none/scale');
  await check('POST', '/api/v1/namespaces/default/serviceaccounts/default/token', { spec: {} });
  const access = { resourceAttributes: { verb: 'get', resource: 'pods' } };
  for (const [path, spec] of Object.entries({
    'authentication.k8s.io/v1/tokenreviews': { token: 'none' },
    'authentication.k8s.io/v1/selfsubjectreviews': undefined,
    'authorization.k8s.io/v1/subjectaccessreviews': { ...access, user: 'nobody' },
    'authorization.k8s.io/v1/selfsubjectaccessreviews': access,
    'authorization.k8s.io/v1/selfsubjectrulesreviews': { namespace: 'default' },
  }))
    await check('POST', `/apis/${path}`, { spec });
  await until(
    'the namespace is removed',
    async () => !(await accepts(api, '/api/v1/namespaces/deleted')) || undefined,
  );
  for (const watch of watches) watch[Symbol.dispose]();

  for (const { path } of resources) {
    const list = await read(api, path);
    if (UNPUBLISHED[list.kind]) fields.check(list);
    else for (const one of [{ ...list, items: list.items && [] }, ...list.items]) fields.check(one);
    const table = await api.exchange('GET', path, 'json', undefined, { accept: TABLE });
    fields.check(JSON.parse(Buffer.concat(await table.toArray()).toString()));
  }
  // The paths of discovery and of the version end with a slash.
  for (const [path, { get }] of Object.entries<any>(document.paths)) {
    const schema = path.endsWith('/') && get?.responses[200]?.schema;
    if (schema?.$ref) fields.check({ kind: path, ...(await read(api, path)) }, schema);
  }
}
