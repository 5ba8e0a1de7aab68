// The next size of each ReplicaSet of a Deployment, following Kubernetes' rollout rules and bounds.
import { boundsOf, type Sized, sizesOf } from '../../../actors/workload/deployment/sizes.ts';

/**
 * Builds ReplicaSets from oldest to newest. Each tuple has the replicas, the available pods and the maximum pods it may
 * have.
 */
const setsOf = (...sets: [number, number, number?, Partial<Sized>?][]): Sized[] =>
  sets.map(([wanted, available, most = wanted, more], index) => ({
    name: 'abc'[index]!,
    isNew: index === sets.length - 1,
    createdAt: index,
    wanted,
    available,
    most,
    terminating: 0,
    ...more,
  }));
const rolling = (replicas: number, maxSurge: number | string, maxUnavailable: number | string) => ({
  replicas,
  strategy: { type: 'RollingUpdate' as const, rollingUpdate: { maxSurge, maxUnavailable } },
});
const sizes = (sets: Sized[], spec: Parameters<typeof sizesOf>[1]) => [...sizesOf(sets, spec).values()];

test.each([
  [10, '25%', '25%', 3, 2],
  [4, '25%', '25%', 1, 1],
  [1, '25%', '25%', 1, 0],
  [1, 0, '1%', 0, 1],
  [0, '25%', '25%', 0, 0],
  [3, 5, 9, 5, 3],
] as const)("%i replicas with maxSurge %s and maxUnavailable %s allow a surge of %i and %i unavailable", (replicas, up, down, surge, unavailable) => {
  expect(boundsOf(rolling(replicas, up, down))).toEqual({ replicas, surge, unavailable });
});

test.each([
  ['the first template comes at once', [[0, 0]], 10, 3, 2, [10]],
  [
    'room for the new ones, and none to spare',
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
    'some may be missing: they go at once',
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
    'new ones that are not available let nobody go',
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
    'as they become available the old ones go',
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
    'a set that still has pods takes up room',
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
    'old ones that were never available hold up nothing',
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
    'the last old ones go when all new ones are there',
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
    'a set that was made larger by hand',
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
    'the oldest of several goes first',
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
  "rolling update step: %s",
  (_what, sets, replicas, surge, unavailable, expected) => {
    expect(sizes(setsOf(...sets), rolling(replicas, surge, unavailable))).toEqual(expected);
  },
);

test("Recreate scales up the new ReplicaSet only after every old pod has terminated", () => {
  const spec = { replicas: 3, strategy: { type: 'Recreate' as const } };
  expect(sizes(setsOf([3, 3], [0, 0]), spec)).toEqual([0, 0]);
  expect(sizes(setsOf([0, 0, 0, { terminating: 1 }], [0, 0]), spec)).toEqual([0, 0]);
  expect(sizes(setsOf([0, 0], [0, 0]), spec)).toEqual([0, 3]);
});

const was = (desired: number, allowed: number) => ({ desired, allowed });

test.each([
  [
    'both grow by their share',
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
    'both shrink by their share, and nobody who is needed goes',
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
    'to nothing',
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
  "proportional scaling during a rollout: %s",
  (_what, sets, replicas, surge, unavailable, expected) => {
    const marked = setsOf(
      ...sets.map(([wanted, available]) => [wanted, available, wanted, was(10, 13)] as never),
    );
    const paused = { ...rolling(replicas, surge, unavailable), paused: true };
    expect(sizes(marked, paused)).toEqual(expected);
  },
);

test("proportional scaling counts the remaining pods of a ReplicaSet that is scaled to zero", () => {
  const sets = setsOf([0, 0, 3], [8, 8, 8, was(10, 13)], [5, 0, 5, was(10, 13)]);
  const grown = sizes(sets, rolling(20, 3, 2));
  expect(3 + grown.reduce((sum, size) => sum + size, 0)).toBe(23);
});

test("a paused Deployment follows scaling but does not continue a rollout", () => {
  const paused = { ...rolling(6, 1, 0), paused: true };
  expect(sizes(setsOf([4, 4, 4, was(4, 5)]), paused)).toEqual([6]);
  expect(sizes(setsOf([5, 5, 5, was(6, 7)], [1, 0, 1, was(6, 7)]), paused)).toEqual([5, 1]);
});
