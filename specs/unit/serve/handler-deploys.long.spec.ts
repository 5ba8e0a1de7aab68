// Deploys that change a function between two runs of one call, or the methods, schedules and state of stored actors.
import { defineHandlers, defineKind, upgradeState } from 'troupe/actors';
import { assign, createMachine } from 'xstate';
import { range } from '../../support/growth/application.ts';
import { meteredService } from '../../support/growth/service.ts';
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
    expect(end).toMatchObject({
      entries: [5, 6, 5, -6],
      letters: [expect.stringContaining('did not repeat')],
    });
  });
});

test('a timer that is stored after the check becomes a dead letter, whose remedy works', async () => {
  const Payer = payer({ mutations: { pay: ({ timers }: any) => timers.set('t', '30s').old(), old() {} } });
  const { world, run, api, service, serve } = await startKinds(Payer);
  const Next = payer({ mutations: { other() {} } });
  const next = await serve('s2', [Next]);
  await run(Payer.of(api, 'a').pay());
  await run(service.stop());
  await run(next.stop());
  const restarted = await serve('s3', [Next]);
  await world.clock.advance(120_000);
  expect((await run(api.list('deadletters'))).items).toMatchObject([
    {
      spec: {
        message: expect.stringMatching(
          /"old" is not handled.*a deploy has removed the method; deploy .* retry$/,
        ),
      },
    },
  ]);
  await run(restarted.stop());
  await serve('s4', [payer({ mutations: { old: ({ state }: any) => (state.hasRun = true) } })]);
  await run(api.actor(Payer, 'a').retry());
  expect(await run(api.actor(Payer, 'a').get())).toMatchObject({ status: { state: { hasRun: true } } });
});

describe('a release without a method', () => {
  const count = ({ state }: any) => ++state.runs;
  const hang = () => new Promise(() => {});
  const seat = (handlers: object, queries = {}) =>
    payer({
      state: { runs: 0, text: 'x'.repeat(2_000) },
      queries: { runs: ({ state }: any) => state.runs, ...queries },
      mutations: { touch() {}, hold: ({ timers }: any) => timers.set('t', '90s').old() },
      handlers: { busy() {}, ...handlers },
    });
  const Old = seat({ old: hang, busy: hang });
  const Sender = defineHandlers({
    kind: 'Sender',
    state: {},
    mutations: { tell: ({ send }: any, delay?: string) => send(Old, 'a', { delay }).old() },
  });
  const send = (api: any, type: string) => api.actor(Old, 'a').send({ type });

  test.each(
    Object.entries<(api: any) => Promise<unknown>>({
      'a timer': (api) => send(api, 'hold'),
      'a running call': (api) => send(api, 'old'),
      'a waiting call': (api) => send(api, 'busy').then(() => send(api, 'old')),
      'a delayed send': (api) => Sender.of(api, 'a').tell('90s'),
      'an undelivered message': (api) =>
        api
          .actor(Old, 'a')
          .pause()
          .then(() => Sender.of(api, 'a').tell()),
    }),
  )('is refused for %s in a large kind, until a second name has taken it', async (sort, store) => {
    const { client, clock, run, start, stop } = meteredService();
    await run(start([Old, Sender]));
    await run(Promise.all(['a', ...range(20)].map((id) => Old.of(client, String(id)).touch())));
    await run(store(client));
    const text = new RegExp(`method "old": ${sort} \\(\\S+\\.a\\)\\nKeep each name`);
    const refusal = { code: 'INVALID', message: expect.stringMatching(text) };
    await expect(run(start([seat({ renamed: count }), Sender]))).rejects.toMatchObject(refusal);
    await run(stop());
    await expect(run(start([seat({}, { old: () => 0 }), Sender]))).rejects.toMatchObject(refusal);
    await run(start([seat({ renamed: count, old: count }), Sender]));
    await run(client.actor(Old, 'a').resume());
    await clock.advance(90_000);
    await run(start([seat({ renamed: count }), Sender]));
    expect(await run(Old.of(client, 'a').runs())).toBe(1);
  });

  test('is refused for the `onRefused` of a send that is delayed, undelivered, running or waiting', async () => {
    const tell = ({ send }: any, { to, delay }: any) => send(Old, to, { delay, onRefused: 'undo' }).busy();
    const sender = (more: object) => payer({ kind: 'Sender', mutations: { tell, ...more } });
    const First = sender({ undo() {} });
    const { client, run, start } = meteredService();
    await run(start([Old, First]));
    await run(Promise.all([send(client, 'busy'), Old.of(client, 'paused').touch()]));
    await run(client.actor(Old, 'paused').pause());
    for (const input of [{ to: 'later', delay: '1h' }, { to: 'paused' }, { to: 'idle' }, { to: 'a' }])
      await run(First.of(client, input.to).tell(input));
    await expect(run(start([Old, sender({})]))).rejects.toThrow(
      '"undo": the `onRefused` of a send (4 actors',
    );
  });

  test('starts as a rollback, but not as a new release, also in a cluster', async () => {
    const { run, api, service, serve } = await startKinds(seat({}));
    await serve('s2', [Old]);
    await run(service.stop());
    await run(send(api, 'hold'));
    await expect(serve('s3', [seat({ renamed: count }), Sender])).rejects.toThrow(
      'calls the method "old": a timer',
    );
    await serve('s4', [seat({}), Sender]);
  });
});

describe.each(['handlers', 'a machine'])('with %s', (sort) => {
  /** Each function returns the fields to change. */
  function kindOf(data: object, changes: Record<string, (data: any) => object>, options = {}): any {
    const each = (wrap: (change: any) => unknown) =>
      Object.fromEntries(Object.entries(changes).map(([name, change]) => [name, wrap(change)]));
    const mutations = each(
      (change) =>
        ({ state }: any) =>
          void Object.assign(state, change(state)),
    );
    if (sort === 'handlers') return payer({ state: data, mutations, ...options });
    const on: any = each((change) => ({ actions: assign(({ context }) => change(context)) }));
    return defineKind({ kind: 'Payer', machine: createMachine({ context: data, on }), ...options });
  }

  async function startWith(first: any) {
    const service = meteredService();
    const { clock, client, run, start } = service;
    await run(start([first]));
    const actor: any = client.actor(first, 'a');
    const read = () => run<any>(actor.get()).then(({ status }) => status.state ?? status.context);
    return { ...service, read, send: (type: string) => clock.until(actor.send({ type })) };
  }

  /** A yearly schedule, some minutes after this time. */
  const cronAt = (ms: number, minutes: number) => {
    const at = new Date(ms + minutes * 60_000);
    return `${at.getUTCMinutes()} ${at.getUTCHours()} ${at.getUTCDate()} ${at.getUTCMonth() + 1} *`;
  };

  test.each([
    ['its cron', 'bill', 90, 'bill', ['bill']],
    ['its name', 'next', 2, 'bill', ['bill']],
    ['its name and its cron', 'next', 90, 'bill', ['bill']],
    ['its name and its event', 'next', 2, 'charge', ['charge']],
    ['everything', 'next', 90, 'charge', []],
  ])('a due run of a schedule that changes %s', async (_, name, minutes, type, runs) => {
    const note = (what: string) => (data: any) => ({ runs: [...data.runs, what] });
    const changes = { open: note('open'), bill: note('bill'), charge: note('charge') };
    const now = meteredService().clock.now();
    const at = (after: number, type: string) => ({ cron: cronAt(now, after), event: { type } });
    const release = (schedules: object) => kindOf({ runs: [] }, changes, { schedules });
    const { clock, run, start, stop, send, read } = await startWith(release({ bill: at(2, 'bill') }));
    await send('open');
    await run(stop());
    await clock.advance(180_000);
    await run(start([release({ added: at(60, 'open'), [name]: at(minutes, type) })]));
    expect(await read()).toEqual({ runs: ['open', ...runs] });
  });

  const onContext = (change: any) => (record: any) => ({
    ...record,
    actor: { ...record.actor, context: change(record.actor.context) },
  });
  const First = kindOf({ cents: 0 }, { add: ({ cents }) => ({ cents: cents + 5 }) });
  function second(given: object) {
    const up = ({ cents }: any) => ({ total: cents, ...given });
    const down = ({ total }: any) => ({ cents: total });
    const upgrade =
      sort === 'handlers'
        ? upgradeState({ name: 'convert', up, down })
        : { name: 'convert', up: onContext(up), down: onContext(down) };
    return kindOf(
      { total: 0, tags: [] },
      { tag: ({ tags }) => ({ tags: [...tags, 'gold'] }) },
      { upgrades: [upgrade] },
    );
  }

  test('a field that is added with an upgrade reaches an actor after a stop', async () => {
    const { run, start, stop, send, read } = await startWith(First);
    await send('add');
    for (const _ of range(2)) {
      await run(stop());
      await run(start([second({})]));
      await send('tag');
    }
    expect(await read()).toEqual({ total: 5, tags: ['gold', 'gold'] });
  });

  test.each([{}, { tags: [] }])(
    'its value outlasts writes of the earlier release, if `up` adds %j',
    async (given) => {
      const { run, start, stop, send, read } = await startWith(First);
      await send('add');
      await run(start([second(given)]));
      // Only one release has each event, so the actor moves between them.
      for (const type of ['tag', 'add', 'tag', 'add']) await send(type);
      await run(stop());
      expect(await read()).toEqual({ total: 15, tags: ['gold', 'gold'] });
    },
  );
});
