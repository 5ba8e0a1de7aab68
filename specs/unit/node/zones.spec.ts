// The rules of the eviction rate limiter: how much of a zone can be unhealthy before evictions slow down or stop.
import {
  EVICTION_RATE_LIMITS,
  evictionIntervalMs,
  groupByZone,
  isFullDisruption,
  type NodeHealth,
  nextNodeToEvict,
  zoneOf,
} from '../../../actors/node/zones.ts';

function nodes(zone: string, ready: number, unready: number): NodeHealth[] {
  return Array.from({ length: ready + unready }, (_, index) => ({
    key: `${zone}${String(index).padStart(3, '0')}`,
    zone,
    isReady: index >= unready,
    since: '2026-01-01T00:00:00Z',
    isEvicting: false,
  }));
}

test.each([
  ['none', 10, 0, 'normal', 10_000],
  ['a minority', 7, 3, 'normal', 10_000],
  ['two of three, too few to count as a disruption', 1, 2, 'normal', 10_000],
  ['just under the threshold', 9, 10, 'normal', 10_000],
  ['most of a small zone', 4, 6, 'disturbed', undefined],
  ['most of a zone of fifty', 20, 30, 'disturbed', undefined],
  ['most of a large zone', 20, 40, 'disturbed', 100_000],
  ['all of a zone', 0, 5, 'dark', 10_000],
] as const)(
  'zone state and eviction rate when nodes are unready: %s',
  (_what, ready, unready, state, paceMs) => {
    const zone = groupByZone(nodes('a', ready, unready), EVICTION_RATE_LIMITS).get('a')!;
    expect([zone.state, evictionIntervalMs(zone, EVICTION_RATE_LIMITS)]).toEqual([state, paceMs]);
  },
);

test('detects a full disruption only when every zone is fully unhealthy', () => {
  const one = groupByZone([...nodes('a', 0, 3), ...nodes('b', 3, 0)], EVICTION_RATE_LIMITS);
  expect(isFullDisruption(one)).toBe(false);
  expect(
    isFullDisruption(groupByZone([...nodes('a', 0, 3), ...nodes('b', 0, 1)], EVICTION_RATE_LIMITS)),
  ).toBe(true);
});

test('evicts the node that has been unready longest first, regardless of input order', () => {
  const [first, second, third] = nodes('a', 0, 3);
  const late = { ...first!, since: '2026-01-01T00:00:09Z' };
  const zone = (all: NodeHealth[]) => groupByZone(all, EVICTION_RATE_LIMITS).get('a')!;
  expect(nextNodeToEvict(zone([late, third!, second!]))).toBe(second);
  expect(nextNodeToEvict(zone([{ ...second!, isEvicting: true }, late, third!]))).toBe(third);
  expect(nextNodeToEvict(zone(nodes('a', 3, 0)))).toBeUndefined();
});

test('a zone key combines the region and zone labels', () => {
  const labels = { 'topology.kubernetes.io/region': 'r', 'topology.kubernetes.io/zone': 'z' };
  expect(zoneOf({ metadata: { name: 'n', labels } })).toBe('r:z');
  expect(zoneOf({ metadata: { name: 'n' } })).toBe(':');
});
