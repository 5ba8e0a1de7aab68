// Parsing of the flags for node liveness and eviction.
import { parseEvictionThresholds } from '../../../actors/node/agent/eviction/thresholds.ts';
import { parseLivenessFlags } from '../../../cli/up/liveness-flags.ts';
import { parseNodeFlags } from '../../../cli/up/node-flags.ts';

test('keeps the Kubernetes defaults when no flags are given', () => {
  expect(parseLivenessFlags({}, 'up')).toBeUndefined();
  expect(parseNodeFlags({}, 'up').evictionHard).toBeUndefined();
});

test('converts the grace period and the eviction rate to milliseconds', () => {
  expect(parseLivenessFlags({ nodeMonitorGracePeriod: '5s', nodeEvictionRate: '2' }, 'up')).toEqual({
    silentMs: 5_000,
    evictEveryMs: 500,
  });
});

test.each([
  [{ nodeMonitorGracePeriod: '1s' }, /"1s" for "--node-monitor-grace-period" flag: must be at least 2s/],
  [{ nodeMonitorGracePeriod: 'soon' }, /"soon" for "--node-monitor-grace-period" flag/],
  [{ nodeEvictionRate: '0' }, /"0" for "--node-eviction-rate" flag: must be a number above 0/],
])('rejects the flags %j', (flags, message) => {
  expect(() => parseLivenessFlags(flags, 'up')).toThrow(message);
});

test('parses eviction thresholds and the pressure transition period', () => {
  const text = 'memory.available<1Gi';
  expect(parseNodeFlags({ evictionHard: text }, 'up').evictionHard).toEqual(
    expect.arrayContaining([...parseEvictionThresholds(text)]),
  );
  expect(() => parseNodeFlags({ evictionHard: 'memory<1' }, 'up').evictionHard).toThrow(
    /"memory<1" for "--eviction-hard" flag: "memory<1" is not a threshold/,
  );
  expect(parseNodeFlags({ evictionPressureTransitionPeriod: '30s' }, 'up').limits).toEqual({
    pressureTransitionMs: 30_000,
  });
  expect(() => parseNodeFlags({ evictionPressureTransitionPeriod: 'x' }, 'up').limits).toThrow(
    /must be a duration/,
  );
});
