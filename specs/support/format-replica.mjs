// A replica on the built package of a checkout. Arguments: the checkout, the NATS URL, and the kind to serve.
import { createRequire } from 'node:module';
import { resolve } from 'node:path';

const [checkout, servers, served] = process.argv.slice(2);
const require = createRequire(resolve(checkout, 'package.json'));
const { defineKind, defineLog, serve } = require('troupe/actors');
const { assign, createMachine } = require('xstate');

const log = defineLog?.();
const count = assign({ views: ({ context }) => context.views + 1 });
const kinds = {
  Page: defineKind({
    kind: 'Page',
    machine: createMachine({
      context: { text: 'x'.repeat(9_000), views: 0 },
      on: { view: { actions: count } },
    }),
    replies: { view: ({ context }) => [context.text.length, context.views] },
  }),
  Room: defineKind({
    kind: 'Room',
    ...(log && { log }),
    machine: createMachine({
      context: { views: 0 },
      on: { '*': { actions: log ? [count, log.append(({ event }) => event.type)] : count } },
    }),
  }),
};
const app = await serve({ nats: { servers }, kinds: [kinds[served]] }).catch((error) => error);
process.on('message', async ([kind, method, ...args]) => {
  const done = method === 'close' ? app.close() : app.actor(kinds[kind], 'a')[method](...args);
  process.send(
    await done.then(
      (value) => ({ value }),
      (error) => ({ error: error.message }),
    ),
  );
});
process.on('disconnect', () => process.exit());
process.send({ error: app.message });
