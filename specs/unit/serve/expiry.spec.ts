// `expireAfter` deletes no actor whose work is unfinished, and deletes it once that work has ended.
import { actorOf, askActor, defineHandlers, defineKind, serve, withRetry } from 'troupe/actors';
import { createMachine, fromPromise, raise, sendTo } from 'xstate';

const logger = { debug() {}, info() {}, warn() {}, error() {} };
const expireAfter = { idle: '10s' };

const Inbox = defineHandlers({
  kind: 'Inbox',
  state: { count: 0 },
  queries: { count: ({ state }) => state.count },
  mutations: { add: ({ state }) => (state.count += 1) },
});
const ADD = { type: 'add' } as const;

async function start(Kind: any) {
  const app = await serve({ kinds: [Kind, Inbox], time: 'virtual', logger });
  const actor: any = app.actor(Kind, 'a');
  const exists = () => actor.get().then(Boolean, ({ code }: any) => code !== 'NOT_FOUND');
  /** Resolves to whether the actor exists then, and to what the inbox has got. */
  const after = async (time: string) => {
    await app.advance(time);
    return [await exists(), await Inbox.of(app, 'i').count()];
  };
  return { app, actor, after, [Symbol.asyncDispose]: () => app.close() };
}

test.each(['delayedSend', 'delayedSendToItself', 'timer', 'handler'])('a %s is not idle', async (work) => {
  let finish = () => {};
  const Cart: any = defineHandlers({
    kind: 'Cart',
    state: {},
    expireAfter,
    mutations: {
      delayedSend: ({ send }) => send(Inbox, 'i', { delay: '30s' }).add(),
      delayedSendToItself: ({ send, id }): void => (send(Cart, id, { delay: '30s' }) as any).ring(),
      timer: ({ timers }) => timers.set('t', '30s').ring!(),
      ring: ({ send }) => send(Inbox, 'i').add(),
    },
    handlers: {
      async handler({ send }) {
        await new Promise<void>((resolve) => (finish = resolve));
        send(Inbox, 'i').add();
      },
    },
  });
  await using it = await start(Cart);
  await it.actor.send({ type: work });
  expect(await it.after('29s')).toEqual([true, 0]);
  finish();
  expect(await it.after('9s')).toEqual([true, 1]);
  expect([await it.after('3s'), await it.app.failures()]).toEqual([[false, 1], []]);
});

test('a schedule does not keep its actor', async () => {
  const schedules = { tick: { cron: '* * * * *', event: { type: 'tick' } } } as const;
  const handlers = { tick: async () => {} };
  await using it = await start(
    defineHandlers({ kind: 'Cart', state: {}, expireAfter: { idle: '150s' }, schedules, handlers }),
  );
  await it.actor.send({ type: 'tick' });
  expect(await it.after('155s')).toEqual([false, 0]);
});

describe('a machine', () => {
  const kindWith = (working: object, options: object = { expireAfter }) =>
    defineKind({
      kind: 'Cart',
      machine: createMachine({
        initial: 'new',
        states: { new: { on: { go: 'working' } }, working, done: {} },
      } as any),
      ...options,
    });
  const fails = fromPromise<unknown>(() => Promise.reject(new Error('no carrier')));

  test('stays for a delayed send', async () => {
    const entry = sendTo(() => actorOf(Inbox, 'i'), ADD, { delay: 30_000 });
    await using it = await start(kindWith({ entry }));
    await it.actor.send({ type: 'go' });
    expect([await it.after('35s'), await it.after('10s')]).toEqual([
      [true, 1],
      [false, 1],
    ]);
  });

  const onRing = { on: { ring: { actions: sendTo(() => actorOf(Inbox, 'i'), ADD) } } };
  const later = [{ type: 'ring' }, { delay: 30_000 }] as const;

  test.each([
    ['itself', { ...onRing, entry: raise(...later) }],
    [
      'a child',
      { invoke: { id: 'bell', src: createMachine(onRing as any) }, entry: sendTo('bell', ...later) },
    ],
  ])('stays for a delayed event to %s', async (_receiver, working) => {
    await using it = await start(kindWith(working));
    await it.actor.send({ type: 'go' });
    expect([await it.after('35s'), await it.after('10s')]).toEqual([
      [true, 1],
      [false, 1],
    ]);
  });

  const refunds = { after: { 30000: { actions: sendTo(() => actorOf(Inbox, 'i'), ADD) } } };

  test.each([
    ['its own', refunds],
    ["a child's", { invoke: { src: createMachine(refunds as any) } }],
  ])('stays for %s `after`', async (_owner, working) => {
    await using it = await start(kindWith(working));
    await it.actor.send({ type: 'go' });
    expect([await it.after('35s'), await it.after('10s')]).toEqual([
      [true, 1],
      [false, 1],
    ]);
  });

  test('stays while it waits for another actor', async () => {
    const invoke = { src: askActor(Inbox), input: { id: 'i', event: ADD }, onDone: 'done' };
    await using it = await start(kindWith({ invoke }));
    await Inbox.of(it.app, 'i').add();
    await it.app.actor(Inbox, 'i').pause();
    await it.actor.send({ type: 'go' });
    await it.app.advance('40s');
    await it.app.actor(Inbox, 'i').resume();
    expect([await it.after('8s'), await it.after('15s')]).toEqual([
      [true, 2],
      [false, 2],
    ]);
  });

  test('stays between the attempts of a promise', async () => {
    const src = withRetry(fails, { attempts: 2, backOffMs: 30_000 });
    await using it = await start(kindWith({ invoke: { src, onError: 'done' } }));
    await it.actor.send({ type: 'go' });
    expect([await it.after('14s'), await it.after('40s')]).toEqual([
      [true, 0],
      [false, 0],
    ]);
  });

  test.each(['idle', 'final'])('that has failed outlasts `%s` until it is cancelled', async (name) => {
    await using it = await start(kindWith({ invoke: { src: fails } }, { expireAfter: { [name]: '10s' } }));
    await it.actor.send({ type: 'go' });
    expect([await it.after('30s'), await it.app.failures()]).toMatchObject([[true, 0], [{ sort: 'failed' }]]);
    await it.actor.cancel();
    expect([await it.after('5s'), await it.after('6s')]).toEqual([
      [true, 0],
      [false, 0],
    ]);
  });
});
