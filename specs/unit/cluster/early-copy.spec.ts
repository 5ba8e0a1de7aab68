// Which streams the first member copies before it turns JetStream off, and when such a copy still counts.
import { streamsAtRest, unchangedIn } from '../../../daemon/store/copy.ts';
import type { StoredStream } from '../../../daemon/store/inventory.ts';

const NOW = Date.UTC(2027, 0);
const ago = (ms: number) => new Date(NOW - ms).toISOString();

function stream({ name = 'IMAGES', config = {}, state = {}, consumers = [] as object[] } = {}): StoredStream {
  return {
    accountKey: 'A',
    name,
    config: { name, storage: 'file', retention: 'limits', max_age: 0, ...config },
    state: { messages: 100, bytes: 1e8, first_seq: 1, last_seq: 100, last_ts: ago(60_000), ...state },
    consumers,
  } as unknown as StoredStream;
}

const mirror = stream({ name: 'MIRROR', config: { mirror: { name: 'IMAGES' } } });

test('a large stream at rest is copied early, and the copy counts while it is unchanged', () => {
  const later = stream();
  expect(streamsAtRest([stream()], NOW)).toEqual([stream()]);
  expect(unchangedIn([later], stream())).toBe(later);
});

test.each<[string, StoredStream[]]>([
  ['is small', [stream({ state: { bytes: 1_000 } })]],
  ['is being written', [stream({ state: { last_ts: ago(100) } })]],
  ['is in memory', [stream({ config: { storage: 'memory' } })]],
  ['has a consumer', [stream({ consumers: [{ name: 'worker' }] })]],
  ['expires its messages', [stream({ config: { max_age: 1e9 } })]],
  ['schedules messages', [stream({ config: { allow_msg_schedules: true } })]],
  ['is a work queue', [stream({ config: { retention: 'workqueue' } })]],
  ['is or has a mirror', [stream(), mirror]],
])('a stream that %s is not copied early, and an early copy of it does not count', (_, streams) => {
  expect(streamsAtRest(streams, NOW)).toEqual([]);
  expect(unchangedIn(streams, stream())).toBeUndefined();
});

test.each<[string, StoredStream[]]>([
  ['was deleted', []],
  ['has a new message in place of an old one', [stream({ state: { first_seq: 2, last_seq: 101 } })]],
  ['has lost a message', [stream({ state: { messages: 99 } })]],
  ['has other subjects', [stream({ config: { subjects: ['other'] } })]],
  ['was created again', [stream({ state: { last_ts: ago(10_000) } })]],
])('an early copy does not count if its stream %s', (_, streams) => {
  expect(unchangedIn(streams, stream())).toBeUndefined();
});
