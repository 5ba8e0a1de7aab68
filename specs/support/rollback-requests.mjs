// A replica of the release whose `troupe/actors` is at the given path. It prints the replies to as many request IDs as
// it is told, and then the count of the events that were applied. Every tenth request waits for a state.
import { assign, createMachine } from 'xstate';

const [library, nats, count] = process.argv.slice(2);
const { defineKind, serve } = await import(library);
const reply = ({ context }) => context.count;
const Counter = defineKind({
  kind: 'Counter',
  machine: createMachine({
    context: { count: 0 },
    initial: 'open',
    states: { open: {} },
    on: { add: { actions: assign({ count: ({ context }) => context.count + 1 }) } },
  }),
  replies: { add: ({ event }) => event.number, count: reply },
});

const app = await serve({ nats, kinds: [Counter] });
const counter = app.actor(Counter, 'a');
const replies = [];
for (let number = 1; number <= Number(count); number += 1) {
  const options = { requestId: `id-${number}`, ...(number % 10 === 0 && { until: 'open' }) };
  replies.push(await counter.ask({ type: 'add', number }, options));
}
const applied = await counter.ask({ type: 'count' });
await app.close();
process.stdout.write(JSON.stringify({ replies, applied }), () => process.exit(0));
