// When an ask is answered, which async context a handler sees, and how a context is stored.
import { AsyncLocalStorage } from 'node:async_hooks';
import { askActor, defineHandlers, defineKind, serve } from 'troupe/actors';
import { assign, createMachine, setup } from 'xstate';
import { startKinds } from '../../support/user-kinds.ts';

const logger = { debug() {}, info() {}, warn() {}, error() {} };

test('a plain ask of a handler waits for its result, as a method and a call do', async () => {
  let finish!: () => void;
  const finished = new Promise<void>((resolve) => (finish = resolve));
  const handlers = { run: () => finished.then(() => 'done') };
  const Job = defineHandlers({ kind: 'Job', state: {}, handlers });
  const Relay = defineHandlers({
    kind: 'Relay',
    state: {},
    handlers: { run: ({ call }) => call(Job, 'c').run() },
  });
  const invoke = { src: 'start', input: { id: 'b', event: { type: 'run' } }, onDone: 'started' } as const;
  const states = { new: { on: { go: 'starting' } }, starting: { invoke }, started: {} };
  const machine = setup({ actors: { start: askActor(Job, 'run') } }).createMachine({
    initial: 'new',
    states,
  });
  const Report = defineKind({ kind: 'Report', machine });
  await using app = await serve({ kinds: [Job, Relay, Report], time: 'virtual', logger });
  const answers: unknown[] = [];
  void app
    .actor(Job, 'a')
    .ask({ type: 'run' })
    .then((reply) => answers.push(reply));
  const results = Promise.all([Job.of(app, 'd').run(), Relay.of(app, 'a').run()]);
  await app.actor(Report, 'a').send({ type: 'go' });
  await app.advance('1s');
  expect(answers).toEqual([]);
  expect((await app.actor(Report, 'a').get()).status.phase).toBe('starting');
  finish();
  await app.advance('1s');
  expect(await results).toEqual(['done', 'done']);
  expect(answers).toEqual([{ output: 'done' }]);
});

test("a handler sees neither the async context around serve nor its caller's", async () => {
  const settings = new AsyncLocalStorage<string>();
  const handlers = { read: async () => settings.getStore() ?? 'none' };
  const Cart = defineHandlers({ kind: 'Cart', state: {}, handlers });
  await using app = await settings.run('serve', () => serve({ kinds: [Cart], logger }));
  expect(await settings.run('caller', () => Cart.of(app, 'a').read())).toBe('none');
});

test('[long] the stored context omits a large value that the status has', async () => {
  const write = { actions: assign(({ event }: any) => ({ text: event.text })) };
  const Draft = defineKind({
    kind: 'Draft',

    machine: createMachine({ context: {}, on: { write } } as any),
  });
  const { world, run, api } = await startKinds(Draft);
  const text = 'x'.repeat(5_000);
  await run(api.actor(Draft, 'a').send({ type: 'write', text } as any));
  const bucket = await run(world.network.store('reader').bucket('troupe_spec'));
  const entry: any = await run(bucket.get('drafts_actors_troupe_dev.default.a'));
  const { object, actor } = JSON.parse(Buffer.from(entry.value).toString());
  expect(object.status.context).toEqual({ text });
  expect(actor.context).toEqual(null);
});
