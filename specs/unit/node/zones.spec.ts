// The rules of the eviction rate limiter: how much of a zone can be unhealthy before evictions slow down or stop.
import {
  BRAKE,
  type Health,
  isAllDark,
  nextOf,
  paceOf,
  zoneOf,
  zonesOf,
} from '../../../actors/node/zones.ts';

function nodes(zone: string, ready: number, unready: number): Health[] {
  return Array.from({ length: ready + unready }, (_, index) => ({
    key: `${zone}${String(index).padStart(3, '0')}`,
    zone,
    isReady: index >= unready,
    since: '2026-01-01T00:00:00Z',
    isEvicting: false,
  }));
}

test.each([
  ['all are well', 10, 0, 'normal', 10_000],
  ['some are not', 7, 3, 'normal', 10_000],
  ['two of three, which are too few to say anything', 1, 2, 'normal', 10_000],
  ['just under the share', 9, 10, 'normal', 10_000],
  ['most of a small zone', 4, 6, 'disturbed', undefined],
  ['most of a zone of fifty', 20, 30, 'disturbed', undefined],
  ['most of a large zone', 20, 40, 'disturbed', 100_000],
  ['all of a zone', 0, 5, 'dark', 10_000],
] as const)("zone state and eviction rate when nodes are unready: %s", (_what, ready, unready, state, paceMs) => {
  const zone = zonesOf(nodes('a', ready, unready), BRAKE).get('a')!;
  expect([zone.state, paceOf(zone, BRAKE)]).toEqual([state, paceMs]);
});

test("detects a full disruption only when every zone is fully unhealthy", () => {
  const one = zonesOf([...nodes('a', 0, 3), ...nodes('b', 3, 0)], BRAKE);
  expect(isAllDark(one)).toBe(false);
  expect(isAllDark(zonesOf([...nodes('a', 0, 3), ...nodes('b', 0, 1)], BRAKE))).toBe(true);
});

test("evicts the node that has been unready longest first, regardless of input order", () => {
  const [first, second, third] = nodes('a', 0, 3);
  const late = { ...first!, since: '2026-01-01T00:00:09Z' };
  const zone = (all: Health[]) => zonesOf(all, BRAKE).get('a')!;
  expect(nextOf(zone([late, third!, second!]))).toBe(second);
  expect(nextOf(zone([{ ...second!, isEvicting: true }, late, third!]))).toBe(third);
  expect(nextOf(zone(nodes('a', 3, 0)))).toBeUndefined();
});

test("a zone key combines the region and zone labels", () => {
  const labels = { 'topology.kubernetes.io/region': 'r', 'topology.kubernetes.io/zone': 'z' };
  expect(zoneOf({ metadata: { name: 'n', labels } })).toBe('r:z');
  expect(zoneOf({ metadata: { name: 'n' } })).toBe(':');
});
