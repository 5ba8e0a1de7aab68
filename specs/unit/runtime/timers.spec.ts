import { BacklogDelay } from '../../../actors/runtime/timers/backlog-delay.ts';
import { Timers } from '../../../actors/runtime/timers/timers.ts';
import { ManualClock } from '../../../messaging/memory/index.ts';

function fixture() {
  const clock = new ManualClock(0);
  const fired: string[] = [];
  const timers = new Timers(clock, (key, id) => fired.push(`${key}/${id}@${clock.now()}`));
  return { clock, fired, timers };
}

test('deadlines fire in time order, regardless of the order in which they were set', async () => {
  const { clock, fired, timers } = fixture();
  for (const at of [500, 100, 300, 200, 400]) timers.set(`k${at}`, { due: at }, 1);
  await clock.advance(350);
  expect(fired).toEqual(['k100/due@100', 'k200/due@200', 'k300/due@300']);
});

test('a moved deadline fires only at its new time, and a removed one never fires', async () => {
  const { clock, fired, timers } = fixture();
  timers.set('a', { due: 100 }, 1);
  timers.set('a', { due: 250 }, 2);
  timers.set('b', { due: 120 }, 1);
  timers.set('b', {}, 2);
  await clock.advance(1_000);
  expect(fired).toEqual(['a/due@250']);
});

test('ignores the deadlines of an older revision', async () => {
  const { clock, fired, timers } = fixture();
  timers.set('a', { due: 250 }, 2);
  timers.set('a', { due: 100 }, 1);
  timers.set('a', {}, 1);
  await clock.advance(1_000);
  expect(fired).toEqual(['a/due@250']);
});

test('an overdue deadline fires at once', async () => {
  const { clock, fired, timers } = fixture();
  await clock.advance(5_000);
  timers.set('a', { due: 10 }, 1);
  await clock.advance(0);
  expect(fired).toEqual(['a/due@5000']);
});

test('retries a deadline with backoff until it is removed', async () => {
  const { clock, fired, timers } = fixture();
  timers.set('a', { due: 100 }, 1);
  await clock.advance(100);
  timers.retry('a', 'due');
  await clock.advance(1_000);
  timers.retry('a', 'due');
  await clock.advance(2_000);
  timers.forget('a');
  timers.retry('a', 'due');
  await clock.advance(100_000);
  expect(fired).toEqual(['a/due@100', 'a/due@1100', 'a/due@3100']);
  expect(timers.size).toBe(0);
});

test('stop cancels all deadlines and leaves no timer armed', async () => {
  const { clock, fired, timers } = fixture();
  timers.set('a', { due: 100 }, 1);
  timers.stop();
  await clock.advance(1_000);
  expect(fired).toEqual([]);
  expect(clock.armed).toBe(0);
});

test('cancelled deadlines do not accumulate', async () => {
  const { clock, fired, timers } = fixture();
  timers.set('kept', { due: 100 }, 1);
  for (let index = 0; index < 10_000; index += 1) {
    timers.set(`k${index}`, { due: 1e12 }, 1);
    timers.forget(`k${index}`);
  }
  expect((timers as any).heap.size).toBeLessThan(1_024);
  await clock.advance(200);
  expect(fired).toEqual(['kept/due@100']);
});

describe('while commits are slow', () => {
  async function firedWith(commits: number) {
    const clock = new ManualClock(0);
    const backlog = new BacklogDelay(clock);
    const fired: number[] = [];
    const timers = new Timers(
      clock,
      () => fired.push(clock.now()),
      () => backlog.ms,
    );
    for (let index = 0; index < commits; index += 1) backlog.track(clock.sleep(500));
    timers.set('a', { retry: 1_000 }, 1);
    timers.set('b', { later: 5_000 }, 1);
    await clock.advance(10_000);
    return fired;
  }

  test('deadlines wait for a backlog of commits, and are on time again afterwards', async () => {
    expect(await firedWith(100)).toEqual([3_000, 5_000]);
  });

  test('a few slow commits delay nothing', async () => {
    expect(await firedWith(10)).toEqual([1_000, 5_000]);
  });
});
