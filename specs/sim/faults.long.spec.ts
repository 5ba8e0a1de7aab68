// Every fault has its effect, counts its hits and ends. Targets, groups and image behaviours work as documented.
import { plannedSteps, planSchedule } from '../../lab/engine/plan.ts';
import { parseScenario, type SimResult } from '../../lab/index.ts';
import type { FaultType, WorkFault } from '../../lab/scenarios/scenario.ts';
import { matchesImage } from '../../lab/sim/images.ts';
import { seededRandom } from '../../messaging/memory/index.ts';
import { app, object, PROBED, template } from './support/apps.ts';
import { downtimeOf, eventsOf, run } from './support/scenarios.ts';

const WEB = app('web', 1, PROBED);
const BRIEF = { duration: '10s' };
const WEB_NODE = { target: { kind: 'Deployment', name: 'web' }, ...BRIEF };
const ROLLOUT = { type: 'rollout', object: 'deployment/web', image: 'web:2', at: '2s' };
const RUN_REQUESTS = { subject: 'node.*.run', ...BRIEF };

const stored = (result: SimResult) => JSON.stringify(eventsOf(result, 'change'));
const runRequest = (result: SimResult) =>
  eventsOf(result, 'message').find(({ subject }) => subject.endsWith('.run'))!;
const readyAt = ({ timeline }: SimResult) =>
  timeline.pods.at(-1)!.spans.find(({ state }) => state === 'Ready')!.startMs;
const stores = (text: string) => (result: SimResult) => expect(stored(result)).toContain(text);
const delaysRollout = (result: SimResult) =>
  expect([readyAt(result) > 11_000, downtimeOf(result)]).toEqual([true, 0]);
const isolates = (result: SimResult) =>
  expect([downtimeOf(result), stored(result).includes('exitCode')]).toEqual([10, false]);

/** outside-work.long.spec.ts covers the faults of users' kinds. */
const CASES: Record<
  Exclude<
    FaultType,
    WorkFault['type'] | 'network-delay' | 'network-loss' | `connection-${string}` | 'disk-stall'
  >,
  [fields: object, steps: object[], check: (result: SimResult) => void]
> = {
  'node-kill': [
    WEB_NODE,
    [],
    (result) =>
      expect([downtimeOf(result) >= 10, stored(result).includes('"restartCount":1')]).toEqual([true, true]),
  ],
  'node-pause': [WEB_NODE, [], isolates],
  partition: [WEB_NODE, [], isolates],
  'node-drain': [
    WEB_NODE,
    [],
    ({ timeline }) => expect(timeline.pods.map(({ node }) => node).sort()).toEqual(['n1', 'n2']),
  ],
  'zone-outage': [
    { zone: 'zone-b', ...BRIEF },
    [],
    ({ steps }) => expect(steps[0]!.hitCounts).toEqual({ n2: 1 }),
  ],
  'service-outage': [{ service: 'web', ...BRIEF }, [], isolates],
  'cluster-full': [BRIEF, [], stores('"cpu":"8"')],
  'agent-crash': [{ count: 'all', ...BRIEF }, [ROLLOUT], delaysRollout],
  'agent-pause': [{ count: 'all', ...BRIEF }, [ROLLOUT], delaysRollout],
  'host-crash': [BRIEF, [ROLLOUT], delaysRollout],
  'host-pause': [BRIEF, [ROLLOUT], delaysRollout],
  'host-throttle': [
    BRIEF,
    [ROLLOUT],
    (result) => {
      const changes = eventsOf(result, 'change').filter(({ atMs }) => atMs > 2_000 && atMs < 10_000);
      expect(changes.length).toBeGreaterThan(5);
      expect(changes.filter(({ atMs }) => atMs % 100 > 50)).toEqual([]);
    },
  ],
  'host-restart': [BRIEF, [ROLLOUT], delaysRollout],
  'pod-kill': [
    { target: { selector: 'app=web' } },
    [],
    ({ timeline }) => expect(timeline.pods).toHaveLength(2),
  ],
  'pod-pause': [BRIEF, [], (result) => expect(downtimeOf(result)).toBeGreaterThanOrEqual(10)],
  'pod-outage': [
    BRIEF,
    [],
    (result) =>
      expect([downtimeOf(result) >= 10, stored(result).includes('"ready":false')]).toEqual([true, true]),
  ],
  'container-kill': [{ container: 'main' }, [], stores('"exitCode":137')],
  'probe-failure': [
    BRIEF,
    [],
    ({ timeline }) =>
      expect(timeline.pods[0]!.spans.map(({ state }) => state)).toEqual(['Ready', 'NotReady', 'Ready']),
  ],
  'pull-failure': [{ image: 'web:2', ...BRIEF }, [ROLLOUT], stores('ImagePullBackOff')],
  'message-loss': [RUN_REQUESTS, [ROLLOUT], delaysRollout],
  'message-duplication': [
    RUN_REQUESTS,
    [ROLLOUT],
    (result) => expect(runRequest(result).fate).toBe('duplicated'),
  ],
  'message-delay': [{ ...RUN_REQUESTS, delay: '10s' }, [ROLLOUT], delaysRollout],
  'message-reordering': [
    BRIEF,
    [ROLLOUT],
    (result) => {
      const arrivals = eventsOf(result, 'message').map(({ atMs, delayMs }) => atMs + delayMs);
      expect(arrivals).not.toEqual([...arrivals].sort((a, b) => a - b));
    },
  ],
  'write-ack-loss': [
    BRIEF,
    [ROLLOUT],
    (result) => {
      const write = eventsOf(result, 'change').find(({ label }) => label === 'Deployment default/web')!;
      expect(result.steps[1]!.spans[0]!.endMs - write.atMs).toBeGreaterThan(1_000);
    },
  ],
  'watch-break': [
    BRIEF,
    [ROLLOUT],
    ({ steps }) => expect(steps[0]!.hitCounts['watches of h1']).toBeGreaterThan(10),
  ],
  'store-outage': [BRIEF, [ROLLOUT], delaysRollout],
  'store-restart': [
    {},
    [],
    (result) => expect(JSON.stringify(eventsOf(result, 'message'))).toContain('api.watch.services'),
  ],
  'store-degradation': [{ writeLossPercent: 100, ...BRIEF }, [ROLLOUT], delaysRollout],
  'site-partition': [{ site: 'all', ...BRIEF }, [ROLLOUT], delaysRollout],
  'lease-rollback': [BRIEF, [ROLLOUT], delaysRollout],
  'leader-disk-full': [{ site: 2, ...BRIEF }, [ROLLOUT], delaysRollout],
  'clock-jump': [
    { count: 'all', offset: '-1h' },
    [{ ...ROLLOUT, at: '20s' }],
    stores('"startedAt":"2025-12-31T23:00'),
  ],
  'clock-skew': [
    { count: 'all', offset: '-1h', ...BRIEF },
    [ROLLOUT],
    stores('"startedAt":"2025-12-31T23:00'),
  ],
  'disk-full': [{ ...WEB_NODE, duration: '25s' }, [], stores('"reason":"Evicted"')],
};

test.each(Object.entries(CASES))(
  'the %s fault has its effect, counts its hits and heals',
  async (type, [fields, steps, check]) => {
    const result = await run(WEB, { faults: [{ type, at: '1s', ...fields }], steps });
    expect(result.explanation).toEqual([]);
    expect(result.steps[0]!.hits).toBeGreaterThan(0);
    check(result);
  },
);

test.each([
  ['in', 'to'],
  ['out', 'from'],
] as const)('a partition with direction %s drops only messages %s its target', async (direction, end) => {
  const result = await run(app('web', 2), {
    faults: [{ type: 'partition', target: 'n2', direction }],
    steps: [ROLLOUT],
  });
  const dropped = eventsOf(result, 'message').filter(({ fate }) => fate === 'dropped');
  expect(new Set(dropped.map((message) => message[end]))).toEqual(new Set(['n2']));
});

test('a site partition drops only the messages that cross to or from its site', async () => {
  const result = await run(app('web', 2), {
    faults: [{ type: 'site-partition', site: 2 }],
    steps: [ROLLOUT],
  });
  const dropped = eventsOf(result, 'message').filter(({ fate }) => fate === 'dropped');
  expect(new Set(dropped.map(({ from, to }) => from === 'n2' || to === 'n2'))).toEqual(new Set([true]));
});

test.each([
  [{ type: 'store-degradation' }, 'set one of writeLossPercent'],
  [{ type: 'site-partition', site: 4 }, 'from 1 to 3, or "all"'],
  [{ type: 'lease-rollback', site: 'all' }, 'spec.faults[0].site'],
])('rejects the fault %j', (fault, message) => {
  expect(() => parseScenario({ faults: [fault] } as never)).toThrow(message);
});

test('a pod can be deleted while the disk of its node is full', async () => {
  const { timeline } = await run(WEB, {
    faults: [{ type: 'disk-full', count: 'all' }],
    steps: [{ type: 'delete', object: 'deployment/web', at: '1s' }],
  });
  expect(timeline.pods[0]!.spans.at(-1)!.endMs).toBeLessThan(10_000);
});

test('an agent that starts on a full disk accepts pods once there is space', async () => {
  const faults = [
    { type: 'disk-full', at: '0s', duration: '5s' },
    { type: 'agent-crash', at: '1s', duration: '1s' },
  ];
  const result = await run(app('web', 0), {
    cluster: { nodes: 1, hosts: 1 },
    faults,
    steps: [{ type: 'scale', object: 'deployment/web', replicas: 1, at: '6s' }],
  });
  expect(result.explanation).toEqual([]);
});

test('a fault waits for the state of its target', async () => {
  const result = await run(WEB, {
    faults: [{ type: 'node-kill', target: { kind: 'Pod', state: 'binding' }, ...BRIEF }],
    steps: [ROLLOUT],
  });
  const bound = eventsOf(result, 'change').find(({ state }) => state === 'bound')!;
  const [{ startMs, target }] = result.steps[0]!.spans as [SimResult['steps'][0]['spans'][0]];
  expect(bound.object!.spec).toMatchObject({ nodeName: target });
  expect(Math.abs(startMs - bound.atMs)).toBeLessThan(3);
});

test('steps run in series and in parallel, and a skipped step still takes its time', async () => {
  const pause = (target: string, duration: string) => ({ type: 'node-pause', target, duration });
  const both = { type: 'parallel', steps: [pause('n1', '2s'), { ...pause('n2', '3s'), at: '1s' }] };
  const steps = [pause('n1', '5s'), both, { type: 'wait', duration: '1s' }, pause('n2', '1h')];
  const result = await run([], { steps }, { skip: ['spec.steps[0]'] });
  expect(result.steps.flatMap(({ spans }) => spans)).toEqual([
    { target: 'n1', startMs: 5_000, endMs: 7_000 },
    { target: 'n2', startMs: 6_000, endMs: 9_000 },
    { target: 'n2', startMs: 10_000, endMs: 30_000 },
  ]);
});

test('seeds draw different steps and start times, and every step fits into the fault phase', () => {
  const steps = [
    { type: 'node-kill', duration: '9m' },
    { type: 'host-crash', duration: '9m' },
  ] as const;
  const scenario = parseScenario({ faults: [{ type: 'random', count: 3, steps }] });
  const drawn = [1, 2, 3, 4, 5].flatMap((seed) => plannedSteps(planSchedule(scenario, seededRandom(seed))));
  expect(new Set(drawn.map(({ step }) => step.type)).size).toBe(2);
  expect(new Set(drawn.map(({ atMs }) => atMs)).size).toBe(15);
  expect(Math.max(...drawn.map(({ atMs }) => atMs))).toBeLessThan(60_000);
});

test('nodes have their labels, taints and capacity', async () => {
  const labels = { pool: 'web' };
  const nodes = [
    { name: 'a' },
    { name: 'b', labels, taints: [{ key: 'x', effect: 'NoSchedule' }] },
    { name: 'c', labels, capacity: { cpu: '1' } },
    { name: 'd', labels },
  ];
  const { timeline } = await run(
    app('web', 3, { resources: { requests: { cpu: '2' } } }, { nodeSelector: labels }),
    { cluster: { nodes }, duration: '1s' },
  );
  expect(timeline.pods.map(({ node }) => node)).toEqual(['d', 'd', 'd']);
});

describe('images', () => {
  test('a slow start causes an outage during a rollout, unless there is a readiness probe', async () => {
    const spec = { images: [{ image: 'web', startTime: '15s', pullTime: '5s' }], steps: [ROLLOUT] };
    const [unprobed, probed] = [await run(app('web', 1), spec), await run(WEB, spec)];
    expect([downtimeOf(unprobed), downtimeOf(probed)]).toEqual([15, 0]);
    expect(readyAt(probed)).toBeGreaterThan(22_000);
  });

  test('a container does not serve while its dependency is unavailable', async () => {
    const scale = (replicas: number) => ({ type: 'scale', object: 'deployment/db', replicas, at: '8s' });
    const result = await run([...app('web', 1), ...app('db', 1)], {
      images: [{ image: 'web', dependsOn: ['db'] }],
      steps: [scale(0), scale(1)],
    });
    expect(downtimeOf(result)).toBe(8);
  });

  test('containers crash as described, Jobs complete, and an unused description is reported', async () => {
    const job = object('batch/v1', 'Job', 'task', {
      template: template('task', {}, { restartPolicy: 'Never' }),
    });
    const result = await run([...WEB, job], {
      images: [
        { image: 'web', crashAfter: '10s' },
        { image: 'wbe', startTime: '1s' },
      ],
    });
    expect(stored(result)).toContain('CrashLoopBackOff');
    expect(stored(result)).toContain('"type":"Complete"');
    expect(result.gaps.map(({ name }) => name)).toContain('unused-image:wbe');
  });

  test.each([
    ['nginx', 'docker.io/library/nginx:1.27', true],
    ['nginx:1.2', 'docker.io/library/nginx:1.27', false],
    ['nginx', 'docker.io/library/nginx-exporter:latest', false],
    ['example.com/*', 'example.com/team/shop:2', true],
    ['shop:2@sha256:ab', 'docker.io/library/shop@sha256:ab', true],
  ])('%s matches %s: %s', (pattern, reference, expected) => {
    expect(matchesImage(pattern, reference)).toBe(expected);
  });
});
