// A replica of the release whose `troupe/actors` is at the given path. It prints the keys of one actor's invocations,
// which never end, once each `askActor` has its reply. With `start`, it creates the actor and leaves the asks unanswered.
// With `register`, it only registers the kinds.
import { assign, createMachine, fromPromise } from 'xstate';

const [library, nats, mode] = process.argv.slice(2);
const { askActor, defineKind, defer, invocationOf, serve, withRetry } = await import(library);
const keys = {};
const work = fromPromise(({ input, self }) => {
  keys[input] = invocationOf(self).key;
  return new Promise(() => {});
});
const Gate = defineKind({
  kind: 'Gate',
  machine: createMachine({
    initial: 'closed',
    states: {
      closed: { on: { pass: { actions: defer() }, open: 'open' } },
      open: { on: { pass: { actions: assign({}) } } },
    },
  }),
});
const ask = askActor(Gate);
const asking = {
  input: { id: 'a', event: { type: 'pass' }, timeoutMs: null },
  onDone: { actions: assign({ replies: ({ context }) => context.replies + 1 }) },
};
const actors = {
  work,
  retried: withRetry(work, { timeoutMs: 600_000 }),
  child: createMachine({ invoke: { src: work, input: 'nested' } }),
  ask,
  retriedAsk: withRetry(ask),
};
const invoke = [
  { src: 'work', input: 'plain' },
  { src: 'retried', input: 'retried' },
  { src: 'child' },
  { src: 'ask', ...asking },
  { src: 'retriedAsk', ...asking },
];
const Payer = defineKind({
  kind: 'Payer',
  machine: createMachine({ context: { replies: 0 }, invoke, on: { poke: {} } }, { actors }),
});

const app = await serve({ nats, kinds: [Payer, Gate], drain: 0 });
if (mode === 'register') {
  await app.close();
  await new Promise(() => process.stdout.write('{}', () => process.exit(0)));
}
const payer = app.actor(Payer, 'a');
await (mode === 'start' ? payer.send({ type: 'poke' }) : app.actor(Gate, 'a').send({ type: 'open' }));
const replies = mode === 'start' ? 0 : 2;
while (Object.keys(keys).length < 3 || (await payer.get()).status.context.replies < replies)
  await new Promise((resolve) => setTimeout(resolve, 100));
process.stdout.write(JSON.stringify(keys), () => process.exit(0));
