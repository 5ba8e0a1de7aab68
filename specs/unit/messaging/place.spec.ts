// Where a watch goes on after its consumer was lost, and what it passes on of what the next one delivers.

import { Place } from '../../../messaging/nats/place.ts';
import type { WatchEvent } from '../../../messaging/ports.ts';

const stream = (first: number, last: number, created = 'then') =>
  ({ created, state: { first_seq: first, last_seq: last }, config: { storage: 'file' } }) as never;
const entry = (revision: number) =>
  ({
    type: 'entry',
    entry: { key: 'k', revision, operation: 'put', createdAt: 0, value: new Uint8Array(0) },
  }) as WatchEvent;
const current = (revision: number): WatchEvent => ({ type: 'current', revision });
const placeOf = (fromRevision?: number) => new Place({ name: 'b', options: { fromRevision } });

test('what a server catches up with after it had nothing more is passed on', () => {
  const place = placeOf();
  expect(place.resume(stream(1, 9))).toEqual({ fromRevision: undefined });
  expect(place.pass(entry(5))).toBeDefined();
  // The leader has 9; the server of the consumer has 5, and nothing more as far as it knows.
  expect(place.pass(current(9))).toBeDefined();
  for (const revision of [6, 9]) expect(place.pass(entry(revision))).toBeDefined();
  expect(place.resume(stream(1, 9))).toEqual({ fromRevision: 10 });
});

test('it goes on behind what was passed on, not behind what the bucket was said to have', () => {
  const place = placeOf(6);
  expect(place.resume(stream(1, 9))).toEqual({ fromRevision: 6 });
  expect(place.pass(current(9))).toBeDefined();
  expect(place.resume(stream(1, 9))).toEqual({ fromRevision: 6 });
  expect([place.pass(entry(6)), place.pass(entry(6))]).toEqual([entry(6), undefined]);
});

test('a place that is kept no longer, or is of another bucket, is gone', () => {
  const place = placeOf(3);
  expect(() => place.resume(stream(5, 9))).toThrow('revision 3 of bucket "b" is no longer retained');
  const other = placeOf();
  other.resume(stream(1, 9));
  expect(() => other.resume(stream(1, 9, 'now'))).toThrow('bucket "b" was lost by the server and re-created');
});
