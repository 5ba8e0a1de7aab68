// Hosts whose wall clock is wrong by ten minutes and is then corrected: deadlines still fire on time.
import { RuntimeWorld } from '../../support/runtime-world.ts';
import { SkewedClock } from '../../support/skewed-clock.ts';

const TEN_MINUTES_MS = 600_000;
/** The deadline is 10 s, and starts again when the next heartbeat detects that the clock was set back. */
const MAX_FIRE_DELAY_MS = 10_000 + 1_000;

async function started() {
  const world = new RuntimeWorld();
  const clock = new SkewedClock(world.clock);
  const host = await world.host('h1', { world: { ...world.of('h1'), clock } });
  const fired = async () => (await world.stored())!.actor.context.fired;
  return { world, host, clock, send: world.send, fired };
}

test('a deadline set while the clock was ahead fires on time after the clock is corrected [long]', async () => {
  const { world, clock, send, fired } = await started();
  clock.offsetMs = TEN_MINUTES_MS;
  await send('arm');
  await world.clock.advance(5_000);
  clock.offsetMs = 0;
  expect(await fired()).toBe(0);
  await world.clock.advance(MAX_FIRE_DELAY_MS);
  expect(await fired()).toBe(1);
  await world.clock.advance(2 * TEN_MINUTES_MS);
  expect(await fired()).toBe(1);
});

test('a deadline set before the clock was set back fires on time', async () => {
  const { world, clock, send, fired } = await started();
  await send('arm');
  clock.offsetMs = -TEN_MINUTES_MS;
  await world.clock.advance(5_000);
  expect(await fired()).toBe(0);
  await world.clock.advance(MAX_FIRE_DELAY_MS);
  expect(await fired()).toBe(1);
});

test('a deadline fires on time after a takeover from a host whose clock was ahead', async () => {
  const { world, host, clock, send, fired } = await started();
  clock.offsetMs = TEN_MINUTES_MS;
  await send('arm');
  host.crash();
  world.network.crash('h1');
  await world.host('h2');
  await world.clock.advance(1_000);
  expect(await fired()).toBe(0);
  // The crashed host's leases must expire first.
  await world.clock.advance(10_000 + MAX_FIRE_DELAY_MS);
  expect(await fired()).toBe(1);
  await world.clock.advance(2 * TEN_MINUTES_MS);
  expect(await fired()).toBe(1);
});
