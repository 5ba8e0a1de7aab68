// The eviction rate limiter. When many nodes fail at once, the likely cause is the network and not the machines.
import { HeartbeatWorld } from '../../support/heartbeat-world.ts';

const LOST_SECONDS = 48;
const names = (from: number, to: number) =>
  Array.from({ length: to - from + 1 }, (_, index) => `n${from + index}`);

test.each([1, 2])(
  'evicts one node every ten seconds, regardless of the number of hosts (%i)',
  async (hosts) => {
    const world = await HeartbeatWorld.start(8, { hosts });
    world.partition('n1', 'n2', 'n3');
    await world.advanceSeconds(LOST_SECONDS);
    expect(await world.evictingNodes()).toHaveLength(1);
    await world.advanceSeconds(5);
    expect(await world.evictingNodes()).toHaveLength(1);
    await world.advanceSeconds(7);
    expect(await world.evictingNodes()).toHaveLength(2);
    await world.advanceSeconds(12);
    expect(await world.evictingNodes()).toEqual(['n1', 'n2', 'n3']);
  },
);

test('starts no new evictions when most of a small zone is unhealthy, but continues earlier ones', async () => {
  const world = await HeartbeatWorld.start(8);
  world.partition('n1');
  await world.advanceSeconds(LOST_SECONDS);
  expect(await world.evictingNodes()).toEqual(['n1']);
  world.partition(...names(2, 5));
  await world.advanceSeconds(LOST_SECONDS + 60);
  expect(await world.evictingNodes()).toEqual(['n1']);
  for (const name of names(1, 5)) {
    expect(await world.nodeState(name)).toMatchObject({ ready: 'Unknown' });
  }
});

test('stops all evictions when every node is unreachable, since the hosts are probably partitioned', async () => {
  const world = await HeartbeatWorld.start(4);
  await world.runPod('web', 'n1');
  world.partition('n1');
  await world.advanceSeconds(LOST_SECONDS);
  expect(await world.evictingNodes()).toEqual(['n1']);
  world.partition(...names(1, 4));
  await world.advanceSeconds(LOST_SECONDS);
  expect(await world.evictingNodes()).toEqual([]);
  await world.advanceSeconds(400);
  expect((await world.pod('web')).metadata.deletionTimestamp).toBeUndefined();
});

test('evicts no node while the nodes recover one by one from a full outage', async () => {
  const world = await HeartbeatWorld.start(4);
  world.partition(...names(1, 4));
  await world.advanceSeconds(LOST_SECONDS);
  for (const name of names(1, 4)) {
    world.heal(name);
    await world.advanceSeconds(2);
    expect(await world.evictingNodes()).toEqual([]);
  }
});

test('evicts a fully unhealthy zone at the normal rate if another zone is healthy', async () => {
  const labels = (index: number) => ({ 'topology.kubernetes.io/zone': index <= 3 ? 'a' : 'b' });
  const world = await HeartbeatWorld.start(6, { labels });
  world.partition(...names(1, 3));
  await world.advanceSeconds(LOST_SECONDS);
  expect(await world.evictingNodes()).toEqual(['n1']);
  await world.advanceSeconds(25);
  expect(await world.evictingNodes()).toEqual(['n1', 'n2', 'n3']);
});
