import { ImagePuller } from '../../../../actors/node/agent/images/puller.ts';
import { AGENT_LIMITS } from '../../../../actors/node/agent/limits.ts';
import { RuntimeLink } from '../../../../actors/node/agent/runtime/runtime-link.ts';
import {
  SimulatedRuntime,
  type SimulatedRuntimeOptions,
} from '../../../../actors/node/drivers/simulated/runtime.ts';
import { ManualClock } from '../../../../messaging/memory/manual-clock.ts';
import { seededRandom } from '../../../../messaging/memory/seeded-random.ts';

/** A puller on a runtime that records each pull. */
function scene(images: SimulatedRuntimeOptions['images'] = {}, limits = {}, makesRoom = false) {
  const clock = new ManualClock();
  const asked: string[] = [];
  let cleared = 0;
  const runtime = new SimulatedRuntime({
    clock,
    random: seededRandom('puller'),
    podCIDR: '10.244.1.0/24',
    images,
    fault: (call, subject) => void (call === 'pullImage' && asked.push(subject)),
  });
  const { signal } = new AbortController();
  const link = new RuntimeLink({ runtime, clock, limits: AGENT_LIMITS, signal, onTrouble: () => {} });
  const puller = new ImagePuller({
    runtime: link,
    clock,
    limits: { ...AGENT_LIMITS, ...limits },
    onDiskFull: async () => {
      cleared += 1;
      return makesRoom;
    },
  });
  const pull = (image: string, ...passwords: string[]) => {
    const credentials = passwords.map((password) => ({ username: 'u', password }));
    return puller.pull({ image, credentials, onProgress: () => {} });
  };
  return { clock, asked, puller, pull, cleared: () => cleared };
}

test("shares one pull among concurrent callers, and reports each caller's own wait time", async () => {
  const { clock, asked, pull, puller } = scene({ big: { pullMs: 10_000, sizeBytes: 1_000 } });
  const first = pull('big');
  await clock.advance(4_000);
  const second = pull('big');
  expect(puller.pulling).toEqual(['big']);
  const [one, two] = await clock.until(Promise.all([first, second]));
  expect(asked).toEqual(['big']);
  expect(one).toMatchObject({ sizeBytes: 1_000, pullMs: 10_000, waitedMs: 10_000 });
  expect(two).toMatchObject({ imageRef: one.imageRef, pullMs: 6_000, waitedMs: 6_000 });
  expect(puller.pulling).toEqual([]);
  await clock.until(pull('big'));
  expect(asked).toEqual(['big', 'big']);
});

test("does not share a pull between callers with different credentials", async () => {
  const { clock, asked, pull } = scene({ mine: { pullMs: 1_000, password: 'right' } });
  const results = await clock.until(
    Promise.allSettled([pull('mine', 'right'), pull('mine'), pull('mine', 'right')]),
  );
  expect(results.map(({ status }) => status)).toEqual(['fulfilled', 'rejected', 'fulfilled']);
  expect(asked).toEqual(['mine', 'mine']);
});

test("limits concurrent pulls, queues the rest in order, and rejects a pull when the queue is full", async () => {
  const images = Object.fromEntries(['a', 'b', 'c', 'd'].map((name) => [name, { pullMs: 1_000 }]));
  const { clock, asked, pull } = scene(images, { pullsAtOnce: 2, pullsWaiting: 2 });
  const pulls = ['a', 'b', 'c', 'd'].map((name) => pull(name));
  await expect(pull('e')).rejects.toMatchObject({
    code: 'TOO_MANY_REQUESTS',
    message: '2 image pulls are already queued on this node',
  });
  await clock.advance(500);
  expect(asked).toEqual(['a', 'b']);
  await clock.advance(1_000);
  expect(asked).toEqual(['a', 'b', 'c', 'd']);
  const done = await clock.until(Promise.all(pulls));
  expect(done.map(({ pullMs, waitedMs }) => [pullMs, waitedMs])).toEqual([
    [1_000, 1_000],
    [1_000, 1_000],
    [1_000, 2_000],
    [1_000, 2_000],
  ]);
});

test("a failed pull frees its slot and is not cached", async () => {
  const { clock, asked, pull } = scene({ bad: { exists: false, pullMs: 1_000 } }, { pullsAtOnce: 1 });
  const bad = expect(pull('bad')).rejects.toMatchObject({ code: 'RUNTIME' });
  const good = pull('good');
  await clock.until(bad);
  await clock.until(good);
  await expect(clock.until(pull('bad'))).rejects.toMatchObject({ code: 'RUNTIME' });
  expect(asked).toEqual(['bad', 'good', 'bad']);
});

test("tries credentials in order, and reports identical failures once if none works", async () => {
  const { clock, asked, pull } = scene({ mine: { password: 'right' } });
  await clock.until(pull('mine', 'wrong', 'right', 'unused'));
  expect(asked).toHaveLength(2);
  const refused = await clock.until(pull('mine', 'wrong', 'old').catch((error: Error) => error.message));
  expect(refused).toMatch(/^failed to pull .*401 Unauthorized$/);
  expect(asked).toHaveLength(4);
});

test.each([
  ['room was made', true, 2, 'fulfilled'],
  ['there is nothing to remove', false, 1, 'rejected'],
])("a pull on a full disk when %s", async (_what, makesRoom, times, outcome) => {
  let full = true;
  const pullError = () => {
    const kind = full ? ('diskFull' as const) : undefined;
    full = false;
    return kind;
  };
  const { clock, asked, pull, cleared } = scene({ big: { pullError } }, {}, makesRoom);
  const [result] = await clock.until(Promise.allSettled([pull('big')]));
  expect({ asked: asked.length, cleared: cleared(), outcome: result!.status }).toEqual({
    asked: times,
    cleared: 1,
    outcome,
  });
});
