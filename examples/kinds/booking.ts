// A seat is held for a while, and is booked once its payment succeeds. Each payment has one idempotency key, whatever
// crashes or is deployed while it runs.
import { defer, defineKind, invocationOf, withRetry } from 'troupe/actors';
import { assign, fromPromise, setup } from 'xstate';

interface Context {
  readonly cents: number;
  readonly holdMs: number;
  readonly receipt?: string;
  readonly problem?: string;
}

type BookingEvent =
  | { readonly type: 'hold'; readonly cents: number; readonly holdMs?: number }
  | { readonly type: 'pay'; readonly card: string }
  | { readonly type: 'cancel' };

class Declined extends Error {}

const charge = fromPromise<string, { booking: string; card: string; cents: number }>(
  async ({ input, self, signal }) => {
    const response = await fetch(process.env.PAYMENT_URL ?? 'http://localhost:4242/charges', {
      method: 'POST',
      headers: { 'Idempotency-Key': invocationOf(self).key },
      body: JSON.stringify(input),
      signal,
    });
    if (response.status === 402) throw new Declined('the card was declined');
    if (!response.ok) throw new Error(`the provider answered ${response.status}`);
    return response.text();
  },
);

export const bookingMachine = setup({
  types: { context: {} as Context, events: {} as BookingEvent },
  actors: {
    charge: withRetry(charge, {
      // A request without an answer may have charged the card, so only an answer ends the payment.
      attempts: Infinity,
      backOffMs: 200,
      timeoutMs: 30_000,
      retryIf: (error) => !(error instanceof Declined),
    }),
  },
  delays: { hold: ({ context }) => context.holdMs },
}).createMachine({
  context: { cents: 0, holdMs: 600_000, receipt: undefined, problem: undefined },
  initial: 'free',
  states: {
    free: {
      on: {
        hold: {
          target: 'held',
          actions: assign(({ context, event }) => ({
            cents: event.cents,
            holdMs: event.holdMs ?? context.holdMs,
          })),
        },
      },
    },
    held: { after: { hold: 'expired' }, on: { pay: 'charging', cancel: 'cancelled' } },
    charging: {
      invoke: {
        id: 'charge',
        src: 'charge',
        input: ({ context, event, self }) => ({
          booking: self.id,
          card: event.type === 'pay' ? event.card : '',
          cents: context.cents,
        }),
        onDone: { target: 'paid', actions: assign({ receipt: ({ event }) => event.output }) },
        onError: {
          target: 'declined',
          actions: assign({ problem: ({ event }) => (event.error as Error).message }),
        },
      },
      // The outcome of the payment decides what a cancellation means.
      on: { cancel: { actions: defer() } },
    },
    declined: { after: { hold: 'expired' }, on: { pay: 'charging', cancel: 'cancelled' } },
    paid: { on: { cancel: 'refundDue' } },
    refundDue: { type: 'final' },
    cancelled: { type: 'final' },
    expired: { type: 'final' },
  },
});

export const Booking = defineKind({
  group: 'example.dev',
  kind: 'Booking',
  machine: bookingMachine,
  publicContext: ({ context: { cents, receipt } }) => ({ cents, receipt }),
  concurrency: { actors: { charge: 50 } },
});
