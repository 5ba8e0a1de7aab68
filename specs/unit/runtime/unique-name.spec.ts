// Two processes with the same host name: one serves, and the other stops.
import { bucketsOf } from '../../../messaging/subjects.ts';
import { RuntimeWorld } from '../../support/runtime-world.ts';

const SHARDS = 64;
const NAME_IN_USE = { code: 'SETUP', message: 'host "h1" is already running: choose another name' };

/** Starts another host process named h1. */
function startDuplicate(world: RuntimeWorld, process: string) {
  return world.host('h1', { world: world.of(process) });
}

/** Counts the lease writes during an idle period. */
async function countLeaseWrites(world: RuntimeWorld, ms: number): Promise<number> {
  const leases = await world.clock.until(world.of('spec').store.bucket(bucketsOf(world.cluster).leases));
  const before = await world.clock.until(leases.lastRevision());
  await world.clock.advance(ms);
  return (await world.clock.until(leases.lastRevision())) - before;
}

test('a second host with the same name fails to start, and the first keeps its shards', async () => {
  const world = new RuntimeWorld();
  const first = await world.host('h1');
  await expect(startDuplicate(world, 'other')).rejects.toMatchObject(NAME_IN_USE);
  expect(await countLeaseWrites(world, 10_000)).toBe(0);
  expect(first.shardCount).toBe(SHARDS);
});

test('a host name is free at once after a crash, and after the handover during a graceful stop', async () => {
  const world = new RuntimeWorld();
  const first = await world.host('h1');
  world.network.crash('h1');
  first.crash();
  const killedAt = world.clock.monotonic();
  const second = await startDuplicate(world, 'second');
  expect(world.clock.monotonic() - killedAt).toBeLessThan(100);
  const third = startDuplicate(world, 'third');
  await world.clock.until(second.stop());
  expect((await third).shardCount).toBe(SHARDS);
});

test('a paused host whose name was taken by a new process stops when it resumes', async () => {
  const world = new RuntimeWorld();
  const first = await world.host('h1');
  world.network.faults = { onMessage: (from, to) => ([from, to].includes('h1') ? 'drop' : 'deliver') };
  await world.clock.advance(5_000);
  const second = await startDuplicate(world, 'second');
  expect(second.shardCount).toBe(SHARDS);
  world.network.faults = {};
  await world.clock.advance(3_000);
  expect(first.replaced.reason).toMatchObject(NAME_IN_USE);
  expect(await countLeaseWrites(world, 10_000)).toBe(0);
  expect([first.shardCount, second.shardCount]).toEqual([0, SHARDS]);
});

test('only one of two hosts that start simultaneously with the same name keeps running', async () => {
  const world = new RuntimeWorld();
  const both = await Promise.allSettled([startDuplicate(world, 'one'), startDuplicate(world, 'two')]);
  await world.clock.advance(3_000);
  const started = both.flatMap((one) => (one.status === 'fulfilled' ? [one.value] : []));
  const running = started.filter(({ replaced }) => !replaced.aborted);
  expect(running.map(({ shardCount }) => shardCount)).toEqual([SHARDS]);
  expect(await countLeaseWrites(world, 10_000)).toBe(0);
});
