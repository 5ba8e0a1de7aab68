// Conformance spec for watches on the NATS and in-memory Store adapters.
import type { Bucket, Bus, Store } from '../../messaging/ports.ts';
import { type ConformanceWorld, codeOf, observe, text, untilStatus, WORLDS } from './worlds.ts';

describe.each(WORLDS)('bucket watch in %s', (_name, open) => {
  let world: ConformanceWorld;
  let a: Store;
  let b: Store;
  let bus: Bus;
  let number = 0;
  let bucket: Bucket;
  let other: Bucket;

  beforeAll(async () => {
    world = await open();
    const client = await world.client('a');
    a = client.store;
    bus = client.bus;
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

  test('yields current immediately for an empty bucket', async () => {
    const watch = observe(bucket);
    expect(await watch.arrivals.count(1)).toEqual(['current@0']);
    await bucket.put('a', text('x'));
    expect(await watch.arrivals.count(2)).toEqual(['current@0', 'put a@1']);
    await watch.stop();
  });

  test('yields the latest entry of each key, then current, then every change', async () => {
    await bucket.put('a', text('1'));
    await bucket.put('b', text('2'));
    await bucket.put('c', text('3'));
    await bucket.put('a', text('4'));
    await bucket.delete('b', 2);
    const watch = observe(other);
    expect(await watch.arrivals.count(3)).toEqual(['put c@3', 'put a@4', 'current@5']);
    await bucket.delete('a', 4);
    await bucket.put('a', text('7'));
    await bucket.put('a', text('8'));
    expect((await watch.arrivals.count(6)).slice(3)).toEqual(['delete a@6', 'put a@7', 'put a@8']);
    await watch.stop();
  });

  test('skips revisions that the history limit removed while the consumer lagged', async () => {
    await bucket.put('cold', text('1'));
    const watch = other.watch({ fromRevision: 1 })[Symbol.asyncIterator]();
    await watch.next();
    await fill(699, () => 'hot');
    const revisions: number[] = [];
    while (revisions.at(-1) !== 700) {
      const { value } = await watch.next();
      if (value.type === 'entry') revisions.push(value.entry.revision);
    }
    await watch.return?.();
    expect(revisions.length).toBeLessThan(700);
    expect(revisions.slice(-64)).toEqual(Array.from({ length: 64 }, (_, index) => 637 + index));
  });

  test('yields only the keys that match its filter', async () => {
    await bucket.put('pods.default.a', text('1'));
    await bucket.put('nodes._.n', text('2'));
    const watch = observe(bucket, { filter: 'pods.*.*' });
    const none = observe(bucket, { filter: 'services.>' });
    expect(await watch.arrivals.count(2)).toEqual(['put pods.default.a@1', 'current@2']);
    expect(await none.arrivals.count(1)).toEqual(['current@2']);
    await bucket.put('nodes._.n', text('3'));
    await bucket.put('pods.other.b', text('4'));
    expect((await watch.arrivals.count(3)).slice(2)).toEqual(['put pods.other.b@4']);
    expect(none.arrivals.all).toEqual(['current@2']);
    await Promise.all([watch.stop(), none.stop()]);
    expect(() => bucket.watch({ filter: 'a.>.b' })).toThrow(expect.objectContaining({ code: 'BAD_REQUEST' }));
  });

  test('with several filters, yields the matching keys in one order', async () => {
    await fill(3, (index) => `k${index}.a`);
    const watch = observe(bucket, { filters: ['k0.>', 'k2.*'] });
    expect(await watch.arrivals.count(3)).toEqual(['put k0.a@1', 'put k2.a@3', 'current@3']);
    await fill(3, (index) => `k${2 - index}.b`);
    expect((await watch.arrivals.count(5)).slice(3)).toEqual(['put k2.b@4', 'put k0.b@6']);
    await watch.stop();
  });

  test('with `filters`, names the revision that each entry has replaced, and how many follow', async () => {
    await bucket.update('a', text('1'), 0);
    await bucket.update('b', text('1'), 0);
    await bucket.delete('a', await bucket.update('a', text('2'), 1));
    await bucket.update('a', text('3'), 0);
    const replaced = [];
    for await (const event of bucket.watch({ filters: ['a'], fromRevision: 1 })) {
      if (event.type === 'current') break;
      replaced.push(`${event.entry.replaced} ${event.entry.pending}`);
    }
    expect(replaced).toEqual(['0 3', '1 2', '3 1', '4 0']);
  });

  test('with `headersOnly`, yields the terms and sizes of what is retained', async () => {
    await bucket.update('a', text('1'), 0);
    await bucket.update('a', text('22'), 1, '[1, "x"]');
    await bucket.delete('a', 2, 'user', text('marker'), '[2]');
    await bucket.update('a', text('333'), 0, '[3]');
    await bucket.trim('a', 1);
    const found = [];
    for await (const event of bucket.watch({ headersOnly: true, fromRevision: 1 })) {
      if (event.type === 'current') break;
      const { operation, value, sizeBytes, replaced, terms } = event.entry;
      found.push([operation, value.length, sizeBytes, replaced, terms].join(' '));
    }
    expect(found).toEqual(['put 0 2 1 [1, "x"]', 'delete 0 0 2 [2]', 'put 0 3 3 [3]']);
    expect((await bucket.get('a'))?.terms).toBe('[3]');
  });

  test('with `gatherMs`, yields each change of a burst and of a quiet period once, in order', async () => {
    const watch = observe(bucket, { gatherMs: 20 });
    await watch.arrivals.count(1);
    await fill(30, (index) => `k${index}`);
    await watch.arrivals.count(31);
    await bucket.delete('k0', 1);
    const puts = Array.from({ length: 30 }, (_, index) => `put k${index}@${index + 1}`);
    expect(await watch.arrivals.count(32)).toEqual(['current@0', ...puts, 'delete k0@31']);
  });

  test('resumes at a revision, deletions included', async () => {
    await fill(3, (index) => `k${index}`);
    await bucket.delete('k0', 1);
    const watch = observe(bucket, { fromRevision: 3 });
    expect(await watch.arrivals.count(3)).toEqual(['put k2@3', 'delete k0@4', 'current@4']);
    const next = observe(bucket, { fromRevision: 5 });
    expect(await next.arrivals.count(1)).toEqual(['current@4']);
    await bucket.put('k0', text('x'));
    expect((await next.arrivals.count(2)).slice(1)).toEqual(['put k0@5']);
    await Promise.all([watch.stop(), next.stop()]);
  });

  test('fails with GONE for a compacted or future start revision', async () => {
    await fill(70, () => 'k');
    for (const fromRevision of [1, 6, 72]) {
      expect(await observe(bucket, { fromRevision }).finished).toMatchObject({ code: 'GONE' });
    }
    const watch = observe(bucket, { fromRevision: 7 });
    expect((await watch.arrivals.count(65)).at(-1)).toBe('current@70');
    await watch.stop();
  });

  test('neither blocks writers nor loses events while the consumer is slow', async () => {
    const count = 12_000;
    const events = bucket.watch()[Symbol.asyncIterator]();
    expect((await events.next()).value).toMatchObject({ type: 'current' });
    let next = 0;
    const writer = async () => {
      while (next < count) await bucket.put(`k.${next++}`, text('x'));
    };
    await Promise.all(Array.from({ length: 200 }, writer));
    for (let revision = 1; revision <= count; revision += 1) {
      const event = (await events.next()).value;
      if (event.entry.revision !== revision) expect(event.entry.revision).toBe(revision);
    }
    await events.return?.();
  });

  test('delivers more 1 MB values than fit in one batch', async () => {
    const count = 24;
    for (let index = 0; index < count; index += 1) await bucket.put(`k${index}`, new Uint8Array(1_048_000));
    const watch = observe(bucket);
    await watch.arrivals.count(count + 1);
    await bucket.put('after', new Uint8Array(1_048_000));
    const all = await watch.arrivals.count(count + 2);
    expect(all.slice(count - 1)).toEqual(['put k23@24', 'current@24', 'put after@25']);
    await watch.stop();
  });

  test('becomes current and yields each revision once under constant writes', async () => {
    await fill(50, (index) => `k${index}`);
    let isWriting = true;
    const writing = (async () => {
      for (let index = 0; isWriting; index += 1) await other.put(`k${index % 50}`, text('x'));
    })();
    const watch = observe(bucket);
    await watch.arrivals.until((all) => all.some((name) => name.startsWith('current')));
    await watch.arrivals.count(watch.arrivals.all.length + 200);
    isWriting = false;
    await writing;
    const last = await bucket.lastRevision();
    const all = await watch.arrivals.until((names) => names.at(-1)!.endsWith(`@${last}`));
    const current = Number(all.find((name) => name.startsWith('current'))!.split('@')[1]);
    const revisions = all.filter((name) => name.startsWith('put')).map((name) => Number(name.split('@')[1]));
    expect(revisions).toEqual([...new Set(revisions)].sort((x, y) => x - y));
    const after = revisions.filter((revision) => revision > current);
    expect(after).toEqual(Array.from({ length: last - current }, (_, index) => current + 1 + index));
    await watch.stop();
  });

  test('ends without an error when its signal is aborted or the store closes', async () => {
    const watch = observe(bucket);
    await watch.arrivals.count(1);
    await watch.stop();
    expect(await watch.finished).toBeUndefined();
    const client = await world.client('closing');
    const last = observe(await client.store.bucket(bucket.name));
    await last.arrivals.count(1);
    await client.store.close();
    expect(await last.finished).toBeUndefined();
    await client.bus.close();
    const aborted = new AbortController();
    aborted.abort();
    for await (const event of bucket.watch({ signal: aborted.signal })) expect(event).toBe('nothing');
  });

  test('fails instead of continuing in a recreated bucket of the same name', async () => {
    await bucket.put('k', text('1'));
    const watch = observe(bucket);
    await watch.arrivals.count(2);
    await b.destroy(bucket.name);
    const replaced = await b.bucket(bucket.name);
    await Promise.all(Array.from({ length: 10 }, (_, index) => replaced.put(`other${index}`, text('x'))));
    expect(await watch.finished).toMatchObject({ code: 'NOT_FOUND' });
    expect(watch.arrivals.all).toEqual(['put k@1', 'current@1']);
  }, 30_000);

  test('fails with NOT_FOUND when the bucket is destroyed', async () => {
    const watch = observe(bucket);
    await watch.arrivals.count(1);
    await a.destroy(bucket.name);
    expect(await watch.finished).toMatchObject({ code: 'NOT_FOUND' });
  }, 30_000);

  test('resumes without a gap after a server restart for file storage, and fails with GONE for memory storage', async () => {
    const volatile = await a.bucket(`memory${number}`, { storage: 'memory' });
    const kept = observe(bucket);
    const lost = observe(volatile);
    await kept.arrivals.count(1);
    await lost.arrivals.count(1);
    await bucket.put('a', text('1'));
    await volatile.put('a', text('1'));
    await kept.arrivals.count(2);
    await lost.arrivals.count(2);
    await world.serverDown();
    await untilStatus(bus, 'disconnected');
    expect(await codeOf(bucket.put('a', text('2')))).toBe('UNAVAILABLE');
    expect(await codeOf(bucket.update('a', text('2'), 1))).toBe('UNAVAILABLE');
    expect(await codeOf(bucket.get('a'))).toBe('UNAVAILABLE');
    expect(await codeOf(a.bucket('new'))).toBe('UNAVAILABLE');
    await world.serverUp();
    await untilStatus(bus, 'connected');
    expect(await bucket.update('a', text('2'), 1)).toBe(2);
    await bucket.delete('a', 2);
    expect(await kept.arrivals.count(4)).toEqual(['current@0', 'put a@1', 'put a@2', 'delete a@3']);
    expect(await lost.finished).toMatchObject({ code: 'GONE' });
    expect(await volatile.get('a')).toBeUndefined();
    expect(await volatile.update('a', text('2'), 0)).toBe(1);
    await kept.stop();
  }, 30_000);
});
