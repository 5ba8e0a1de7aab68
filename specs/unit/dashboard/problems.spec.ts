// The problems of states that no simulated node reaches, their groups, the search, and the outcome of a retry.
import { withDiagnoses } from '../../../dashboard/model/diagnosis.ts';
import { buildClusterMap } from '../../../dashboard/model/map.ts';
import { operationOutcome } from '../../../dashboard/model/operations.ts';
import { groupProblems } from '../../../dashboard/model/problems.ts';
import { mapItemOf } from '../../../dashboard/model/summary.ts';
import { LiveDiagnoses } from '../../../dashboard/server/live-diagnoses.ts';
import { diagnose, indexObjects, isFailure } from '../../../schemas/diagnosis/diagnose.ts';
import { BUILT_IN } from '../../../schemas/kinds.ts';
import { natsObject } from '../../support/jetstream-objects.ts';

const at = (seconds: number) => new Date(seconds * 1_000).toISOString();
const holds = (type: string, more = {}) => ({ type, status: 'True', lastTransitionTime: at(0), ...more });
const itemsOf = (objects: any[], seconds = 0) =>
  withDiagnoses(
    objects.map((object) => [mapItemOf(object, BUILT_IN.of(object)!, BUILT_IN), object]),
    seconds * 1_000,
  );
const pod = (conditions: object[], container = {}) => ({
  apiVersion: 'v1',
  kind: 'Pod',
  metadata: { name: 'web', namespace: 'shop' },
  spec: { nodeName: 'n1', containers: [{ name: 'main', resources: { limits: { cpu: '100m' } } }] },
  status: {
    phase: 'Running',
    conditions: [holds('ContainersReady'), ...conditions],
    containerStatuses: [
      { name: 'main', ready: true, state: { running: { startedAt: at(0) } }, ...container },
    ],
  },
});
const throttled = pod([
  holds('Ready'),
  holds('troupe.dev/throttled', { message: 'container main: it is throttled in 97% of its periods' }),
]);

test.each([
  [29, 'warn', undefined],
  [30, 'bad', 'NotSubscribed'],
])('a pod that has not subscribed for %i s is %s', (seconds, health, cause) => {
  const gate = holds('nats.troupe.dev/subscribed', { status: 'False', reason: 'NotSubscribed' });
  const [item] = itemsOf([pod([gate])], seconds);
  expect([item!.health, item!.cause]).toEqual([health, cause]);
});

test('a throttled pod is a problem, with its figure and its limit', () => {
  expect(itemsOf([throttled])).toMatchObject([
    { health: 'bad', cause: 'CPUThrottled', reason: expect.stringMatching(/97% .* limit of 100m$/) },
  ]);
});

test.each([
  ['its program', 'Error', -100, 'bad'],
  ['a lost runtime', 'Unknown', -100, 'good'],
  ['a restart of its node', 'Error', -1, 'good'],
])('a container that has been ended repeatedly by %s', (_, reason, sandboxAt, health) => {
  const lastState = { terminated: { exitCode: 137, reason, startedAt: at(-20), finishedAt: at(-10) } };
  const sandbox = holds('PodReadyToStartContainers', { lastTransitionTime: at(sandboxAt) });
  expect(itemsOf([pod([holds('Ready'), sandbox], { restartCount: 2, lastState })], 5)).toMatchObject([
    { health },
  ]);
});

test.each([
  ['once', [[0, 40]], 45, false],
  [
    'twice in a row',
    [
      [0, 40],
      [40, 80],
    ],
    85,
    true,
  ],
  [
    'twice in a row, and has run twice as long since',
    [
      [0, 40],
      [40, 80],
    ],
    160,
    false,
  ],
  [
    'twice at one time',
    [
      [0, 40],
      [0, 40],
    ],
    45,
    false,
  ],
  [
    'twice, with a long run in between',
    [
      [0, 40],
      [40, 700],
    ],
    705,
    false,
  ],
])('a ReplicaSet whose pod was evicted %s', (_, runs, seconds, isProblem) => {
  const owner = { apiVersion: 'apps/v1', kind: 'ReplicaSet', name: 'web', uid: 'u1', controller: true };
  const owned = (name: string, start: number, status: object) => ({
    ...pod([]),
    metadata: { name, namespace: 'shop', creationTimestamp: at(start), ownerReferences: [owner] },
    status,
  });
  const evicted = runs.map(([start, end], index) =>
    owned(`web-${index}`, start!, {
      phase: 'Failed',
      reason: 'Evicted',
      containerStatuses: [
        { name: 'main', state: { terminated: { exitCode: 0, startedAt: at(start!), finishedAt: at(end!) } } },
      ],
    }),
  );
  for (const readyReplicas of [0, 1]) {
    const metadata = { name: 'web', namespace: 'shop', uid: 'u1' };
    const set = { ...owner, metadata, spec: { replicas: 1 }, status: { readyReplicas } };
    const next = owned('web-next', runs.at(-1)![1]!, pod(readyReplicas ? [holds('Ready')] : []).status);
    const { problems } = buildClusterMap(itemsOf([set, ...evicted, next], seconds));
    expect(problems.map(({ cause }) => cause)).toEqual(isProblem ? Array(3).fill('Evicted') : []);
  }
});

test.each([
  ['WaitForFirstConsumer', {}, 3_600, false],
  ['WaitForFirstConsumer', { volumeName: 'disk' }, 3_600, true],
  ['Immediate', {}, 3_599, false],
  ['Immediate', {}, 3_600, true],
  ['Immediate', { storageClassName: undefined }, 3_600, false],
])(
  'a pending claim without Events, with %s and %j, after %i s',
  (volumeBindingMode, more, seconds, fails) => {
    const claim: any = {
      apiVersion: 'v1',
      kind: 'PersistentVolumeClaim',
      metadata: { name: 'data', namespace: 'shop', creationTimestamp: at(0) },
      spec: { storageClassName: 'fast', ...more },
      status: { phase: 'Pending' },
    };
    const storageClass: any = { kind: 'StorageClass', metadata: { name: 'fast' }, volumeBindingMode };
    expect(isFailure(diagnose(claim, indexObjects([storageClass], undefined, seconds * 1_000)))).toBe(fails);
  },
);

test('a PersistentVolume that has failed is a problem, and one that is released is none', () => {
  const volume = (phase: string) => ({
    apiVersion: 'v1',
    kind: 'PersistentVolume',
    metadata: { name: phase.toLowerCase() },
    status: { phase, message: 'its directory cannot be deleted' },
  });
  expect(buildClusterMap(itemsOf([volume('Failed'), volume('Released')])).problems).toMatchObject([
    { name: 'failed', cause: 'VolumeFailed', reason: 'its directory cannot be deleted' },
  ]);
});

test('a write of a custom resource does not end the problem of its pod', async () => {
  const diagnoses = new LiveDiagnoses(() => 0);
  const metadata = { name: 'db', namespace: 'shop', uid: 'u1' };
  const database: any = { apiVersion: 'example.dev/v1', kind: 'Database', metadata };
  const item: any = { key: 'databases_example_dev.shop.db', health: 'good', status: 'Ready' };
  const child: any = { ...throttled, metadata: { ...throttled.metadata, ownerReferences: [metadata] } };
  diagnoses.set(item, database);
  diagnoses.set(mapItemOf(child, BUILT_IN.of(child)!, BUILT_IN), child);
  await diagnoses.refresh({ mapped: new Map([['Pod', true]]), list: async () => undefined });
  expect(diagnoses.set({ ...item, revision: 2 }, database)).toMatchObject({
    revision: 2,
    health: 'bad',
    cause: 'CPUThrottled',
  });
});

test('a group has the message of each consumer of one stream', () => {
  const consumer = (name: string) => ({
    ...natsObject('Consumer', name, { stream_name: 'orders' }, 'shop'),
    status: {
      conditions: [holds('Ready'), holds('NothingAcknowledged', { message: `${name} gets no ack` })],
    },
  });
  const items = itemsOf([
    natsObject('Stream', 'orders', { name: 'orders' }, 'shop'),
    consumer('bill'),
    consumer('ship'),
  ]);
  expect(
    groupProblems(buildClusterMap(items).problems, new Map(items.map((one) => [one.key, one]))),
  ).toMatchObject([
    { cause: 'NothingAcknowledged', lines: [{ reason: 'bill gets no ack' }, { reason: 'ship gets no ack' }] },
  ]);
});

test.each([
  ['shop', 1],
  ['shop/web', 1],
  ['cputhrottled', 1],
  ['limit of 100m', 1],
  ['oomkilled', 0],
])('a search for "%s" finds %i', (search, count) => {
  expect(buildClusterMap(itemsOf([throttled]), { search }).problems).toHaveLength(count);
});

test.each([
  ['a search from before its end', 10_500, [{ cause: 'a' }], 'action', undefined],
  ['the same cause', 11_000, [{ cause: 'a' }], 'bad', '7 actors have this cause now.'],
  [
    'a new cause',
    11_000,
    [{ cause: 'b', lastSeen: at(9) }],
    'warn',
    expect.stringContaining('another cause'),
  ],
  ['an older cause', 11_000, [{ cause: 'b', lastSeen: at(1) }], 'good', 'No work has failed again so far.'],
])('the outcome of a retry, with %s', (_, atMs, found, tone, detail) => {
  const retry: any = {
    verb: 'retry',
    phase: 'Succeeded',
    kind: 'orders',
    cause: 'a',
    startMs: 8_000,
    endMs: 10_000,
  };
  const failures: any = found.map((one) => ({ kind: 'orders', actors: 7, ...one }));
  const outcome = operationOutcome(retry, { atMs, failures, hidden: [] });
  expect([outcome.tone, outcome.detail]).toEqual([tone, detail]);
});

test('a retry of all causes has failed again if any work has failed since its start', () => {
  const retry: any = { verb: 'retry', phase: 'Succeeded', kind: 'orders', startMs: 8_000, endMs: 10_000 };
  const titleWith = (lastSeen: string) => {
    const failures: any = [{ kind: 'orders', actors: 7, cause: 'a', lastSeen }];
    return operationOutcome(retry, { atMs: 11_000, failures, hidden: [] }).title;
  };
  expect([titleWith(at(9)), titleWith(at(1))]).toEqual(['Failed again', 'Retried']);
});
