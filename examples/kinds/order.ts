// An actor without containers: an order that expires unless it is paid in time. The effect `announce` publishes a fact.
import * as t from 'io-ts';
import { defineKind, effect, kernelEffects, machineTypes, type ObjectOf } from 'troupe';
import { assign, setup } from 'xstate';

const Spec = t.type({ cents: t.number, payWithinSeconds: t.number });

/** The events that clients may send. */
const Events = t.union([
  t.type({ type: t.literal('pay'), payment: t.string }),
  t.type({ type: t.literal('cancel') }),
]);

interface Context {
  readonly object: ObjectOf<typeof Spec>;
  readonly payment?: string;
  readonly parcel?: string;
}

const machine = setup({
  types: machineTypes<Context, t.TypeOf<typeof Events> | { type: 'shipped'; parcel: string }>(),
  actions: { ...kernelEffects, ship: effect<{ cents: number }>() },
  delays: { paymentTimeout: ({ context }) => context.object.spec.payWithinSeconds * 1_000 },
}).createMachine({
  id: 'order',
  context: ({ input }) => ({ object: input.object, payment: undefined, parcel: undefined }),
  initial: 'unpaid',
  states: {
    unpaid: {
      // The timer is stored with the order, so it survives a restart and fires once.
      after: { paymentTimeout: 'expired' },
      on: {
        pay: { target: 'shipping', actions: assign({ payment: ({ event }) => event.payment }) },
        cancel: 'cancelled',
      },
    },
    shipping: {
      entry: { type: 'ship', params: ({ context }) => ({ cents: context.object.spec.cents }) },
      // Entering the state again repeats the effect.
      after: { 10000: { target: 'shipping', reenter: true } },
      on: { shipped: { target: 'shipped', actions: assign({ parcel: ({ event }) => event.parcel }) } },
    },
    shipped: { type: 'final' },
    cancelled: { type: 'final' },
    expired: { type: 'final', entry: { type: 'announce', params: { fact: 'expired' } } },
  },
});

export const Order = defineKind({
  group: 'example.dev',
  version: 'v1',
  kind: 'Order',
  spec: Spec,
  events: Events,
  machine,
  effects: {
    // A real service would call its carrier here, with the uid as the idempotency key.
    async ship({ cents }, { uid, recordEvent }) {
      recordEvent({ type: 'Normal', reason: 'Shipped', message: `Insured for ${cents} cents` });
      return { type: 'shipped', parcel: `parcel-${uid.slice(0, 8)}` };
    },
  },
  status: ({ value, context }) => ({ phase: value, payment: context.payment, parcel: context.parcel }),
  columns: [
    { name: 'Phase', path: '.status.phase' },
    { name: 'Cents', path: '.spec.cents' },
  ],
});
