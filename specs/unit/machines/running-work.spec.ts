// A planned move of an actor waits for its running work, while its replica keeps serving.
import { defineHandlers, defineKind } from 'troupe/actors';
import { createMachine, fromCallback, fromPromise } from 'xstate';
import { startKindHosts } from '../../../actors/user-kinds/kind-hosts.ts';
import { KernelWorld } from '../../support/kernel-world.ts';
import { POD_KINDS } from '../../support/kind-sets.ts';

const limits = { shards: 2, rebalanceMs: 60_000 };
const IDS = [...'abcdef'];

async function start() {
  const world = new KernelWorld().withKinds(POD_KINDS);
  const { clock } = world;
  await world.host('h1', { limits });
  const counts = { started: 0, aborted: 0, finished: 0 };
  const work = async (ms: number, signal: AbortSignal) => {
    counts.started += 1;
    await clock.sleep(ms, signal);
    counts[signal.aborted ? 'aborted' : 'finished'] += 1;
  };
  const Job: any = defineHandlers({
    kind: 'Job',
    state: {},
    handlers: {
      ping: async () => 'pong',
      work: ({ signal }, ms: number) => work(ms, signal),
      async nested({ signal, call, id }, depth: number) {
        await work(5_000, signal);
        if (depth > 0) await (call(Job, `${id}x`) as any).nested(depth - 1);
      },
    },
  });
  const Flow: any = defineKind({
    kind: 'Flow',
    effects: { work: (_: unknown, { signal }: any) => work(10_000, signal) },
    machine: createMachine({
      initial: 'idle',
      states: {
        idle: { on: { promise: 'promise', effect: 'effect', callback: 'callback' } },
        promise: { invoke: { src: fromPromise(({ signal }) => work(10_000, signal)), onDone: 'idle' } },
        effect: { entry: 'work' },
        callback: { invoke: { src: fromCallback(() => {}) } },
      },
    }),
  } as any);
  const api = world.client();
  const serve = (name: string, kind: any, drainMs?: number) =>
    clock.until(
      startKindHosts({ world: world.of(name), cluster: 'spec', name, definitions: [kind], limits, drainMs }),
    );
  const sendAll = (kind: any, event: object, ids = IDS) =>
    clock.until(Promise.all(ids.map((id) => api.actor(kind, id).send(event as never))));
  const timeOf = async (promise: Promise<unknown>) => {
    const since = clock.now();
    await clock.until(promise);
    return clock.now() - since;
  };
  const pingMs = () => timeOf(Promise.all(IDS.map((id) => Job.of(api, `other-${id}`).ping())));
  const logged = () => world.lines.map(({ message }) => message);
  return { clock, counts, Job, Flow, serve, sendAll, timeOf, pingMs, logged };
}

test('a replica joins and another leaves: each handler starts once, and other actors are served', async () => {
  const { clock, counts, Job, serve, sendAll, timeOf, pingMs } = await start();
  const first = await serve('s1', Job, 25_000);
  await sendAll(Job, { type: 'work', input: 15_000 });
  const second = await serve('s2', Job);
  await clock.advance(5_000);
  expect(await pingMs()).toBeLessThan(100);
  const stopped = first.stop();
  await clock.advance(3_000);
  expect(await pingMs()).toBeLessThan(100);
  expect(await timeOf(stopped)).toBeLessThan(8_000);
  await clock.advance(1_000);
  expect([counts, second.hosts[0]!.shardCount]).toEqual([{ started: 6, aborted: 0, finished: 6 }, 2]);
});

test.each([
  ['promise', 0, 6],
  ['effect', 0, 6],
  ['callback', 1, 0],
])('while a %s runs, a new replica gets %i shards', async (type, shards, runs) => {
  const { clock, counts, Flow, serve, sendAll } = await start();
  await serve('s1', Flow);
  await sendAll(Flow, { type });
  const [second] = (await serve('s2', Flow)).hosts;
  await clock.advance(7_000);
  expect(second!.shardCount).toBe(shards);
  await clock.advance(4_000);
  expect([counts, second!.shardCount]).toEqual([{ started: runs, aborted: 0, finished: runs }, 1]);
});

test('work that does not end moves after rebalanceMs, and after the drain, with warnings', async () => {
  const { clock, counts, Job, serve, sendAll, timeOf, logged } = await start();
  const first = await serve('s1', Job, 5_000);
  await sendAll(Job, { type: 'work', input: 1e9 });
  await serve('s2', Job);
  await clock.advance(58_000);
  expect(counts.aborted).toBe(0);
  await clock.advance(4_000);
  expect(counts.aborted).toBe(3);
  expect(logged()).toContain('rebalancing aborts work that has not finished in time');
  expect(await timeOf(first.stop())).toBeCloseTo(5_000, -3);
  await clock.advance(1_000);
  expect(counts).toEqual({ started: 12, aborted: 6, finished: 0 });
  expect(logged()).toContain('the drain ends with work that has not finished');
});

test.each([
  { ms: 1_500, seconds: 5 },
  { ms: 9_000, seconds: 45 },
])(
  '[long] under steady work of $ms ms, a shard moves within $seconds s and none is aborted',
  async (load) => {
    const { clock, counts, Job, serve, sendAll } = await start();
    await serve('s1', Job);
    let sent = 0;
    const keepBusy = async (seconds: number) => {
      for (let second = 0; second < seconds; second += 1) {
        await sendAll(Job, { type: 'work', input: load.ms }, [`j${sent++}`, `j${sent++}`]);
        await clock.advance(1_000);
      }
    };
    await keepBusy(4);
    const [second] = (await serve('s2', Job)).hosts;
    await keepBusy(load.seconds);
    expect(second!.shardCount).toBe(1);
    await clock.advance(10_000);
    expect(counts).toEqual({ started: sent, aborted: 0, finished: sent });
  },
);

test('a replica that joins and leaves again changes nothing', async () => {
  const { clock, counts, Job, serve, sendAll, pingMs } = await start();
  await serve('s1', Job);
  await sendAll(Job, { type: 'work', input: 8_000 });
  const second = await serve('s2', Job);
  await clock.advance(3_000);
  await clock.until(second.stop());
  await clock.advance(6_000);
  expect(await pingMs()).toBeLessThan(100);
  expect(counts).toEqual({ started: 6, aborted: 0, finished: 6 });
});

test.each([true, false])(
  'a drain finishes calls between handlers; another replica runs: %s',
  async (hasPeer) => {
    const { clock, counts, Job, serve, sendAll, timeOf } = await start();
    const first = await serve('s1', Job, 25_000);
    await sendAll(Job, { type: 'nested', input: 1 });
    if (hasPeer) await serve('s2', Job);
    await clock.advance(1_500);
    expect(await timeOf(first.stop())).toBeLessThan(12_000);
    expect(counts).toEqual({ started: 12, aborted: 0, finished: 12 });
  },
);

test('a drain leaves the queued calls of a slow handler to the next replica', async () => {
  const { clock, counts, Job, serve, sendAll } = await start();
  const first = await serve('s1', Job, 8_000);
  await sendAll(Job, { type: 'work', input: 5_000 }, ['a', 'a']);
  await clock.until(first.stop());
  expect(counts).toEqual({ started: 1, aborted: 0, finished: 1 });
  await serve('s2', Job);
  await clock.advance(6_000);
  expect(counts).toEqual({ started: 2, aborted: 0, finished: 2 });
});
