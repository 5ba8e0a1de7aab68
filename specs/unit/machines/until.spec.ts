// `ask` with `until` resolves when the actor reaches a state.
import { assign, createMachine, fromPromise, setup } from 'xstate';
import { reachableStates } from '../../../actors/machines/index.ts';
import { askActor, defineKind, deleteSelf } from '../../../index.ts';
import { MachineHost } from '../../support/machine-host.ts';

async function start(options: object = {}) {
  const charges: { resolve(receipt: string): void; reject(error: Error): void }[] = [];
  const charge = fromPromise(
    () => new Promise<string>((resolve, reject) => charges.push({ resolve, reject })),
  );
  const machine = setup({
    types: {} as {
      context: { receipt: string };
      events: { type: 'pay' | 'join' | 'ship' | 'cancel' | 'forget' | 'receipt' };
    },
    actors: { charge },
  }).createMachine({
    context: { receipt: '' },
    initial: 'held',
    on: { join: { actions: assign({}) }, forget: { actions: deleteSelf() } },
    states: {
      held: { on: { pay: 'paying', cancel: 'cancelled' } },
      paying: {
        on: { cancel: 'cancelled' },
        invoke: {
          src: 'charge',
          onDone: { target: 'charged', actions: assign({ receipt: ({ event }) => event.output }) },
          onError: 'held',
        },
      },
      charged: { always: 'paid' },
      paid: { initial: 'packing', states: { packing: {} }, on: { ship: 'shipped' } },
      shipped: {},
      cancelled: { type: 'final' },
    },
  });
  const Booking = defineKind({ kind: 'Booking', machine, ...options });
  const host = await MachineHost.start(Booking);
  return { host, charges, Booking, booking: host.api.actor(Booking, 'b') };
}

const failureOf = (work: Promise<unknown>): Promise<any> => work.catch((error) => error);

test('200 callers get the result of an invocation that a second replica finishes [long]', async () => {
  const { host, charges, Booking, booking } = await start();
  const paid = booking.ask({ type: 'pay' }, { until: 'paid' });
  await host.clock.advance(100);
  const others = Array.from({ length: 199 }, (_, at) =>
    host.world.client(`c${at}`).actor(Booking, 'b').ask({ type: 'join' }, { until: 'paid.packing' }),
  );
  await host.clock.advance(100);
  await host.crash();
  charges[1]!.resolve('r1');
  const statuses = (await host.run(Promise.all([paid, ...others]))).map(({ status }) => status);
  expect(statuses).toEqual(Array(200).fill({ phase: { paid: 'packing' }, context: { receipt: 'r1' } }));
});

test('a state is not missed if one step passes through it, or if it is left before the wait arrives', async () => {
  const replies = { pay: ({ value }: any) => value, join: ({ value }: any) => value };
  const { host, charges, booking } = await start({ replies });
  const id = { plural: 'bookings_actors_troupe_dev', namespace: 'default', name: 'b' };
  const charged = booking.ask({ type: 'pay' }, { until: 'charged' });
  await host.clock.advance(100);
  const event = { type: 'join' };
  const asked = await host.run(host.api.raw.ask('ask', id, { body: event, options: { until: 'paid' } }));
  const late = async () =>
    (await host.run(host.api.raw.ask('wait', id, { body: { ticket: (asked.value as any).value, event } })))
      .value;
  charges[0]!.resolve('r1');
  expect(await host.run(charged)).toEqual({ paid: 'packing' });
  await host.run(booking.send({ type: 'ship' }));
  await host.crash();
  expect(await late()).toEqual({ kind: 'Reply', value: { paid: 'packing' } });
  // The earlier visit does not count for a later event.
  expect(await host.run(failureOf(booking.ask({ type: 'join' }, { until: 'paid' })))).toMatchObject({
    code: 'UNREACHABLE',
  });
  await host.run(booking.send({ type: 'forget' }));
  expect(await late()).toEqual({ kind: 'Reply', value: { paid: 'packing' } });
});

test('a wait ends with one of several states, and fails when none can follow or the time is over', async () => {
  const { host, charges, booking } = await start();
  const either = booking.ask({ type: 'pay' }, { until: ['paid', 'held'] });
  const slow = failureOf(booking.ask({ type: 'join' }, { until: 'paid', withinMs: 5_000 }));
  const never = failureOf(booking.ask({ type: 'join' }, { until: 'paid' }));
  const abort = new AbortController();
  const aborted = failureOf(booking.ask({ type: 'join' }, { until: 'paid', signal: abort.signal }));
  await host.clock.advance(100);
  charges[0]!.reject(new Error('declined'));
  expect((await host.run(either)).status.phase).toBe('held');
  abort.abort();
  expect((await aborted).message).toMatch(/before the wait was aborted/);
  expect(await host.run(slow)).toMatchObject({
    code: 'TIMEOUT',
    message:
      'the request was applied, but "b" did not reach "paid" within 5000 ms; it was last in "held" (calling Booking b join)',
    details: { applied: true },
  });
  await host.run(booking.send({ type: 'cancel' }));
  expect(await host.run(never)).toMatchObject({
    code: 'UNREACHABLE',
    message: '"join" was applied, but Booking "b" can no longer reach "paid": it is in "cancelled"',
    details: { applied: true, state: 'cancelled' },
  });
});

test('an unknown state is refused before the event, and a deletion ends the wait', async () => {
  const { host, booking } = await start();
  // @ts-expect-error: the machine has no such state.
  const refused = await host.run(failureOf(booking.ask({ type: 'pay' }, { until: 'payed' })));
  expect(refused).toMatchObject({ code: 'BAD_REQUEST' });
  expect(refused.message).toMatch(/Booking has no state "payed"; its states are: held, paying, /);
  expect(await host.run(failureOf(booking.get()))).toMatchObject({ code: 'NOT_FOUND' });
  const waiting = failureOf(booking.ask({ type: 'pay' }, { until: 'paid' }));
  await host.clock.advance(100);
  await host.run(booking.delete());
  expect((await host.run(waiting)).message).toMatch(/can no longer reach "paid": it was deleted$/);
});

test('a query for a missing actor is answered from the initial state, and creates nothing', async () => {
  const { host, booking } = await start({ replies: { receipt: ({ value, id }: any) => `${id} ${value}` } });
  expect(await host.run(booking.ask({ type: 'receipt' }))).toBe('b held');
  expect(await host.run(booking.send({ type: 'receipt' }))).toBe(false);
  expect(await host.run(failureOf(booking.get()))).toMatchObject({ code: 'NOT_FOUND' });
  const waited = await host.run(failureOf(booking.ask({ type: 'receipt' }, { until: 'paid' })));
  expect(waited.message).toBe('until: a query changes no state to wait for');
});

test("another actor's query does not create its receiver either", async () => {
  const Wallet = defineKind({ kind: 'Wallet', machine: createMachine({}), replies: { balance: () => 0 } });
  const machine = setup({ actors: { balance: askActor(Wallet) } }).createMachine({
    initial: 'idle',
    states: {
      idle: { on: { check: 'checking' } },
      checking: {
        invoke: {
          src: 'balance',
          input: { id: 'w', event: { type: 'balance' } },
          onDone: { guard: ({ event }) => event.output === 0, target: 'empty' },
        },
      },
      empty: {},
    },
  });
  const Audit = defineKind({ kind: 'Audit', machine });
  const host = await MachineHost.start(Wallet, Audit);
  await host.run(host.api.actor(Audit, 'a').ask({ type: 'check' }, { until: 'empty' }));
  expect((await host.run(host.api.list('wallets'))).items).toEqual([]);
});

test('a region of a parallel state starts again only if a transition enters it', () => {
  const region = (on: object = {}) => ({
    initial: 'one',
    states: { one: { on: { next: 'two' } }, two: { on } },
  });
  const reachable = (on: object) => {
    const both = { type: 'parallel', states: { a: region(), b: region(on) } } as const;
    const machine = createMachine({
      id: 'm',
      initial: 'both',
      states: { both, away: { on: { back: 'both' } } },
    });
    const record = { actor: { value: { both: { a: 'two', b: 'two' } } } };
    return reachableStates({ machine } as any, record as any);
  };
  expect([...reachable({ undo: 'one' })].sort()).toEqual([
    '',
    'both',
    'both.a',
    'both.a.two',
    'both.b',
    'both.b.one',
    'both.b.two',
  ]);
  expect(reachable({ leave: '#m.away' })).toContain('both.a.one');
});
