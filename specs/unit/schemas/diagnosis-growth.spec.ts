// A diagnosis reads each object a fixed number of times, however many others it examines.
import { withDiagnosis } from '../../../dashboard/model/diagnosis.ts';
import { applicationOf } from '../../../lab/check/application.ts';
import { diagnose, indexObjects } from '../../../schemas/diagnosis/diagnose.ts';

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
