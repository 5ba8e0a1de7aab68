// The brake's rules as a table: how much of a zone may be unhealthy before fewer pods, or none, are driven away.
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
] as const)('%s', (_what, ready, unready, state, paceMs) => {
  const zone = zonesOf(nodes('a', ready, unready), BRAKE).get('a')!;
  expect([zone.state, paceOf(zone, BRAKE)]).toEqual([state, paceMs]);
});

test('a dark zone beside one that is well is believed, and all dark together are not', () => {
  const one = zonesOf([...nodes('a', 0, 3), ...nodes('b', 3, 0)], BRAKE);
  expect(isAllDark(one)).toBe(false);
  expect(isAllDark(zonesOf([...nodes('a', 0, 3), ...nodes('b', 0, 1)], BRAKE))).toBe(true);
});

test('the longest unready goes first, whatever the order in which nodes are seen', () => {
  const [first, second, third] = nodes('a', 0, 3);
  const late = { ...first!, since: '2026-01-01T00:00:09Z' };
  const zone = (all: Health[]) => zonesOf(all, BRAKE).get('a')!;
  expect(nextOf(zone([late, third!, second!]))).toBe(second);
  expect(nextOf(zone([{ ...second!, isEvicting: true }, late, third!]))).toBe(third);
  expect(nextOf(zone(nodes('a', 3, 0)))).toBeUndefined();
});

test('a zone is a region and a zone in it', () => {
  const labels = { 'topology.kubernetes.io/region': 'r', 'topology.kubernetes.io/zone': 'z' };
  expect(zoneOf({ metadata: { name: 'n', labels } })).toBe('r:z');
  expect(zoneOf({ metadata: { name: 'n' } })).toBe(':');
});
