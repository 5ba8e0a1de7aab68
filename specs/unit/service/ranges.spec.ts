// The pools of cluster IPs and node ports.
import fc from 'fast-check';
import { addressPool, allocationOrder, portPool } from '../../../actors/service/ranges.ts';

test.each([
  ['10.96.0.0/16', 65_534, 256, '10.96.0.1', '10.96.255.254'],
  ['10.96.1.77/24', 254, 16, '10.96.1.1', '10.96.1.254'],
  ['192.168.0.0/30', 2, 0, '192.168.0.1', '192.168.0.2'],
])('builds the address pool %s', (text, size, reserved, first, last) => {
  const pool = addressPool(text);
  expect([pool.size, pool.reserved, pool.at(0), pool.at(size - 1)]).toEqual([size, reserved, first, last]);
  expect(pool.indexOf(first)).toBe(0);
  expect(pool.indexOf('8.8.8.8')).toBeUndefined();
  expect(pool.indexOf('no')).toBeUndefined();
});

test.each(['10.96.0.0', '10.96.0.0/31', '10.0.0.0/8', 'fd00::/64', 'x'])(
  'rejects %s as a Service CIDR',
  (text) => {
    expect(() => addressPool(text)).toThrow(
      `service network: Invalid value: "${text}": must be an IPv4 network with a prefix from 12 to 30, such as 10.96.0.0/16`,
    );
  },
);

test('parses and validates a node port range', () => {
  const pool = portPool('30000-32767');
  expect([pool.size, pool.reserved, pool.at(0), pool.at(2_767)]).toEqual([2_768, 86, '30000', '32767']);
  expect([pool.indexOf('80'), pool.indexOf('30001')]).toEqual([undefined, 1]);
  for (const text of ['30000', '0-5', '9-8', '30000-70000']) {
    expect(() => portPool(text)).toThrow(`node ports: Invalid value: "${text}"`);
  }
});

test('offers every value once, in an order derived from the name, with the reserved range last', () => {
  fc.assert(
    fc.property(fc.string(), fc.integer({ min: 1, max: 400 }), (name, size) => {
      const pool = portPool(`1000-${999 + size}`);
      const offers = [...allocationOrder(name, pool)];
      expect(offers).toEqual([...allocationOrder(name, pool)]);
      expect(new Set(offers).size).toBe(size);
      const reserved = offers.filter((port) => pool.indexOf(port)! < pool.reserved);
      expect(offers.slice(size - pool.reserved)).toEqual(reserved);
    }),
    { numRuns: 50 },
  );
});
