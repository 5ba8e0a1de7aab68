// The receiver's table of senders.
import {
  type Deliveries,
  deliveriesAfter,
  findDelivery,
  MAX_SENDERS,
  named,
  withoutResults,
} from '../../../actors/runtime/ledger/deliveries.ts';
import { OUTCOME_LIMITS, smallestOutcomes } from '../../../actors/runtime/ledger/outcomes.ts';
import { namedSenders } from '../../../actors/runtime/store/record/lost-acks.ts';
import { MAX_MARKER_BYTES } from '../../../messaging/buckets.ts';

const nameOf = (sender: number) => String(sender).padStart(14, '0');
const find = (deliveries: Deliveries | undefined, sender: number, sequence: number, since: number) =>
  findDelivery(
    { deliveries },
    { session: nameOf(sender), sequence, floor: sequence, since, isRetry: true },
    'k',
  );

function tableOf(senders: number, value: unknown): Deliveries {
  const entries = Array.from({ length: senders }, (_, sender) => [nameOf(sender), [999_999, { value }]]);
  return { senders: Object.fromEntries(entries) };
}

test('a full table refuses new senders until one is released, and fits in a tombstone', () => {
  const full = tableOf(MAX_SENDERS, 1);
  expect(() => find(full, -1, 1, 10)).toThrow('holds outcomes for 512 actors');
  expect(find(full, 0, 999_999, 0)).toEqual([999_999, { value: 1 }]);
  expect(find(full, 0, 1_000_000, 0)).toBeUndefined();
  expect(find(deliveriesAfter(full, { release: [nameOf(0), 999_999, 10] }, 11), -1, 1, 10)).toBeUndefined();
  expect(() => find(tableOf(9, 'x'.repeat(16_000)), -1, 1, 10)).toThrow('try again later');
  const keyBytes = OUTCOME_LIMITS.keys * ' 123456789012:zzzzzzzz'.length;
  expect(JSON.stringify(withoutResults(full, 0)).length + keyBytes).toBeLessThan(MAX_MARKER_BYTES - 2_048);
});

test('a full table that must shrink still names the senders whose acks may be lost [long]', () => {
  let deliveries: Deliveries | undefined;
  for (let sender = 0; sender < MAX_SENDERS; sender += 1) {
    const entry = named(deliveries, [1, { value: 1 }], `orders_example_dev.default.o${sender}`);
    deliveries = deliveriesAfter(deliveries, { delivery: [nameOf(sender), entry] }, sender);
  }
  const smallest = smallestOutcomes({ deliveries }, 0)!.deliveries;
  expect(namedSenders(smallest).length).toBeGreaterThan(100);
  expect(namedSenders(smallest)).toEqual(namedSenders(deliveries));
  expect(JSON.stringify(smallest)).not.toContain('value');
  expect(JSON.stringify(withoutResults(deliveries, 12_000)!.senders).length).toBeLessThanOrEqual(12_000);
});

test('thousands of released senders leave one number, which rejects their late copies', () => {
  let table: Deliveries | undefined;
  for (let sender = 1; sender <= 5_000; sender += 1) {
    table = deliveriesAfter(table, { delivery: [nameOf(sender), [1]] }, 4 * sender);
    table = deliveriesAfter(table, { release: [nameOf(sender), 1, 4 * sender + 1] }, 4 * sender + 2);
  }
  expect(table).toEqual({ released: 20_001 });
  expect(() => find(table, 5_000, 1, 20_000)).toThrow('no longer remembers');
  // A restored store has lower revisions.
  expect(deliveriesAfter(table, {}, 7)).toEqual({ released: 7 });
});

test('a late release does not remove the entry of a newer message', () => {
  const table = deliveriesAfter({ senders: { [nameOf(1)]: [-2] } }, { release: [nameOf(1), 1, 5] }, 9);
  expect(find(table, 1, 2, 0)).toEqual([-2]);
  expect(() => find(table, 1, 1, 9)).toThrow('a later message');
});
