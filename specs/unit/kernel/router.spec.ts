// The router's retries and timeouts. They use elapsed time, so changes to the wall clock do not affect them.
import { KERNEL_LIMITS } from '../../../actors/kernel/limits.ts';
import { Router } from '../../../actors/kernel/sharding/router.ts';
import { ManualClock, memoryNetwork, seededRandom } from '../../../messaging/memory/index.ts';
import type { Clock } from '../../../messaging/ports.ts';
import { subjectsOf } from '../../../messaging/subjects.ts';

test.each([-3_600_000, 3_600_000])(
  "a wall clock step of %d ms does not change the request timeout",
  async (stepMs) => {
    const still = new ManualClock();
    let offsetMs = 0;
    const clock: Clock = {
      now: () => still.now() + offsetMs,
      monotonic: () => still.monotonic(),
      after: (ms, run) => still.after(ms, run),
      sleep: (ms, signal) => still.sleep(ms, signal),
    };
    const bus = memoryNetwork({ clock, random: seededRandom(1) }).bus('asker');
    const subjects = subjectsOf('spec');
    const router = new Router({ bus, clock, subjects, limits: KERNEL_LIMITS, newId: () => 'm' });
    let endedAt = 0;
    const asked = router
      .ask(
        { plural: 'pods', namespace: 'default', name: 'web' },
        { type: 'x' },
        { from: 'spec', withinMs: 8_000 },
      )
      .catch((error) => {
        endedAt = still.monotonic();
        return error;
      });
    await still.advance(2_000);
    offsetMs = stepMs;
    await still.advance(20_000);
    expect(await asked).toMatchObject({ code: 'UNAVAILABLE' });
    expect(endedAt).toBeGreaterThan(6_000);
    expect(endedAt).toBeLessThanOrEqual(9_000);
  },
);

test("stops retrying once the sender has moved to another host", async () => {
  const clock = new ManualClock();
  const network = memoryNetwork({ clock, random: seededRandom(1) });
  const subjects = subjectsOf('spec');
  const router = new Router({
    bus: network.bus('asker'),
    clock,
    subjects,
    limits: KERNEL_LIMITS,
    newId: () => 'm',
  });
  let asked = 0;
  network.bus('n1').subscribe(subjects.node('n1', 'stop'), () => {
    asked += 1;
  });
  let may = true;
  const sender = { from: 'pods.default.web', fence: 7, mayAsk: () => may };
  const failure = router.askNode('n1', 'stop', {}, sender).catch((error: Error) => error);
  await clock.advance(1_000);
  expect(asked).toBe(1);
  may = false;
  await clock.advance(10_000);
  expect(await failure).toMatchObject({
    code: 'UNAVAILABLE',
    message: '"pods.default.web" has moved to another host',
  });
  expect(asked).toBe(1);
});

test("sends the remaining time in the timeout header, since the clocks of machines differ", async () => {
  const clock = new ManualClock();
  const network = memoryNetwork({ clock, random: seededRandom(1) });
  const subjects = subjectsOf('spec');
  const bus = network.bus('asker');
  const router = new Router({ bus, clock, subjects, limits: KERNEL_LIMITS, newId: () => 'm' });
  const told: (string | undefined)[] = [];
  network.bus('n1').subscribe(subjects.node('n1', 'stop'), (message) => {
    told.push(message.headers['Troupe-Timeout']);
  });
  const asked = router.askNode('n1', 'stop', {}, { from: 'spec', withinMs: 9_000 }).catch((error) => error);
  await clock.advance(30_000);
  expect(await asked).toMatchObject({ code: 'TIMEOUT' });
  expect(told.length).toBeGreaterThan(1);
  expect(told[0]).toBe('9000');
  for (const [index, text] of told.entries()) {
    expect(Number(text)).toBeLessThan(index === 0 ? 9_001 : Number(told[index - 1]));
  }
});
