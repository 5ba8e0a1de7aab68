// `send` in the context of a handler.
import { defineHandlers, defineKind, type HandlerScope, serve } from 'troupe/actors';
import { assign, setup } from 'xstate';
import { z } from 'zod';
import { startKinds } from '../../support/user-kinds.ts';

const Bell = defineKind({
  kind: 'Bell',
  machine: setup({
    types: {} as { context: { rings: number }; events: { type: 'ring'; times: number } },
  }).createMachine({
    context: { rings: 0 },
    on: { ring: { actions: assign({ rings: ({ context, event }) => context.rings + event.times }) } },
  }),
});

let script: (scope: HandlerScope<object>) => unknown;

const Ping = defineHandlers({
  kind: 'Ping',
  state: { seen: [] as unknown[] },
  inputs: { ping: z.number() },
  queries: { seen: ({ state }) => state.seen },
  retry: { attempts: 2 },
  handlers: {
    async ping({ state, send, id }, left) {
      if (left > 0) send(Pong, id).pong(left - 1);
      else send(Ping, id).note('done');
      // @ts-expect-error: the input is a number.
      void (() => send(Pong, id).pong('1'));
      // @ts-expect-error: the event needs its field.
      void (() => send(Bell, id).ring());
      return state.seen.push(left);
    },
    note({ state }, value: unknown) {
      state.seen.push(value instanceof Date ? value.getTime() : value);
    },
    run: (scope) => script(scope),
  },
});

const Pong = defineHandlers({
  kind: 'Pong',
  state: {},
  handlers: {
    pong({ send, id }, left: number) {
      send(Ping, id).ping(left);
      send(Bell, id).ring({ times: 2 });
    },
  },
});

const logger = { debug() {}, info() {}, warn() {}, error() {} };
const start = () => serve({ kinds: [Ping, Pong, Bell], time: 'virtual', logger });

test('kinds send to each other, to themselves and to machines', async () => {
  await using app = await start();
  expect((await Ping.of(app, 'A/b').ping(2)) satisfies number).toBe(1);
  await app.advance('1s');
  expect(await Ping.of(app, 'A/b').seen()).toEqual([2, 1, 0, 'done']);
  expect((await app.actor(Bell, 'A/b').get()).status.context).toEqual({ rings: 4 });
});

test('only the attempt that returns sends, in order, and with the input as it was', async () => {
  await using app = await start();
  script = ({ send, attempt }) => {
    const input = { attempt };
    send(Ping, 'b', { delay: 10 }).note(new Date(attempt));
    for (const value of [input, new Date(7)]) send(Ping, 'b').note(value);
    input.attempt = 0;
    if (attempt === 1) throw new Error('again');
  };
  await Ping.of(app, 'a').run();
  await app.advance('1s');
  expect(await Ping.of(app, 'b').seen()).toEqual([{ attempt: 2 }, 7, 2]);
});

test('a delayed send outlasts later calls and a crash, and leaves while a handler runs [long]', async () => {
  const { world, run, api, service, serve } = await startKinds(Ping);
  script = ({ send }) => {
    for (const id of ['a', 'b']) send(Ping, id, { delay: '1m' }).note('due');
  };
  await run(Ping.of(api, 'a').run());
  await run(Ping.of(api, 'a').note('early'));
  service.crash();
  await serve('s2');
  script = () => world.clock.sleep(90_000);
  await run(api.actor(Ping, 'a').send({ type: 'run' }));
  const seen = () => run(Promise.all(['a', 'b'].map((id) => Ping.of(api, id).seen())));
  expect(await seen()).toEqual([['early'], []]);
  await world.clock.advance(60_000);
  expect(await seen()).toEqual([['early'], ['due']]);
  await world.clock.advance(60_000);
  expect(await seen()).toEqual([['early', 'due'], ['due']]);
});

test('an invalid send fails its handler, which then sends nothing', async () => {
  await using app = await start();
  const cases: [(send: any) => unknown, string][] = [
    [(send) => send(Ping, 'b').ping('1'), 'input: Invalid input'],
    [(send) => send(Ping, 'b').other(), '"other" is neither a handler nor a query'],
    [(send) => send(Ping, 'b').seen(), '"seen" is a query of Ping'],
    [(send) => send(Bell, 'b').ring(1), 'takes the fields of the event'],
    [(send) => send(Ping, 'b').note(1, { delay: 5 }), 'options follow the ID'],
    [(send) => send(Ping, 'b', { delay: 'soon' }), 'send.delay: must be milliseconds or a duration'],
    [(send) => send(Ping, 'b', { after: 5 }), 'send.after: unknown option'],
    [(send) => send(Ping).note(1), 'an actor is addressed by a string'],
    [(send) => send('Ping', 'b'), 'take a kind from defineHandlers or defineKind'],
    [(send) => send(Ping, 'b').note('x'.repeat(300_000)), 'at most 1000 messages and 262144 bytes'],
    [(send) => send(Ping, 'b', { delay: 5 }).note('x'.repeat(70_000)), 'delayed sends of one actor'],
  ];
  script = ({ send }) => send(Ping, 'c', { delay: '1h' }).note('x'.repeat(70_000));
  await Ping.of(app, 'a').run();
  for (const [invalid, message] of cases) {
    script = ({ send }) => [send(Ping, 'b').note('valid'), invalid(send)];
    await expect(Ping.of(app, 'a').run()).rejects.toThrow(message);
  }
  let late!: () => void;
  script = ({ send }) => {
    late = () => send(Ping, 'b').note('late');
  };
  await Ping.of(app, 'a').run();
  late();
  expect(await Ping.of(app, 'b').seen()).toEqual([]);
});
