// Callers repeat their requests with IDs and wait for a state, while an operator pauses and edits the actor, replicas
// crash, and messages and writes are lost. Each request is applied once, and always gets the same reply.
import { assign, createMachine } from 'xstate';
import { type KindHosts, startKindHosts } from '../../actors/user-kinds/kind-hosts.ts';
import { defineKind } from '../../index.ts';
import { seededRandom } from '../../messaging/memory/index.ts';
import { KernelWorld } from '../support/kernel-world.ts';

const SEEDS = process.env.SEED
  ? [Number(process.env.SEED)]
  : Array.from({ length: Number(process.env.SEEDS ?? 3) }, (_, at) => at + 1);
const [CALLERS, CALLS] = [8, 25];
const limits = { shards: 2 };

const Counter = defineKind({
  kind: 'Counter',
  machine: createMachine({
    context: { count: 0, note: 0 },
    initial: 'idle',
    on: { add: { target: '.busy', actions: assign({ count: ({ context }) => context.count + 1 }) } },
    states: { idle: {}, busy: { after: { 20: 'flushed' } }, flushed: { always: 'idle' } },
  }),
  // The padding makes the receipts fill several pages.
  replies: { add: ({ context }) => ({ count: context.count, padding: 'x'.repeat(1_000) }) },
  requestIds: { retention: '24h' },
});

test.each(SEEDS)('seed %i', async (seed) => {
  const world = new KernelWorld();
  const { clock } = world;
  const random = seededRandom(`operated-${seed}`);
  let starts = 0;
  const serve = () => {
    const name = `s${++starts}`;
    return startKindHosts({ world: world.of(name), cluster: 'spec', name, definitions: [Counter], limits });
  };
  await world.host('h1', { limits });
  const replicas: KindHosts[] = [await clock.until(serve()), await clock.until(serve())];
  const operator = world.client('operator').actor(Counter, 'c');
  await clock.until(operator.apply({}));
  world.network.faults = {
    onMessage: (_from, _to, subject) =>
      /\.(api|mail)\./.test(subject) && random.next() < 0.03 ? 'drop' : 'deliver',
    onWrite: (_client, _bucket, key) => {
      const draw = key.endsWith('.default.c') || key.startsWith('requestids.') ? random.next() : 1;
      return draw < 0.02 ? 'loseReply' : draw < 0.04 ? 'loseRequest' : { delayMs: 3 };
    },
  };
  const insist = async <T>(call: () => Promise<T>): Promise<T> => {
    for (;;) {
      try {
        return await call();
      } catch (error: any) {
        if (!['TIMEOUT', 'UNAVAILABLE', 'NO_HOST'].includes(error.code)) throw error;
        await clock.sleep(200);
      }
    }
  };
  const replies = new Map<string, number>();
  let waits = 0;
  const call = async (caller: number) => {
    const counter = world.client(`c${caller}`).actor(Counter, 'c');
    for (let at = 0; at < CALLS; at += 1) {
      const requestId = `${caller}-${at}`;
      if (at % 5 === 4) {
        await insist(() => counter.ask({ type: 'add' }, { requestId, until: 'flushed' }));
        waits += 1;
      } else replies.set(requestId, (await insist(() => counter.ask({ type: 'add' }, { requestId }))).count);
      await clock.sleep(random.next() * 1_000);
    }
  };
  let edits = 0;
  const operate = async () => {
    for (let round = 0; round < 6; round += 1) {
      await clock.sleep(random.next() * 5_000);
      const isPaused = random.next() < 0.6;
      if (isPaused) await insist(() => operator.pause());
      if (random.next() < 0.5) {
        replicas.shift()!.crash();
        replicas.push(await insist(serve));
      }
      edits += 1;
      await insist(() => operator.edit({ context: { note: edits } }));
      if (isPaused) await insist(() => operator.resume());
    }
  };
  await clock.until(
    Promise.all([operate(), ...Array.from({ length: CALLERS }, (_, at) => call(at))]),
    3_600_000,
  );
  world.network.faults = {};
  await clock.advance(31_000);
  const counter = world.client('late').actor(Counter, 'c');
  for (const [requestId, count] of replies)
    expect((await clock.until(counter.ask({ type: 'add' }, { requestId }))).count).toBe(count);
  expect(new Set(replies.values()).size + waits).toBe(CALLERS * CALLS);
  expect((await clock.until(counter.get())).status).toEqual({
    phase: 'idle',
    context: { count: CALLERS * CALLS, note: edits },
  });
});
