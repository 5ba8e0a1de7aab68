// A replica of tickets. Arguments: the path of a built `troupe/actors`, and the NATS URL. It prints a line when it is ready.
import { createRequire } from 'node:module';

const [library, nats] = process.argv.slice(2);
const { defineKind, serve } = await import(library);
const { assign, createMachine } = createRequire(library)('xstate');

const count = assign({ count: ({ context }) => context.count + 1 });
const Ticket = defineKind({
  kind: 'Ticket',
  machine: createMachine({
    context: { count: 0 },
    initial: 'open',
    on: { touch: {}, close: { target: '.closed', actions: count } },
    states: { open: {}, closed: {} },
  }),
});
await serve({ nats, kinds: [Ticket] });
console.log('ready');
