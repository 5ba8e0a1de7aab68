// When hosts take nodes for lost, as it is read from a command line.
import { thresholdsOf } from '../../../actors/node/agent/eviction/thresholds.ts';
import { livenessOf } from '../../../cli/up/liveness-flags.ts';
import { evictionHardOf, nodeLimitsOf } from '../../../cli/up/node-flags.ts';

test('nothing said leaves Kubernetes’ own', () => {
  expect(livenessOf({}, 'up')).toBeUndefined();
  expect(evictionHardOf({}, 'up')).toBeUndefined();
});

test('a grace period and a rate become milliseconds', () => {
  expect(livenessOf({ nodeMonitorGracePeriod: '5s', nodeEvictionRate: '2' }, 'up')).toEqual({
    silentMs: 5_000,
    evictEveryMs: 500,
  });
});

test.each([
  [{ nodeMonitorGracePeriod: '1s' }, /"1s" for "--node-monitor-grace-period" flag: must be at least 2s/],
  [{ nodeMonitorGracePeriod: 'soon' }, /"soon" for "--node-monitor-grace-period" flag/],
  [{ nodeEvictionRate: '0' }, /"0" for "--node-eviction-rate" flag: must be a number above 0/],
])('%j is refused', (flags, words) => {
  expect(() => livenessOf(flags, 'up')).toThrow(words);
});

test('thresholds and the time for which a pressure holds on', () => {
  const text = 'memory.available<1Gi';
  expect(evictionHardOf({ evictionHard: text }, 'up')).toEqual(thresholdsOf(text));
  expect(() => evictionHardOf({ evictionHard: 'memory<1' }, 'up')).toThrow(
    /"memory<1" for "--eviction-hard" flag: "memory<1" is not a threshold/,
  );
  expect(nodeLimitsOf({ evictionPressureTransitionPeriod: '30s' }, 'up')).toEqual({
    pressureTransitionMs: 30_000,
  });
  expect(() => nodeLimitsOf({ evictionPressureTransitionPeriod: 'x' }, 'up')).toThrow(/must be a duration/);
});
