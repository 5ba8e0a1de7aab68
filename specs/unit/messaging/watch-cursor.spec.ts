// The revision from which a watch resumes after it loses its consumer, and the events that it yields from the next one.

import type { StreamInfo } from '../../../messaging/nats/stream-api.ts';
import { WatchCursor } from '../../../messaging/nats/watch-cursor.ts';
import type { WatchEvent } from '../../../messaging/ports.ts';

const stream = (first: number, last: number, created = 'then') =>
  ({ created, state: { first_seq: first, last_seq: last }, config: { storage: 'file' } }) as never;
const entry = (revision: number) =>
  ({
    type: 'entry',
    entry: { key: 'k', revision, operation: 'put', createdAt: 0, value: new Uint8Array(0) },
  }) as WatchEvent;
const current = (revision: number): WatchEvent => ({ type: 'current', revision });
const cursorAt = (fromRevision?: number) => new WatchCursor({ name: 'b', options: { fromRevision } });

test('yields the entries that a lagging server delivers after the watch became current', () => {
  const cursor = cursorAt();
  expect(cursor.resume(stream(1, 9))).toEqual({ fromRevision: undefined });
  expect(cursor.accept(entry(5))).toBeDefined();
  // The leader is at revision 9. The consumer's server is at 5, and knows of no later entries.
  expect(cursor.accept(current(9))).toBeDefined();
  for (const revision of [6, 9]) expect(cursor.accept(entry(revision))).toBeDefined();
  expect(cursor.resume(stream(1, 9))).toEqual({ fromRevision: 10 });
});

test("resumes after the last yielded revision, not after the bucket's last revision", () => {
  const cursor = cursorAt(6);
  expect(cursor.resume(stream(1, 9))).toEqual({ fromRevision: 6 });
  expect(cursor.accept(current(9))).toBeDefined();
  expect(cursor.resume(stream(1, 9))).toEqual({ fromRevision: 6 });
  expect([cursor.accept(entry(6)), cursor.accept(entry(6))]).toEqual([entry(6), undefined]);
});

test('fails to resume if the revision is no longer retained or the bucket was re-created', () => {
  const cursor = cursorAt(3);
  expect(() => cursor.resume(stream(5, 9))).toThrow('revision 3 of bucket "b" is no longer retained');
  const other = cursorAt();
  other.resume(stream(1, 9));
  expect(() => other.resume(stream(1, 9, 'now'))).toThrow('bucket "b" was lost by the server and re-created');
});

test('does not call a bucket lost that was copied with its messages', () => {
  const cursor = cursorAt();
  cursor.resume(stream(1, 9));
  const state = { first_seq: 1, last_seq: 9, messages: 9, first_ts: '2026-01-01T00:00:00Z' };
  const copy = { created: '2026-01-02T00:00:00Z', config: { storage: 'file' }, state } as StreamInfo;
  expect(() => cursor.resume(copy)).toThrow('bucket "b" was replaced by a copy');
});

test('a snapshot from a replica that is catching up has the deletion of each key that it yielded', () => {
  const change = (key: string, revision: number, operation: string) =>
    ({ type: 'entry', entry: { key, revision, operation } }) as WatchEvent;
  const cursor = cursorAt();
  cursor.resume(stream(1, 9));
  expect(cursor.accept(change('absent', 4, 'delete'))).toBeUndefined();
  expect(cursor.accept(change('brief', 5, 'put'))).toBeDefined();
  expect(cursor.accept(change('brief', 6, 'delete'))).toBeDefined();
});
