import { EventBatch } from '../../../actors/resources/api/watch-events.ts';
import { ManualClock } from '../../../messaging/memory/index.ts';

/** The batches that the first watcher receives for changes that are 10 ms apart. */
async function batchesWith(watchers: number, versions = '123') {
  const clock = new ManualClock();
  const sent: unknown[] = [];
  const batches = Array.from(
    { length: watchers },
    (_, index) =>
      new EventBatch(clock, 1_000_000, (lines, version) => {
        if (index === 0) sent.push([clock.monotonic(), String(lines), version]);
      }),
  );
  for (const resourceVersion of versions) {
    const event = { data: Buffer.from(resourceVersion), resourceVersion, batches: 0 };
    for (const batch of batches) batch.add(event);
    await clock.advance(10);
  }
  await clock.advance(1_000);
  return sent;
}

test('a single watcher gets each event at once', async () => {
  expect(await batchesWith(1)).toEqual([
    [0, '1\n', '1'],
    [10, '2\n', '2'],
    [20, '3\n', '3'],
  ]);
});

test('many watchers get the first event at once, and the next ones together, within 100 ms', async () => {
  expect(await batchesWith(1_000, '12345')).toEqual([
    [0, '1\n', '1'],
    [25, '2\n3\n', '3'],
    [125, '4\n5\n', '5'],
  ]);
});

test('the pause stays short while it joins no events', async () => {
  expect(await batchesWith(101)).toEqual([
    [0, '1\n', '1'],
    [12, '2\n', '2'],
    [24, '3\n', '3'],
  ]);
});
