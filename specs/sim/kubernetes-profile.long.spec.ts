// What the Kubernetes profile changes, and the steps that wait for the cluster.
import { replay, type SimResult } from '../../lab/index.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { app, budget, CLAIM, DISK, MOUNTED, object, PROBED, service, workload } from './support/apps.ts';
import { runOnKubernetes } from './support/scenarios.ts';

const ROLL_OUT = [
  { type: 'rollout', object: 'deployment/web' },
  { type: 'settle', timeout: '1m' },
] as const;
const VOLUMES = { volumes: [{ name: 'data', persistentVolumeClaim: { claimName: 'data' } }] };
const CLOUD_DISK = { ...DISK, provisioner: 'disks.example.com', parameters: { type: 'fast' } };

const messagesOf = ({ snapshot }: SimResult): string =>
  snapshot!.events.map((event) => (event as KubeObject & { message: string }).message).join('\n');

function withDisk(strategy: string, accessMode = 'ReadWriteOnce'): KubeObject[] {
  return [
    CLOUD_DISK,
    object('v1', 'PersistentVolumeClaim', 'data', { ...CLAIM, accessModes: [accessMode] }),
    service('web'),
    workload('Deployment', 'web', { strategy: { type: strategy } }, MOUNTED, VOLUMES),
  ];
}

test('a rollout fails requests while the proxies lag, but none with the drain handshake', async () => {
  const failedWith = async (cluster: object) => {
    const spec = { cluster, clients: [{ service: 'web', rate: 100 }], steps: ROLL_OUT };
    return (await runOnKubernetes(app('web', 1, PROBED), spec)).services[0]!.failedRequests;
  };
  expect(await failedWith({})).toBeCloseTo(100, -1);
  expect(await failedWith({ proxyDelay: '3s' })).toBeCloseTo(300, -1);
  expect(await failedWith({ profile: 'troupe' })).toBe(0);
});

test('a dead node gets its share of the requests for 40 to 55 s, and its pod moves 5 minutes later', async () => {
  const steps = [{ type: 'node-kill', target: { kind: 'Pod' }, duration: '7m' }] as const;
  const { services, timeline } = await runOnKubernetes(app('web', 2), { steps });
  const { failures, unavailableMs } = services[0]!;
  expect(unavailableMs).toBe(0);
  expect(failures.unreachable / 5).toBeGreaterThan(40);
  expect(failures.unreachable / 5).toBeLessThan(57);
  const movedAtMs = timeline.pods[2]!.spans[0]!.startMs;
  expect(movedAtMs).toBeGreaterThan(340_000);
  expect(movedAtMs).toBeLessThan(366_000);
});

describe('network disks', () => {
  const cluster = { nodes: 2, zones: 1 };

  test('a surge pod on another node waits with a Multi-Attach error, and the run replays', async () => {
    const result = await runOnKubernetes(withDisk('RollingUpdate'), { cluster, steps: ROLL_OUT });
    expect(result.violation).toMatchObject({ id: 'spec.steps[1]', subject: 'Deployment default/web' });
    expect(messagesOf(result)).toContain('Multi-Attach error');
    expect((await replay(result.replay!)).traceHash).toBe(result.traceHash);
  });

  test('a claim for several nodes is a file share', async () => {
    const result = await runOnKubernetes(withDisk('RollingUpdate', 'ReadWriteMany'), {
      cluster,
      steps: ROLL_OUT,
    });
    expect(result.explanation).toEqual([]);
  });

  test('moving a disk takes the time to detach and attach it', async () => {
    const { services } = await runOnKubernetes(withDisk('Recreate'), { cluster, steps: ROLL_OUT });
    expect(services[0]!.longestGapMs).toBeGreaterThan(20_000);
    expect(services[0]!.longestGapMs).toBeLessThan(30_000);
  });

  test('block devices, inline CSI volumes and NFS volumes are mounted', async () => {
    const volumes = [
      ...VOLUMES.volumes,
      { name: 'keys', csi: { driver: 'keys.example.com' } },
      { name: 'share', nfs: { server: 'files.example.com', path: '/' } },
    ];
    const container = {
      volumeDevices: [{ name: 'data', devicePath: '/dev/data' }],
      volumeMounts: ['keys', 'share'].map((name) => ({ name, mountPath: `/${name}` })),
    };
    const claim = object('v1', 'PersistentVolumeClaim', 'data', { ...CLAIM, volumeMode: 'Block' });
    const objects = [CLOUD_DISK, claim, workload('Deployment', 'web', {}, container, { volumes })];
    expect((await runOnKubernetes(objects, { cluster })).explanation).toEqual([]);
  });

  test('a disk cannot leave its zone', async () => {
    const steps = [{ type: 'node-drain', target: { kind: 'Pod' }, duration: '30s' }] as const;
    expect(messagesOf(await runOnKubernetes(withDisk('Recreate'), { steps }))).toContain(
      'volume node affinity conflict',
    );
  });
});

test('a StatefulSet does not recover from a broken image by a rollback, unlike on Troupe', async () => {
  const objects = [workload('StatefulSet', 'db', { replicas: 2, serviceName: 'db' })];
  const steps = [
    { type: 'rollout', object: 'statefulset/db', image: 'broken' },
    { type: 'rollout', object: 'statefulset/db', image: 'db', at: '10s' },
    { type: 'settle', timeout: '1m' },
  ] as const;
  const spec = { images: [{ image: 'broken', pullTime: '1h' }], steps };
  expect((await runOnKubernetes(objects, spec)).violation?.message).toContain('Pod default/db-1 is Pending');
  expect((await runOnKubernetes(objects, { ...spec, cluster: { profile: 'troupe' } })).explanation).toEqual(
    [],
  );
});

test('node-upgrade drains every node in turn, and waits for the budget', async () => {
  const spec = {
    images: [{ image: 'web', startTime: '20s' }],
    steps: [{ type: 'node-upgrade', upgradeTime: '1s' }],
  } as const;
  const careful = await runOnKubernetes(
    [...app('web', 2, PROBED), budget('web', { maxUnavailable: 1 })],
    spec,
  );
  expect(careful.steps[0]!.hitCounts).toEqual({ n1: 1, n2: 1, n3: 1 });
  expect(careful.services[0]!.unavailableMs).toBe(0);
  expect((await runOnKubernetes(app('web', 2, PROBED), spec)).services[0]!.unavailableMs).toBeGreaterThan(
    10_000,
  );
});

test('cluster-full blocks a rollout, unless the pods can preempt the other work', async () => {
  const objects = app('web', 1, { resources: { requests: { cpu: '100m' } } });
  const runWith = (priority: number) =>
    runOnKubernetes(objects, {
      faults: [{ type: 'cluster-full', priority, at: '0s', duration: '70s' }],
      steps: [{ type: 'wait', duration: '2s' }, ...ROLL_OUT],
    });
  expect((await runWith(0)).violation?.message).toContain('Insufficient cpu');
  expect((await runWith(-1)).explanation).toEqual([]);
});

test.each([
  [
    { steps: [{ type: 'zone-outage', zone: 'west' }] },
    'spec.steps[0].zone: the cluster has only the zones zone-a, zone-b, zone-c',
  ],
  [
    { steps: [{ type: 'service-outage', service: 'db' }] },
    'spec.steps[0].service: the manifests create no Service default/db',
  ],
  [{ clients: [{ service: 'web', port: 81 }] }, 'spec.clients[0].port: Service default/web has no port 81'],
] as const)('refuses %j', async (spec, message) => {
  await expect(runOnKubernetes(app('web', 1), spec)).rejects.toThrow(message);
});
