// Two processes that are told the same name: one of them is the host, and the other one ends.
import { bucketsOf } from '../../../messaging/subjects.ts';
import { KernelWorld } from '../../support/kernel-world.ts';

const SHARDS = 64;
const TAKEN = { code: 'SETUP', message: 'host "h1" is already running: choose another --name' };

/** Starts another process that calls itself h1. */
function namesake(world: KernelWorld, process: string) {
  return world.host('h1', { world: world.of(process) });
}

/** How many claims are made while nothing happens. */
async function claimsIn(world: KernelWorld, ms: number): Promise<number> {
  const leases = await world.clock.until(world.of('spec').store.bucket(bucketsOf(world.cluster).leases));
  const before = await world.clock.until(leases.lastRevision());
  await world.clock.advance(ms);
  return (await world.clock.until(leases.lastRevision())) - before;
}

test('a second host of the same name does not start, and the first keeps its shards', async () => {
  const world = new KernelWorld();
  const first = await world.host('h1');
  await expect(namesake(world, 'other')).rejects.toMatchObject(TAKEN);
  expect(await claimsIn(world, 10_000)).toBe(0);
  expect(first.kernel.shardCount).toBe(SHARDS);
});

test('a host that was killed has its name back at once, one that still ends when it has ended', async () => {
  const world = new KernelWorld();
  const first = await world.host('h1');
  world.network.crash('h1');
  first.crash();
  const killedAt = world.clock.monotonic();
  const second = await namesake(world, 'second');
  expect(world.clock.monotonic() - killedAt).toBeLessThan(100);
  const third = namesake(world, 'third');
  await world.clock.until(second.stop());
  expect((await third).kernel.shardCount).toBe(SHARDS);
});

test('a host that was paused when another took its name ends when it goes on', async () => {
  const world = new KernelWorld();
  const first = await world.host('h1');
  world.network.faults = { onMessage: (from, to) => ([from, to].includes('h1') ? 'drop' : 'deliver') };
  await world.clock.advance(5_000);
  const second = await namesake(world, 'second');
  expect(second.kernel.shardCount).toBe(SHARDS);
  world.network.faults = {};
  await world.clock.advance(3_000);
  expect(first.kernel.replaced.reason).toMatchObject(TAKEN);
  expect(await claimsIn(world, 10_000)).toBe(0);
  expect([first.kernel.shardCount, second.kernel.shardCount]).toEqual([0, SHARDS]);
});

test('of two that begin at the same moment one stays', async () => {
  const world = new KernelWorld();
  const both = await Promise.allSettled([namesake(world, 'one'), namesake(world, 'two')]);
  await world.clock.advance(3_000);
  const started = both.flatMap((one) => (one.status === 'fulfilled' ? [one.value.kernel] : []));
  const living = started.filter(({ replaced }) => !replaced.aborted);
  expect(living.map(({ shardCount }) => shardCount)).toEqual([SHARDS]);
  expect(await claimsIn(world, 10_000)).toBe(0);
});
