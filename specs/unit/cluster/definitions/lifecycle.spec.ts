// The life of a user's actor: deletion, expiry, schedules, listing by state, history, and steps that throw.
import { assign, createMachine, setup } from 'xstate';
import { defineKind, deleteSelf } from '../../../../index.ts';
import { startKinds } from '../../../support/user-kinds.ts';

const count = { actions: assign(({ context }: any) => ({ n: context.n + 1 })) };
const session = (states: object, more: object = {}) =>
  defineKind({
    kind: 'Session',
    machine: createMachine({ id: 's', context: { n: 0 }, initial: 'open', on: { count }, states } as any),
    ...more,
  });

async function startSessions(states: object, more?: object) {
  const Session = session(states, more);
  const fixture = await startKinds(Session);
  const { run, api } = fixture;
  const names = async (fieldSelector?: string) =>
    (await run(api.list('sessions', { fieldSelector }))).items.map(({ metadata }) => metadata.name);
  const send = (id: string, type: string) => run(api.actor(Session, id).send({ type }));
  const status = async (id: string): Promise<any> => (await run(api.actor(Session, id).get())).status;
  return { ...fixture, Session, names, send, status };
}

test('an actor deletes itself, and no message that follows is lost with it', async () => {
  const machine = setup({
    types: {} as { context: { n: number }; events: { type: 'count' | 'end' } },
  }).createMachine({
    context: { n: 0 },
    on: { count: { actions: assign({ n: ({ context }) => context.n + 1 }) }, end: { actions: deleteSelf() } },
  });
  const Session = defineKind({ kind: 'Session', machine });
  const { world, run, api } = await startKinds(Session);
  const actor = api.actor(Session, 'a');
  await run(actor.send({ type: 'count' }));
  const { bus } = world.of('sender');
  for (const type of ['end', 'count', 'count'])
    bus.publish('troupe.spec.api.send.sessions.default.a', Buffer.from(JSON.stringify({ type })));
  await world.clock.advance(500);
  expect((await run(actor.get())).status.context.n).toBe(2);
  expect(await run(actor.send({ type: 'end' }))).toBe(true);
  await expect(run(actor.get())).rejects.toMatchObject({ code: 'NOT_FOUND' });
});

test('an idle actor expires, also after a crash; any message restarts its timer, and its schedules do not', async () => {
  const states = {
    open: { on: { tick: { target: 'open', reenter: true }, work: 'busy' } },
    busy: {},
  };
  const idle = ({ value }: any) => (value === 'busy' ? undefined : '63s');
  const { world, send, names, status, service, serve } = await startSessions(states, {
    expireAfter: { idle },
    schedules: { tick: { cron: '@every 1m', event: { type: 'tick' } } },
  });
  for (const id of ['a', 'b']) await send(id, 'count');
  await send('c', 'work');
  await world.clock.advance(30_000);
  expect(await send('b', 'unhandled')).toBe(false);
  service.crash();
  await serve('s1');
  await world.clock.advance(35_000);
  expect(await names()).toEqual(['b', 'c']);
  await world.clock.advance(30_000);
  expect(await names()).toEqual(['c']);
  await send('a', 'count');
  expect((await status('a')).context.n).toBe(1);
});

test('a final actor expires, and a message during cleanup waits for the next actor', async () => {
  const states = {
    open: { on: { end: 'ended', 'object.deleted': 'cleaning' } },
    cleaning: { after: { 2000: 'ended' } },
    ended: { type: 'final' },
  };
  const { world, run, api, send, names, status } = await startSessions(states, {
    expireAfter: { final: 10_000 },
  });
  await send('a', 'end');
  expect(await names()).toEqual(['a']);
  await world.clock.advance(10_000);
  expect(await names()).toEqual([]);
  await send('b', 'count');
  await run(api.delete('session', 'b'));
  expect(await send('b', 'end')).toBe(true);
  expect(await status('b')).toEqual({ phase: 'ended', context: { n: 0 } });
});

test('a schedule sends its event at each time in its zone, once after an outage, and not to a final actor', async () => {
  const cron = ({ id }: any) => (id === 'off' ? undefined : '*/2 * * * *');
  const schedules = {
    often: { cron, event: { type: 'count' } },
    daily: { cron: '0 9 * * *', timeZone: 'Asia/Tokyo', event: { type: 'unhandled' } },
  };
  const states = { open: { on: { end: 'ended' } }, ended: { type: 'final' } };
  const { world, run, api, send, status, service, serve } = await startSessions(states, { schedules });
  await world.clock.advance(120_000 - (world.clock.now() % 120_000));
  for (const id of ['a', 'off']) await send(id, 'start');
  await world.clock.advance(240_000);
  expect([(await status('a')).context.n, (await status('off')).context.n]).toEqual([2, 0]);
  await run(service.stop());
  await world.clock.advance(360_000);
  const { hosts } = await serve('s2');
  await world.clock.advance(5_000);
  expect((await status('a')).context.n).toBe(3);
  const deadlines = (id: string) =>
    hosts[0]!.view.get(`sessions_actors_troupe_dev.default.${id}`)!.record.actor.deadlines;
  expect(Object.values(deadlines('off')).map((at) => new Date(at).toISOString().slice(11))).toEqual([
    '00:00:00.000Z',
  ]);
  expect((await run(api.history('session', 'a'))).changes.at(-1)!.cause).toMatchObject({
    type: 'timer',
    name: 'troupe.schedule.often (*/2 * * * *, UTC)',
  });
  await send('a', 'end');
  expect(deadlines('a')).toEqual({});
});

test.each<[object, string]>([
  [{ expireAfter: { idle: 'soon' } }, 'expireAfter.idle must be milliseconds or a duration'],
  [{ expireAfter: '1m' }, 'expireAfter must be an object with the fields idle, final'],
  [{ schedules: { a: { cron: '61 * * * *', event: { type: 'x' } } } }, 'schedules.a.cron: '],
  [{ schedules: { a: { cron: '@every 1s', event: { type: 'x' } } } }, 'the shortest interval is one minute'],
  [
    { schedules: { a: { cron: '@daily', timeZone: 'Mars', event: { type: 'x' } } } },
    'unknown time zone "Mars"',
  ],
  [{ selectableFields: ['context.n'] }, 'should be a json path under .spec or .status'],
])('defineKind rejects %j', (options, text) => {
  expect(() => session({ open: {} }, options)).toThrow(text);
});

test('actors are listed and watched by state, and listed by declared fields', async () => {
  const states = {
    open: { on: { ship: 'shipping' } },
    shipping: { initial: 'packed', states: { packed: {} } },
  };
  const more = { status: ({ context }: any) => ({ n: context.n }), selectableFields: ['status.n'] };
  const { world, api, send, names } = await startSessions(states, more);
  for (const id of ['a', 'b', 'b']) await send(id, 'count');
  const seen: string[] = [];
  const watching = new AbortController();
  const watch = async () => {
    for await (const { type, object } of api.watch('sessions', {
      fieldSelector: 'state=shipping',
      signal: watching.signal,
    }))
      if (type !== 'BOOKMARK') seen.push(`${type} ${object.metadata.name}`);
  };
  const watched = watch();
  await world.clock.advance(500);
  await send('b', 'ship');
  const selectors = [
    'state=open',
    'state=shipping',
    'state=shipping.packed',
    'state!=shipping',
    'status.n=2',
  ];
  const found = [];
  for (const selector of selectors) found.push(await names(selector));
  expect(found).toEqual([['a'], ['b'], ['b'], ['a'], ['b']]);
  expect(seen).toEqual(['ADDED b']);
  await expect(names('status.other=1')).rejects.toThrow('not a known field selector');
  watching.abort();
  await world.clock.until(watched);
});

test('history names each event, and only a change of state announces a fact', async () => {
  const states = { open: { on: { ship: 'shipping' } }, shipping: { after: { 1000: 'open' } } };
  const { world, run, api, send } = await startSessions(states);
  const facts: unknown[] = [];
  world.network
    .bus('tap')
    .subscribe('troupe.spec.fact.*.*.*.transitioned', ({ data }) =>
      facts.push(JSON.parse(Buffer.from(data).toString()).data),
    );
  for (const type of ['count', 'count', 'ship']) await send('a', type);
  await world.clock.advance(1_000);
  const { changes } = await run(api.history('session', 'a'));
  expect(changes.map(({ cause }) => `${cause.type} ${cause.name}`)).toEqual([
    'create count',
    'message count',
    'message ship',
    'timer 1000.s.shipping',
  ]);
  expect(facts).toMatchObject([
    { from: 'open', state: 'shipping', event: 'ship' },
    { from: 'shipping', state: 'open' },
  ]);
});

test('an event that throws fails for its sender alone, and leaves the state and timers as they were', async () => {
  const fail = assign(({ context }: any) => {
    context.n = 1_000;
    throw new Error('broken');
  });
  const states = { open: { after: { 9000: 'closed' }, on: { bad: { actions: fail } } }, closed: {} };
  const { world, run, api, Session, send, status, names } = await startSessions(states);
  await expect(send('a', 'bad')).rejects.toMatchObject({ code: 'STEP_FAILED', message: 'bad: broken' });
  expect(await names()).toEqual([]);
  const types = Array.from({ length: 200 }, (_, at) => (at % 4 === 1 ? 'bad' : 'count'));
  const results = await run(Promise.allSettled(types.map((type) => api.actor(Session, 'a').send({ type }))));
  expect(results.map((result) => (result.status === 'rejected' ? 'bad' : 'count'))).toEqual(types);
  await world.clock.advance(9_000);
  expect(await status('a')).toEqual({ phase: 'closed', context: { n: 150 } });
  expect((await run(api.list('events'))).items).toContainEqual(
    expect.objectContaining({ reason: 'StepFailed' }),
  );
});

test.each<[string, (transition: object) => object]>([
  ['a timer', (transition) => ({ after: { 1000: transition } })],
  ["an effect's result", (transition) => ({ entry: 'work', on: { worked: transition } })],
])('%s that throws blocks no other event, and succeeds in the release that fixes it', async (_, open) => {
  const fail = assign(() => {
    throw new Error('broken');
  });
  const effects = { work: async () => ({ type: 'worked' }) };
  const broken = { open: open({ target: 'closed', actions: fail }), closed: {} };
  const { world, run, send, status, service, serve } = await startSessions(broken, { effects });
  await send('a', 'count');
  await world.clock.advance(60_000);
  await send('a', 'count');
  const conditions = [expect.objectContaining({ type: 'Stuck', reason: 'StepFailed' })];
  expect(await status('a')).toEqual({ phase: 'open', context: { n: 2 }, conditions });
  await serve('s2', [session({ open: open({ target: 'closed' }), closed: {} }, { effects })]);
  await run(service.stop());
  await world.clock.advance(10_000);
  expect((await status('a')).phase).toBe('closed');
});
