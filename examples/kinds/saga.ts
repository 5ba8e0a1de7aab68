// A saga: a Transfer withdraws from one Wallet and deposits to another. If the deposit fails, it refunds the first.
import { askActor, defineKind, refuse } from 'troupe';
import { assign, setup } from 'xstate';

export const Wallet = defineKind({
  kind: 'Wallet',
  // A deposit to a mistyped ID must fail, not create a wallet.
  createOnMessage: false,
  machine: setup({
    types: {} as {
      input: { cents: number };
      context: { cents: number };
      events: { type: 'deposit'; cents: number } | { type: 'withdraw'; cents: number };
    },
    guards: { isInvalid: ({ event }) => !Number.isSafeInteger(event.cents) || event.cents <= 0 },
  }).createMachine({
    context: ({ input }) => ({ cents: input.cents ?? 0 }),
    on: {
      deposit: [
        { guard: 'isInvalid', actions: refuse('cents must be a positive integer') },
        { actions: assign({ cents: ({ context, event }) => context.cents + event.cents }) },
      ],
      withdraw: [
        { guard: 'isInvalid', actions: refuse('cents must be a positive integer') },
        { guard: ({ context, event }) => event.cents > context.cents, actions: refuse('insufficient funds') },
        { actions: assign({ cents: ({ context, event }) => context.cents - event.cents }) },
      ],
    },
  }),
  columns: [{ name: 'Cents', path: '.status.context.cents' }],
});

export interface TransferSpec {
  readonly from: string;
  readonly to: string;
  readonly cents: number;
}

/** Each step waits for as long as its wallet is down, so it always learns the outcome. */
const request =
  (type: 'deposit' | 'withdraw', wallet: 'from' | 'to') =>
  ({ context }: { context: TransferSpec }) => ({
    id: { id: context[wallet] },
    event: { type, cents: context.cents },
  });

const failTo = (target: string) => ({
  target,
  actions: {
    type: 'explain',
    params: ({ event }: { event: { error: unknown } }) => event.error as Error,
  } as const,
});

export const Transfer = defineKind({
  kind: 'Transfer',
  createOnMessage: false,
  machine: setup({
    types: {} as { input: TransferSpec; context: TransferSpec & { reason?: string } },
    actors: { wallet: askActor(Wallet) },
    actions: { explain: assign({ reason: (_, error: Error) => error.message }) },
  }).createMachine({
    context: ({ input }) => input,
    initial: 'withdrawing',
    states: {
      withdrawing: {
        invoke: {
          src: 'wallet',
          input: request('withdraw', 'from'),
          onDone: 'depositing',
          onError: failTo('declined'),
        },
      },
      depositing: {
        invoke: {
          src: 'wallet',
          input: request('deposit', 'to'),
          onDone: 'paid',
          onError: failTo('refunding'),
        },
      },
      refunding: {
        invoke: {
          src: 'wallet',
          input: request('deposit', 'from'),
          onDone: 'refunded',
          onError: failTo('holding'),
        },
      },
      // The first wallet is gone too. The transfer keeps the money until it is back.
      holding: { after: { 60000: 'refunding' } },
      paid: { type: 'final' },
      declined: { type: 'final' },
      refunded: { type: 'final' },
    },
  }),
});
