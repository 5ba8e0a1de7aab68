import { ImagePuller } from '../../../../actors/node/agent/images/puller.ts';
import { AGENT_LIMITS } from '../../../../actors/node/agent/limits.ts';
import { RuntimeLink } from '../../../../actors/node/agent/runtime/runtime-link.ts';
import { SimulatedRuntime, type SimulatedRuntimeOptions } from '../../../../drivers/simulated/runtime.ts';
import { ManualClock } from '../../../../messaging/memory/manual-clock.ts';
import { seededRandom } from '../../../../messaging/memory/seeded-random.ts';

/** A puller on a runtime that records each pull. */
function setup(images: SimulatedRuntimeOptions['images'] = {}, limits = {}, freesSpace = false) {
  const clock = new ManualClock();
  const pulled: string[] = [];
  let cleared = 0;
  const runtime = new SimulatedRuntime({
    clock,
    random: seededRandom('puller'),
    podCIDR: '10.244.1.0/24',
    images,
    fault: (call, subject) => void (call === 'pullImage' && pulled.push(subject)),
  });
  const { signal } = new AbortController();
  const link = new RuntimeLink({ runtime, clock, limits: AGENT_LIMITS, signal, onFailure: () => {} });
  const puller = new ImagePuller({
    runtime: link,
    clock,
    limits: { ...AGENT_LIMITS, ...limits },
    onDiskFull: async () => {
      cleared += 1;
      return freesSpace;
    },
  });
  const pull = (image: string, ...passwords: string[]) => {
    const credentials = passwords.map((password) => ({ username: 'u', password }));
    return puller.pull({ image, credentials, onProgress: () => {} });
  };
  return { clock, pulled, puller, pull, cleared: () => cleared };
}

test("shares one pull among concurrent callers, and reports each caller's own wait time", async () => {
  const { clock, pulled, pull, puller } = setup({ big: { pullMs: 10_000, sizeBytes: 1_000 } });
  const first = pull('big');
  await clock.advance(4_000);
  const second = pull('big');
  expect(puller.pulling).toEqual(['big']);
  const [one, two] = await clock.until(Promise.all([first, second]));
  expect(pulled).toEqual(['big']);
  expect(one).toMatchObject({ sizeBytes: 1_000, pullMs: 10_000, waitedMs: 10_000 });
  expect(two).toMatchObject({ imageRef: one.imageRef, pullMs: 6_000, waitedMs: 6_000 });
  expect(puller.pulling).toEqual([]);
  await clock.until(pull('big'));
  expect(pulled).toEqual(['big', 'big']);
});

test('does not share a pull between callers with different credentials', async () => {
  const { clock, pulled, pull } = setup({ mine: { pullMs: 1_000, password: 'right' } });
  const results = await clock.until(
    Promise.allSettled([pull('mine', 'right'), pull('mine'), pull('mine', 'right')]),
  );
  expect(results.map(({ status }) => status)).toEqual(['fulfilled', 'rejected', 'fulfilled']);
  expect(pulled).toEqual(['mine', 'mine']);
});

test('limits concurrent pulls, queues the rest in order, and rejects a pull when the queue is full', async () => {
  const images = Object.fromEntries(['a', 'b', 'c', 'd'].map((name) => [name, { pullMs: 1_000 }]));
  const { clock, pulled, pull } = setup(images, { maxParallelPulls: 2, maxQueuedPulls: 2 });
  const pulls = ['a', 'b', 'c', 'd'].map((name) => pull(name));
  await expect(pull('e')).rejects.toMatchObject({
    code: 'TOO_MANY_REQUESTS',
    message: '2 image pulls are already queued on this node',
  });
  await clock.advance(500);
  expect(pulled).toEqual(['a', 'b']);
  await clock.advance(1_000);
  expect(pulled).toEqual(['a', 'b', 'c', 'd']);
  const done = await clock.until(Promise.all(pulls));
  expect(done.map(({ pullMs, waitedMs }) => [pullMs, waitedMs])).toEqual([
    [1_000, 1_000],
    [1_000, 1_000],
    [1_000, 2_000],
    [1_000, 2_000],
  ]);
});

test('a failed pull frees its slot and is not cached', async () => {
  const { clock, pulled, pull } = setup({ bad: { exists: false, pullMs: 1_000 } }, { maxParallelPulls: 1 });
  const bad = expect(pull('bad')).rejects.toMatchObject({ code: 'RUNTIME' });
  const good = pull('good');
  await clock.until(bad);
  await clock.until(good);
  await expect(clock.until(pull('bad'))).rejects.toMatchObject({ code: 'RUNTIME' });
  expect(pulled).toEqual(['bad', 'good', 'bad']);
});

test('tries credentials in order, and reports identical failures once if none works', async () => {
  const { clock, pulled, pull } = setup({ mine: { password: 'right' } });
  await clock.until(pull('mine', 'wrong', 'right', 'unused'));
  expect(pulled).toHaveLength(2);
  const refused = await clock.until(pull('mine', 'wrong', 'old').catch((error: Error) => error.message));
  expect(refused).toMatch(/^failed to pull .*401 Unauthorized$/);
  expect(pulled).toHaveLength(4);
});

test.each([
  ['space was freed', true, 2, 'fulfilled'],
  ['there is nothing to remove', false, 1, 'rejected'],
])('a pull on a full disk when %s', async (_what, freesSpace, times, outcome) => {
  let full = true;
  const pullError = () => {
    const kind = full ? ('diskFull' as const) : undefined;
    full = false;
    return kind;
  };
  const { clock, pulled, pull, cleared } = setup({ big: { pullError } }, {}, freesSpace);
  const [result] = await clock.until(Promise.allSettled([pull('big')]));
  expect({ pulled: pulled.length, cleared: cleared(), outcome: result!.status }).toEqual({
    pulled: times,
    cleared: 1,
    outcome,
  });
});
