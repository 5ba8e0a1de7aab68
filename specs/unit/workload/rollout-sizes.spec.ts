// The next size of each ReplicaSet of a Deployment, following Kubernetes' rollout rules and bounds.
import {
  nextReplicaSetSizes,
  type ReplicaSetSize,
  rolloutBounds,
} from '../../../actors/workload/deployment/sizes.ts';

/**
 * Builds ReplicaSets from oldest to newest. Each tuple has the replicas, the available pods and the maximum pods it may
 * have.
 */
const setsOf = (...sets: [number, number, number?, Partial<ReplicaSetSize>?][]): ReplicaSetSize[] =>
  sets.map(([specReplicas, available, maxPods = specReplicas, more], index) => ({
    name: 'abc'[index]!,
    isNew: index === sets.length - 1,
    createdAt: index,
    specReplicas,
    available,
    maxPods,
    terminating: 0,
    ...more,
  }));
const rolling = (replicas: number, maxSurge: number | string, maxUnavailable: number | string) => ({
  replicas,
  strategy: { type: 'RollingUpdate' as const, rollingUpdate: { maxSurge, maxUnavailable } },
});
const sizes = (sets: ReplicaSetSize[], spec: Parameters<typeof nextReplicaSetSizes>[1]) => [
  ...nextReplicaSetSizes(sets, spec).values(),
];

test.each([
  [10, '25%', '25%', 3, 2],
  [4, '25%', '25%', 1, 1],
  [1, '25%', '25%', 1, 0],
  [1, 0, '1%', 0, 1],
  [0, '25%', '25%', 0, 0],
  [3, 5, 9, 5, 3],
] as const)(
  '%i replicas with maxSurge %s and maxUnavailable %s allow a surge of %i and %i unavailable',
  (replicas, up, down, surge, unavailable) => {
    expect(rolloutBounds(rolling(replicas, up, down))).toEqual({ replicas, surge, unavailable });
  },
);

test.each([
  ['the first template scales up fully', [[0, 0]], 10, 3, 2, [10]],
  [
    'surge only',
    [
      [10, 10],
      [0, 0],
    ],
    10,
    3,
    0,
    [10, 3],
  ],
  [
    'maxUnavailable scales down the old set immediately',
    [
      [10, 10],
      [0, 0],
    ],
    10,
    3,
    2,
    [8, 3],
  ],
  [
    'unavailable new pods block the scale-down',
    [
      [8, 8],
      [5, 0],
    ],
    10,
    3,
    2,
    [8, 5],
  ],
  [
    'old pods are removed as new ones become available',
    [
      [8, 8],
      [5, 3],
    ],
    10,
    3,
    2,
    [5, 5],
  ],
  [
    'pods of a shrinking set count against the surge',
    [
      [5, 5, 8],
      [5, 5],
    ],
    10,
    3,
    2,
    [3, 5],
  ],
  [
    'unavailable old pods do not block the rollout',
    [
      [10, 4],
      [0, 0],
    ],
    10,
    0,
    2,
    [8, 0],
  ],
  [
    'the last old pods are removed when all new ones are available',
    [
      [2, 2],
      [10, 10],
    ],
    10,
    3,
    2,
    [0, 10],
  ],
  [
    'a manually enlarged set is scaled back',
    [
      [0, 0],
      [14, 14],
    ],
    10,
    3,
    2,
    [0, 10],
  ],
  [
    'the oldest set is scaled down first',
    [
      [4, 4],
      [4, 4],
      [5, 2],
    ],
    10,
    3,
    2,
    [2, 4, 5],
  ],
] as [string, [number, number, number?][], number, number, number, number[]][])(
  'rolling update step: %s',
  (_what, sets, replicas, surge, unavailable, expected) => {
    expect(sizes(setsOf(...sets), rolling(replicas, surge, unavailable))).toEqual(expected);
  },
);

test('Recreate scales up the new ReplicaSet only after every old pod has terminated', () => {
  const spec = { replicas: 3, strategy: { type: 'Recreate' as const } };
  expect(sizes(setsOf([3, 3], [0, 0]), spec)).toEqual([0, 0]);
  expect(sizes(setsOf([0, 0, 0, { terminating: 1 }], [0, 0]), spec)).toEqual([0, 0]);
  expect(sizes(setsOf([0, 0], [0, 0]), spec)).toEqual([0, 3]);
});

const scaledFrom = (desired: number, maxReplicas: number) => ({ desired, maxReplicas });

test.each([
  [
    'both sets grow',
    [
      [8, 8],
      [5, 0],
    ],
    20,
    3,
    2,
    [14, 9],
  ],
  [
    'both sets shrink and keep the required pods',
    [
      [8, 8],
      [5, 0],
    ],
    5,
    3,
    2,
    [5, 3],
  ],
  [
    'to zero',
    [
      [8, 8],
      [5, 5],
    ],
    0,
    3,
    2,
    [0, 0],
  ],
] as [string, [number, number][], number, number, number, number[]][])(
  'proportional scaling during a rollout: %s',
  (_what, sets, replicas, surge, unavailable, expected) => {
    const marked = setsOf(
      ...sets.map(
        ([specReplicas, available]) => [specReplicas, available, specReplicas, scaledFrom(10, 13)] as never,
      ),
    );
    const paused = { ...rolling(replicas, surge, unavailable), paused: true };
    expect(sizes(marked, paused)).toEqual(expected);
  },
);

test('proportional scaling counts the remaining pods of a ReplicaSet that is scaled to zero', () => {
  const sets = setsOf([0, 0, 3], [8, 8, 8, scaledFrom(10, 13)], [5, 0, 5, scaledFrom(10, 13)]);
  const grown = sizes(sets, rolling(20, 3, 2));
  expect(3 + grown.reduce((sum, size) => sum + size, 0)).toBe(23);
});

test('a paused Deployment follows scaling but does not continue a rollout', () => {
  const paused = { ...rolling(6, 1, 0), paused: true };
  expect(sizes(setsOf([4, 4, 4, scaledFrom(4, 5)]), paused)).toEqual([6]);
  expect(sizes(setsOf([5, 5, 5, scaledFrom(6, 7)], [1, 0, 1, scaledFrom(6, 7)]), paused)).toEqual([5, 1]);
});
