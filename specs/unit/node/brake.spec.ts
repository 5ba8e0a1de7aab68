// The eviction rate limiter. When many nodes fail at once, the likely cause is the network and not the machines.
import { BeatingWorld } from '../../support/beating-world.ts';

const LOST = 48;
const names = (from: number, to: number) =>
  Array.from({ length: to - from + 1 }, (_, index) => `n${from + index}`);

test.each([1, 2])(
  "evicts one node every ten seconds, regardless of the number of hosts (%i)",
  async (hosts) => {
    const world = await BeatingWorld.start(8, { hosts });
    world.lose('n1', 'n2', 'n3');
    await world.pass(LOST);
    expect(await world.expelling()).toHaveLength(1);
    await world.pass(5);
    expect(await world.expelling()).toHaveLength(1);
    await world.pass(7);
    expect(await world.expelling()).toHaveLength(2);
    await world.pass(12);
    expect(await world.expelling()).toEqual(['n1', 'n2', 'n3']);
  },
);

test("starts no new evictions when most of a small zone is unhealthy, but continues earlier ones", async () => {
  const world = await BeatingWorld.start(8);
  world.lose('n1');
  await world.pass(LOST);
  expect(await world.expelling()).toEqual(['n1']);
  world.lose(...names(2, 5));
  await world.pass(LOST + 60);
  expect(await world.expelling()).toEqual(['n1']);
  for (const name of names(1, 5)) {
    expect(await world.look(name)).toMatchObject({ ready: 'Unknown' });
  }
});

test("stops all evictions when every node is unreachable, since the hosts are probably partitioned", async () => {
  const world = await BeatingWorld.start(4);
  await world.runs('web', 'n1');
  world.lose('n1');
  await world.pass(LOST);
  expect(await world.expelling()).toEqual(['n1']);
  world.lose(...names(1, 4));
  await world.pass(LOST);
  expect(await world.expelling()).toEqual([]);
  await world.pass(400);
  expect((await world.pod('web')).metadata.deletionTimestamp).toBeUndefined();
});

test("evicts no node while the nodes recover one by one from a full outage", async () => {
  const world = await BeatingWorld.start(4);
  world.lose(...names(1, 4));
  await world.pass(LOST);
  for (const name of names(1, 4)) {
    world.find(name);
    await world.pass(2);
    expect(await world.expelling()).toEqual([]);
  }
});

test("evicts a fully unhealthy zone at the normal rate if another zone is healthy", async () => {
  const labels = (index: number) => ({ 'topology.kubernetes.io/zone': index <= 3 ? 'a' : 'b' });
  const world = await BeatingWorld.start(6, { labels });
  world.lose(...names(1, 3));
  await world.pass(LOST);
  expect(await world.expelling()).toEqual(['n1']);
  await world.pass(25);
  expect(await world.expelling()).toEqual(['n1', 'n2', 'n3']);
});
