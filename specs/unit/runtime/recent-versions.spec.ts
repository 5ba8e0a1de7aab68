import { RecentVersions } from '../../../actors/runtime/store/recent-versions.ts';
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
