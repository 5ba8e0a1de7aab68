// The two formats of a duration.
import { goDuration, parseDuration, shortDuration } from '../../../schemas/time.ts';

test.each([
  [0.4, '0s'],
  [796.2, '796ms'],
  [1_594, '1.594s'],
  [7_000, '7s'],
  [62_500, '1m2.5s'],
  [3_600_000, '1h0m0s'],
])('Go formats %d ms as %s', (ms, text) => {
  expect(goDuration(ms)).toBe(text);
});

test.each([
  [0.4, '0s', '0s'],
  [150, '0.15s', '0.15s'],
  [59_999.6, '1m', '1m'],
  [65_250, '1m5.25s', '1m5.25s'],
  [3_603_400, '1h3.4s', '1h3.4s'],
  [51 * 3_600_000, '51h', '2d3h'],
])('the short form of %d ms is %s, or %s with days', (ms, text, withDays) => {
  expect([shortDuration(ms), shortDuration(ms, 'd')]).toEqual([text, withDays]);
  expect(parseDuration(text)).toBe(Math.round(ms));
});

test('a negative duration keeps its sign', () => {
  expect(shortDuration(-65_000)).toBe('-1m5s');
});
