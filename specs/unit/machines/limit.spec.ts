// Seeded sequences of starts, waits, answers and ends keep the bounds of a limit, and leave no permit behind.
import { Limit } from '../../../actors/machines/invocations/limit.ts';
import { Permit, Permits } from '../../../actors/machines/invocations/permits.ts';
import { ManualClock, seededRandom } from '../../../messaging/memory/index.ts';

const CELLS = [1, 2, 3, 4, 5, 6, 7, 8].flatMap((seed) => [false, true].map((one) => [seed, one] as const));

test.each(CELLS)('seed %i, releaseWhileWaiting: %s', async (seed, releaseWhileWaiting) => {
  const random = seededRandom(seed);
  const clock = new ManualClock();
  const total = 1 + random.below(3);
  const limits = { total, actors: new Map([['a', 1 + random.below(2)]]) };
  const permits = new Permits(limits as never, { clock, onExceeded() {} });
  const [own, all] = permits.limitsOf('a');
  const running = new Set<{ name: string }>();
  const keys = new Map<Permit, string>();
  const peaks = { all: 0, own: 0 };
  const run = async (work: { name: string }) => {
    running.add(work);
    peaks.all = Math.max(peaks.all, running.size);
    peaks.own = Math.max(peaks.own, [...running].filter(({ name }) => name === 'a').length);
    await clock.sleep(random.below(300));
    running.delete(work);
  };
  const invoke = async (name: string, callers: Permit[] = []): Promise<void> => {
    const ended = new AbortController();
    const isCalled = random.below(2) === 0;
    const owner = {
      key: `actor-${keys.size}`,
      plural: 'kind',
      isHandler: seed % 2 === 0,
      releaseWhileWaiting,
      name,
      isCalled,
      clock,
      ended: ended.signal,
    };
    const permit = new Permit(permits.limitsOf(name), { ...owner, onQueued() {}, onContinued() {} });
    keys.set(permit, owner.key);
    const probe = () => {
      const kinds = callers.flatMap(({ blockedKinds }) => blockedKinds);
      // Without keys, the callers are those of another replica.
      permit.onAwaitedBy({ kinds, keys: seed % 3 === 0 ? [] : callers.map((one) => keys.get(one)!) });
      if (callers.length > 0 && !ended.signal.aborted) clock.after(1_000, probe);
    };
    clock.after(200, probe);
    const stopped = new Promise<void>((resolve) => ended.signal.addEventListener('abort', () => resolve()));
    const stop = () => {
      running.delete(owner);
      ended.abort();
    };
    if (random.below(5) === 0) clock.after(random.below(5_000), stop);
    await Promise.race([stopped, new Promise<void>((resolve) => permit.take(resolve))]);
    for (let step = 0; !ended.signal.aborted && step < 3; step += 1) {
      await run(owner);
      const needsPermit = random.below(6) === 0;
      const answer = needsPermit
        ? invoke('abc'[random.below(3)]!, [...callers, permit])
        : clock.sleep(random.below(1_500));
      await permit.wait(answer, random.below(3) === 0 ? 'kind' : undefined);
    }
    stop();
  };
  const work = Array.from({ length: 20 }, (_, at) =>
    clock.sleep(at * 100).then(() => invoke('abc'[at % 3]!)),
  );
  let hasEnded = false;
  void Promise.all(work).then(() => {
    hasEnded = true;
  });
  await clock.advance(600_000);
  expect([hasEnded, own!.holders.size, all!.holders.size]).toEqual([true, 0, 0]);
  expect(peaks.all).toBe(total);
  expect(peaks.own).toBeLessThanOrEqual(own!.size);
});

test('while no running work ends, work that has its answer exceeds the limit ever more slowly', async () => {
  const clock = new ManualClock();
  const startedAt = clock.now();
  const seconds: number[] = [];
  const limit = new Limit({ clock, onExceeded: () => seconds.push((clock.now() - startedAt) / 1_000) }, 1);
  const admitted: string[] = [];
  for (const key of ['runs', 'new', 'a', 'b', 'c', 'd'])
    limit.enter({ key, name: 'work', isCalled: false }, key !== 'new', () => admitted.push(key));
  await clock.advance(600_000);
  expect([admitted, seconds]).toEqual([
    ['a', 'b', 'c'],
    [10, 50, 210],
  ]);
});
