// A replica of a counter service, on the built package. Arguments: the NATS options as JSON, and `listens` for a program
// with its own SIGTERM listener. It prints the count of one actor at its start.
import { defineKind, serve } from 'troupe/actors';
import { assign, createMachine } from 'xstate';

const add = assign({ n: ({ context }) => context.n + 1 });
const Counter = defineKind({
  kind: 'Counter',
  machine: createMachine({ context: { n: 0 }, on: { add: { actions: add } } }),
  replies: { add: ({ context }) => context.n },
});

const [nats, mode] = process.argv.slice(2);
const app = await serve({ nats: JSON.parse(nats), kinds: [Counter] });
const count = async () => console.log(await app.actor(Counter, 'starts').ask({ type: 'add' }));
if (mode === 'listens') process.once('SIGTERM', () => count().then(() => app.close()));
await count();
