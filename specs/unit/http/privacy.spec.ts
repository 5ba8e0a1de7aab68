// What a page cannot see or call: exceptions, past snapshots and internal methods.
import { type App, askActor, defineHandlers, defineKind, serve } from 'troupe/actors';
import { remoteActor } from 'troupe/browser';
import { setup } from 'xstate';
import { z } from 'zod';
import { KindEvents } from '../../../lab/explore/events.ts';
import { openApiOf } from '../../../library/http/openapi.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { meteredService } from '../../support/growth/service.ts';
import { unchecked } from '../../support/unchecked-inputs.ts';
import { webProcess } from '../../support/web-processes.ts';
import { answer, Cart, call, snapshotsIn } from './cart.ts';
import { eventually, follow, SILENT, siteOf, unfollowAll } from './site.ts';

const raise = (error: unknown): never => {
  throw error;
};
const Vault = defineHandlers({
  kind: 'Vault',
  state: {},
  inputs: unchecked('peek', 'open'),
  mutations: { open: () => raise(new Error('hunter2')) },
  queries: { peek: () => raise(new Error('hunter2')) },
});
let gate: Promise<void> | undefined;
const open = async ({ call }: any) => {
  await gate;
  return call(Vault, 'v').open();
};
const FOREIGN = {
  passed: open,
  query: ({ call }: any) => call(Vault, 'v').peek(),
  machine: ({ call }: any) => call(Cart, 'v').throw(),
  wrapped: (scope: any) => open(scope).catch((error) => raise(new RangeError(`failed: ${error}`))),
  text: (scope: any) => open(scope).catch((error) => raise(error.message)),
  client: ({ key }: any) => Vault.of(app, 'v').open(undefined, { requestId: key }),
};
const OWN = {
  own: () => raise(new RangeError('mine')),
  coded: () => raise(new TroupeError('INVALID', 'mine')),
  replaced: (scope: any) => open(scope).catch((cause) => raise(new Error('mine', { cause }))),
};
const functions = {
  state: {},
  inputs: unchecked(...Object.keys({ ...FOREIGN, ...OWN }), 'mutate', 'read'),
  handlers: { ...FOREIGN, ...OWN },
  mutations: { mutate: OWN.own },
  queries: { read: OWN.own },
};
const Shop = defineHandlers({ kind: 'Shop', ...functions });
const Retrier = defineHandlers({ kind: 'Retrier', ...functions, retry: { attempts: 2, backOffMs: 1 } });
const Asker = defineKind({
  kind: 'Asker',
  machine: setup({ actors: { ask: askActor(Vault) } }).createMachine({
    initial: 'idle',
    states: {
      idle: { on: { go: 'asking' } },
      asking: { invoke: { src: 'ask', input: { id: 'v', event: { type: 'open' } }, onDone: 'done' } },
      done: {},
    },
  }),
});
const Seat = defineHandlers({
  kind: 'Seat',
  state: { releases: 0 },

  inputs: unchecked('hold'),
  mutations: {
    hold: ({ timers }) => timers.set('hold', 1).release(),
    release: ({ state }) => ++state.releases,
  },
  queries: { releases: ({ state }) => state.releases },
});
const Usher = defineHandlers({
  kind: 'Usher',
  state: {},

  inputs: { hold: z.void() },
  handlers: { release: ({ call }, id: string) => call(Seat, id).release(), hold: async () => {} },
});

let app: App;
beforeAll(async () => {
  app = await serve({ kinds: [Vault, Cart, Shop, Retrier, Asker, Seat, Usher], logger: SILENT });
});
afterEach(unfollowAll);
afterAll(() => app.close());

const handlerWith = (options = {}) => app.handler({ authorize: () => true, ...options });
const SHOWN = { hideExceptions: false };
const HIDDEN = { name: 'Error', message: expect.not.stringMatching(/hunter2|mine/) };
const failed = (error: object) => [200, { reply: { call: 'c', error } }];

describe.each([
  ['shops', ''],
  ['retriers', ' [long]'],
])('exceptions of %s%s', (plural) => {
  const post = (route: string, type: string, key: string, options = {}) =>
    answer(handlerWith(options), `${plural}/a/${route}`, { type, call: 'c' }, { 'idempotency-key': key });

  test.each(Object.keys(FOREIGN))('that of another actor is hidden, also in a repeat (%s)', async (type) => {
    for (const first of ['ask?until=returned', 'ask', 'send']) {
      expect(JSON.stringify(await post(first, type, first, SHOWN))).not.toContain('hunter2');
      expect(await post('ask?until=returned', type, first, SHOWN)).toEqual(failed(HIDDEN));
    }
  });

  test.each([...Object.keys(OWN), 'mutate'])(
    'its own is shown only with hideExceptions: false (%s)',
    async (type) => {
      expect(await post('ask?until=returned', type, 'k', SHOWN)).toMatchObject(failed({ message: 'mine' }));
      expect(await post('ask?until=returned', type, 'k')).toEqual(failed(HIDDEN));
    },
  );
});

test('a call that ends in the stream of a page shows only its own exception', async () => {
  const { url, fetch } = siteOf(handlerWith(SHOWN));
  gate = new Promise((resolve) => setTimeout(resolve, 200));
  const replies = (['wrapped', 'replaced'] as const).map((type) =>
    remoteActor<typeof Shop>(`${url}/shops/${type}`, { fetch }).ask(
      { type, call: 'c' },
      { until: 'returned' },
    ),
  );
  expect(await Promise.all(replies)).toMatchObject([{ error: HIDDEN }, { error: { message: 'mine' } }]);
});

test('exceptions are hidden for a query and for any state, and code on the server still gets the message', async () => {
  for (const type of ['read', 'own', 'mutate'])
    for (const until of ['idle', 'running']) {
      const path = `shops/q/ask?until=${until}&withinMs=50`;
      const response = await call(handlerWith(), path, { type, call: 'c' });
      expect(await response.text()).not.toContain('mine');
    }
  await expect(Shop.of(app, 'q').passed()).rejects.toThrow('hunter2');
});

test('a machine that has failed with the exception of another actor does not show it', async () => {
  for (const route of ['/ask?until=done', '/ask?until=done', '/ask', '/send', '']) {
    const response = await call(handlerWith(), `askers/a${route}`, route ? { type: 'go' } : undefined);
    expect(await response.text()).not.toContain('hunter2');
  }
  expect(JSON.stringify(await app.actor(Asker, 'a').get())).toContain('hunter2');
});

test('a reader starts with the current snapshot, whatever its Last-Event-ID is', async () => {
  const add = async () => (await answer(handlerWith(), 'carts/past/ask', { type: 'add', cents: 1 }))[1];
  const revisions = [(await add()).snapshot.revision, (await add()).snapshot.revision];
  await add();
  for (const id of [0, 1, ...revisions]) {
    const stream = snapshotsIn(
      await call(handlerWith(), 'carts/past/watch', undefined, { 'last-event-id': `${id}` }),
    );
    expect((await stream.next().finally(stream.cancel)).context).toEqual({ cents: 3 });
  }
});

test('pages that follow an unused ID see its first actor only if they are still authorized', async () => {
  let owner: string | undefined;
  const site = siteOf(
    app.handler({
      authorize: ({ headers }, { id }) => id !== 'new' || !owner || owner === headers.get('user'),
    }),
  );
  const follower = (user: string, id: string, url = site.url) => {
    const fetch = (to: string, init: RequestInit) =>
      site.fetch(to, { ...init, headers: { ...init.headers, user } });
    return follow(remoteActor<typeof Cart>(`${url}/carts/${id}`, { fetch }));
  };
  // Eve's second tab joins a stream that is open already.
  const tab = 'http://tab.test/actors';
  const other = follower('eve', 'other', tab);
  await eventually(() => expect(other).toHaveLength(1));
  const [ada, ...eves] = [
    follower('ada', 'new', 'http://ada.test/actors'),
    follower('eve', 'new'),
    follower('eve', 'new', tab),
  ];
  await eventually(() =>
    expect([ada, ...eves].map((seen) => seen.at(-1)?.connected)).toEqual([true, true, true]),
  );
  owner = 'ada';
  await app.actor(Cart, 'new').send({ type: 'add', cents: 7 });
  await eventually(() => expect(ada.at(-1)?.context).toEqual({ cents: 7 }));
  await eventually(() =>
    expect(eves.map((seen) => seen.at(-1)?.error)).toMatchObject([{ status: 403 }, { status: 403 }]),
  );
  expect(eves.flat().filter(({ exists }) => exists)).toEqual([]);
});

describe('methods that are not in inputs', () => {
  test('timers and actors call them, and pages cannot', async () => {
    const { url, fetch } = siteOf(handlerWith());
    const seat = remoteActor<typeof Seat>(`${url}/seats/a`, { fetch });
    const refusal = { status: 403, message: expect.stringContaining('has no schema in the inputs') };
    // @ts-expect-error: it is internal.
    await expect(seat.call.release()).rejects.toMatchObject(refusal);
    // @ts-expect-error: it is internal.
    await expect(seat.send({ type: 'release' })).rejects.toMatchObject(refusal);
    // @ts-expect-error: it is internal.
    await expect(seat.ask({ type: 'releases' })).rejects.toMatchObject(refusal);
    expect(await Usher.of(app, 'u').release('a')).toBe(1);
    await seat.call.hold();
    await eventually(async () => expect(await Seat.of(app, 'a').releases()).toBe(2));
  });

  test('are refused through a web tier whose older kind lacks them', async () => {
    const service = meteredService();
    await service.run(service.start([Seat]));
    const web = webProcess(service, 'web', [
      defineHandlers({ kind: 'Seat', state: {}, inputs: unchecked('hold'), mutations: { hold() {} } }),
    ]);
    const post = (path: string, type: string) => service.run(web.post(`seats/s/${path}`, 'ada', { type }));
    for (const path of ['send', 'ask', 'ask?until=returned'])
      expect(await post(path, 'release')).toMatchObject({ code: 'FORBIDDEN' });
    expect(await post('ask', 'releases')).toMatchObject({ code: 'FORBIDDEN' });
    expect(await post('send', 'hold')).toEqual({ handled: true });
    await service.run(service.stop());
  });

  test('OpenAPI omits them, and the clients of explore call them', async () => {
    for (const kind of [Seat, Usher]) {
      const document = await (await call(handlerWith({ kinds: [kind] }), 'openapi.json')).text();
      expect([document.includes('"hold"'), document.includes('release')]).toEqual([true, false]);
      expect([...new KindEvents(kind).types.keys()]).toContain('release');
    }
    const Closed = defineHandlers({ kind: 'Seat', state: {}, mutations: { release() {} } });
    expect(JSON.stringify(openApiOf([Closed], '/actors'))).toContain('"SeatEvent":{"not":{}}');
  });

  test('the option internal is refused, since deleting it can open a method', () => {
    expect(() => defineHandlers({ kind: 'Old', ...functions, internal: ['mutate'] } as never)).toThrow(
      'delete the option internal, and remove its methods from inputs',
    );
  });
});

test("a web tier hides another actor's exception also for a method that its older kind lacks", async () => {
  const service = meteredService();
  await service.run(service.start([Shop, Vault]));
  const web = webProcess(service, 'web', [defineHandlers({ kind: 'Shop', state: {}, handlers: OWN })]);
  const { reply } = await service.run(
    web.post('shops/s/ask?until=returned', 'ada', { type: 'passed', call: 'c' }),
  );
  expect(reply.error).toEqual({ name: 'Error', message: expect.not.stringContaining('hunter2') });
  await service.run(service.stop());
});
