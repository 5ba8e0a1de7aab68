// A replica of a counter service, on the built package. Arguments: the NATS options as JSON, and `listens` for a program
// with its own SIGTERM listener. It prints the count of one actor at its start.
import assert from 'node:assert/strict';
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
if (mode === 'listens') {
  const handler = app.handler({ authorize: () => true });
  const watch = () => handler(new Request('http://localhost/actors/counters/starts/watch'));
  const stream = await watch();
  process.once('SIGTERM', async () => {
    await stream.text();
    const { status, headers } = await watch();
    assert.deepEqual([status, headers.get('connection')], [503, 'close']);
    await count();
    await app.close();
  });
}
await count();
