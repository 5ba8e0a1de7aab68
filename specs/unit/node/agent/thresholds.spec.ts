// Eviction thresholds, pod ranking and eviction messages, following kubelet.

import {
  evictionMessage,
  type PodConsumption,
  rankForEviction,
} from '../../../../actors/node/agent/eviction/ranking.ts';
import {
  DEFAULT_EVICTION_HARD,
  parseEvictionThresholds,
  shortagesOf,
} from '../../../../actors/node/agent/eviction/thresholds.ts';
import { allocatableOf } from '../../../../actors/node/agent/resources/allocatable.ts';
import { memoryLevel } from '../../../../drivers/pressure/real.ts';
import type { PodSpec } from '../../../../schemas/pod/pod-spec.ts';

const MEBIBYTE = 2 ** 20;

test.each([
  ['memory.available', 1_000 * MEBIBYTE, 100 * MEBIBYTE, 'MemoryPressure', 'memory'],
  ['nodefs.available', 1_000, 100, 'DiskPressure', 'ephemeral-storage'],
  ['nodefs.inodesFree', 1_000, 50, 'DiskPressure', 'inodes'],
  ['imagefs.available', 1_000, 150, 'DiskPressure', 'ephemeral-storage'],
  ['imagefs.inodesFree', 1_000, 50, 'DiskPressure', 'inodes'],
] as const)(
  '%s with capacity %i is under pressure below %i',
  (signal, capacity, minimum, pressure, resource) => {
    expect(shortagesOf({ [signal]: { capacity, available: minimum } }, DEFAULT_EVICTION_HARD)).toEqual([]);
    expect(shortagesOf({ [signal]: { capacity, available: minimum - 1 } }, DEFAULT_EVICTION_HARD)).toEqual([
      { signal, pressure, resource, threshold: minimum, available: minimum - 1 },
    ]);
  },
);

test('orders memory before disk signals, and checks PIDs only if a threshold is set', () => {
  const none = { capacity: 1_000, available: 0 };
  const levels = { 'imagefs.available': none, 'memory.available': none, 'pid.available': none };
  expect(shortagesOf(levels, DEFAULT_EVICTION_HARD).map(({ signal }) => signal)).toEqual([
    'memory.available',
    'imagefs.available',
  ]);
  const [given] = parseEvictionThresholds('pid.available<10%');
  expect(given).toEqual({ signal: 'pid.available', percent: 10 });
  expect(shortagesOf(levels, parseEvictionThresholds('pid.available<10%'))[0]).toMatchObject({
    pressure: 'PIDPressure',
  });
});

test("parses thresholds in kubelet's syntax", () => {
  const read = parseEvictionThresholds('memory.available<1Gi, nodefs.available<2.5%');
  expect(read).toEqual([
    { signal: 'memory.available', amount: 1_024 * MEBIBYTE },
    { signal: 'nodefs.available', percent: 2.5 },
  ]);
  expect(() => parseEvictionThresholds('memory<1Gi')).toThrow(
    '"memory<1Gi" is not a threshold such as memory.available<100Mi',
  );
  expect(() => parseEvictionThresholds('memory.available<lots')).toThrow(
    '"lots" is neither a quantity nor a percentage',
  );
  expect(() => parseEvictionThresholds('pid.available<1,pid.available<2')).toThrow(
    'lists an eviction signal twice',
  );
});

test('subtracts eviction thresholds from allocatable', () => {
  const capacity = { cpuMillis: 4_000, memoryBytes: 1_000 * MEBIBYTE, pods: 110, storageBytes: 1_000 };
  expect(allocatableOf(capacity, DEFAULT_EVICTION_HARD)).toEqual({
    cpuMillis: 4_000,
    memoryBytes: 900 * MEBIBYTE,
    pods: 110,
    storageBytes: 900,
  });
});

const share = (uid: string, used: number, requested: number, priority = 0): PodConsumption => ({
  uid,
  spec: { containers: [], priority } as unknown as PodSpec,
  used,
  requested,
  containers: [{ name: 'main', used, requested }],
});

test('ranks pods by exceeding their requests, then by lower priority, then by excess usage', () => {
  const order = rankForEviction([
    share('modest', 50, 100),
    share('important', 900, 0, 1_000),
    share('greedy', 500, 100),
    share('best-effort', 450, 0),
    share('critical', 9_999, 0, 2_000_001_000),
    share('lowest', 10, 0, -5),
  ]).map(({ uid }) => uid);
  expect(order).toEqual(['lowest', 'best-effort', 'greedy', 'important', 'modest']);
});

test('formats the eviction message like kubelet', () => {
  const shortage = {
    signal: 'memory.available',
    pressure: 'MemoryPressure',
    resource: 'memory',
    threshold: 100 * MEBIBYTE,
    available: 40 * MEBIBYTE,
  } as const;
  expect(evictionMessage(share('a', 200 * MEBIBYTE, 0), shortage)).toBe(
    'The node was low on resource: memory. Threshold quantity: 100Mi, available: 40Mi. ' +
      'Container main was using 200Mi, request is 0, has larger consumption of memory.',
  );
  expect(evictionMessage(share('a', 1, 2), shortage)).toBe(
    'The node was low on resource: memory. Threshold quantity: 100Mi, available: 40Mi.',
  );
});

test('reads available memory from /proc/meminfo', () => {
  expect(memoryLevel('MemTotal:  100 kB\nMemFree:  5 kB\nMemAvailable:  40 kB\n')).toEqual({
    capacity: 102_400,
    available: 40_960,
  });
  expect(memoryLevel('')).toBeUndefined();
});
