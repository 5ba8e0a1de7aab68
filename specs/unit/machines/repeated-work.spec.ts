// Idempotency keys after the store went back without any process seeing it, and message IDs after one has.
import { assign, fromPromise, sendTo, setup } from 'xstate';
import { REF_BASE, StepNames } from '../../../actors/machines/xstate/causes.ts';
import { actorOf, askActor, defer, defineKind, invocationOf, publish, withRetry } from '../../../index.ts';
import { encode } from '../../../messaging/envelope.ts';
import { jetStreamOf } from '../../../messaging/jetstream.ts';
import { KernelWorld } from '../../support/kernel-world.ts';
import { BASE_KINDS } from '../../support/kind-sets.ts';
import { startKinds } from '../../support/user-kinds.ts';

async function fixture() {
  const world = new KernelWorld().withKinds(BASE_KINDS);
  const { clock, network } = world;
  /** The keys of each run of some work. */
  const keys: Record<string, string[]> = {};
  const failing = new Set<string>();
  const work = fromPromise(async ({ input, self }: any) => {
    await clock.sleep(10);
    if (failing.delete(input)) throw new Error('try again');
    keys[input] = [...(keys[input] ?? []), invocationOf(self).key];
  });
  const step = (name: string, onDone: string) => ({
    on: { pay: { actions: defer() } },
    invoke: { src: 'work' as const, input: ({ context }: any) => `${name} ${context.order}`, onDone },
  });
  const remember = assign({ order: ({ event }: any) => event.order });
  const other = () => actorOf('payers.actors.troupe.dev', 'other');
  const machine = setup({ actors: { work: withRetry(work, { backOffMs: 10 }) } }).createMachine({
    context: { order: '' },
    initial: 'idle',
    on: {
      forward: { actions: sendTo(other, ({ event }: any) => ({ ...event, type: 'pay' })) },
      tell: { actions: publish({ subject: 'told' }) },
    },
    states: {
      idle: {
        on: {
          pay: { target: 'reserving', actions: remember },
          later: { target: 'waiting', actions: remember },
        },
      },
      waiting: { after: { 3000: 'reserving' } },
      reserving: step('reserve', 'charging'),
      charging: step('charge', 'idle'),
    },
  } as any);
  const Payer = defineKind({
    kind: 'Payer',
    machine,
    subscribes: [{ stream: 'ORDERS', actor: ({ tokens }) => tokens[1] }],
    requestIds: { retention: '2m' },
  });
  const { bus, store } = world.of('publisher');
  await jetStreamOf(store).createStream('ORDERS', ['orders.*']);
  const start = (name: string) => world.host(name, { definitions: [Payer], limits: { shards: 4 } });
  const host = await start('h1');
  const client = world.client();
  const send = async (type: string, order = '', requestId?: string) => {
    await clock.until(client.actor(Payer, 'ada').send({ type, order }, { requestId }));
    await clock.advance(100);
  };
  const backUp = () => {
    const goBack = network.buckets.get('troupe_spec')!.mark();
    return async (isSeen = false) => {
      await clock.until(host.stop());
      goBack();
      if (!isSeen) network.restart();
      await start('h2');
      await clock.advance(2_000);
    };
  };
  /** Each piece of work has one key, and no other has it. Returns the number of runs of each charge. */
  const runs = () => {
    for (const all of Object.values(keys)) expect(new Set(all).size).toBe(1);
    expect(new Set(Object.values(keys).flat()).size).toBe(Object.keys(keys).length);
    const charges = Object.entries(keys).filter(([name]) => name.startsWith('charge'));
    return Object.fromEntries(charges.map(([name, all]) => [name.split(' ')[1], all.length]));
  };
  await send('pay', 'first');
  return { clock, bus, send, backUp, runs, failing };
}

test('new requests get new keys, and request IDs get their former keys in any order', async () => {
  const { send, backUp, runs, failing } = await fixture();
  const restore = backUp();
  await send('pay', 'lost');
  await send('forward', 'lostThere');
  for (const id of ['a', 'b']) await send('pay', id, id);
  await restore();
  failing.add('reserve a');
  await send('pay', 'new');
  await send('forward', 'newThere');
  for (const id of ['c', 'b', 'a']) await send('pay', id, id);
  expect(runs()).toEqual({ first: 1, lost: 1, lostThere: 1, new: 1, newThere: 1, a: 2, b: 2, c: 1 });
});

test('stream messages get their former keys: deferred, passed on, and in actors that they create', async () => {
  const { clock, bus, send, backUp, runs } = await fixture();
  const restore = backUp();
  await send('pay', 'lost');
  for (const [id, type, order] of [
    'ada pay a',
    'ada pay b',
    'bob pay c',
    'bob forward d',
    'bob forward e',
  ].map((one) => one.split(' '))) {
    bus.publish(`orders.${id}`, encode({ type, order }));
    await clock.advance(1_000);
  }
  await restore();
  expect(runs()).toEqual({ first: 1, lost: 1, a: 2, b: 2, c: 2, d: 2, e: 2 });
});

test('a timer that the store has kept gets its former key, and one that is set again does not', async () => {
  const { clock, send, backUp, runs } = await fixture();
  await send('later', 'kept');
  const restore = backUp();
  await clock.advance(4_000);
  await send('later', 'lost');
  await clock.advance(4_000);
  await restore();
  await send('later', 'new');
  await clock.advance(4_000);
  expect(runs()).toEqual({ first: 1, kept: 2, lost: 1, new: 1 });
});

test.each([0, 40])('[long] a request ID that has expired names new work, after %i others', async (others) => {
  const { clock, send, runs } = await fixture();
  await send('pay', 'monday', 'daily');
  for (let count = 0; count < others; count += 1) await send('pay', `o${count}`, `o${count}`);
  await clock.advance(180_000);
  await send('pay', 'between');
  await send('pay', 'tuesday', 'daily');
  expect(runs()).toMatchObject({ monday: 1, tuesday: 1 });
});

test('a published message does not get the ID of a lost one', async () => {
  const { bus, send, backUp } = await fixture();
  const ids: string[] = [];
  bus.subscribe('told', ({ headers }) => ids.push(headers['Nats-Msg-Id']!));
  const restore = backUp();
  for (let count = 0; count < 2; count += 1) await send('tell');
  await restore(true);
  for (let count = 0; count < 2; count += 1) await send('tell');
  expect(new Set(ids).size).toBe(4);
  for (const id of ids) expect(id).toMatch(/^[\w-]{36}-\d+$/);
});

describe('each piece of work has its own key', () => {
  afterEach(() => jest.restoreAllMocks());

  /** Runs `first` and then a promise, five times. An ask starts a promise in its receiver too. */
  async function keysAfter(first: string) {
    const keys: string[] = [];
    const attempt = fromPromise(async ({ self }) => void keys.push(invocationOf(self).key));
    const ask = askActor('workers.actors.troupe.dev');
    const input = { id: 'other', event: { type: 'work' } };
    const machine = setup({ actors: { attempt, ask, retriedAsk: withRetry(ask) } }).createMachine({
      initial: 'idle',
      states: {
        idle: { on: { go: 'first', work: 'second' } },
        first: { invoke: { id: first, src: first, input, onDone: 'second' } },
        second: { invoke: { src: 'attempt', onDone: 'idle' } },
      },
    } as any);
    const Worker = defineKind({ kind: 'Worker', machine });
    const { run, api, world } = await startKinds(Worker);
    for (let count = 0; count < 5; count += 1) {
      await run(api.actor(Worker, 'a').send({ type: 'go' }));
      await world.clock.advance(200);
    }
    for (const key of keys) expect(key).toMatch(/^[a-f\d.-]{36,40}$/);
    return new Set(keys);
  }

  test('after an invoke that is named like the child of withRetry', async () => {
    expect((await keysAfter('attempt')).size).toBe(10);
  });

  test.each(['ask', 'retriedAsk'])('after each %s, even if their refs are equal', async (first) => {
    const { child } = StepNames.prototype;
    jest.spyOn(StepNames.prototype, 'child').mockImplementation(function (this: StepNames, src, logic) {
      return { ...child.call(this, src, logic), ...(src === first && { ref: 2 * REF_BASE }) };
    });
    expect((await keysAfter(first)).size).toBe(10);
  });
});

test('an invocation that an upgrade starts does not get the key of one that a lost upgrade started', async () => {
  const keys: string[] = [];
  const work = fromPromise(async ({ self }) => void keys.push(invocationOf(self).key));
  const release = (src?: string) => {
    const config = { initial: 'open', states: { open: { invoke: src && { src }, on: { poke: {} } } } };
    const machine = setup({ actors: { charge: work, refund: work } }).createMachine(config as any);
    return defineKind({ kind: 'Order', machine });
  };
  const world = new KernelWorld().withKinds(BASE_KINDS);
  let count = 0;
  const deploy = async (src?: string) => {
    const host = await world.host(`h${++count}`, { definitions: [release(src)], limits: { shards: 4 } });
    await world.clock.until(world.client().actor(release(src), 'a').send({ type: 'poke' }));
    await world.clock.advance(100);
    await world.clock.until(host.stop());
  };
  await deploy();
  for (const src of ['charge', 'refund', 'charge']) {
    const goBack = world.network.buckets.get('troupe_spec')!.mark();
    await deploy(src);
    goBack();
    world.network.restart();
  }
  expect(keys.map((key) => keys.indexOf(key))).toEqual([0, 1, 0]);
});
