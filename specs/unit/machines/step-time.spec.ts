// `stepTime()`, in an app whose virtual time differs from the system's.
import { defineKind, serve, stepTime } from 'troupe/actors';
import { assign, createActor, createMachine, raise, setup } from 'xstate';

const START = Date.parse('2026-01-01T00:00:00Z');
const hours = () => Math.floor((stepTime() - START) / 3_600_000);

const clerk = createMachine({ initial: 'done', states: { done: { type: 'final' } }, output: hours });
const machine = setup({ actors: { clerk } }).createMachine({
  context: () => ({ created: hours() }),
  initial: 'open',
  states: {
    open: {
      on: {
        bid: { guard: () => hours() < 1, actions: assign({ claimed: ({ event }) => event.at }) },
        close: { actions: raise({ type: 'closing' }) },
        closing: { target: 'closed', actions: assign({ raised: hours }) },
      },
    },
    closed: {
      invoke: { src: 'clerk', onDone: { actions: assign({ child: ({ event }) => event.output }) } },
      after: { 3600000: { actions: assign({ timer: hours }) } },
    },
  },
});

test('every part of a step has its time, which a sender cannot set', async () => {
  const Auction = defineKind({ kind: 'Auction', machine, status: ({ context }) => context });
  await using app = await serve({ kinds: [Auction], time: 'virtual' });
  const auction = app.actor(Auction, 'a');
  expect(await auction.send({ type: 'bid', at: 7 })).toBe(true);
  await app.advance('2h');
  expect(await auction.send({ type: 'bid', at: START })).toBe(false);
  await auction.send({ type: 'close' });
  await app.advance('90m');
  expect((await auction.get()).status).toMatchObject({
    created: 0,
    claimed: 7,
    raised: 2,
    child: 2,
    timer: 3,
  });
});

test("under createActor it is the system's time", () => {
  const { context } = createActor(createMachine({ context: () => ({ now: stepTime() }) })).getSnapshot();
  expect(Math.abs(context.now - Date.now())).toBeLessThan(60_000);
});
