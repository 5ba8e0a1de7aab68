// The kinds of the `schemas` benchmark. Each pair differs only in its schema.
import { assign, createMachine } from 'xstate';
import { z } from 'zod';
import { defineHandlers, defineKind } from '../library/actors/index.ts';
import { cartMachine } from './cart-machine.ts';

const schema = z.object({
  count: z.number(),
  coupon: z.object({ percent: z.number() }).nullable(),
  note: z.string().optional(),
  invoices: z.array(z.object({ id: z.string(), cents: z.number(), status: z.enum(['open', 'paid']) })),
});

/** It has 1 KB as JSON. */
const state: z.infer<typeof schema> = {
  count: 0,
  coupon: null,
  invoices: Array.from({ length: 18 }, (_, at) => ({
    id: `invoice-2026-${1_000 + at}`,
    cents: 1_200,
    status: 'paid',
  })),
};

const mutating = (kind: string, stateSchema?: typeof schema) =>
  defineHandlers({ kind, state, stateSchema, mutations: { add: (scope) => ++scope.state.count } });
const handling = (kind: string, stateSchema?: typeof schema) =>
  defineHandlers({ kind, state, stateSchema, handlers: { add: async (scope) => ++scope.state.count } });
const stepping = (kind: string, contextSchema?: typeof schema) =>
  defineKind({
    kind,
    contextSchema,
    machine: createMachine({
      context: state,
      on: { add: { actions: assign({ count: ({ context }) => context.count + 1 }) } },
    }),
    replies: { add: ({ context }) => context.count },
  });

export const SCHEMA_KINDS = {
  Mutation: mutating('Mutation'),
  CheckedMutation: mutating('CheckedMutation', schema),
  Handler: handling('Handler'),
  CheckedHandler: handling('CheckedHandler', schema),
  Machine: stepping('Machine'),
  CheckedMachine: stepping('CheckedMachine', schema),
  /** The next release of `Cart`. */
  CheckedCart: defineKind({
    kind: 'Cart',
    machine: cartMachine,
    contextSchema: z.object({ items: z.number() }),
  }),
};
