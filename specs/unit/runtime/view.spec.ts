// The view: loading a large bucket, ignoring invalid records, and notifying listeners.
import { View } from '../../../actors/runtime/store/view/view.ts';
import { encode } from '../../../messaging/envelope.ts';
import { MemoryWorld } from '../../support/memory-world.ts';

const record = (name: string) => encode({ object: { kind: 'Counter', metadata: { name } }, actor: {} });

async function fixture(names: string[], history = 64) {
  const { clock, network, trace } = new MemoryWorld();
  const bucket = await network.store('writer').bucket('b', { history });
  for (const name of names) await bucket.put(`counters.default.${name}`, record(name));
  const read = await network.store('reader').bucket('b');
  const view = new View({ bucket: read, clock, trace, backlog: 100 });
  return { clock, network, trace, bucket, view };
}

test('loads a bucket that takes 30 seconds to read', async () => {
  const names = Array.from({ length: 30 }, (_, index) => `p${index}`);
  const { clock, network, view } = await fixture(names);
  network.faults = { onWatch: () => ({ delayMs: 1_000 }) };
  await clock.until(view.start());
  expect(view.count('counters')).toBe(30);
});

test('start times out when the watch delivers nothing', async () => {
  const { clock, network, view } = await fixture(['a']);
  network.faults = { onWatch: () => ({ delayMs: 600_000 }) };
  await expect(clock.until(view.start())).rejects.toMatchObject({ code: 'TIMEOUT' });
  view.stop();
});

test('a throwing listener does not affect other listeners or the view', async () => {
  const { clock, bucket, view } = await fixture([]);
  await clock.until(view.start());
  const received: string[] = [];
  view.onChange(() => {
    throw new Error('planted');
  });
  view.onChange(({ key }) => received.push(key));
  const revision = await bucket.put('counters.default.a', record('a'));
  await clock.until(view.reach(revision));
  expect(received).toEqual(['counters.default.a']);
  expect(view.get('counters.default.a')?.record.object.metadata.name).toBe('a');
});

test('removes a key that is overwritten by an invalid value, and restores it with a valid record', async () => {
  const { clock, bucket, view } = await fixture(['a']);
  await clock.until(view.start());
  await clock.until(view.reach(await bucket.put('counters.default.a', Buffer.from('a text'))));
  expect(view.get('counters.default.a')).toBeUndefined();
  await clock.until(view.reach(await bucket.put('counters.default.a', record('a'))));
  expect(view.count('counters')).toBe(1);
});

test('reports that it is not synced until a restarted watch has delivered all entries', async () => {
  const { clock, network, bucket, view } = await fixture(['a'], 1);
  await clock.until(view.start());
  const received: string[] = [];
  view.onChange(({ key }) => received.push(`${key} ${view.isSynced}`));
  network.faults = { connected: (client) => client !== 'reader', onWatch: () => ({ delayMs: 100 }) };
  network.refresh();
  for (const name of ['b', 'a', 'c']) await bucket.put(`counters.default.${name}`, record(name));
  const revision = await bucket.put('counters.default.b', record('b'));
  expect(view.isSynced).toBe(true);
  network.faults = { onWatch: () => ({ delayMs: 100 }) };
  network.refresh();
  await clock.until(view.reach(3));
  expect(received).toEqual([
    'counters.default.a false',
    'counters.default.c false',
    'counters.default.b false',
  ]);
  expect([view.isSynced, view.revision]).toEqual([true, revision]);
});

test('the backlog is bounded by bytes, and churn on one kind keeps the history of another', async () => {
  const { clock, trace, bucket } = await fixture([]);
  const view = new View({ bucket, clock, trace, backlog: 100, backlogBytes: 110_000 });
  await clock.until(view.start());
  let last = await bucket.put('counters.default.a', record('a'));
  for (let index = 0; index < 50; index += 1) {
    last = await bucket.put('blobs.default.big', record('x'.repeat(10_000)));
  }
  await clock.until(view.reach(last));
  expect(view.since('blobs', last - 10)).toHaveLength(10);
  expect(() => view.since('blobs', last - 11)).toThrow('too old resource version');
  expect(view.since('counters', 0).map(({ key }) => key)).toEqual(['counters.default.a']);
});

test('recent records stay decoded after a scan, within a budget of bytes', async () => {
  const { clock, bucket, view } = await fixture(['first']);
  await clock.until(view.start());
  const entry = view.get('counters.default.first')!;
  const isDecodedAgain = () => {
    const before = entry.record;
    entry.compact();
    return entry.record !== before;
  };
  expect(isDecodedAgain()).toBe(false);
  for (let index = 0; index < 6; index += 1)
    await clock.until(
      view.reach(await bucket.put(`counters.default.p${index}`, record('x'.repeat(2 ** 20)))),
    );
  expect(isDecodedAgain()).toBe(true);
});

test('a large first load stays decoded while the host starts, and is then freed', async () => {
  const { clock, bucket, view } = await fixture([]);
  const data = 'x'.repeat(100_000);
  for (let index = 0; index < 80; index += 1)
    await bucket.put(`counters.default.p${index}`, encode({ object: { metadata: {}, data }, actor: {} }));
  await clock.until(view.start());
  const decoded = () => [...view.all('counters')].filter(({ isCached }) => isCached).length;
  expect(decoded()).toBe(80);
  await clock.advance(10_000);
  expect(decoded()).toBeLessThanOrEqual(42);
});
