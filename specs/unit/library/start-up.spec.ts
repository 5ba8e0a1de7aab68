// Start-up waits for as long as there is progress, and says what for.
import { Router } from '../../../actors/runtime/index.ts';
import { StageProgress } from '../../../lab/machines/progress.ts';
import { untilClusterAnswers } from '../../../library/cluster-wait.ts';
import { storeFull } from '../../../messaging/buckets.ts';
import { ManualClock } from '../../../messaging/memory/index.ts';
import type { Trace } from '../../../messaging/ports.ts';
import { whileProgressing } from '../../../messaging/start-up.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { KernelWorld } from '../../support/kernel-world.ts';

/** `start` times out every 15 s until `readyAtMs`. */
function slowStart(readyAtMs: number) {
  const clock = new ManualClock();
  const began = clock.monotonic();
  const logs: string[] = [];
  const trace: Trace = { log: (_, message) => void logs.push(message), with: () => trace };
  const elapsedMs = () => clock.monotonic() - began;
  const start = async () => {
    await clock.sleep(15_000);
    if (elapsedMs() < readyAtMs) throw new TroupeError('TIMEOUT', 'no response');
    return 'started';
  };
  const outcome = async (waiting: Promise<string>) => {
    const settled = waiting.catch((error: Error) => error.message);
    await clock.advance(700_000);
    return settled;
  };
  return { clock, trace, logs, elapsedMs, start, outcome };
}

test('a step continues while it makes progress, and fails a minute after that ends', async () => {
  const slow = slowStart(600_000);
  const step = { waitingFor: 'the store', progress: slow.elapsedMs };
  expect(await slow.outcome(whileProgressing(slow, step, slow.start))).toBe('started');
  expect(new Set(slow.logs)).toEqual(new Set(['still waiting for the store']));

  const stuck = slowStart(600_000);
  expect(await stuck.outcome(whileProgressing(stuck, { waitingFor: 'the store' }, stuck.start))).toBe(
    'no progress for 60 s, still waiting for the store: no response',
  );
  expect(stuck.logs).toHaveLength(3);
  const full = whileProgressing(stuck, step, () => Promise.reject(storeFull('raise the quota')));
  await expect(full).rejects.toThrow('raise the quota');
});

test('a host starts although its actors cannot be reached for 40 s', async () => {
  const world = new KernelWorld();
  const request = jest.spyOn(Router.prototype, 'ask');
  const untilMs = world.clock.monotonic() + 40_000;
  request.mockImplementation(async () => {
    await world.clock.sleep(15_000);
    if (world.clock.monotonic() >= untilMs) request.mockRestore();
    throw new TroupeError('TIMEOUT', 'no response');
  });
  const { kernel } = await world.host('h1', { defaultStorageClass: true });
  await world.clock.advance(1_000);
  expect(world.clock.monotonic()).toBeGreaterThan(untilMs);
  expect([kernel.view.count('namespaces'), kernel.view.count('storageclasses')]).toEqual([4, 1]);
});

test('a service waits for a cluster that exists, and for another only up to withinMs', async () => {
  const waitFor = async (exists: boolean, withinMs?: number) => {
    const slow = slowStart(600_000);
    const waiting = untilClusterAnswers({ ...slow, withinMs }, (onExists) => {
      if (exists) onExists();
      return slow.start();
    });
    return [await slow.outcome(waiting), slow.logs.length > 0];
  };
  expect(await waitFor(true)).toEqual(['started', true]);
  expect(await waitFor(false)).toEqual(['no response', false]);
  expect(await waitFor(false, Infinity)).toEqual(['started', true]);
  expect(await waitFor(true, 100_000)).toEqual(['no response', true]);
});

test('a stage of a lab stalls when its log only repeats itself, and later on a busy computer', async () => {
  const clock = new ManualClock();
  let slowdown = 1;
  const progress = new StageProgress(clock, () => slowdown);
  for (const line of ['12:00:01 connected', '12:00:51 registered', '12:01:41 failed, attempt 1']) {
    await clock.advance(50_000);
    expect(progress.isStalled(60_000)).toBe(false);
    progress.observe('n1', [line]);
  }
  await clock.advance(60_000);
  progress.observe('n1', ['12:02:41 failed, attempt 2']);
  expect(progress.isStalled(60_000)).toBe(true);
  slowdown = 3;
  expect(progress.isStalled(60_000)).toBe(false);
});
