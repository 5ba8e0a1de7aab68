// The problems of states that no simulated node reaches, their groups, the search, and the outcome of a retry.
import { withDiagnoses } from '../../../dashboard/model/diagnosis.ts';
import { buildClusterMap } from '../../../dashboard/model/map.ts';
import { operationOutcome } from '../../../dashboard/model/operations.ts';
import { groupProblems } from '../../../dashboard/model/problems.ts';
import { mapItemOf } from '../../../dashboard/model/summary.ts';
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
