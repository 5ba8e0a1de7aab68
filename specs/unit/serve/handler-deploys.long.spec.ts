// Deploys that change a function between two runs of one call.
import { defineHandlers, defineKind } from 'troupe/actors';
import { assign, createMachine } from 'xstate';
import { startKinds } from '../../support/user-kinds.ts';

const Book = defineHandlers({
  kind: 'Book',
  state: { entries: [] as number[] },
  queries: { entries: ({ state }) => state.entries },
  mutations: { add: ({ state }, entry: number) => state.entries.push(entry) },
});
const Bell = defineKind({
  kind: 'Bell',
  machine: createMachine({
    context: { rings: 0 },
    on: { ring: { actions: assign({ rings: ({ context }) => context.rings + 1 }) } },
  }),
});

type Script = (scope: any) => unknown;
const payer = (functions: object): any => defineHandlers({ kind: 'Payer', state: {}, ...functions } as never);

describe.each(['crash', 'dead letter'])('after a %s', (cause) => {
  async function twice(first: Script, sort: string, second: Script) {
    const stop = () => (cause === 'crash' ? new Promise(() => {}) : Promise.reject(new Error('bug')));
    const Payer = payer({ handlers: { pay: (scope: unknown) => Promise.resolve(first(scope)).then(stop) } });
    const { world, run, api, service, serve } = await startKinds(Payer, Book, Bell);
    await run(api.actor(Payer, 'a').send({ type: 'pay' } as never));
    await world.clock.advance(1_000);
    service.crash();
    await serve('s2', [payer({ [sort]: { pay: second } }), Book, Bell]);
    await world.clock.advance(60_000);
    if (cause !== 'crash') await run(api.actor(Payer, 'a').retry());
    await world.clock.advance(1_000);
    return {
      entries: await run(Book.of(api, 'b').entries()),
      letters: (await run(api.list('deadletters'))).items.map(({ spec }: any) => spec.message),
      bell: async () => (await run(api.actor(Bell, 'b').get())).status.context,
    };
  }

  test.each([
    ['call', 'send', 'mutations'],
    ['call', 'send', 'handlers'],
    ['send', 'call', 'handlers'],
  ])('a %s that becomes a %s in %s is applied once', async (before, after, sort) => {
    const pay = (to: any, entries: number[]) => [
      to(Bell, 'b').ring(),
      ...entries.map((one) => to(Book, 'b').add(one)),
    ];
    const { bell, ...end } = await twice(
      (scope) => Promise.all(pay(scope[before], [5, 5])),
      sort,
      (scope) => void pay(scope[after], [5, 5, 5, 6]),
    );
    expect(end).toEqual({ entries: [5, 5, 5, 6], letters: [] });
    expect(await bell()).toEqual({ rings: 1 });
  });

  test.each([
    ['another input', {}, {}, 6],
    ['a key', { key: 'k' }, {}, 5],
    ['a delay', {}, { delay: 1 }, 5],
  ])('a mutation fails if %s prevents the match', async (_, ofCall, ofSend, input) => {
    const end = await twice(
      ({ call }) => call(Book, 'b', ofCall).add(5),
      'mutations',
      ({ send }) => send(Book, 'b', ofSend).add(input),
    );
    expect(end).toMatchObject({ entries: [5], letters: [expect.stringContaining('may repeat a call')] });
  });

  test('a handler can send what it also calls, and undo an earlier call', async () => {
    const end = await twice(
      ({ call }) => Promise.all([call(Book, 'b').add(5), call(Book, 'b').add(6)]),
      'handlers',
      async ({ call, send }) => [
        await call(Book, 'b').add(5),
        send(Book, 'b').add(5),
        send(Book, 'b').add(-6),
      ],
    );
    expect(end).toMatchObject({ entries: [5, 6, 5, -6], letters: [] });
  });
});

test('the dead letter of a timer says that its method is gone', async () => {
  const Payer = payer({ mutations: { pay: ({ timers }: any) => timers.set('t', '30s').old(), old() {} } });
  const { world, run, api, service, serve } = await startKinds(Payer);
  await run(Payer.of(api, 'a').pay());
  await run(service.stop());
  await serve('s2', [payer({ mutations: { pay() {} } })]);
  await world.clock.advance(120_000);
  expect((await run(api.list('deadletters'))).items).toMatchObject([
    { spec: { message: expect.stringMatching(/"old" is not handled.*a deploy has removed the method$/) } },
  ]);
});
