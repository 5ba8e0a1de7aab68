// A replica starts and hands over all of its kinds together. Times are those of a manual clock.
import { assign, createMachine, fromPromise, sendTo } from 'xstate';
import { startKindHosts } from '../../../../actors/user-kinds/kind-hosts.ts';
import { type ActorDefinition, actorOf, defineKind } from '../../../../index.ts';
import { KernelWorld } from '../../../support/kernel-world.ts';
import { POD_KINDS } from '../../../support/kind-sets.ts';

const working = createMachine({
  initial: 'idle',
  states: {
    idle: { on: { start: 'working' } },
    working: {
      invoke: { src: fromPromise(() => new Promise(() => {})) },
      after: { 500: { target: 'working', reenter: true } },
    },
  },
});
const count = assign({ n: ({ context }: any) => context.n + 1 }) as any;
const Stock = defineKind({
  kind: 'Stock',
  machine: createMachine({ context: { n: 0 }, on: { take: { actions: count } } }),
});

async function startWorld() {
  const world = new KernelWorld().withKinds(POD_KINDS);
  await world.host('h1');
  const run = <T>(work: Promise<T>) => world.clock.until(work);
  const serve = (name: string, definitions: ActorDefinition[]) =>
    run(startKindHosts({ world: world.of(name), cluster: 'spec', name, definitions }));
  return { world, run, serve, api: world.client() };
}

async function lifecycleOf(length: number) {
  const { world, run, serve, api } = await startWorld();
  world.network.faults = { onWrite: () => ({ delayMs: 20, replyDelayMs: 20 }) };
  const kinds = Array.from({ length }, (_, index) =>
    defineKind({ kind: `Worker${index}`, machine: working }),
  );
  const startedAt = world.clock.now();
  const replica = await serve('s1', kinds);
  const startMs = world.clock.now() - startedAt;
  expect(replica.hosts.filter((host) => host.shardCount === host.limits.shards)).toHaveLength(length);
  await run(Promise.all(kinds.map((kind) => api.actor(kind, 'one').send({ type: 'start' }))));
  const stoppedAt = world.clock.now();
  await run(replica.stop());
  return { startMs, stopMs: world.clock.now() - stoppedAt };
}

test.each([
  [4, ''],
  [50, ' [long]'],
])('%d busy kinds wait at most twice as long as one to start and to hand over%s', async (length) => {
  const [one, many] = [await lifecycleOf(1), await lifecycleOf(length)];
  expect(one.startMs).toBeGreaterThanOrEqual(40);
  expect(one.stopMs).toBeGreaterThanOrEqual(2_000);
  expect(many.startMs).toBeLessThanOrEqual(2 * one.startMs);
  expect(many.stopMs).toBeLessThanOrEqual(2 * one.stopMs);
});

describe.each(['before', 'after'])(
  'the last replica stops, and a caller is listed %s its receiver',
  (place) => {
    async function stopDuringCall(delayMs: number) {
      const { world, run, serve, api } = await startWorld();
      const src = fromPromise(async () => {
        await world.clock.sleep(delayMs);
        await api.actor(Stock, 'one').send({ type: 'take' }, { requestId: 'order' });
      });
      const states = {
        idle: { on: { start: 'taking' } },
        taking: { invoke: { src, onDone: 'done', onError: 'failed' } },
        done: {},
        failed: {},
      };
      const Order = defineKind({ kind: 'Order', machine: createMachine({ initial: 'idle', states }) });
      const kinds = place === 'before' ? [Order, Stock] : [Stock, Order];
      const replica = await serve('s1', kinds);
      await run(api.actor(Order, 'one').send({ type: 'start' }));
      await run(replica.stop());
      const phase = async () => (await run(api.actor(Order, 'one').get())).status.phase;
      return { world, phase, restart: () => serve('s2', kinds) };
    }

    test('a prompt call finishes', async () => {
      expect(await (await stopDuringCall(500)).phase()).toBe('done');
    });

    test('a late call does not fail, and the next replica finishes it', async () => {
      const { world, phase, restart } = await stopDuringCall(1_500);
      expect(await phase()).toBe('taking');
      await restart();
      await world.clock.advance(5_000);
      expect(await phase()).toBe('done');
    });
  },
);

test('kinds that message each other lose and repeat nothing in a rolling update', async () => {
  const { world, run, serve, api } = await startWorld();
  const kinds: any[] = [0, 1, 2].map((index) => {
    const pass = sendTo(() => actorOf(kinds[(index + 1) % 3], 'one'), { type: 'pass' });
    const on = {
      pass: [{ guard: ({ context }: any) => context.n < 20, actions: [count, pass] }, { actions: count }],
    };
    return defineKind({ kind: `Link${index}`, machine: createMachine({ context: { n: 0 }, on } as any) });
  });
  const counts = async () =>
    (await run(Promise.all(kinds.map((kind) => api.actor(kind, 'one').get())))).map(
      ({ status }: any) => status.context.n,
    );
  const first = await serve('s1', kinds);
  world.network.faults = { onWrite: () => ({ delayMs: 50 }) };
  await run(api.actor(kinds[0], 'one').send({ type: 'pass' }));
  await world.clock.advance(500);
  await serve('s2', kinds);
  await run(first.stop());
  expect((await counts())[0]).toBeLessThan(20);
  await world.clock.advance(15_000);
  expect(await counts()).toEqual([21, 20, 20]);
});

test('if one kind cannot start, the others stop', async () => {
  const { run, serve, api } = await startWorld();
  const Worker = defineKind({ kind: 'Worker', machine: working });
  await serve('s1', [Stock]);
  await expect(serve('s1', [Stock, Worker])).rejects.toMatchObject({ code: 'SETUP' });
  await expect(run(api.actor(Worker, 'one').send({ type: 'start' }))).rejects.toMatchObject({
    code: 'NO_HOST',
  });
});

test('two kinds of a group cannot have one name', async () => {
  const { serve } = await startWorld();
  const other = defineKind({ kind: 'Stock', plural: 'supplies', machine: working });
  await expect(serve('s1', [Stock, other])).rejects.toThrow('is already in use in the group');
});
