// A machine converts the deadlines that were set by a clock that was ten minutes ahead.
import { decode, encode } from '../../../messaging/envelope.ts';
import { type ActorId, keyOf, shardOf } from '../../../messaging/identity.ts';
import { subjectsOf } from '../../../messaging/subjects.ts';
import { counterKind } from '../../support/counter.ts';
import { KernelWorld } from '../../support/kernel-world.ts';
import { BASE_KINDS } from '../../support/kind-sets.ts';
import { SkewedClock } from '../../support/skewed-clock.ts';

const TEN_MINUTES_MS = 600_000;
/** The deadline is 10 s. A clock that was set back is detected only when the alarm fires, so it can take twice that. */
const MAX_FIRE_DELAY_MS = 20_000 + 1_000;

const id: ActorId = { plural: 'counters', namespace: 'default', name: 'c' };
const counter = { apiVersion: 'spec/v1', kind: 'Counter', metadata: { name: 'c' } };

async function started() {
  const world = new KernelWorld().withKinds(BASE_KINDS);
  const definitions = [counterKind()];
  const clock = new SkewedClock(world.clock);
  const host = await world.host('h1', { world: { ...world.of('h1'), clock }, definitions });
  const bus = world.network.bus('client');
  const send = async (type: string, body?: unknown) => {
    const subject = subjectsOf('spec').mail(shardOf(id, 64), id);
    await world.clock.until(bus.request(subject, encode({ type, body }), { timeoutMs: 30_000 }));
  };
  await send('object.create', counter);
  const fired = async (): Promise<number> => {
    const bucket = await world.network.store('reader').bucket('troupe_spec');
    const entry = await world.clock.until(bucket.get(keyOf(id)));
    return (decode(entry!.value) as any).object.status.fired;
  };
  return { world, host, clock, definitions, send, fired };
}

test('a deadline set while the clock was ahead fires on time after the clock is corrected', async () => {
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

test('a commit by the new owner converts a deadline from a clock that was ahead', async () => {
  const { world, host, clock, definitions, send, fired } = await started();
  clock.offsetMs = TEN_MINUTES_MS;
  await send('arm');
  await world.clock.until(host.stop());
  await world.host('h2', { definitions });
  await send('add');
  await world.clock.advance(MAX_FIRE_DELAY_MS);
  expect(await fired()).toBe(1);
});
