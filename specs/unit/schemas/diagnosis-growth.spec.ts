// A diagnosis reads each object a fixed number of times, however many others it examines.
import { withDiagnosis } from '../../../dashboard/model/diagnosis.ts';
import { applicationOf } from '../../../lab/check/application.ts';
import { diagnose, indexObjects } from '../../../schemas/diagnosis/diagnose.ts';
import { LOCAL_PATH, PROVISIONED_BY } from '../../../schemas/volume/local-path.ts';

const range = (count: number) => [...Array(count).keys()];

/** A Deployment with its ReplicaSet, Service, Ingress, pods and Events. */
function service(name: string, replicas: number, isReady: boolean): any[] {
  const labels = { instance: 'shop', name };
  const object = (apiVersion: string, kind: string, suffix: unknown, rest: object, owner?: string) => {
    const ownerReferences = owner && [{ uid: `${owner} ${name}` }];
    const metadata = { namespace: 'default', name: `${name}${suffix}`, uid: `${kind} ${name}${suffix}` };
    return { apiVersion, kind, metadata: { ...metadata, labels, ownerReferences }, ...rest };
  };
  const containers = [{ name: 'main', image: 'app', ports: [{ containerPort: 80 }] }];
  const spec = { replicas, template: { metadata: { labels }, spec: { containers } } };
  const counts = { spec, status: { updatedReplicas: replicas, readyReplicas: isReady ? replicas : 0 } };
  const status = { phase: 'Pending', conditions: [{ type: 'Ready', status: isReady ? 'True' : 'False' }] };
  const defaultBackend = { service: { name, port: { number: 80 } } };
  return [
    object('apps/v1', 'Deployment', '', counts),
    object('apps/v1', 'ReplicaSet', '', counts, 'Deployment'),
    object('v1', 'Service', '', { spec: { selector: labels, ports: [{ port: 80 }] } }),
    object('networking.k8s.io/v1', 'Ingress', '', { spec: { defaultBackend } }),
    ...range(replicas).flatMap((index) => [
      object('v1', 'Pod', index, { spec: { nodeName: 'n1', containers }, status }, 'ReplicaSet'),
      object('v1', 'Event', index, { reason: 'Scheduled', involvedObject: { uid: `Pod ${name}${index}` } }),
    ]),
  ];
}

/** The fields that `work` reads, for each object. */
function readsOfEach(objects: any[], work: (counted: any[]) => void): number {
  let reads = 0;
  const get = (target: object, field: PropertyKey) => {
    reads += 1;
    return Reflect.get(target, field);
  };
  work(objects.map((object) => new Proxy(object, { get })));
  return reads / objects.length;
}

test('the cause of a Deployment whose pods all wait', () => {
  const reads = (replicas: number) =>
    readsOfEach(service('web', replicas, false), (all) =>
      expect(diagnose(all[0], indexObjects(all))).toHaveLength(3),
    );
  expect(reads(200)).toBeLessThan(1.2 * reads(20));
});

test.each([true, false])('the causes of all workloads, Services and Ingresses, if ready is %s', (isReady) => {
  const reads = (count: number) =>
    readsOfEach(
      range(count).flatMap((index) => service(`s${index}x`, 5, isReady)),
      (all) => {
        const objects = indexObjects(all);
        const tops = all.filter(({ kind }) => /Deployment|Service|Ingress/.test(kind));
        expect(tops.filter((one) => diagnose(one, objects).length > 0)).toHaveLength(isReady ? 0 : 3 * count);
      },
    );
  expect(reads(100)).toBeLessThan(1.2 * reads(10));
});

const troubled = (name: string): any[] => {
  const object = (apiVersion: string, kind: string, rest: object, more = {}) => ({
    apiVersion,
    kind,
    metadata: { namespace: 'default', name, uid: `${kind} ${name}`, ...more },
    ...rest,
  });
  const containers = [{ name: 'main' }];
  const state = { terminated: { exitCode: 1 } };
  const owner = { apiVersion: 'batch/v1', kind: 'Job', name: 'all', uid: 'all', controller: true };
  const unscheduled = { type: 'PodScheduled', status: 'False', reason: 'Unschedulable' };
  return [
    ...service(name, 1, true),
    object('v1', 'Service', { spec: { selector: { typo: name } } }, { name: `${name}-typo` }),
    object(
      'v1',
      'Pod',
      { spec: { containers }, status: { conditions: [unscheduled] } },
      { name: `${name}-large` },
    ),
    object(
      'v1',
      'Pod',
      {
        spec: { nodeName: 'n1', containers },
        status: { phase: 'Failed', containerStatuses: [{ name: 'main', state }] },
      },
      { ownerReferences: [owner] },
    ),
    object('autoscaling/v2', 'HorizontalPodAutoscaler', {
      spec: { scaleTargetRef: { kind: 'Deployment', name } },
    }),
    object('jetstream.troupe.dev/v1', 'NatsConsumer', { spec: { stream_name: name } }),
    object('networking.k8s.io/v1', 'NetworkPolicy', {
      spec: { policyTypes: ['Ingress'], podSelector: { matchLabels: { name } } },
    }),
  ];
};

test('the health of every object on the map', () => {
  const job = {
    apiVersion: 'batch/v1',
    kind: 'Job',
    metadata: { namespace: 'default', name: 'all', uid: 'all' },
  };
  const reads = (count: number) =>
    readsOfEach([job, ...range(count).flatMap((index) => troubled(`s${index}x`))], (all) => {
      const objects = indexObjects(all, undefined, 0);
      const causes = all.map((one) => withDiagnosis({ key: '' } as never, one, objects).cause);
      for (const cause of [
        'SelectorMatchesNoPod',
        'Unschedulable',
        'ContainerExited',
        'BlockedByNetworkPolicy',
      ])
        expect(causes.filter((one) => one === cause).length).toBeGreaterThanOrEqual(count);
    });
  expect(reads(100)).toBeLessThan(1.2 * reads(10));
});

const named = (apiVersion: string, kind: string, name: string, rest: object, more = {}) => ({
  apiVersion,
  kind,
  metadata: { namespace: 'default', name, uid: `${kind} ${name}`, ...more },
  ...rest,
});
const holding = (type: string, status: string, reason?: string) => ({
  status: { conditions: [{ type, status, reason }] },
});
const podOf = (name: string, status: object, more = {}) =>
  named('v1', 'Pod', name, { spec: { containers: [{ name: 'main' }] }, ...status }, more);
const streamOf = (name: string) =>
  named('jetstream.troupe.dev/v1', 'NatsStream', name, { spec: { subjects: [`shop.${name}.>`] } });

/** By root cause, a group of objects of which the first has it. */
const GROUPS: Record<string, (name: string) => any[]> = {
  VolumeLost(name) {
    const matchExpressions = [{ key: 'kubernetes.io/hostname', values: [name] }];
    const nodeAffinity = { required: { nodeSelectorTerms: [{ matchExpressions }] } };
    const volume = { spec: { local: { path: `/${name}` }, nodeAffinity } };
    const annotations = { [PROVISIONED_BY]: LOCAL_PATH };
    const event = { message: `path "/${name}" does not exist`, involvedObject: { uid: `Pod ${name}` } };
    return [
      named('v1', 'PersistentVolumeClaim', name, { spec: { volumeName: name }, status: { phase: 'Bound' } }),
      named('v1', 'PersistentVolume', name, volume, { namespace: undefined, annotations }),
      named('v1', 'Node', name, holding('Ready', 'True'), { namespace: undefined }),
      podOf(name, {}),
      named('v1', 'Event', name, event),
    ];
  },
  StreamNotFound(name) {
    const consumer = { spec: { stream_name: 'none' }, ...holding('Ready', 'False', 'StreamNotFound') };
    return [named('jetstream.troupe.dev/v1', 'NatsConsumer', name, consumer), streamOf(name)];
  },
  RequestsFailing(name) {
    const counts = { replies: 0, errors: 0, unanswered: 9 };
    const silent = { subject: `shop.get.${name}`, queue: 'q', ...counts, unansweredInRow: 9, recent: counts };
    const nats = { subscriptions: [silent], consumers: [], refusals: [] };
    return [
      podOf(name, holding('Ready', 'True')),
      named('metrics.k8s.io/v1beta1', 'PodMetrics', name, { nats }),
      named('v1', 'Namespace', /^(a|s0x)$/.test(name) ? 'default' : name, {}, { namespace: undefined }),
      streamOf(name),
    ];
  },
  Preempted: (name) => [
    podOf(`web-${name}`, holding('PodScheduled', 'False', 'Unschedulable'), { generateName: 'web-' }),
    named('v1', 'Event', name, { reason: 'Preempted', involvedObject: { name: `web-old${name}` } }),
  ],
};

test.each(Object.keys(GROUPS))('many objects with the cause %s', (reason) => {
  const reads = (count: number) =>
    readsOfEach(
      range(count).flatMap((index) => GROUPS[reason]!(`s${index}x`)),
      (all) => {
        const objects = indexObjects(all);
        const first = all.filter((_, index) => index % (all.length / count) === 0);
        expect(first.map((one) => diagnose(one, objects).at(-1)?.reason)).toEqual(Array(count).fill(reason));
      },
    );
  expect(reads(100)).toBeLessThan(1.2 * reads(10));
});

test.each([
  ['shop.a.new', false],
  ['shop.*.new', false],
  ['>', false],
  ['shop.a', true],
  ['shop.b.new', true],
])('a silent subscriber of %s, beside a stream of shop.a.>, fails: %s', (subject, fails) => {
  const all = GROUPS.RequestsFailing!('a');
  all[1].nats.subscriptions[0].subject = subject;
  expect(diagnose(all[0], indexObjects(all))).toHaveLength(fails ? 1 : 0);
});

test('the workloads of an application that `sim check` reads', () => {
  const reads = (count: number) =>
    readsOfEach(
      range(count).flatMap((index) => service(`s${index}x`, 1, true)),
      (all) => expect(applicationOf(all).workloads.map(({ services }) => services.length)).toContain(1),
    );
  expect(reads(100)).toBeLessThan(1.2 * reads(10));
});

test('a Service without a selector belongs to no workload of such an application', () => {
  const all = service('web', 1, true);
  const external = { ...all[2], metadata: { namespace: 'default', name: 'database' }, spec: {} };
  expect(applicationOf([...all, external]).workloads[0]!.services).toEqual([all[2]]);
});
