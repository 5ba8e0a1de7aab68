import { withPacedLeases, withSharedLeases } from '../../../../actors/user-kinds/hosting/shared-leases.ts';
import { memoryNetwork, seededRandom, silentTrace, systemClock, TroupeError } from '../../../../index.ts';
import type { WatchOptions } from '../../../../messaging/ports.ts';

async function start() {
  const network = memoryNetwork({ clock: systemClock(), random: seededRandom(1), trace: silentTrace });
  const leases = await network.store('spec').bucket('leases', { history: 1, storage: 'memory' });
  const source = jest.spyOn(leases, 'watch');
  const shared = withSharedLeases({ buckets: { leases } } as any).buckets.leases;
  const put = async (...keys: string[]) => {
    for (const key of keys) await leases.put(key, new Uint8Array(1));
  };
  const watch = (options: WatchOptions) => {
    const events = shared.watch(options)[Symbol.asyncIterator]();
    const take = async (count: number) => {
      const seen: string[] = [];
      while (seen.length < count) {
        const { entry, revision } = (await events.next()).value;
        seen.push(entry ? `${entry.key}@${entry.revision}` : `current@${revision}`);
      }
      return seen;
    };
    return { take, close: () => events.return!() };
  };
  return { source, put, watch };
}

test('readers get their own leases from one watch, which ends with the last of them', async () => {
  const { source, put, watch } = await start();
  await put('a.0', 'ab.0');
  const [all, own] = [watch({}), watch({ filter: 'a.*' })];
  expect(await all.take(3)).toEqual(['a.0@1', 'ab.0@2', 'current@2']);
  expect(await own.take(2)).toEqual(['a.0@1', 'current@2']);
  await put('a.0', 'a.1', 'ab.0', 'a.0');
  while ((await all.take(1))[0] !== 'a.0@6');
  await all.close();
  expect(await own.take(2)).toEqual(['a.1@4', 'a.0@6']);
  await own.close();
  expect(source.mock.calls.map(([options]) => options!.signal!.aborted)).toEqual([true]);
});

test('a burst of writes is sent over several turns, also if none is answered', async () => {
  const clock = systemClock();
  const update = jest.fn(() => new Promise(() => {}));
  const { leases } = withPacedLeases({ buckets: { leases: { update } } } as any, clock).buckets;
  for (let index = 0; index < 300; index += 1) void leases.update(`a.${index}`, new Uint8Array(1), 0);
  const sent = new Set<number>();
  while (!sent.add(update.mock.calls.length).has(300)) await clock.sleep(0);
  expect([...sent]).toEqual([128, 256, 300]);
});

test('a reader resumes, unless the bucket lacks its revision', async () => {
  const { put, watch } = await start();
  await put('a.0', 'a.1');
  expect(await watch({ filter: 'a.*', fromRevision: 2 }).take(2)).toEqual(['a.1@2', 'current@2']);
  await expect(watch({ filter: 'a.*', fromRevision: 4 }).take(1)).rejects.toMatchObject({ code: 'GONE' });
});

test('a failure reaches every reader, and the next one starts a new watch', async () => {
  const { source, watch } = await start();
  const next = () => Promise.reject(new TroupeError('FORBIDDEN', 'denied'));
  source.mockReturnValueOnce({ [Symbol.asyncIterator]: () => ({ next }) });
  await Promise.all(
    ['a.*', 'b.*'].map((filter) => expect(watch({ filter }).take(1)).rejects.toThrow('denied')),
  );
  expect(await watch({ filter: 'a.*' }).take(1)).toEqual(['current@0']);
});
