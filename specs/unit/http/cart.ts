// A kind for the specs of the HTTP handler and the browser's client, and helpers that call a handler.
import { defineKind, type Handler, refuse } from 'troupe/actors';
import { assign, setup } from 'xstate';
import { z } from 'zod';

const events = z.discriminatedUnion('type', [
  z.object({ type: z.literal('add'), cents: z.number().int() }),
  z.object({ type: z.literal('note'), text: z.string() }),
  z.object({ type: z.enum(['total', 'pay', 'pack', 'ship', 'throw']) }),
]);

export const cartMachine = setup({
  types: {} as {
    context: { cents: number; secret: string };
    events: z.infer<typeof events>;
    tags: 'busy';
  },
}).createMachine({
  context: { cents: 0, secret: 'hunter2' },
  initial: 'open',
  states: {
    open: {
      on: {
        add: [
          { guard: ({ event }) => event.cents < 0, actions: refuse('no refunds') },
          { actions: assign({ cents: ({ context, event }) => context.cents + event.cents }) },
        ],
        note: { actions: assign({ secret: ({ event }) => event.text }) },
        throw: {
          actions: assign(({ context }) => {
            throw new Error(`cannot use ${context.secret}`);
          }),
        },
        pay: 'shipping',
      },
    },
    shipping: {
      tags: 'busy',
      initial: 'picking',
      states: { picking: { on: { pack: 'packed' } }, packed: {} },
      on: { ship: 'shipped' },
    },
    shipped: { type: 'final' },
  },
});

export const Cart = defineKind({
  kind: 'Cart',
  machine: cartMachine,
  events,
  // The public snapshot does not depend on the status.
  status: () => ({}),
  publicContext: ({ context }) => ({ cents: context.cents }),
  replies: { total: ({ context }) => context.cents },
});

export const ORIGIN = 'http://localhost';

export function call(
  handler: Handler,
  path: string,
  event?: unknown,
  headers: object = {},
): Promise<Response> {
  const body = typeof event === 'string' ? event : JSON.stringify(event);
  const init = event === undefined ? {} : { method: 'POST', body };
  const all = { 'content-type': 'application/json', ...headers };
  return handler(new Request(`${ORIGIN}/actors/${path}`, { ...init, headers: all }));
}

export async function answer(...args: Parameters<typeof call>): Promise<[number, any]> {
  const response = await call(...args);
  return [response.status, await response.json()];
}

/** `next` resolves to the next snapshot of a stream, or to undefined at its end. */
export function snapshotsIn(response: Response): { next(): Promise<any>; cancel(): Promise<void> } {
  const reader = response.body!.pipeThrough(new TextDecoderStream()).getReader();
  let text = '';
  const next = async (): Promise<any> => {
    const [whole, id, data] = /^.*?id: (\d+)\ndata: (.*?)\n\n/s.exec(text) ?? [];
    if (whole) {
      text = text.slice(whole.length);
      expect(JSON.parse(data!).revision).toBe(Number(id));
      return JSON.parse(data!);
    }
    const { done, value } = await reader.read();
    text += value;
    return done ? undefined : next();
  };
  return { next, cancel: () => reader.cancel() };
}
