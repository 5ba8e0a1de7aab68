// Troupe's saga. An order asks a counter, invokes a payment and waits for a timer, and each step is durable.
import { assign, fromPromise, setup } from 'xstate';
import { askActor, defineKind } from '../../library/actors/index.ts';
import { Counter } from './counter-machine.ts';
import { charge, type OrderRequest, TIMER_MS } from './side.ts';

export const Order = defineKind({
  kind: 'Order',
  machine: setup({
    types: {} as { context: OrderRequest & { receipt?: string }; events: OrderRequest & { type: 'place' } },
    actors: {
      count: askActor(Counter),
      charge: fromPromise<string, number>(({ input }) => charge(input)),
    },
  }).createMachine({
    context: { counter: '', cents: 0 },
    initial: 'open',
    states: {
      open: {
        on: {
          place: {
            target: 'counting',
            actions: assign(({ event: { counter, cents } }) => ({ counter, cents })),
          },
        },
      },
      counting: {
        invoke: {
          src: 'count',
          input: ({ context }) => ({ id: context.counter, event: { type: 'add' } }),
          onDone: 'charging',
        },
      },
      charging: {
        invoke: {
          src: 'charge',
          input: ({ context }) => context.cents,
          onDone: { target: 'waiting', actions: assign({ receipt: ({ event }) => event.output }) },
        },
      },
      waiting: { after: { [TIMER_MS]: 'done' } },
      done: { type: 'final' },
    },
  }),
});
