// Each built-in invariant fails for the mistake that it detects, and holds once that is fixed. So do users' invariants.
import { always, type ClusterState, eventually } from '../../lab/index.ts';
import { app, budget, CLAIM, DISK, MOUNTED, object, workload } from './support/apps.ts';
import { run } from './support/scenarios.ts';

/** Shorter than the time after which a node is marked NotReady, so no status shows it. */
const NODE_KILL = { type: 'node-kill', target: { kind: 'Pod' }, at: '1s', duration: '20s' };

test('service-available fails for one replica on a killed node and holds for two', async () => {
  const spec = { faults: [NODE_KILL], invariants: [{ type: 'service-available', maxGap: '10s' }] };
  const { violation, timeline } = await run(app('web', 1), spec);
  expect(violation).toMatchObject({
    invariant: 'service-available',
    subject: 'Service default/web',
    sinceMs: 1_000,
    atMs: 11_000,
  });
  expect(timeline.pods[0]!.spans.at(-1)!.state).toBe('NotServing');
  expect((await run(app('web', 2), spec)).explanation).toEqual([]);
});

test('a gap that opens at the end of the fault phase is measured in full', async () => {
  const spec = {
    images: [{ image: 'web', startTime: '90s' }],
    faults: [{ type: 'pod-kill', at: '29s' }],
    invariants: [{ type: 'service-available', maxGap: '80s' }],
  };
  expect((await run(app('web', 1), spec)).violation?.atMs).toBeCloseTo(109_000, -2);
});

test('min-ready fails when a node failure leaves too few serving pods', async () => {
  const spec = { faults: [NODE_KILL], invariants: [{ type: 'min-ready', selector: 'app=web', min: 2 }] };
  expect((await run(app('web', 2), spec)).violation?.message).toBe(
    '1 of the required 2 pods with app=web are ready and serve',
  );
  expect((await run(app('web', 4), spec)).explanation).toEqual([]);
});

test('disruption-budgets fails when a drain coincides with a node failure', async () => {
  const objects = [...app('web', 2), budget('web', { maxUnavailable: 1 })];
  const invariants = [{ type: 'disruption-budgets' }];
  const drain = { type: 'node-drain', count: 'all', duration: '10s' };
  // The budget allows the eviction, because the pod on the dead node still counts as ready.
  const { violation } = await run(objects, {
    invariants,
    faults: [
      { ...NODE_KILL, target: 'n1' },
      { ...drain, target: 'n2', at: '2s' },
    ],
  });
  expect(violation?.message).toBe('PodDisruptionBudget default/web requires 1 healthy pods, but has 0');
  const scale = (replicas: number) => ({ type: 'scale', object: 'deployment/web', replicas, at: '5s' });
  expect((await run(objects, { invariants, steps: [drain, scale(5), scale(2)] })).explanation).toEqual([]);
});

test('single-writer fails for a rolling update that shares a claim and holds for Recreate', async () => {
  const volumes = [{ name: 'data', persistentVolumeClaim: { claimName: 'data' } }];
  const objects = (type: string) => [
    DISK,
    object('v1', 'PersistentVolumeClaim', 'data', CLAIM),
    workload('Deployment', 'db', { strategy: { type } }, MOUNTED, { volumes }),
  ];
  const spec = {
    steps: [{ type: 'rollout', object: 'deployment/db' }],
    invariants: [{ type: 'single-writer' }],
  };
  expect((await run(objects('RollingUpdate'), spec)).violation?.message).toMatch(
    /^PersistentVolumeClaim default\/data has 2 writers: db-/,
  );
  expect((await run(objects('Recreate'), spec)).explanation).toEqual([]);
});

test('converges fails when a Deployment cannot schedule its replicas', async () => {
  const spec = (replicas: number) => ({
    steps: [{ type: 'scale', object: 'deployment/web', replicas }],
    invariants: [{ type: 'converges', within: '20s' }],
  });
  const objects = app('web', 1, { resources: { requests: { cpu: '6' } } });
  expect((await run(objects, spec(3))).violation).toMatchObject({
    subject: 'Deployment default/web',
    message: expect.stringContaining('Insufficient cpu'),
    atMs: 50_000,
  });
  expect((await run(objects, spec(2))).explanation).toEqual([]);
});

test('manifests that never settle fail with the reason', async () => {
  const { violation } = await run(app('web', 1, { envFrom: [{ configMapRef: { name: 'absent' } }] }), {});
  expect(violation).toMatchObject({ id: 'setup', message: expect.stringContaining('"absent" not found') });
});

test('always sees a deleted pod that a partitioned node still runs', async () => {
  const faults = [
    { type: 'partition', target: { kind: 'Pod' } },
    { type: 'pod-kill', at: '1s' },
  ];
  const invariants = [
    always('one pod', (cluster) => cluster.list('pods').length <= 1),
    always('one container', (cluster) => expect(cluster.containers.length).toBe(1), { maxGap: '2s' }),
  ];
  const { violation } = await run(app('web', 1), { faults }, { invariants });
  expect(violation).toMatchObject({
    invariant: 'one container',
    message: expect.stringContaining('Received: 2 (for 2s)'),
  });
});

test('eventually counts from the end of the fault phase', async () => {
  const replicas = (count: number) =>
    eventually(`${count} ready`, (cluster) => cluster.readyPods().length === count, { within: '5s' });
  const steps = [{ type: 'scale', object: 'deployment/web', replicas: 2 }];
  expect(
    (await run(app('web', 1), { steps }, { invariants: [replicas(2), replicas(1)] })).violation,
  ).toMatchObject({ invariant: '1 ready', atMs: 35_000 });
});

test('an invariant that asks only for objects that never existed is a gap', async () => {
  const invariants = [
    always('name', (cluster) => cluster.actorState('deployments', 'wbe') !== 'failed'),
    always('namespace', (cluster) => cluster.readyPods({ namespace: 'shop' }).length <= 1),
    eventually('selector', (cluster) => cluster.list('pods', { selector: 'app=wbe' }).every(() => false)),
    eventually('gone', (cluster) => cluster.list('pods', { selector: 'app=web' }).length === 0),
    always('no Job', (cluster) => cluster.list('jobs').length === 0),
    always(
      'no twin',
      (cluster) => !cluster.list('pods').some(({ metadata }) => cluster.get('jobs', metadata.name)),
    ),
  ];
  const steps = [{ type: 'scale', object: 'deployment/web', replicas: 0 }];
  const { violation, gaps } = await run(app('web', 1).slice(1), { steps }, { invariants });
  expect([violation, gaps.map(({ name }) => name)]).toEqual([
    undefined,
    ['no-check:name', 'no-check:namespace', 'no-check:selector'],
  ]);
  expect(gaps[2]!.message).toContain('the run had no Pod with app=wbe');
});

test.each([
  [async () => false, 'must synchronously return'],
  [(cluster: ClusterState) => cluster.list('pdos').length === 0, 'resource type "pdos"'],
])(
  'an invariant with a mistake throws an error instead of reporting a violation',
  async (condition, message) => {
    await expect(run([], {}, { invariants: [always('mine', condition)] })).rejects.toThrow(message);
  },
);
