import { RecentVersions } from '../../../actors/runtime/store/view/recent-versions.ts';
import { encode } from '../../../messaging/envelope.ts';

test('a recent version does not keep the buffer that its value is a part of', () => {
  const record = { object: { metadata: { name: 'a' } }, actor: {} };
  const value = encode(record);
  const pool = new Uint8Array(8_192);
  pool.set(value);
  const versions = new RecentVersions(2 ** 20);
  versions.add('a._.a', 1, pool.subarray(0, value.length));
  pool.fill(0);
  expect(versions.recordAt('a._.a', 1)).toMatchObject(record);
});

test('versions of any size keep their own values, and are found only under their key', () => {
  const recordOf = (revision: number) => ({
    object: { metadata: { name: 'x'.repeat(revision * 31) } },
    actor: {},
  });
  const revisions = Array.from({ length: 200 }, (_, index) => index + 1);
  const versions = new RecentVersions(2 ** 22);
  for (const at of revisions) versions.add(`a._.${at % 2}`, at, encode(recordOf(at)));
  versions.forget('a._.0', 100);
  for (const at of revisions) {
    expect(versions.recordAt('a._.1', at)).toEqual(at % 2 === 1 ? recordOf(at) : undefined);
    expect(versions.has('a._.0', at)).toBe(at % 2 === 0 && at >= 100);
  }
});
