// The replies of different clients to `$SRV.STATS`.
import fc from 'fast-check';
import { instanceOf } from '../../../actors/workload/autoscaler/micro/statistics.ts';
import { encode } from '../../../messaging/envelope.ts';

const read = (stats: unknown) => instanceOf(encode(stats));

test.each([
  [{ subject: 'a' }, { subject: 'a', num_requests: 0 }],
  [
    { subject: 'a', num_requests: null, queue_group: null },
    { subject: 'a', num_requests: 0 },
  ],
  [
    { subject: 'a', num_requests: 3, queue_group: '' },
    { subject: 'a', num_requests: 3, queue_group: '' },
  ],
])('the endpoint %j counts, beside one that cannot be read', (sent, expected) => {
  expect(read({ id: 'x', started: null, endpoints: [null, { name: 'b' }, sent] })?.endpoints).toEqual([
    expected,
  ]);
});

test('a reply needs only an ID', () => {
  expect(read({ id: 'x' })).toEqual({ id: 'x', startedAt: Number.NaN, endpoints: [] });
  expect(read({ endpoints: [] })).toBeUndefined();
  expect(instanceOf(Buffer.from('{'))).toBeUndefined();
});

test('no value of another field hides an endpoint, or makes its count unusable', () => {
  fc.assert(
    fc.property(fc.jsonValue(), fc.jsonValue(), fc.jsonValue(), (started, num_requests, queue_group) => {
      const { endpoints } = read({
        id: 'x',
        started,
        endpoints: [{ subject: 'a', num_requests, queue_group }],
      })!;
      expect(endpoints.map(({ subject }) => subject)).toEqual(['a']);
      expect(endpoints[0]!.num_requests).toBeGreaterThanOrEqual(0);
    }),
    { seed: 1 },
  );
});
