import { contains, networkOf, overlaps, subnetsOf } from '../../../schemas/ipv4-range.ts';

test('splits a range into subnets, in order', () => {
  expect([...subnetsOf('10.244.0.0/22', 24)]).toEqual([
    '10.244.0.0/24',
    '10.244.1.0/24',
    '10.244.2.0/24',
    '10.244.3.0/24',
  ]);
  expect([...subnetsOf('10.244.0.0/16', 24)]).toHaveLength(256);
});

test.each([
  ['10.244.1.0/24', '10.244.0.0/16', true],
  ['10.244.1.0/24', '10.244.2.0/24', false],
  ['0.0.0.0/0', '10.244.2.0/24', true],
  ['10.244.2.7', '10.244.2.0/24', true],
])('%s and %s overlap: %s', (left, right, expected) => {
  expect(overlaps(left, right)).toBe(expected);
  expect(overlaps(right, left)).toBe(expected);
});

test.each(['10.244.0.0/33', '10.244.0/16', '300.1.1.1/8', 'x'])('rejects "%s" as a range', (text) => {
  expect(() => [...subnetsOf(text, 24)]).toThrow(`"${text}" is not an IPv4 range such as 10.244.0.0/16`);
});

test.each([
  ['10.244.0.0/16', '10.244.1.0/24', true],
  ['10.244.1.0/24', '10.244.0.0/16', false],
  ['192.168.77.0/24', '192.168.77.9/32', true],
  ['192.168.77.0/24', '192.168.78.9/32', false],
])('%s contains %s: %s', (outer, inner, expected) => {
  expect(contains(outer, inner)).toBe(expected);
});

test.each([
  ['192.168.77.11/24', '192.168.77.0/24'],
  ['10.244.1.0/24', '10.244.1.0/24'],
  ['10.244.1/24', undefined],
  ['', undefined],
])('the network of %j is %j', (text, expected) => {
  expect(networkOf(text)).toBe(expected);
});
