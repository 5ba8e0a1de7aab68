// A kind with a mistake: its effect charges a card, and is not idempotent.
import * as t from 'io-ts';
import { defineKind, effect, kernelEffects, machineTypes, type ObjectOf } from 'troupe';
import { always, eventually } from 'troupe/lab';
import { setup } from 'xstate';

/** Stands in for a payment provider, which ignores a second charge with the same idempotency key. */
const charges: { cents: number; key?: string }[] = [];

function chargeCard(cents: number, key?: string): void {
  if (!key || !charges.some((charge) => charge.key === key)) charges.push({ cents, key });
}

const Spec = t.type({ cents: t.number });

const machine = setup({
  types: machineTypes<{ object: ObjectOf<typeof Spec> }, { type: 'confirm' } | { type: 'charged' }>(),
  actions: { ...kernelEffects, charge: effect<{ cents: number }>() },
}).createMachine({
  id: 'payment',
  context: ({ input }) => ({ object: input.object }),
  initial: 'open',
  states: {
    open: { on: { confirm: 'charging' } },
    charging: {
      entry: { type: 'charge', params: ({ context }) => ({ cents: context.object.spec.cents }) },
      after: { 10000: { target: 'charging', reenter: true } },
      on: { charged: 'paid' },
    },
    paid: { type: 'final' },
  },
});

export const Payment = defineKind({
  group: 'example.dev',
  version: 'v1',
  kind: 'Payment',
  spec: Spec,
  events: t.type({ type: t.literal('confirm') }),
  machine,
  effects: {
    async charge({ cents }) {
      chargeCard(cents);
      return { type: 'charged' };
    },
  },
});

export const invariants = [
  always('charged at most once', () => charges.length <= 1 || `the card was charged ${charges.length} times`),
  eventually('paid', (cluster) => cluster.actorState(Payment, 'first') === 'paid', { within: '1m' }),
];
