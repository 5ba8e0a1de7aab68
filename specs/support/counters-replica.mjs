// A replica of the kinds Counter0, Counter1, … on the built package of a checkout. Arguments: the checkout, the NATS URL
// and the number of kinds, which is 0 for a client of Counter0. For a message with names, it sends three events to each
// of these actors without waiting in between, and reports the replies.
import { createRequire } from 'node:module';
import { resolve } from 'node:path';

const [checkout, nats, count] = process.argv.slice(2);
const require = createRequire(resolve(checkout, 'package.json'));
const { connectApp, defineKind, serve } = require('troupe/actors');
const { assign, createMachine } = require('xstate');

const add = { actions: assign({ n: ({ context }) => context.n + 1 }) };
const kinds = Array.from({ length: Number(count) || 1 }, (_, index) =>
  defineKind({
    kind: `Counter${index}`,
    machine: createMachine({ context: { n: 0 }, on: { add } }),
    replies: { add: ({ context }) => context.n },
  }),
);
const app = await (Number(count) ? serve : connectApp)({ nats, kinds });
const addThree = (name) => Promise.all([1, 2, 3].map(() => app.actor(kinds[0], name).ask({ type: 'add' })));
process.on('message', async (names) => process.send(await Promise.all(names.map(addThree))));
process.on('disconnect', () => process.exit());
process.send('started');
