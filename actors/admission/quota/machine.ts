// State machine of a ResourceQuota. It grants reservations that fit, and later replaces them with counted usage.
import { assign, setup } from 'xstate';
import { builtInTypes } from '../../resources/index.ts';
import type { QuotaEvent } from './events.ts';
import { type QuotaContext, withReservations } from './ledger.ts';

export const quotaMachine = setup({ types: builtInTypes<QuotaContext, QuotaEvent>() }).createMachine({
  id: 'resourcequota',
  context: ({ input }) => ({ ...input, reservations: [] }),
  initial: 'enforcing',
  states: {
    enforcing: {
      tags: 'settled',
      on: {
        'quota.reserve': {
          guard: ({ context, event }) => withReservations(event, context, event.at) !== context.reservations,
          actions: assign(({ context, event }) => ({
            reservations: withReservations(event, context, event.at),
          })),
        },
        'quota.release': {
          guard: ({ context, event }) =>
            context.reservations.some(({ token, isReleased }) => !isReleased && event.tokens.includes(token)),
          actions: assign(({ context, event }) => ({
            reservations: context.reservations.map((one) =>
              event.tokens.includes(one.token) ? { ...one, isReleased: true } : one,
            ),
          })),
        },
        'quota.counted': {
          actions: assign(({ context, event: { count, settled } }) => ({
            count,
            reservations: context.reservations.filter(({ token }) => !settled.includes(token)),
          })),
        },
        'object.deleted': 'gone',
      },
    },
    gone: { type: 'final' },
  },
});
