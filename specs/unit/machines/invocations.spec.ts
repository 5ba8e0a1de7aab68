// Invocations and entry effects of users' machines: when they start and stop, and which results count.
import * as t from 'io-ts';
import {
  assign,
  createActor,
  createMachine,
  fromCallback,
  fromObservable,
  fromPromise,
  SimulatedClock,
  sendTo,
  setup,
} from 'xstate';
import { effect, invocationOf, withRetry } from '../../../index.ts';
import { MachineHost } from '../../support/machine-host.ts';

/** A promise actor whose calls the test settles. */
function manualPromise() {
  const calls: any[] = [];
  const logic = fromPromise(
    ({ input, signal, self }) =>
      new Promise<any>((resolve, reject) =>
        calls.push({ input, signal, resolve, reject, ...invocationOf(self) }),
      ),
  );
  return { calls, logic };
}

const payment = (src: any, more: object = {}) =>
  createMachine({
    context: { cents: 5 } as any,
    initial: 'charging',
    states: {
      charging: {
        invoke: {
          src,
          input: ({ context }: any) => context.cents,
          onDone: { target: 'paid', actions: assign({ receipt: ({ event }: any) => event.output }) },
          onError: { target: 'failed', actions: assign({ error: ({ event }: any) => event.error }) },
          ...more,
        },
        on: { change: { target: 'charging', reenter: true, actions: assign({ cents: 7 }) } },
      },
      paid: {},
      failed: {
        on: { check: { guard: ({ context }) => context.error instanceof TypeError, target: 'paid' } },
      },
    },
  });

test('a promise starts after the commit, and again with the same key after a crash, without any message', async () => {
  const { calls, logic } = manualPromise();
  const { host, status } = await MachineHost.of(payment(logic));
  await host.crash();
  expect(calls.map(({ input, signal }) => [input, signal.aborted])).toEqual([
    [5, true],
    [5, false],
  ]);
  expect(calls[1].key).toBe(calls[0].key);
  calls[0].resolve('old');
  calls[1].resolve('new');
  await host.clock.advance(50);
  expect(await status()).toEqual({ phase: 'paid', context: { cents: 5, receipt: 'new' } });
  await host.crash();
  expect(calls).toHaveLength(2);
});

test('leaving the state aborts the promise, and a result that is already queued does not count', async () => {
  const { calls, logic } = manualPromise();
  const { host, status } = await MachineHost.of(payment(logic));
  const [kernel] = host.service.hosts;
  kernel!.deliver([...kernel!.catalog.all][0]!.id, { type: 'change' });
  calls[0].resolve('for 5');
  await host.clock.advance(50);
  expect(calls[1]).toMatchObject({ input: 7 });
  expect(calls[1].key).not.toBe(calls[0].key);
  expect((await status()).phase).toBe('charging');
});

test('deleting the object aborts the promise, and a new object gets another key', async () => {
  const { calls, logic } = manualPromise();
  const { host, actor, status } = await MachineHost.of(payment(logic));
  await host.run(actor.delete());
  expect(calls[0].signal.aborted).toBe(true);
  await host.run(actor.apply({}));
  calls[0].resolve('late');
  await host.clock.advance(50);
  expect(calls[1].key).not.toBe(calls[0].key);
  expect((await status()).phase).toBe('charging');
});

test('an error in the context is stored, and is an error again after a crash', async () => {
  const { calls, logic } = manualPromise();
  const { host, status, send } = await MachineHost.of(payment(logic));
  calls[0].reject(Object.assign(new TypeError('declined'), { status: 402, socket: new WeakMap() }));
  await host.clock.advance(50);
  expect((await status()).context.error).toEqual({
    $troupe: 'error',
    name: 'TypeError',
    message: 'declined',
    status: 402,
  });
  await host.crash();
  expect(await send({ type: 'check' })).toBe(true);
});

test('a rejection without onError stops the machine, as in xstate, and is reported', async () => {
  const { calls, logic } = manualPromise();
  const { host, status, send } = await MachineHost.of(payment(logic, { onError: undefined }));
  const facts = host.world.facts();
  calls[0].reject(new Error('declined'));
  await host.clock.advance(50);
  expect(await status()).toMatchObject({ phase: 'charging', error: 'declined' });
  expect(await send({ type: 'change' })).toBe(false);
  expect(facts).toContainEqual(expect.stringMatching(/\.a\.failed$/));
  expect(await host.warnings()).toEqual([
    'AttemptFailed: charging failed: declined',
    'MachineFailed: unhandled error: declined',
  ]);
});

const echo = (log: string[]) =>
  createMachine({
    context: { seen: [] as number[] },
    invoke: {
      id: 'echo',
      src: fromCallback(({ sendBack, receive }) => {
        log.push('start');
        receive(({ count }: any) => {
          for (let n = 0; n < count; n += 1) sendBack({ type: 'echoed', n });
        });
        return () => log.push('cleanup');
      }),
      onError: { actions: assign({ seen: [-1] }) },
    },
    on: {
      ping: { actions: sendTo('echo', ({ event }) => event) },
      echoed: { actions: assign({ seen: ({ context, event }) => [...context.seen.slice(-299), event.n] }) },
    },
  });

test('a callback outlives the idle time, moves in a handover, and its events keep their order', async () => {
  const log: string[] = [];
  const { host, status, send } = await MachineHost.of(echo(log), { limits: { idleMs: 1_000 } });
  await host.clock.advance(20_000);
  await host.run(host.service.stop());
  await host.serve();
  await host.clock.advance(2_000);
  expect(log).toEqual(['start', 'cleanup', 'start']);
  // More events than the mailbox holds.
  await send({ type: 'ping', count: 300 });
  await host.clock.advance(3_000);
  expect((await status()).context.seen).toEqual(Array.from({ length: 300 }, (_, n) => n));
});

test('an observable reports its values and its completion', async () => {
  let observer: any;
  const src = fromObservable(() => ({
    subscribe(given: any) {
      observer = given;
      return { unsubscribe() {} };
    },
  }));
  const onSnapshot = { actions: assign({ last: ({ event }: any) => event.snapshot.context }) };
  const { host, status } = await MachineHost.of(payment(src, { onSnapshot }));
  observer.next(1);
  observer.next(2);
  observer.complete();
  await host.clock.advance(100);
  expect(await status()).toEqual({ phase: 'paid', context: { cents: 5, last: 2 } });
});

describe('withRetry', () => {
  const policy = { attempts: 3, backOffMs: 20_000, timeoutMs: 30_000 };

  test('keeps its attempts, timers and key across crashes', async () => {
    const { calls, logic } = manualPromise();
    const { host, status } = await MachineHost.of(payment(withRetry(logic, policy)));
    const startedAt = host.clock.now();
    const at = (ms: number) => host.clock.advance(startedAt + ms - host.clock.now());
    calls[0].reject(new Error('busy'));
    await at(100);
    await host.crash();
    await at(19_000);
    expect(calls).toHaveLength(1);
    await at(21_000);
    await host.crash();
    await at(51_000);
    expect(calls.map(({ attempt, signal }) => [attempt, signal.aborted])).toEqual([
      [1, false],
      [2, true],
      [2, true],
    ]);
    await at(91_000);
    calls[2].resolve('late');
    calls[3].reject(new Error('declined'));
    await at(92_000);
    expect(new Set(calls.map(({ key }) => key)).size).toBe(1);
    expect(await status()).toMatchObject({ phase: 'failed', context: { error: { message: 'declined' } } });
  });

  test('works under createActor, and fails with TIMEOUT after the last attempt', () => {
    const { calls, logic } = manualPromise();
    const clock = new SimulatedClock();
    const actor = createActor(payment(withRetry(logic, policy)), { clock }).start();
    for (const ms of [30_000, 20_000, 30_000, 40_000, 30_000]) clock.increment(ms);
    expect(calls.map(({ attempt, signal }) => signal.aborted && attempt)).toEqual([1, 2, 3]);
    expect(actor.getSnapshot().context.error.code).toBe('TIMEOUT');
  });

  test('passes on the output, and an error that retryIf rejects', async () => {
    const { calls, logic } = manualPromise();
    const machine = payment(withRetry(logic, { retryIf: (error: any) => error.message !== 'declined' }));
    const { host, status, actor } = await MachineHost.of(machine);
    calls[0].reject(new Error('declined'));
    await host.clock.advance(50);
    expect((await status()).phase).toBe('failed');
    await host.run(actor.delete());
    await host.run(actor.apply({}));
    calls[1].resolve('r1');
    await host.clock.advance(50);
    expect((await status()).context.receipt).toBe('r1');
  });

  test.each([
    [{ attempts: 0 }, 'attempts must be a whole number from 1'],
    [{ timeout: 5 }, 'unknown option "timeout"'],
  ])('rejects the policy %j', (bad, text) => {
    expect(() => withRetry(manualPromise().logic, bad as any)).toThrow(text);
  });
});

describe('a named entry effect', () => {
  async function quote(asking: object = {}) {
    const calls: any[] = [];
    const machine = setup({ actions: { price: effect<any>() } }).createMachine({
      context: { item: 'pencil' } as any,
      initial: 'asking',
      on: {
        priced: { target: '.quoted', actions: assign({ priceOf: ({ event }: any) => event.item }) },
        'effect.failed': { actions: assign({ failed: ({ event }: any) => event.params }) },
      },
      states: {
        asking: {
          entry: { type: 'price', params: ({ context }: any) => ({ item: context.item }) },
          on: { change: { target: 'asking', reenter: true, actions: assign({ item: 'piano' }) } },
          ...asking,
        },
        waiting: {},
        quoted: {},
      },
    });
    const price = ({ item }: any, { signal }: any) =>
      new Promise((resolve, reject) =>
        calls.push({ signal, reject, answer: () => resolve({ type: 'priced', item }) }),
      );
    const status = ({ context: { priceOf, failed } }: any) => ({ priceOf, failed });
    const options = { spec: t.type({}), events: t.type({ type: t.string }), effects: { price }, status };
    return { calls, ...(await MachineHost.of(machine, options)) };
  }

  test('is aborted when its state is left, and its queued result is dropped', async () => {
    const { calls, host, status } = await quote();
    const [kernel] = host.service.hosts;
    kernel!.deliver([...kernel!.catalog.all][0]!.id, { type: 'change' });
    calls[0].answer();
    await host.clock.advance(50);
    expect(calls.map(({ signal }) => signal.aborted)).toEqual([true, false]);
    calls[1].answer();
    await host.clock.advance(50);
    expect(await status()).toEqual({ priceOf: 'piano' });
  });

  test('is aborted on exit also after a crash, and reports its parameters when it fails', async () => {
    const { calls, host, status, send } = await quote();
    await host.crash();
    await send({ type: 'change' });
    expect(calls.map(({ signal }) => signal.aborted)).toEqual([true, true, false]);
    for (const call of calls) call.reject(new Error('no price'));
    await host.clock.advance(50);
    expect(await status()).toEqual({ failed: { item: 'piano' } });
    expect(await host.warnings()).toEqual(['EffectFailed: price: no price']);
  });

  test('of a state that is left in the same step still delivers its result', async () => {
    const { calls, host, status } = await quote({ always: { guard: () => true, target: 'waiting' } });
    calls[0].answer();
    await host.clock.advance(50);
    expect(await status()).toEqual({ priceOf: 'pencil' });
  });
});
