// A replica of the release whose `troupe/actors` is at the given path. A handler and an entry effect each make the given
// number of calls, and never end. It prints their replies, and exits as in a crash.
import { assign, createMachine, setup } from 'xstate';

const [library, nats, count] = process.argv.slice(2);
const { defineHandlers, defineKind, serve } = await import(library);
const { effect } = await import(library.replace(/actors\.js$/, 'index.js'));
const replies = {};

async function fanOut(caller, add) {
  replies[caller] = await Promise.all(Array.from({ length: Number(count) }, add));
  if (replies.handler && replies.effect) process.stdout.write(JSON.stringify(replies), () => process.exit(0));
  return new Promise(() => {});
}

// With the padding, a few replies fill a pack.
const Counter = defineKind({
  kind: 'Counter',
  machine: createMachine({
    context: { count: 0 },
    on: { add: { actions: assign({ count: ({ context }) => context.count + 1 }) } },
  }),
  replies: { add: ({ context }) => String(context.count).padEnd(500) },
});
const Hub = defineHandlers({
  kind: 'Hub',
  state: {},
  crashLimit: 10,
  handlers: { run: ({ call }) => fanOut('handler', () => call(Counter, 'handler').add().then(Number)) },
});
const Worker = defineKind({
  kind: 'Worker',
  machine: setup({ actions: { work: effect() } }).createMachine({
    initial: 'idle',
    states: { idle: { on: { run: 'working' } }, working: { entry: 'work' } },
  }),
  effects: {
    work: (_, { ask }) => fanOut('effect', () => ask(Counter, 'effect', { type: 'add' }).then(Number)),
  },
});

const app = await serve({ nats, kinds: [Counter, Hub, Worker], drain: 0 });
for (const kind of [Hub, Worker]) await app.actor(kind, 'a').send({ type: 'run' }, { requestId: 'run' });
