// A replica that starts after the only other one was killed answers soon, and takes nothing from one that still runs.
import { assign, createMachine } from 'xstate';
import { startStandalone } from '../../../actors/user-kinds/standalone.ts';
import { defineKind } from '../../../index.ts';
import { KernelWorld } from '../../support/kernel-world.ts';

const Tally = defineKind({
  kind: 'Tally',
  machine: createMachine({
    context: { n: 0 },
    on: { add: { actions: assign({ n: ({ context }) => context.n + 1 }) } },
  }),
  replies: { add: ({ context }) => context.n },
});
const NAMES = ['a', 'b', 'c', 'd'];

async function start() {
  const world = new KernelWorld();
  const { clock } = world;
  const serve = async (process: string, name = process) => {
    const options = { world: world.of(process), cluster: 'spec', name, definitions: [Tally] as any };
    return (await clock.until(startStandalone(options)))!;
  };
  const first = await serve('first');
  const api: any = world.client();
  const addToAll = () =>
    clock.until(Promise.all(NAMES.map((id) => api.actor(Tally, id).ask({ type: 'add' }))));
  await addToAll();
  return { world, clock, first, serve, addToAll };
}

test.each([
  ['a new name', 'second'],
  ['the same name', 'first'],
])('with %s, it is ready within a second, and answers within another', async (_title, name) => {
  const { world, clock, first, serve, addToAll } = await start();
  first.kernel.crash();
  world.network.crash('first');
  const startedAt = clock.now();
  const second = await serve('second', name);
  const readyAt = clock.now();
  expect(readyAt - startedAt).toBeLessThan(1_000);
  expect(await addToAll()).toEqual([2, 2, 2, 2]);
  expect(clock.now() - readyAt).toBeLessThan(1_000);
  expect([second.kernel, ...second.hosts].map(({ shardCount }) => shardCount)).toEqual([64, 64]);
});

test('a silent replica that is still connected keeps its shards for a whole lease', async () => {
  const { world, clock, serve } = await start();
  world.network.faults.onMessage = (from, to) =>
    [from, to].includes('first') && from !== to ? 'drop' : 'deliver';
  const second = await serve('second');
  await clock.advance(3_000);
  expect(second.hosts[0]!.shardCount).toBe(0);
  await clock.advance(3_500);
  expect(second.hosts[0]!.shardCount).toBe(64);
});

test('a replica that was only disconnected has lost its shards when it returns, and no event is lost', async () => {
  const { world, clock, first, serve, addToAll } = await start();
  world.network.faults.connected = (client) => client !== 'first';
  world.network.refresh();
  await serve('second');
  expect(await addToAll()).toEqual([2, 2, 2, 2]);
  world.network.faults = {};
  world.network.refresh();
  expect(await addToAll()).toEqual([3, 3, 3, 3]);
  await clock.advance(3_000);
  expect(first.hosts[0]!.shardEvents).toMatchObject({ lost: 64 });
  expect(await addToAll()).toEqual([4, 4, 4, 4]);
});

test('an event that arrives while the replacement is starting waits for it', async () => {
  const { world, first, serve } = await start();
  first.kernel.crash();
  world.network.crash('first');
  const late: any = world.client('late');
  const reply = late.actor(Tally, 'a').ask({ type: 'add' });
  reply.catch(() => {});
  await serve('second');
  expect(await world.clock.until(reply)).toBe(2);
});
