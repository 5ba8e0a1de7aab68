// Each sort of timer follows a step of the wall clock within seconds.
import { defineHandlers } from 'troupe/actors';
import { createMachine } from 'xstate';
import { startStandalone } from '../../../actors/user-kinds/standalone.ts';
import { defineKind } from '../../../index.ts';
import { KernelWorld } from '../../support/kernel-world.ts';
import { SkewedClock } from '../../support/skewed-clock.ts';

const MINUTE = 60_000;
const HOUR = 60 * MINUTE;
let fired: string[] = [];
const ring = (name: string) => ({ target: 'idle', actions: () => void fired.push(name) });

const Alarm = defineKind({
  kind: 'Alarm',
  machine: createMachine({
    initial: 'idle',
    states: {
      idle: { on: { long: 'long', short: 'short' } },
      long: { after: { [2 * MINUTE]: ring('long') } },
      short: { after: { 1000: ring('short') } },
    },
  }),
});
const Reminder = defineHandlers({
  kind: 'Reminder',
  state: {},
  handlers: {
    arm({ send, id }): void {
      send(Reminder, id, { delay: '2m' }).remind();
    },
    remind: () => void fired.push('delayed send'),
  },
});
const Report = defineKind({
  kind: 'Report',
  machine: createMachine({ on: { run: { actions: () => void fired.push('schedule') } } }),
  schedules: { hourly: { cron: '2 * * * *', event: { type: 'run' } } },
});

/** It starts on the hour. With `isIdle`, a new replica then finds the timers in the index. */
async function start(isIdle: boolean) {
  fired = [];
  const world = new KernelWorld();
  const clock = new SkewedClock(world.clock, 24 * HOUR - (world.clock.now() % HOUR));
  const serve = (name: string) => {
    const options = { world: { ...world.of(name), clock }, cluster: 'spec', name };
    return world.clock.until(startStandalone({ ...options, definitions: [Alarm, Reminder, Report] as any }));
  };
  const first = await serve('r1');
  const api: any = world.client();
  const send = (kind: unknown, name: string, type: string) =>
    world.clock.until(api.actor(kind, name).send({ type }));
  await send(Alarm, 'long', 'long');
  await send(Reminder, 'one', 'arm');
  await world.clock.until(api.actor(Report, 'one').apply({}));
  await world.clock.advance(5_000);
  if (isIdle) {
    await world.clock.until(first!.stop());
    await serve('r2');
  }
  await world.clock.advance(10_000);
  const advance = async (ms: number) => {
    await world.clock.advance(ms);
    return fired.splice(0).sort();
  };
  return { clock, send, advance };
}

describe.each([
  ['active actors', false],
  ['actors in the index', true],
])('%s', (_name, isIdle) => {
  test('after a step past them, timers fire within two seconds, and a new one is on time', async () => {
    const { clock, send, advance } = await start(isIdle);
    clock.offsetMs += 31 * MINUTE;
    await send(Alarm, 'new', 'short');
    expect(await advance(2_000)).toEqual(['delayed send', 'long', 'schedule', 'short']);
  });

  test('after a smaller step, timers fire at their time', async () => {
    const { clock, advance } = await start(isIdle);
    clock.offsetMs += MINUTE;
    expect(await advance(40_000)).toEqual([]);
    expect(await advance(7_000)).toEqual(['delayed send', 'long', 'schedule']);
  });

  test('after a step back, a timer takes its delay at most, and a schedule keeps its times', async () => {
    const { clock, send, advance } = await start(isIdle);
    clock.offsetMs -= 10 * MINUTE;
    await send(Alarm, 'new', 'short');
    expect(await advance(1_100)).toEqual(['short']);
    expect(await advance(100_000)).toEqual([]);
    expect(await advance(22_000)).toEqual(['delayed send', 'long']);
    expect(await advance(HOUR - (clock.now() % HOUR) + 2 * MINUTE - 1_000)).toEqual([]);
    expect(await advance(2_000)).toEqual(['schedule']);
  });
});
