// Conformance spec for the NATS and in-memory Store adapters.
import { MAX_MARKER_BYTES, NO_ENTRY } from '../../messaging/buckets.ts';
import type { Bucket, Store } from '../../messaging/ports.ts';
import { type ConformanceWorld, clock, codeOf, read, text, WORLDS } from './worlds.ts';

describe.each(WORLDS)('store in %s', (worldName, open) => {
  let world: ConformanceWorld;
  let a: Store;
  let b: Store;
  let number = 0;
  let bucket: Bucket;
  let other: Bucket;

  beforeAll(async () => {
    world = await open();
    a = (await world.client('a')).store;
    b = (await world.client('b')).store;
  });
  afterAll(() => world.close());
  beforeEach(async () => {
    number += 1;
    bucket = await a.bucket(`b${number}`);
    other = await b.bucket(`b${number}`);
  });

  const fill = async (count: number, key: (index: number) => string) => {
    for (let index = 0; index < count; index += 1) await bucket.put(key(index), text(String(index)));
  };

  test('`next` and `history` start at a revision', async () => {
    await fill(6, (index) => (index % 2 === 0 ? 'a.x' : 'b.x'));
    expect(await other.next!('a.>', 2)).toMatchObject({ key: 'a.x', revision: 3 });
    expect(await other.next!('>', 6)).toMatchObject({ key: 'b.x', revision: 6 });
    for (const from of [6, 7, 99]) expect(await other.next!('a.>', from)).toBeUndefined();
    expect((await other.history('a.x', 3)).map(({ revision }) => revision)).toEqual([3, 5]);
  });

  test('a stored value does not change with the Buffer that it came from', async () => {
    const value = Buffer.from('abc');
    await bucket.put('a', value);
    value.fill(0);
    expect([...(await other.get('a'))!.value]).toEqual([...text('abc')]);
  });

  describe('trim', () => {
    const revisions = async (key: string) => (await other.history(key)).map(({ revision }) => revision);

    test('removes old entries of one key and never its current value', async () => {
      await fill(6, (index) => (index % 2 === 0 ? 'a' : 'b'));
      await Promise.all([bucket.trim('a', 3, { erase: true }), other.trim('a', 3)]);
      for (const revision of [5, 6]) await bucket.trim('a', revision);
      expect([await revisions('a'), await revisions('b')]).toEqual([[5], [2, 4, 6]]);
      expect(await bucket.usage()).toMatchObject({ entries: 4, keys: 2, firstRevision: 2, canErase: true });
      expect(await bucket.update('a', text('next'), 5)).toBe(7);
    });

    test('a tombstone carries a value of up to 60 KiB, also for a key that never existed', async () => {
      const value = text(`{"a": "${'x'.repeat(MAX_MARKER_BYTES - 9)}"}`);
      const revision = await bucket.delete('a', NO_ENTRY, undefined, value);
      const marker = { operation: 'delete', revision, value: new Uint8Array(value) };
      expect(await other.get('a')).toMatchObject(marker);
      for await (const event of other.watch({ fromRevision: revision })) {
        expect(event).toMatchObject({ entry: marker });
        break;
      }
      const larger = text('x'.repeat(MAX_MARKER_BYTES + 1));
      expect(await codeOf(bucket.delete('a', revision, undefined, larger))).toBe('TOO_LARGE');
    });

    test('a tombstone keeps the user who deleted the key', async () => {
      const user = 'Zoë <z@example.dev>\n';
      await bucket.delete('a', await bucket.put('a', text('1')), user);
      expect((await other.history('a')).map(({ deletedBy }) => deletedBy)).toEqual([undefined, user]);
    });

    test('a trimmed tombstone frees the key, and stale writers are still refused', async () => {
      await fill(2, (index) => `k${index}`);
      await bucket.delete('k1', 2);
      await bucket.put('k0', text('later'));
      await bucket.trim('k1', 3);
      expect(await other.get('k1')).toBeUndefined();
      expect(await bucket.usage()).toMatchObject({ entries: 2, keys: 1 });
      for (const stale of [2, 3])
        expect(await codeOf(other.update('k1', text('x'), stale))).toBe('STALE_REVISION');
      expect(await other.update('k1', text('new'), NO_ENTRY)).toBe(5);
    });
  });

  describe('copy', () => {
    test.each(['put', 'delete'])(
      'keeps all of a %s, and names its first write in every read',
      async (operation) => {
        if (operation === 'put') await bucket.update('a', text('1'), 0, '[1]');
        else await bucket.delete('a', NO_ENTRY, 'zoë', text('{}'), '[1]');
        const { revision, createdAt, ...content } = (await other.get('a'))!;
        const origin = { revision, createdAt };
        for (const position of [2, 3]) expect(await bucket.copy!((await bucket.get('a'))!)).toBe(position);
        expect(await other.get('a')).toMatchObject({ ...content, revision: 3, origin });
        for (const options of [{}, { headersOnly: true }, { filters: ['a'] }]) {
          for await (const event of other.watch({ ...options, fromRevision: 3 })) {
            expect(event).toMatchObject({ entry: { operation, revision: 3, replaced: 2, origin } });
            break;
          }
        }
      },
    );

    test('loses to a write and to a deletion, also after the tombstone is gone', async () => {
      await fill(2, (index) => `k${index}`);
      const stale = [(await bucket.get('k0'))!, (await bucket.get('k1'))!];
      await other.trim('k1', await other.delete('k1', 2));
      await other.put('k0', text('later'));
      for (const entry of stale) expect(await codeOf(bucket.copy!(entry))).toBe('STALE_REVISION');
      expect(await bucket.usage()).toMatchObject({ entries: 2, removed: 2 });
    });
  });

  describe('compare and set', () => {
    test('writes at the expected revision only', async () => {
      expect(await bucket.update('k', text('one'), 0)).toBe(1);
      expect(await bucket.update('k', text('two'), 1)).toBe(2);
      expect(await codeOf(other.update('k', text('bad'), 1))).toBe('STALE_REVISION');
      expect(await codeOf(other.update('k', text('bad'), 3))).toBe('STALE_REVISION');
      expect(await codeOf(other.update('k', text('bad'), 0))).toBe('STALE_REVISION');
      expect(await codeOf(other.update('new', text('bad'), 2))).toBe('STALE_REVISION');
      const entry = await other.get('k');
      expect(entry).toMatchObject({ key: 'k', revision: 2, operation: 'put' });
      expect(read(entry!.value)).toBe('two');
      expect(Math.abs(entry!.createdAt - clock.now())).toBeLessThan(60_000);
    });

    test('accepts exactly one of 50 concurrent creates', async () => {
      const codes = await Promise.all(
        Array.from({ length: 50 }, (_, index) =>
          codeOf((index % 2 ? bucket : other).update('k', text('x'), 0)),
        ),
      );
      expect(codes.filter((code) => code === 'none').length).toBe(1);
      expect(codes.filter((code) => code === 'STALE_REVISION').length).toBe(49);
    });

    test('reports the actual revision in a STALE_REVISION error', async () => {
      await bucket.put('k', text('x'));
      await expect(bucket.update('k', text('y'), 9)).rejects.toMatchObject({
        code: 'STALE_REVISION',
        message: 'k: expected revision 9, has revision 1',
        details: { bucket: bucket.name, key: 'k', expected: 9, revision: 1 },
      });
    });

    test('writes unconditionally with put', async () => {
      await fill(3, () => 'k');
      expect(read((await bucket.get('k'))!.value)).toBe('2');
    });
  });

  describe('deletions', () => {
    test('leave a tombstone, after which the key can be created again', async () => {
      await bucket.update('k', text('one'), 0);
      expect(await codeOf(bucket.delete('k', 7))).toBe('STALE_REVISION');
      expect(await bucket.delete('k', 1)).toBe(2);
      const marker = await other.get('k');
      expect(marker).toMatchObject({ revision: 2, operation: 'delete' });
      expect(marker!.value.length).toBe(0);
      expect(await codeOf(other.update('k', text('bad'), 1))).toBe('STALE_REVISION');
      expect(await other.update('k', text('again'), 0)).toBe(3);
      expect((await bucket.history('k')).map(({ operation }) => operation)).toEqual(['put', 'delete', 'put']);
    });

    test('distinguish a deleted key from one that never existed', async () => {
      expect(await bucket.update('k', text('one'), NO_ENTRY)).toBe(1);
      expect(await codeOf(other.update('k', text('bad'), NO_ENTRY))).toBe('STALE_REVISION');
      await bucket.delete('k', 1);
      expect(await codeOf(other.update('k', text('bad'), NO_ENTRY))).toBe('STALE_REVISION');
      expect(await other.update('k', text('again'), 2)).toBe(3);
    });

    test('allow exactly one of ten concurrent creates over a tombstone', async () => {
      await bucket.update('k', text('one'), 0);
      await bucket.delete('k', 1);
      const codes = await Promise.all(
        Array.from({ length: 10 }, () => codeOf(bucket.update('k', text('x'), 0))),
      );
      expect(codes.sort()).toEqual(['STALE_REVISION', ...Array(8).fill('STALE_REVISION'), 'none']);
    });

    test('require the expected revision', async () => {
      await bucket.update('k', text('one'), 0);
      expect(await codeOf(bucket.delete('k', 0))).toBe('STALE_REVISION');
      await bucket.update('k', text('two'), 1);
      expect(await codeOf(bucket.delete('k', 1))).toBe('STALE_REVISION');
      expect(read((await bucket.get('k'))!.value)).toBe('two');
    });
  });

  describe('stored entries', () => {
    test('share one revision sequence across all keys', async () => {
      expect(await bucket.lastRevision()).toBe(0);
      expect(await bucket.put('a', text(''))).toBe(1);
      expect(await other.put('b', text(''))).toBe(2);
      expect(await bucket.put('a', text(''))).toBe(3);
      expect(await other.lastRevision()).toBe(3);
      expect(await bucket.get('c')).toBeUndefined();
    });

    test('are limited to the last 64 values per key, oldest first', async () => {
      await fill(70, () => 'k');
      const history = await bucket.history('k');
      expect(history.map(({ revision }) => revision)).toEqual(
        Array.from({ length: 64 }, (_, index) => index + 7),
      );
      expect(await bucket.getRevision('k', 6)).toBeUndefined();
      expect(read((await bucket.getRevision('k', 7))!.value)).toBe('6');
      expect(await bucket.getRevision('other', 7)).toBeUndefined();
      expect(await bucket.getRevision('k', 71)).toBeUndefined();
    });

    test('are copied on write and on read', async () => {
      const value = text('before');
      await bucket.put('k', value);
      value.set(text('after!'));
      const first = (await bucket.get('k'))!.value;
      first.set(text('broken'));
      expect(read((await bucket.get('k'))!.value)).toBe('before');
    });

    test('expire after the maximum age', async () => {
      const short = await a.bucket(`age${number}`, { maxAgeMs: 300 });
      await short.update('k', text('x'), 0);
      const deadline = clock.monotonic() + 10_000;
      while ((await short.get('k')) && clock.monotonic() < deadline) await clock.sleep(50);
      expect(await short.get('k')).toBeUndefined();
      expect(await short.update('k', text('y'), 0)).toBe(2);
    });
  });

  test('rejects oversized values and keys that are invalid in NATS', async () => {
    const large = new Uint8Array(8 * 1_048_576 + 1);
    expect(await codeOf(bucket.update('k', large, 0))).toBe('TOO_LARGE');
    expect(await codeOf(bucket.put('k', large))).toBe('TOO_LARGE');
    for (const key of ['', 'a b', 'a.*', '>', '.a', 'a.', 'a..b', 'ä']) {
      expect(await codeOf(bucket.put(key, text('')))).toBe('BAD_REQUEST');
      expect(await codeOf(bucket.get(key))).toBe('BAD_REQUEST');
    }
    expect(await bucket.lastRevision()).toBe(0);
  });

  describe('buckets', () => {
    test('are created once under concurrent opens', async () => {
      const name = `race${number}`;
      const all = await Promise.all(
        Array.from({ length: 10 }, (_, index) => (index % 2 ? a : b).bucket(name)),
      );
      await all[0]!.put('k', text('x'));
      expect(await Promise.all(all.map((one) => one.lastRevision()))).toEqual(Array(10).fill(1));
    });

    test('are not created with create: false', async () => {
      for (const store of [a, b])
        expect(await codeOf(store.bucket('absent', { create: false }))).toBe('NOT_FOUND');
      expect(await codeOf(b.bucket(bucket.name, { create: false }))).toBe('none');
    });

    test('fail with CONFLICT when opened with different settings', async () => {
      const name = `settings${number}`;
      await a.bucket(name, { history: 5, storage: 'memory', maxAgeMs: 60_000 });
      expect(await codeOf(b.bucket(name))).toBe('none');
      expect(await codeOf(b.bucket(name, { history: 5, maxAgeMs: 60_000 }))).toBe('none');
      expect(await codeOf(b.bucket(name, { history: 6 }))).toBe('CONFLICT');
      expect(await codeOf(b.bucket(name, { storage: 'file' }))).toBe('CONFLICT');
      expect(await codeOf(b.bucket(name, { maxAgeMs: 1_000 }))).toBe('CONFLICT');
    });

    test('require a valid name and history limit', async () => {
      for (const name of ['', 'a.b', 'a b', '*']) expect(await codeOf(a.bucket(name))).toBe('BAD_REQUEST');
      expect(await codeOf(a.bucket('history', { history: 0 }))).toBe('BAD_REQUEST');
      expect(await codeOf(a.bucket('history', { history: 65 }))).toBe('BAD_REQUEST');
    });

    test('with file storage are not recreated implicitly after they are destroyed', async () => {
      await bucket.put('k', text('x'));
      await b.destroy(bucket.name);
      await b.destroy(bucket.name);
      expect(await codeOf(bucket.get('k'))).toBe('NOT_FOUND');
      expect(await codeOf(bucket.put('k', text('y')))).toBe('NOT_FOUND');
      expect(await codeOf(bucket.update('k', text('y'), 0))).toBe('NOT_FOUND');
      expect(await codeOf(bucket.lastRevision())).toBe('NOT_FOUND');
    });

    test('report their durability', async () => {
      const { name } = await a.bucket('told', { storage: 'memory', history: 1 });
      const durability = await a.durability([name, 'nowhere']);
      expect(durability.replicas).toBe(1);
      expect(durability.buckets).toEqual([{ name, replicas: 1, storage: 'memory' }]);
      expect(durability.servers).toEqual([
        {
          name: expect.any(String),
          version: expect.stringMatching(worldName === 'memory' ? /^memory$/ : /^\d+\.\d+\.\d+/),
          // Only the system account can read whether a server syncs.
          syncAlways: worldName === 'memory' ? false : undefined,
        },
      ]);
      expect(durability.warnings).toContain('Bucket "nowhere" does not exist on the server.');
      expect((await a.durability()).buckets.map((bucket) => bucket.name)).toContain(name);
      expect(durability.warnings.length).toBeGreaterThan(0);
      for (const warning of durability.warnings) expect(warning).toMatch(/^[A-Z].*\.$|^nats-server.*\.$/);
    });
  });
});
