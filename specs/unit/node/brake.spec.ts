// The brake at work: many nodes that vanish at once are a fault of the network rather than so many dead machines.
import { BeatingWorld } from '../../support/beating-world.ts';

const LOST = 48;
const names = (from: number, to: number) =>
  Array.from({ length: to - from + 1 }, (_, index) => `n${from + index}`);

test.each([1, 2])(
  'pods are let go of one node every ten seconds, however many hosts there are (%i)',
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

test('most of a small zone is not believed to be dead, and what was begun before goes on', async () => {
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

test('when all nodes are silent it is the hosts that are deaf: nobody has to leave', async () => {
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

test('nodes that come back all together are given time to do so', async () => {
  const world = await BeatingWorld.start(4);
  world.lose(...names(1, 4));
  await world.pass(LOST);
  for (const name of names(1, 4)) {
    world.find(name);
    await world.pass(2);
    expect(await world.expelling()).toEqual([]);
  }
});

test('a zone that is dark beside one that is well is believed, at the usual pace', async () => {
  const labels = (index: number) => ({ 'topology.kubernetes.io/zone': index <= 3 ? 'a' : 'b' });
  const world = await BeatingWorld.start(6, { labels });
  world.lose(...names(1, 3));
  await world.pass(LOST);
  expect(await world.expelling()).toEqual(['n1']);
  await world.pass(25);
  expect(await world.expelling()).toEqual(['n1', 'n2', 'n3']);
});
