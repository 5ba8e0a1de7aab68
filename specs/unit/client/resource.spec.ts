// Typed handles, through the public exports. `npm run check` verifies the lines with @ts-expect-error.
import type { V1Deployment } from '@kubernetes/client-node';
import type {
  MutatingWebhookConfiguration,
  ValidatingWebhookConfiguration,
} from 'kubernetes-types/admissionregistration/v1.js';
import type * as extensions from 'kubernetes-types/apiextensions/v1.js';
import type * as apps from 'kubernetes-types/apps/v1.js';
import type * as autoscaling from 'kubernetes-types/autoscaling/v2.js';
import type * as batch from 'kubernetes-types/batch/v1.js';
import type { Lease } from 'kubernetes-types/coordination/v1.js';
import type * as core from 'kubernetes-types/core/v1.js';
import type * as discovery from 'kubernetes-types/discovery/v1.js';
import type * as networking from 'kubernetes-types/networking/v1.js';
import type { Ingress, IngressClass } from 'kubernetes-types/networking/v1.js';
import type * as policy from 'kubernetes-types/policy/v1.js';
import type * as rbac from 'kubernetes-types/rbac/v1.js';
import type * as scheduling from 'kubernetes-types/scheduling/v1.js';
import type * as storage from 'kubernetes-types/storage/v1.js';
import { type Cluster, type Kinds, type Manifest, startCluster } from 'troupe';
import { Order } from '../../../examples/kinds/order.ts';
import { KINDS } from '../../../schemas/built-in-kinds.ts';
import { bookmark, podOf, ScriptedApi } from './scripted-api.ts';

let cluster: Cluster;
beforeEach(async () => {
  cluster = await startCluster({
    time: 'virtual',
    seed: 1,
    definitions: [Order],
    images: { missing: { exists: false } },
  });
});
afterEach(() => cluster.close());

const podSpec = (image: string) => ({ containers: [{ name: 'main', image }] });
const workload = (image: string) => ({
  metadata: { name: 'web' },
  spec: {
    selector: { matchLabels: { app: 'web' } },
    template: { metadata: { labels: { app: 'web' } }, spec: podSpec(image) },
  },
});

test('every built-in kind has a handle, which accepts the type from kubernetes-types', async () => {
  const manifests: { [K in keyof Kinds]: Manifest<Kinds[K]> } = {
    configmaps: {} as core.ConfigMap,
    controllerrevisions: {} as apps.ControllerRevision,
    cronjobs: {} as batch.CronJob,
    customresourcedefinitions: {} as extensions.CustomResourceDefinition,
    daemonsets: {} as apps.DaemonSet,
    deployments: {} as apps.Deployment,
    apiservices: {},
    bulkoperations: {},
    deadletters: {},
    natsbuckets: {},
    natsconsumers: {},
    natsstreams: {},
    flowschemas: {},
    certificatesigningrequests: {},
    runtimeclasses: {},
    servicecidrs: {},
    ipaddresses: {},
    deviceclasses: {},
    resourceclaims: {},
    resourceclaimtemplates: {},
    resourceslices: {},
    prioritylevelconfigurations: {},
    ingressclasses: {} as IngressClass,
    ingresses: {} as Ingress,
    leases: {} as Lease,
    podtemplates: {} as core.PodTemplate,
    replicationcontrollers: {} as core.ReplicationController,
    mutatingwebhookconfigurations: {} as MutatingWebhookConfiguration,
    validatingadmissionpolicies: {},
    validatingadmissionpolicybindings: {},
    validatingwebhookconfigurations: {} as ValidatingWebhookConfiguration,
    endpoints: {} as core.Endpoints,
    endpointslices: {} as discovery.EndpointSlice,
    events: {} as core.Event,
    jobs: {} as batch.Job,
    namespaces: {} as core.Namespace,
    horizontalpodautoscalers: {} as autoscaling.HorizontalPodAutoscaler,
    limitranges: {} as core.LimitRange,
    networkpolicies: {} as networking.NetworkPolicy,
    resourcequotas: {} as core.ResourceQuota,
    nodes: {} as core.Node,
    persistentvolumeclaims: {} as core.PersistentVolumeClaim,
    persistentvolumes: {} as core.PersistentVolume,
    poddisruptionbudgets: {} as policy.PodDisruptionBudget,
    pods: {} as core.Pod,
    priorityclasses: {} as scheduling.PriorityClass,
    roles: {} as rbac.Role,
    clusterroles: {} as rbac.ClusterRole,
    rolebindings: {} as rbac.RoleBinding,
    clusterrolebindings: {} as rbac.ClusterRoleBinding,
    replicasets: {} as apps.ReplicaSet,
    secrets: {} as core.Secret,
    serviceaccounts: {} as core.ServiceAccount,
    services: {} as core.Service,
    statefulsets: {} as apps.StatefulSet,
    storageclasses: {} as storage.StorageClass,
    csidrivers: {} as storage.CSIDriver,
    csinodes: {} as storage.CSINode,
    csistoragecapacities: {} as storage.CSIStorageCapacity,
    volumeattachments: {} as storage.VolumeAttachment,
    volumeattributesclasses: {} as Pick<storage.StorageClass, 'metadata' | 'parameters'> & {
      driverName: string;
    },
    volumesnapshotclasses: {},
    volumesnapshotcontents: {},
    volumesnapshots: {},
  };
  expect(Object.keys(manifests).sort()).toEqual(KINDS.map(({ plural }) => plural).sort());
  for (const { plural, kind } of KINDS)
    expect((await cluster.resource(plural).list()).kind).toBe(`${kind}List`);
});

test('the compiler and the cluster both reject misspelt fields and wrong types', async () => {
  const pods = cluster.resource('pods');
  const metadata = { name: 'web' };
  await pods.create({ metadata, spec: podSpec('web') });
  // @ts-expect-error a misspelt field
  await expect(pods.apply({ metadata, spec: { ...podSpec('web'), contaners: 3 } })).rejects.toThrow(
    'contaners',
  );
  // @ts-expect-error a misspelt field
  await expect(pods.patch('web', { metadata: { lables: { a: 'b' } } })).rejects.toThrow('lables');
  // @ts-expect-error a wrong type
  await expect(pods.apply({ metadata, spec: { containers: 3 } })).rejects.toThrow('spec.containers');
  // @ts-expect-error a misspelt top-level field
  await expect(cluster.resource('configmaps').create({ metadata, dta: {} })).rejects.toThrow('dta');
  // @ts-expect-error a kind without replicas
  await expect(cluster.resource('nodes').ref('n1').scale(2)).rejects.toThrow(/scale/);
  await expect(pods.create({ kind: 'Secret', metadata })).rejects.toThrow(
    'expected v1 Pod, but the object is v1 Secret',
  );
  await expect(cluster.resource('pdos').ref('web').untilGone()).rejects.toThrow('resource type "pdos"');
});

test('the untyped methods accept kubernetes-types and generateName', async () => {
  const deployment: apps.Deployment = { apiVersion: 'apps/v1', kind: 'Deployment', ...workload('web') };
  expect(await cluster.apply([deployment])).toMatchObject([{ result: 'created' }]);
  const created = await cluster.create({
    apiVersion: 'v1',
    kind: 'ConfigMap',
    metadata: { generateName: 'a-' },
    data: {},
  });
  expect(created.metadata.name).toMatch(/^a-\w{5}$/);
});

test('a handle with a namespace reads, writes and watches in that namespace', async () => {
  await cluster.resource('namespaces').create({ metadata: { name: 'shop' } });
  await cluster.resource('configmaps').create({ metadata: { name: 'elsewhere' } });
  const maps = cluster.resource('configmaps', { namespace: 'shop' });
  const { name } = (await maps.create({ metadata: { generateName: 'a-' }, data: { a: '1' } })).metadata;
  expect((await maps.list()).items.map(({ metadata }) => metadata.name)).toEqual([name]);
  const watches = [maps.watch(), maps.ref(name).watch()].map((watch) => watch[Symbol.asyncIterator]());
  const expectChange = async (type: string, data: object): Promise<void> => {
    for (const watch of watches) {
      const { value } = await watch.next();
      expect([value.type, value.object.data]).toEqual([type, data]);
    }
  };
  await expectChange('ADDED', { a: '1' });
  await maps.patch(name, { data: { a: null, b: '2' } });
  await expectChange('MODIFIED', { b: '2' });
  await maps.replace({ ...(await maps.get(name)), data: { c: '3' } });
  await expectChange('MODIFIED', { c: '3' });
  await maps.delete(name);
  await expectChange('DELETED', { c: '3' });
  for (const watch of watches) await watch.return?.();
});

test.each(['deployments', 'statefulsets', 'daemonsets'] as const)(
  '%s roll out, roll back and restart',
  async (kind) => {
    const resource = cluster.resource(kind);
    const { rollout } = resource.ref('web');
    const settledPods = async (): Promise<Kinds['pods'][]> => {
      await rollout.untilComplete();
      return (await cluster.resource('pods').list()).items.filter(
        ({ metadata }) => !metadata.deletionTimestamp,
      );
    };
    for (const image of ['web:1', 'web:2']) {
      await resource.apply(workload(image));
      expect(await settledPods()).toMatchObject([{ spec: podSpec(image) }]);
    }
    expect(await rollout.history()).toMatchObject(
      [1, 2].map((revision) => ({ revision, template: { spec: podSpec(`web:${revision}`) } })),
    );
    await expect(rollout.undo(9)).rejects.toMatchObject({ code: 'INVALID' });
    await rollout.undo();
    const before = await settledPods();
    expect(before).toMatchObject([{ spec: podSpec('web:1') }]);
    await rollout.restart();
    expect((await settledPods())[0]!.metadata.uid).not.toBe(before[0]!.metadata.uid);
  },
);

test('a Deployment that was stored with an unknown field can be rolled back and restarted', async () => {
  const deployments = cluster.resource('deployments');
  const { rollout } = deployments.ref('web');
  for (const image of ['web:1', 'web:2']) {
    const { spec, ...rest } = workload(image);
    await deployments.apply({ ...rest, spec: { ...spec, unknown: 1 } } as any, { fieldValidation: 'Ignore' });
    await rollout.untilComplete();
  }
  expect((await rollout.undo()).spec).toMatchObject({ unknown: 1, template: { spec: podSpec('web:1') } });
  expect((await rollout.restart()).metadata.generation).toBe(4);
});

test('a Deployment scales, pauses and resumes', async () => {
  await cluster.resource('deployments').create(workload('web') as V1Deployment);
  const web = cluster.resource('deployments').ref('web');
  await web.rollout.pause();
  await expect(web.rollout.restart()).rejects.toThrow('deployment "web" is paused');
  await web.rollout.resume();
  await web.scale(3);
  expect((await web.rollout.untilComplete()).status?.availableReplicas).toBe(3);
});

test.each(['Namespaced', 'Cluster'])(
  "a custom resource with scope %s takes the caller's type",
  async (scope) => {
    interface Widget {
      spec: { size: number };
    }
    const name = 'widgets.example.dev';
    const widgets = cluster.resource<Widget>(name);
    const definitions = cluster.resource('customresourcedefinitions');
    const schema = {
      openAPIV3Schema: {
        type: 'object',
        properties: { spec: { type: 'object', properties: { size: { type: 'integer' } } } },
      },
    };
    const subresources = { scale: { specReplicasPath: '.spec.size', statusReplicasPath: '.status.size' } };
    const versions = [{ name: 'v1', served: true, storage: true, schema, subresources }];
    await definitions.create({
      metadata: { name },
      spec: { group: 'example.dev', scope, names: { plural: 'widgets', kind: 'Widget' }, versions },
    });
    await definitions
      .ref(name)
      .until(({ status }) => status?.conditions?.some(({ type }) => type === 'Established') === true);
    await widgets.create({ metadata: { name: 'a' }, spec: { size: 1 } });
    // @ts-expect-error a wrong type
    await expect(widgets.patch('a', { spec: { size: 'big' } })).rejects.toThrow('spec.size');
    const grown = widgets.ref('a').until(({ spec }) => spec.size > 1);
    await widgets.ref('a').scale(4);
    expect((await grown).spec.size).toBe(4);
    await widgets.delete('a');
    await widgets.ref('a').untilGone();
    expect((await widgets.list()).items).toEqual([]);
  },
);

test('a kind from defineKind infers its types', async () => {
  const orders = cluster.resource(Order);
  await orders.create({ metadata: { name: 'a' }, spec: { cents: 5, payWithinSeconds: 600 } });
  // @ts-expect-error a wrong type
  await expect(orders.patch('a', { spec: { cents: '5' } })).rejects.toThrow('spec.cents');
  await orders.ref('a').send({ type: 'cancel' });
  expect((await orders.list()).items.map(({ spec, status }) => [spec.cents, status?.phase])).toEqual([
    [5, 'cancelled'],
  ]);
});

test("a timeout shows the status, the Events and the pods' warnings", async () => {
  await cluster.resource('pods').create({ metadata: { name: 'unrelated' }, spec: podSpec('missing') });
  await cluster.resource('deployments').create(workload('missing'));
  const web = cluster.resource('deployments').ref('web');
  const { message } = await web.rollout.untilComplete({ withinMs: 5_000 }).catch((error) => error);
  expect(message).toMatch(/^timed out after 5000 ms: deployment default.web: expected a complete rollout; /);
  expect(message).toMatch(
    /"unavailableReplicas":1.*Available=False \(MinimumReplicasUnavailable\).*\nEvents:\n/,
  );
  expect(message).toMatch(/Normal ScalingReplicaSet deployment\/web: /);
  expect(message).toMatch(/Warning Failed pod\/web-.*"missing"/);
  expect(message).not.toContain('unrelated');
  const deadline = new AbortController();
  cluster.clock.after(1_000, () => deadline.abort(new DOMException('expired', 'TimeoutError')));
  await expect(web.untilGone({ signal: deadline.signal })).rejects.toThrow(/aborted.*\nEvents:/);
  await expect(web.rollout.untilComplete({ withinMs: 700_000 })).rejects.toThrow(
    'exceeded its progress deadline',
  );
});

test('an aborted wait has the reason as its cause', async () => {
  const controller = new AbortController();
  const waiting = cluster.resource('nodes').ref('n1').untilGone({ signal: controller.signal });
  controller.abort('shutdown');
  await expect(waiting).rejects.toMatchObject({
    cause: 'shutdown',
    message: expect.stringMatching(/^the wait was aborted: node n1: /),
  });
});

test('a wait ends on time when discovery or Events get no response', async () => {
  const rig = new ScriptedApi();
  rig.script = ({ event }) => {
    if (rig.requests.length > 1) return;
    event('ADDED', podOf('web', 3));
    event('BOOKMARK', bookmark(3));
  };
  const wait = (kind: string) =>
    rig.clock.until(rig.client.resource(kind).ref('web').untilGone({ withinMs: 100 }));
  await expect(wait('pods')).rejects.toThrow('Events:\n  (incomplete: no response from the cluster)');
  await expect(wait('widgets')).rejects.toThrow('timed out after 100 ms');
  expect(rig.clock.monotonic()).toBe(1_200);
});
