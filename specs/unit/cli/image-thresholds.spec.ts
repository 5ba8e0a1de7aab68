// The image garbage collection threshold flags of `up` and `node`.
import { parseNodeFlags } from '../../../cli/up/node-flags.ts';

test.each([
  [{}, undefined],
  [{ imageGcHighThreshold: '90' }, { highPercent: 90, lowPercent: 80 }],
  [
    { imageGcHighThreshold: '1', imageGcLowThreshold: '0' },
    { highPercent: 1, lowPercent: 0 },
  ],
])('parses the flags %j as %j', (flags, thresholds) => {
  expect(parseNodeFlags(flags, 'up').imageThresholds).toEqual(thresholds);
});

test.each([
  [
    { imageGcHighThreshold: '101' },
    'invalid argument "101" for "--image-gc-high-threshold" flag: must be in range [0-100]',
  ],
  [
    { imageGcLowThreshold: '8.5' },
    'invalid argument "8.5" for "--image-gc-low-threshold" flag: must be in range [0-100]',
  ],
  [
    { imageGcLowThreshold: '' },
    'invalid argument "" for "--image-gc-low-threshold" flag: must be in range [0-100]',
  ],
  [{ imageGcHighThreshold: '70' }, 'LowThresholdPercent 80 can not be higher than HighThresholdPercent 70'],
])('rejects the flags %j', (flags, message) => {
  expect(() => parseNodeFlags(flags, 'up').imageThresholds).toThrow(message);
});
