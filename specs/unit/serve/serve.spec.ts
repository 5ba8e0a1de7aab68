// `serve` in memory: the handles of an app, virtual time and the options.
import { defineKind, serve } from 'troupe/actors';
import { assign, createMachine } from 'xstate';

const Counter = defineKind({
  kind: 'Counter',
  machine: createMachine({
    context: { n: 0 },
    on: { add: { actions: assign({ n: ({ context }) => context.n + 1 }) } },
  }),
  replies: { add: ({ context }) => context.n },
});

test('an actor answers without a cluster, in any namespace', async () => {
  const app = await serve({ kinds: [Counter], time: 'virtual' });
  try {
    expect(await app.actor(Counter, 'cus_AbC').ask({ type: 'add' })).toBe(1);
    expect(await app.actor(Counter, 'cus_AbC').ask({ type: 'add' })).toBe(2);
    expect(await app.actor(Counter, { namespace: 'shop', id: 'cus_AbC' }).ask({ type: 'add' })).toBe(1);
  } finally {
    await app.close();
  }
});
