// The rules that hold with any `spec`: NaN, slow effects, and queries that start an actor.
import * as t from 'io-ts';
import { assign, cancel, createMachine, fromPromise, raise } from 'xstate';
import { defineKind } from '../../../index.ts';
import { MachineHost } from '../../support/machine-host.ts';

const spec = t.type({});
const status = ({ value, context: { object: _, ...context } }: any) => ({ phase: value, ...context });
const anything = { '~standard': { version: 1, vendor: 'spec', validate: (value: unknown) => ({ value }) } };

test('a client cannot send the result of an effect to a kind with an io-ts spec and no events', async () => {
  const machine = createMachine({
    initial: 'charging',
    states: { charging: { on: { charged: 'paid' } }, paid: {} },
  });
  const kind = await MachineHost.of(machine, { spec });
  await expect(kind.send({ type: 'charged' })).rejects.toThrow('its kind has no `events`');
  expect((await kind.status()).phase).toBe('charging');
  expect(() => defineKind({ kind: 'Order', machine, spec, createOnMessage: true })).toThrow(
    'createOnMessage needs `events`',
  );
});

const anyEvent = t.type({ type: t.string });

describe.each([
  ['io-ts', spec],
  ['a Standard Schema', anything],
])('with a spec from %s', (_, spec) => {
  class Money {
    cents = 5;
  }

  test.each([
    ['NaN', Number.NaN],
    ['a Money', new Money()],
  ])('%s in the context fails the step', async (what, value) => {
    const on = { set: { actions: assign({ value: () => value }) } };
    const kind = await MachineHost.of(createMachine({ context: {}, on }), { spec, events: anyEvent, status });
    await expect(kind.send({ type: 'set' })).rejects.toMatchObject({
      code: 'STEP_FAILED',
      message: expect.stringContaining(`context.value is ${what}`),
    });
  });

  describe('a timer that is named like its event', () => {
    const later = raise({ type: 'tick' }, { id: 'tick', delay: 1_000 });
    const tick = { actions: assign({ ticks: ({ context }: any) => context.ticks + 1 }) };
    const on = { tick, again: { actions: later }, instead: { actions: [cancel('tick'), later] } };

    test.each([
      ['again', 2],
      ['instead', 1],
    ])('fires as in xstate after %s', async (type, ticks) => {
      const machine = createMachine({ context: { ticks: 0 }, entry: later, on } as any);
      const kind = await MachineHost.of(machine, { spec, events: anyEvent, status });
      await kind.send({ type });
      await kind.host.clock.advance(2_000);
      expect((await kind.status()).ticks).toBe(ticks);
    });
  });
});

describe('an entry effect that takes 1.2 s, and is retried after 1 s', () => {
  const direct = { target: 'shipping', reenter: true };
  async function ship(retry: object | string, options: object, params?: unknown) {
    const signals: AbortSignal[] = [];
    const machine = createMachine({
      context: {},
      initial: 'idle',
      states: {
        idle: { on: { go: 'shipping' } },
        shipping: {
          entry: { type: 'ship', params } as any,
          after: { 1000: retry as any },
          on: { shipped: 'shipped', go: direct },
        },
        pausing: { after: { 100: 'shipping' } },
        shipped: {},
      },
    });
    const effects = {
      async ship(_: unknown, { signal }: any) {
        signals.push(signal);
        await kind.host.clock.sleep(1_200);
        return { type: 'shipped' };
      },
    };
    const kind = await MachineHost.of(machine, { effects, ...options });
    await kind.send({ type: 'go' });
    const phaseAfter = async (ms: number) => {
      await kind.host.clock.advance(ms);
      return (await kind.status()).phase;
    };
    return { ...kind, signals, phaseAfter };
  }

  test.each([
    ['directly', direct],
    ['through another state', 'pausing'],
  ])('finishes when the timer re-enters its state %s', async (_, retry) => {
    const { signals, phaseAfter } = await ship(retry, {});
    expect([await phaseAfter(1_300), signals.length]).toEqual(['shipped', 2]);
  });

  test.each([{}, { spec, events: anyEvent }])('is aborted by the retry', async (options) => {
    const { signals, phaseAfter } = await ship(direct, options);
    expect([await phaseAfter(1_000), signals.map(({ aborted }) => aborted)]).toEqual([
      'shipping',
      [true, false],
    ]);
    expect(await phaseAfter(200)).toBe('shipped');
  });

  test('is ignored after an event has re-entered its state, or if the retry has other parameters', async () => {
    const entered = await ship(direct, {});
    await entered.phaseAfter(500);
    await entered.send({ type: 'go' });
    expect(await entered.phaseAfter(800)).toBe('shipping');
    let attempt = 0;
    expect(await (await ship(direct, {}, () => ++attempt)).phaseAfter(1_500)).toBe('shipping');
  });
});

test('a query creates an actor that loads its answer', async () => {
  const invoke = {
    src: fromPromise(async () => 7),
    onDone: { actions: assign({ price: ({ event }: any) => event.output }) },
  };
  const replies = { price: ({ context }: any) => context.price };
  const Cache: any = defineKind({
    kind: 'Cache',
    machine: createMachine({ context: {}, invoke } as any),
    replies,
  });
  const host = await MachineHost.start(Cache);
  const price = () => host.run(host.api.actor(Cache, 'a').ask({ type: 'price' } as never));
  expect([await price(), await price()]).toEqual([undefined, 7]);
});
