// The router's retries and timeouts. They use elapsed time, so changes to the wall clock do not affect them.
import { RUNTIME_LIMITS } from '../../../actors/runtime/limits.ts';
import { Router } from '../../../actors/runtime/sharding/router.ts';
import { ManualClock, memoryNetwork, seededRandom } from '../../../messaging/memory/index.ts';
import type { Clock } from '../../../messaging/ports.ts';
import { subjectsOf } from '../../../messaging/subjects.ts';

test.each([-3_600_000, 3_600_000])(
  'a wall clock step of %d ms does not change the request timeout',
  async (stepMs) => {
    const manual = new ManualClock();
    let offsetMs = 0;
    const clock: Clock = {
      now: () => manual.now() + offsetMs,
      monotonic: () => manual.monotonic(),
      after: (ms, run) => manual.after(ms, run),
      sleep: (ms, signal) => manual.sleep(ms, signal),
    };
    const bus = memoryNetwork({ clock, random: seededRandom(1) }).bus('asker');
    const subjects = subjectsOf('spec');
    const router = new Router({ bus, clock, subjects, limits: RUNTIME_LIMITS, newId: () => 'm' });
    let endedAt = 0;
    const requested = router
      .ask(
        { plural: 'counters', namespace: 'default', name: 'c' },
        { type: 'x' },
        { from: 'spec', withinMs: 8_000 },
      )
      .catch((error) => {
        endedAt = manual.monotonic();
        return error;
      });
    await manual.advance(2_000);
    offsetMs = stepMs;
    await manual.advance(20_000);
    expect(await requested).toMatchObject({ code: 'UNAVAILABLE' });
    expect(endedAt).toBeGreaterThan(6_000);
    expect(endedAt).toBeLessThanOrEqual(9_000);
  },
);

test('stops retrying once the sender has moved to another host', async () => {
  const clock = new ManualClock();
  const network = memoryNetwork({ clock, random: seededRandom(1) });
  const subjects = subjectsOf('spec');
  const router = new Router({
    bus: network.bus('asker'),
    clock,
    subjects,
    limits: RUNTIME_LIMITS,
    newId: () => 'm',
  });
  let requested = 0;
  network.bus('n1').subscribe(subjects.node('n1', 'stop'), () => {
    requested += 1;
  });
  let isOwner = true;
  const sender = { from: 'counters.default.c', fence: 7, shouldContinue: () => isOwner };
  const failure = router.askNode('n1', 'stop', {}, sender).catch((error: Error) => error);
  await clock.advance(1_000);
  expect(requested).toBe(1);
  isOwner = false;
  await clock.advance(10_000);
  expect(await failure).toMatchObject({
    code: 'UNAVAILABLE',
    message: '"counters.default.c" has moved to another host',
  });
  expect(requested).toBe(1);
});

test('sends the remaining time in the timeout header, since the clocks of machines differ', async () => {
  const clock = new ManualClock();
  const network = memoryNetwork({ clock, random: seededRandom(1) });
  const subjects = subjectsOf('spec');
  const bus = network.bus('asker');
  const router = new Router({ bus, clock, subjects, limits: RUNTIME_LIMITS, newId: () => 'm' });
  const timeouts: (string | undefined)[] = [];
  network.bus('n1').subscribe(subjects.node('n1', 'stop'), (message) => {
    timeouts.push(message.headers['Troupe-Timeout']);
  });
  const requested = router
    .askNode('n1', 'stop', {}, { from: 'spec', withinMs: 9_000 })
    .catch((error) => error);
  await clock.advance(30_000);
  expect(await requested).toMatchObject({ code: 'TIMEOUT' });
  expect(timeouts.length).toBeGreaterThan(1);
  expect(timeouts[0]).toBe('9000');
  for (const [index, text] of timeouts.entries()) {
    expect(Number(text)).toBeLessThan(index === 0 ? 9_001 : Number(timeouts[index - 1]));
  }
});
